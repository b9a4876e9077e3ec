//! The outcome of a firing: whether anyone was paged, and why.
//!
//! `explain`, the report, the web UI and `PagesMissed` must agree about each firing. So the engine
//! records facts as it learns them, the history stores them unchanged, and one function judges
//! them. Views only lay out the result.
//!
//! | Question | Module |
//! |---|---|
//! | Which answers can a firing have? | `answer` |
//! | What is recorded about its pagers and the backup? | `facts` |
//! | Which outcome and reason follow from that? | `judge` |
//! | Was a page lost? | `loss` |
//! | How is the result worded? | `words` |
//! | Which labels does the alert about lost pages have? | `pages_missed` |
//! | How far has a page come that is still open? | `progress` |

pub(super) mod answer;
pub(super) mod facts;
pub(super) mod judge;
pub(super) mod loss;
pub(super) mod pages_missed;
pub(super) mod progress;
pub(super) mod words;
