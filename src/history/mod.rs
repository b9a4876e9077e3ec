//! What people ask: which alerts fired when, who was notified of them, and why (not).
//!
//! An SQLite file in `--storage.path`, written by a thread of its own from what the engine reports.
//! The program never reads it to decide anything, and nothing waits for it: if the file is locked
//! or the disk full, facts wait in memory, and beyond a bound they are dropped and counted. The
//! journal is what the program recovers from. `docs/history.md` describes the tables.

mod alerts;
mod blocks;
mod dropped;
mod export;
mod fact;
mod file;
mod forwarded;
mod gaps;
mod journal;
mod keeper;
mod labels;
mod lists;
mod muted;
mod notified;
mod past;
mod peers;
mod recorded;
mod retention;
mod rules;
mod schema;
mod search;
mod story;
mod tables;
mod texts;
mod transfer;
mod writer;

pub use dropped::Dropped;
pub use fact::{Fact, Push};
pub use file::{recorded_until, unreadable_files};
pub use gaps::Gap;
pub use journal::replay_journal;
pub use keeper::{Health, History, Settings};
pub use muted::held_back;
pub use past::{Event, Firing, Past};
pub use recorded::{Recorded, Recording};
pub use rules::{Rule, Rules};
pub use search::{Entry, HistoryError, Search};
pub use story::Story;
pub use texts::{Origin, Texts};
pub use transfer::Copied;

#[cfg(test)]
mod tests;
