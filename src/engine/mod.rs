//! The deterministic core of local delivery: a pure state machine.
//!
//! Everything that decides is a function of (state, event, time). [`Engine::handle`] takes an event and the time at
//! which it happened and says what follows; [`Engine::poll`] fires what is due. There is no clock, no I/O, no lock,
//! no randomness and no hash order that shows, so a journal of the events with their times reproduces the state.
//!
//! | file | what it owns |
//! |---|---|
//! | `alerts` | the store: every active alert once, merged by Alertmanager's rule |
//! | `alertname_limit` | how many alerts of one name there may be |
//! | `ledger` | what each Alertmanager is owed and has acknowledged: the balance of "no silent loss" |
//! | `event` | what can happen |
//! | `record` | the journal's form of an event |
//! | `snapshot` | the whole state as bytes |
//! | `legacy` | loading a journal of any version, and the readers of old versions |
//! | `merge` | restoring state from a journal that was set aside |
//! | `codec` | the numbers, texts and times that records and snapshots are made of |
//! | `engine` | the state machine that holds the parts together |
//! | `plan`, `from_config` | what the configuration says to the engine |
//! | `route` | the routing tree |
//! | `matcher_index` | which of many lists of matchers can match; serves routes, silences and inhibition |
//! | `local_delivery` | groups, inhibition, silences, log and pipeline, held together |
//! | `dispatch`, `timer`, `due`, `turns` | the aggregation groups, when they are due, and what happens then |
//! | `group` | one group: its alerts, and what each integration knows of them |
//! | `tick`, `flush`, `run` | a group's flush on its way through the pipeline, and its requests |
//! | `rule_engines` | which rule engines have fallen silent |
//! | `fallback` | which alerts are stranded, so that tocsin notifies them in place of the Alertmanagers |
//! | `memory`, `start` | what is remembered from before a stop, and when groups are due after it |
//! | `reload` | what becomes of the groups under a new plan |
//! | `pipeline` | the stages, one a file |
//! | `inhibit`, `silence`, `nflog`, `marker`, `time_interval` | what the stages ask |
//! | `silence_matches` | which silences match which alerts, compared ahead |
//! | `silence_table` | the silences that readers see |
//! | `delivery_snapshot`, `delivery_replay` | local delivery as bytes, and from them |
//! | `view` | what readers outside see, without holding anything up |
//! | `live` | of every alert that fires: who was notified, who will be, and what holds it back |
//! | `standing` | how the integrations of a group stand towards its alerts |
//! | `unheard` | of how many alerts people could not hear |
//! | `action`, `outbox` | what the outside is to do, and what it reports |
//! | `report` | what was decided, for the log at debug level and for the history |
//! | `stopwatch`, `share` | how long questions take; how much is compared at a time |

mod action;
mod alertname_limit;
mod alerts;
mod codec;
mod delivery_replay;
mod delivery_snapshot;
mod dispatch;
mod due;
#[expect(clippy::module_inception, reason = "the room and its state machine have one name")]
mod engine;
mod event;
mod fallback;
mod flush;
mod from_config;
mod group;
mod inhibit;
mod invariants;
mod ledger;
mod legacy;
mod limits;
mod live;
mod local_delivery;
mod marker;
mod matcher_index;
mod memory;
mod merge;
mod nflog;
mod outbox;
pub mod pipeline;
mod plan;
mod record;
mod reload;
mod replay;
mod report;
mod route;
mod rule_engines;
mod run;
mod share;
mod silence;
mod silence_matches;
mod silence_table;
mod snapshot;
mod standing;
mod start;
mod stopwatch;
mod tick;
mod time_interval;
mod timer;
mod turns;
mod unheard;
mod view;

pub use action::{
    Action, Cluster, DeliveryEvent, IntegrationCounts, Notice, PipelineCounts, Trouble,
};
pub use codec::DecodeError;
pub use engine::Engine;
pub use event::{Event, Handled};
pub use fallback::{EntryDefinition, probe_interval};
pub use flush::sort_alerts;
pub use inhibit::{Inhibitor, Target};
pub use legacy::Loader;
pub use limits::StoreLimits;
pub use live::{AtAlertmanager, Held, Live, LiveAlert, Notifying, muted_in_all};
pub use local_delivery::{AlertStatus, LocalDelivery};
pub use marker::{AlertState, GroupMarker};
pub use nflog::alert_hash;
pub use plan::{MatcherDefinition, Options, Plan, PlanDefinition};
pub use report::{
    Detail, GroupOrigin, MutedAlert, MutedBy, NotifyAnswer, NotifyRequest, PeerNotification, Report,
};
pub use route::{Route, RouteTree};
pub use rule_engines::SilentRuleEngine;
pub use share::Shares;
pub use silence::{SilenceError, Silences};
pub use silence_table::{SilenceCounts, SilenceQuery, SilenceTable};
pub use standing::{LiveGroup, LiveMember, Standing};
pub use stopwatch::Stopwatch;
pub use time_interval::TimeIntervals;
pub use view::{AlertView, DeliveryView, Edition, GroupView};
#[cfg(test)]
pub use {
    alerts::Stored,
    nflog::Nflog,
    plan::{InhibitRuleDefinition, Integration, PlanError, Receiver, RouteDefinition},
    route::group_key,
};

#[cfg(test)]
mod delivery_tests;
#[cfg(test)]
mod golden_tests;
#[cfg(test)]
mod tests;
