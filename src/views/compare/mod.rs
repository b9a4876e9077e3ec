//! Compares what a shadow would have sent with what the Alertmanagers sent.
//!
//! `trial` splits the history into firings, and `classify` decides about one firing. Both are pure.
//! `report` reads the history, and builds the response with `explain`'s reason for each difference.

mod classify;
mod report;
mod trial;

pub(crate) use report::report;

#[cfg(test)]
mod tests;
