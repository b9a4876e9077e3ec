use crate::model::Timestamp;

/// The wall clock, for timestamps in signatures and tokens.
#[expect(clippy::disallowed_methods, reason = "signatures need the real time")]
pub(crate) fn now() -> Timestamp {
    let since =
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    Timestamp::UNIX_EPOCH + since
}
