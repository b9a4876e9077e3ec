//! How long the engine's questions to its own tables take. The engine has no clock: whoever runs it brings one, and
//! nothing is decided by it.

use std::fmt;
use std::sync::Arc;

type Measure = dyn Fn(&mut dyn FnMut()) + Send + Sync;

/// Runs a question and measures it; by default it only runs it.
#[derive(Clone, Default)]
pub struct Stopwatch(Option<Arc<Measure>>);

impl Stopwatch {
    /// `measure` has to call what it is given exactly once.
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
