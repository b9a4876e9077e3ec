//! Whether the spool works, for the check.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use super::SpoolError;

#[derive(Debug)]
pub(crate) struct Status {
    problem: Mutex<Option<String>>,
    is_expected: AtomicBool,
}

impl Status {
    /// The service always needs the directory.
    pub(crate) fn new(is_service: bool) -> Self {
        Self { problem: Mutex::default(), is_expected: AtomicBool::new(is_service) }
    }

    /// From this call on, a missing directory is a problem. A container that runs no job has none.
    pub(crate) fn expect_directory(&self) {
        self.is_expected.store(true, Ordering::Relaxed);
    }

    /// Records the outcome of a scan.
    pub(crate) fn record(&self, error: Option<&SpoolError>) {
        let is_expected = self.is_expected.load(Ordering::Relaxed);
        let error = error.filter(|error| is_expected || !matches!(error, SpoolError::Missing));
        *self.problem.lock().unwrap_or_else(PoisonError::into_inner) =
            error.map(ToString::to_string);
    }

    /// Why the spool is unusable.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
