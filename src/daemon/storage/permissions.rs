//! Reports files in the data directory that tocsin may not read.

use std::path::Path;

use rustix::process::{getegid, geteuid};

use crate::journal::denied_path;

/// Says how to give `path` to tocsin's user.
pub(crate) fn chown_advice(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let quoted = path.to_string_lossy().replace('\'', r"'\''");
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    format!("Run `sudo chown -R {user}:{group} '{quoted}'`, and restart tocsin.")
}

/// Logs an error if permissions keep tocsin from reading a journal. This blocks on the disk.
pub(crate) fn log_denied_journal(storage: &Path) {
    if let Some(path) = denied_path(storage) {
        tracing::error!(
            component = "journal",
            file = %path.display(),
            "No permission to read the stored alerts. {}",
            chown_advice(storage)
        );
    }
}
