//! Forwarding, as the pagers see it. `search` looks for faults, and `scenes` has the regression tests.

mod scenes;
mod search;
