//! The readers of old journal versions. A version without a module needs no conversion, because the
//! fields that it lacks have defaults:
//!
//! | Version | Lacks |
//! |---|---|
//! | 4 | The scheduler. Each group retried alone, and a waiting request was not checked against new silences. |
//! | 6 | Failing pagers, the starts of deadlines, and the direct path |
//! | 7 | The counts of failed requests, and the pager at which an alert is overdue, so it is overdue at all |
//! | 8 | Alerts that are kept beyond their timeout |
//! | 10 | Only fields with defaults |
//!
//! A replay repeats the decisions of the timers. Records up to version 4 are therefore replayed with
//! the scheduler suspended, or their responses would be matched with other requests.

pub(crate) mod v1;
pub(crate) mod v2;
pub(crate) mod v3;
pub(crate) mod v5;
pub(crate) mod v9;
