//! The deterministic core.
//!
//! A pushed alert enters through `intake` and is kept in `store`. Three parts then act on it:
//!
//! - `forwarding` tracks what is pending for each Alertmanager.
//! - `backup` decides that Alertmanager should have paged and did not.
//! - The built-in Alertmanager notifies receivers, including the backup. `routing` finds the alert's
//!   routes, `dispatch` groups it, and `mute` has the silences and inhibitions. A group that is due
//!   flushes through `dispatch::pipeline`, which queues an [`Action`] for the caller.
//!
//! Every decision is a function of state, input and time. [`Engine::handle`] applies an input, and
//! [`Engine::poll`] fires the timers that are due. The engine has no clock, I/O, locks or
//! randomness, and hash order never affects its results. Replaying the journal therefore reproduces
//! the state of [`Engine`].
//!
//! What has been read from the Alertmanagers is never replayed, so `src/confirm` holds it. Only its
//! conclusions enter `Engine`, as inputs.

mod accept;
mod action;
mod cluster;
mod counts;
mod decision;
pub(crate) mod dispatch;

pub(crate) mod backup;
#[expect(clippy::module_inception, reason = "the module is named after its main type")]
mod engine;
mod forwarding;
mod handle;
mod input;
mod intake;
mod invariants;
pub(crate) mod mute;
mod persist;
mod poll;
mod report;
pub(crate) mod routing;
mod stopwatch;
pub(crate) mod store;
mod view;
mod virtual_run;

pub use action::{Action, Notice};
pub(crate) use backup::missed::untold::UntoldMiss;
pub use backup::need::policy::probe_interval;
pub use backup::need::withheld::Withheld;
pub use backup::pagers::flags::{Pagers, PagingFlags};
pub(crate) use backup::pagers::mutes::muting_interval;
pub use backup::pagers::paging::{PROTECTION_LOST, Pages, Paging};
pub use cluster::Cluster;
pub use counts::{FailureStreak, IntegrationCounts, LastFailure, PipelineCounts};
pub use decision::{DecisionReason, FiringDecision};
pub use dispatch::backup::status::{DeliveryActivity, StrandedCounts};
pub use dispatch::batch::sort_alerts;
pub use dispatch::local_delivery::{AlertStatus, LocalDelivery};
pub use dispatch::marker::AlertState;
pub use dispatch::nflog::alert_hash;
pub use engine::Engine;
pub use forwarding::ledger::lost_events::{Loss, LostEvents};
pub use forwarding::routing::Routing;
pub use input::{DeliveryInput, Handled, Input, LateResend};
pub use mute::budget::WorkBudget;
pub use mute::clusters::EntryStatus;
pub use mute::inhibit::Target;
pub use mute::origin::{SilenceOrigin, SilenceScope};
pub use mute::owners::SilenceNote;
pub use mute::silence::SilenceError;
pub use mute::silence_table::{SilenceCounts, SilenceQuery, SilenceTable};
pub use persist::codec::DecodeError;
pub use persist::loader::Loader;
pub(crate) use persist::record::is_current_record;
pub use report::{
    GroupOrigin, MutedAlert, MutedBy, NotifyRequest, PeerNotification, RecordedFacts, Report,
    ReportLevel, RequestStatus,
};
pub use routing::alertmanager_entry::{EntryDefinition, EntryKey};
pub use routing::definition::{EscalationDefinition, MatcherDefinition, Options, PlanDefinition};
pub use routing::inhibit_rule::InhibitRule;
pub use routing::mode::Mode;
pub use routing::plan::Plan;
pub(crate) use routing::role::Role;
pub use routing::root::Root;
pub use routing::route::{Route, RouteOptions, RouteTree};
pub use stopwatch::Stopwatch;
pub use store::alerts::StoredAlert;
pub use store::claim::{JobRun, Pusher};
pub use store::direct_path::DirectPath;
pub use store::ends::Audience;
pub use store::limits::StoreLimits;
pub(crate) use store::origin::links_to_rule;
pub(crate) use store::rule_engines::{MAX_SILENT_DURATION, SILENT_AFTER_PERIODS};
pub use store::rule_engines::{RULE_ENGINE_SILENT, SilentRuleEngine};
pub use view::delivery::{AlertView, DeliveryView, GroupView};
pub use view::live::{ForwardStatus, MuteReason, StatusView, muted_in_all};
pub use view::live_alert::LiveAlert;
pub use view::notify_status::{LiveGroup, LiveMember, NotifyStatus};
pub use view::pending::PendingChange;
pub use view::version::StateVersion;
pub use virtual_run::{Scheduled, VirtualRun};
#[cfg(test)]
pub use {
    dispatch::marker::GroupMarker,
    dispatch::nflog::Nflog,
    mute::inhibit::Inhibitor,
    mute::silence::Silences,
    routing::definition::{
        InhibitRuleDefinition, Integration, PlanError, Receiver, RouteDefinition,
    },
    routing::route::group_key,
};

#[cfg(test)]
mod tests;
