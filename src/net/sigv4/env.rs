//! Access to environment variables.

/// The process's environment, as a value so that tests have their own.
pub(super) type Env<'a> = &'a dyn Fn(&str) -> Option<String>;
