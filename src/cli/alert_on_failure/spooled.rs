//! The run's file in the spool. A hung disk must stop neither the job nor its push, so each step
//! has a timeout.
//!
//! On a busy disk, a sync can outlast the job. If the result had to wait for that sync, the file
//! would keep "The job did not finish", and a success would page. So no step waits for another's
//! sync.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use super::warn;
use crate::journal::with_disk_timeout;
use crate::spool::{DIRECTORY, JobResult, RunFile, Unsynced};

const DISK_TIMEOUT: Duration = Duration::from_secs(5);

/// Empty if the run has no file. A step that has timed out can still complete later.
#[derive(Default)]
pub(super) struct Spooled(Arc<Mutex<Option<RunFile>>>);

impl Spooled {
    pub(super) fn create(&self, unfinished: JobResult) {
        self.step(move |file| match RunFile::create(&unfinished) {
            Ok((created, line)) => {
                *file = Some(created);
                Ok(((), Some(line)))
            }
            // A container has no spool, and a login closes it to other users.
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) =>
            {
                Ok(((), None))
            }
            Err(error) => Err(error),
        });
    }

    /// Returns the file's name once `alert` is on disk.
    pub(super) fn record(&self, alert: &JobResult) -> Option<String> {
        let alert = alert.clone();
        self.step(move |file| {
            let Some(file) = file else { return Ok((None, None)) };
            let line = file.append(&alert)?;
            Ok((Some(file.name().to_owned()), Some(line)))
        })?
    }

    pub(super) fn remove(&self) {
        self.step(|file| file.take().map_or(Ok(()), RunFile::remove).map(|()| ((), None)));
    }

    /// Syncs the line that `work` has written, if any. Warns if the step fails.
    fn step<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Option<RunFile>) -> io::Result<(T, Option<Unsynced>)> + Send + 'static,
    ) -> Option<T> {
        let file = Arc::clone(&self.0);
        let work = move || {
            let (value, line) = work(&mut file.lock().unwrap_or_else(PoisonError::into_inner))?;
            line.map_or(Ok(()), Unsynced::sync).map(|()| value)
        };
        let done = with_disk_timeout(DISK_TIMEOUT, work)
            .and_then(|done| done.unwrap_or_else(|| Err(ErrorKind::TimedOut.into())));
        done.inspect_err(|error| warn(&format!("cannot write to {DIRECTORY}: {error}"))).ok()
    }
}
