use crate::model::Timestamp;

/// The wall clock, for timestamps in signatures and tokens.
#[expect(clippy::disallowed_methods, reason = "signatures need the real time")]
pub(crate) fn now() -> Timestamp {
    std::time::SystemTime::now().into()
}
