//! Tells the backup of the pages that were or may have been missed, with the alert `PagesMissed`.
//!
//! | Question | Module |
//! |---|---|
//! | Which firings are told, and to which receivers? | `selection` |
//! | Which of them share an alert, and when is it due? | `queue` |
//! | What does the alert say? | `batch` |
//! | When does it fire and resolve? | `review` |

pub(in crate::engine) mod batch;
pub(in crate::engine) mod queue;
mod review;
mod selection;
