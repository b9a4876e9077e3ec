//! The run's file in the spool. A hung disk must stop neither the job nor its push, so each step
//! has a timeout.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use super::warn;
use crate::journal::with_disk_timeout;
use crate::model::PostableAlert;
use crate::spool::{DIRECTORY, RunFile};

const DISK_TIMEOUT: Duration = Duration::from_secs(5);

/// Empty if the run has no file. A step that has timed out can still complete later.
#[derive(Default)]
pub(super) struct Spooled(Arc<Mutex<Option<RunFile>>>);

impl Spooled {
    pub(super) fn create(&self, unfinished: PostableAlert) {
        self.step(move |file| match RunFile::create(&unfinished) {
            Ok(created) => Ok(file.replace(created)),
            // A container has no spool, and a login closes it to other users.
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) =>
            {
                Ok(None)
            }
            Err(error) => Err(error),
        });
    }

    /// Returns the file's name once `alert` is on disk.
    pub(super) fn record(&self, alert: &PostableAlert) -> Option<String> {
        let alert = alert.clone();
        self.step(move |file| {
            let Some(file) = file else { return Ok(None) };
            file.append(&alert)?;
            Ok(Some(file.name().to_owned()))
        })?
    }

    pub(super) fn remove(&self) {
        self.step(|file| file.take().map_or(Ok(()), RunFile::remove));
    }

    /// Warns if the step fails.
    fn step<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Option<RunFile>) -> io::Result<T> + Send + 'static,
    ) -> Option<T> {
        let file = Arc::clone(&self.0);
        let work = move || work(&mut file.lock().unwrap_or_else(PoisonError::into_inner));
        let done = with_disk_timeout(DISK_TIMEOUT, work)
            .and_then(|done| done.unwrap_or_else(|| Err(ErrorKind::TimedOut.into())));
        done.inspect_err(|error| warn(&format!("cannot write to {DIRECTORY}: {error}"))).ok()
    }
}
