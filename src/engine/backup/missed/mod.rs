//! Tells the backup of the pages that were or may have been missed, with the alert `PagesMissed`.
//!
//! The backup is paged only for an alert that still fires. Suppose that the pager is broken, and an
//! alert fires from 03:10 to 03:11. It ends before its deadline, so no one would ever learn of it.
//! Alertmanager's retries could deliver it until 03:16:30. If they do not, tocsin then raises
//! `PagesMissed`.
//!
//! Without a backup, local routes get that alert, for the pages that no local pager has got either.
//!
//! | Question | Module |
//! |---|---|
//! | Which firings are reported, and to which receivers? | `selection` |
//! | Which of them share an alert, and when is it due? | `queue` |
//! | What does the alert say? | `batch` |
//! | When does it fire and resolve? | `review` |
//! | Which misses fail the check? | `untold` |
//! | What is remembered for that? | `closed` |

pub(in crate::engine) mod batch;
pub(in crate::engine) mod closed;
pub(in crate::engine) mod queue;
mod review;
mod selection;
pub(in crate::engine) mod untold;
