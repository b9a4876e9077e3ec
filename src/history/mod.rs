//! The queryable history: when alerts fired, which receivers were notified, and why or why not.
//!
//! A dedicated thread writes the engine's reports to an SQLite file in `--storage.path`. tocsin
//! never bases a decision on the history and never waits for it. If the file is locked or the disk
//! is full, events queue in memory; beyond a limit they are dropped and counted. tocsin recovers
//! its state from the journal, not from the history.

mod error;
mod event;
mod firing;
mod format;
mod handle;
mod pages;
mod query;
mod rebuild;
mod records;
mod rules;
mod types;
mod write;
mod zone;

pub use error::HistoryError;
pub(crate) use event::PushKind;
pub use event::{HistoryEvent, PushOrigin};
pub(crate) use firing::{
    AtReceivers, Decider, FiringEvidence, FiringRecord, GroupMute, Impact, Logs, Missing, MuteKind,
    Reach, Target, TargetState, describe_decision, leading_page, matching_routes, receiver_of,
};
pub use format::file::{recorded_until, unreadable_files};
pub use format::texts::{AlertContent, Origin};
pub(crate) use format::upstream::integration_name;
pub use handle::History;
pub use pages::Page;
pub(crate) use pages::one_per_page;
pub use query::activity::record::ActivityRecord;
pub use query::activity::{Activity, Scope};
pub use query::alert_history::AlertHistory;
pub use query::configs::ConfigHistory;
pub(crate) use query::configs::rules_at;
pub use query::dropped::Dropped;
pub use query::names::AlertName;
pub use query::notification::NotificationDetail;
pub use query::observed::Observed;
pub use query::outages::Outage;
pub use query::paged_firings::PagedFiring;
pub use query::recorded::{HistoryReader, RecordedPeriod};
pub use query::search::{Search, SearchEntry, SearchResult};
pub use query::shadow::{ShadowPeriod, ShadowRecord};
pub use query::stored_firing::StoredFiring;
pub use query::timeline::{Slots, Strip, Timeline, TimelineRequest};
pub use query::transfer::ExportWriter;
pub use rebuild::replay_journal;
pub use records::{
    Escalation, ForwardRecord, NotificationOutcome, NotificationRecord, describe_attempts,
};
pub(crate) use records::{MAX_RESPONSE_CHARS, SENT_BY_ALERTMANAGER};
pub use rules::{Rule, Rules};
#[cfg(feature = "internals")]
pub use types::Firing;
pub use types::{Gap, RecordedFiring, Settings};
pub use write::muted::mute_reason;
pub use write::receiver_tests::RECEIVER_TEST;
pub(crate) use zone::Zone;

#[cfg(test)]
mod tests;
