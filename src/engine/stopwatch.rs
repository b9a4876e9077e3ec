//! Times the engine's queries for the metrics. The engine has no clock, so the caller supplies one.
//! It affects no decision.

use std::fmt;
use std::sync::Arc;

type Measure = dyn Fn(&mut dyn FnMut()) + Send + Sync;

/// Runs a query and measures it. The default only runs it.
#[derive(Clone, Default)]
pub struct Stopwatch(Option<Arc<Measure>>);

impl Stopwatch {
    /// `measure` must call its argument exactly once.
    pub fn new(measure: impl Fn(&mut dyn FnMut()) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(measure)))
    }

    pub(super) fn run<T>(&self, query: impl FnOnce() -> T) -> Option<T> {
        let Some(measure) = &self.0 else { return Some(query()) };
        let mut query = Some(query);
        let mut result = None;
        measure(&mut || result = query.take().map(|query| query()));
        result
    }
}

impl fmt::Debug for Stopwatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Stopwatch")
    }
}
