//! The storage link. Its advice blocks on the disk, so it runs off the worker.

use std::path::Path;

use rustix::fs::{Access, access};
use rustix::io::Errno;

use super::verdict::Finding;
use crate::daemon::Handle;
use crate::daemon::storage::permissions::chown_advice;
use crate::journal::{SetAside, Status, denied_path};
use crate::spool;

const SLOW_DISK: &str = "A crash can lose the latest alerts. Reduce the disk's load, or move \
                         --storage.path to a faster one.";

const NO_SPOOL: &str = "A job's alert can be lost while tocsin is down. Create that directory with \
                        tocsin's user and group, and let tocsin write to it.";

pub(super) fn findings(daemon: &Handle, directory: &Path) -> Vec<Finding> {
    let status = daemon.journal.status();
    let state = daemon.journal_state(&status);
    let mut findings = match status {
        Status::Durable => vec![Finding::ok(state)],
        Status::Slow { .. } => vec![Finding::warning(state, SLOW_DISK)],
        Status::NotDurable { .. } | Status::Closed => {
            return vec![Finding::failed(state, &advice(directory))];
        }
    };
    if let Some(error) = daemon.history().and_then(|history| history.health().error) {
        findings.push(Finding::warning(format!("the history is not recording: {error}"), ""));
    }
    let unreadable = daemon.unreadable.borrow().describe();
    findings.extend(unreadable.map(|files| unreadable_files(&files, directory)));
    findings.extend(daemon.spool().problem().map(|problem| {
        Finding::warning(format!("cannot use {}: {problem}", spool::DIRECTORY), NO_SPOOL)
    }));
    findings
}

fn unreadable_files(files: &str, directory: &Path) -> Finding {
    if let Some(path) = denied_path(directory) {
        let message = format!("no permission to read the alerts in {}", path.display());
        return Finding::failed(message, &chown_advice(directory));
    }
    let fix = "If you have corrected their owner, restart tocsin to recover them.";
    let has_set_aside = !SetAside::unrecovered(directory).is_empty();
    Finding::warning(format!("unreadable files: {files}"), if has_set_aside { fix } else { "" })
}

/// Asks the file system why the journal cannot be written.
fn advice(directory: &Path) -> String {
    if denied_path(directory).is_some() {
        return chown_advice(directory);
    }

    let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    // tocsin creates what is missing, so the nearest directory that exists decides.
    for path in directory.join("journal").ancestors() {
        let path_text = path.display();
        match access(path, Access::WRITE_OK | Access::EXEC_OK) {
            Err(Errno::NOENT) => {}
            // A path below a closed directory seems closed itself.
            Err(Errno::ACCESS) if !path.exists() => {}
            Err(Errno::ACCESS | Errno::PERM) => {
                let user = rustix::process::getuid().as_raw();
                if !directory.exists() {
                    return format!(
                        "Create {} and let tocsin's user (UID {user}) write to it, or change \
                         --storage.path.",
                        directory.display()
                    );
                }
                return format!(
                    "Let tocsin's user (UID {user}) write to {path_text}, or change --storage.path."
                );
            }
            Err(Errno::ROFS) => {
                return format!(
                    "{path_text} is on a read-only file system. Mount a writable volume at \
                     --storage.path."
                );
            }
            _ => break,
        }
    }
    "Free space in --storage.path, or repair its disk.".to_owned()
}
