//! Access to environment variables.

/// Looks up an environment variable. It is a parameter so that tests can supply their own.
pub(super) type Env<'a> = &'a dyn Fn(&str) -> Option<String>;
