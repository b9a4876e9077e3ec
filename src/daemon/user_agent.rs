//! The `User-Agent`s of tocsin's own pushes, by which the server tells them from a rule engine's.

use crate::history::PushKind;

/// The `User-Agent` of tocsin's commands. Their pushes do not show that a rule engine works.
pub const COMMAND_USER_AGENT: &str = concat!("tocsin/", env!("CARGO_PKG_VERSION"), " (command)");
/// The `User-Agent` of `tocsin alert-on-failure`.
pub const JOB_USER_AGENT: &str = concat!("tocsin/", env!("CARGO_PKG_VERSION"), " (job)");
/// The `User-Agent` of `tocsin alert expire`.
pub(crate) const EXPIRE_USER_AGENT: &str =
    concat!("tocsin/", env!("CARGO_PKG_VERSION"), " (command) (expire)");

/// Reads one of these `User-Agent`s, of any version.
pub(crate) fn push_kind(user_agent: &str) -> PushKind {
    let comments = user_agent.strip_prefix("tocsin/").and_then(|rest| rest.split_once(' '));
    match comments.map(|(_version, comments)| comments) {
        Some("(job)") => PushKind::Job,
        Some("(command)") => PushKind::Command,
        Some("(command) (expire)") => PushKind::Expire,
        _ => PushKind::Sender,
    }
}
