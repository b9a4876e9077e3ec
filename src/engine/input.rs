//! The engine's input, and the result of handling it.
//!
//! The engine does no I/O, so everything that happens reaches it as an [`Input`]: a push, an
//! Alertmanager's response, a reload. The journal records those that change durable state, and a
//! restart replays them.
//!
//! An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers that it discovers.
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. To *confirm* a
//! delivery, tocsin reads the Alertmanagers' notification logs in *rounds*. The *polled* rule
//! engine is that of `--prometheus.url`. An *event* is an alert that no rule engine resends, such
//! as a cron job's.
//!
//! A *destination* is one Alertmanager, and the *forwarder* is the task that sends to it. *Local
//! delivery* is the built-in Alertmanager, and its *plan* is the compiled configuration. The
//! *timeout grace* keeps an alert firing after its `endsAt`, in case its rule engine is only
//! restarting.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::backup::failing_pagers::FailingPagers;
use super::backup::need::overdue::OverdueChanges;
use super::backup::need::stored_evidence::EvidenceChanges;
use super::backup::outcome::open::FactChanges;
use super::cluster::Cluster;
use super::forwarding::routing::Routing;
use super::mute::owners::SilenceNote;
use super::mute::silence::{SilenceChange, SilenceError};
use super::routing::plan::Plan;
use super::store::claim::Claim;
use super::store::constant_rules::ConstantRules;
use super::store::direct_path::DirectPath;
use crate::engine::routing::alertmanager_entry::EntryKey;
use crate::model::{
    Accepted, Alert, AlertId, DeliveryId, DeliveryOutcome, Destination, ForwardOutcome, LogEntry,
    LogKey, RemovedOutcome, Sequence, Silence, Timestamp,
};

/// The engine decides from these and their times alone.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Input {
    /// Alerts were pushed. They are validated, with external labels and global relabelling applied.
    /// The engine sets `updated_at`.
    Alerts {
        /// In the order received.
        alerts: Vec<Alert>,
        /// The comma-separated ids of the tocsin instances that they passed through. `None` if they
        /// come straight from a rule engine.
        path: Option<Arc<str>>,
    },
    /// Like [`Self::Alerts`], from a sender on the Unix socket. Such a sender does not also push to
    /// the Alertmanagers.
    SocketAlerts(Vec<Alert>),
    /// The polled rule engine no longer has these alerts, and no one else sends them. So their
    /// timeout grace ends, unless they have been pushed since the state with this sequence number.
    GraceEnded(Vec<(AlertId, Sequence)>),
    /// A person has resolved these alerts. This input follows the push of their resolves.
    Withdrawn(Vec<AlertId>),
    /// The client or the job's run that may resolve each of these alerts. This follows their push.
    Claimed(Vec<(AlertId, Claim)>),
    /// The complete list of Alertmanagers. An `alertmanagers` entry that has discovered none is
    /// listed with an empty URL.
    Destinations(Vec<Destination>),
    /// An Alertmanager accepted or rejected states, or the forwarder decided not to send them.
    Outcomes {
        destination: Destination,
        outcomes: Vec<ForwardOutcome>,
        /// Whether the destination sends notifications. Another tocsin may accept alerts while all
        /// Alertmanagers behind it are down.
        notifies: bool,
    },
    /// A request or probe to an Alertmanager has ended. This follows the request's
    /// [`Self::Outcomes`].
    Attempted {
        destination: Destination,
        /// Whether the request was accepted by something that notifies.
        accepted: bool,
    },
    /// The forwarder has found a new process, and is about to resend the firing alerts to it.
    Restarted {
        destination: Destination,
        /// By the Alertmanager's clock. After a failover, it is the time of the discovery.
        started_at: Timestamp,
    },
    /// An Alertmanager's status has shown a new configuration. It is not recorded.
    Configured {
        destination: Destination,
        routing: Arc<Routing>,
    },
    /// An Alertmanager that is no longer discovered has been contacted.
    Removed {
        destination: Destination,
        outcome: RemovedOutcome,
    },
    /// An Alertmanager is failing while events time out there: see `Engine::is_losing_events`.
    Unreachable(Destination),
    /// Requests to an Alertmanager have started to fail with this error, or succeed. It is only
    /// reported.
    Outage {
        url: Arc<str>,
        error: Option<String>,
        /// When the first failed request was sent, or the first successful one ended.
        at: Timestamp,
    },
    /// An Alertmanager rejected an alert permanently. [`Self::Outcomes`] reports the outcome
    /// separately.
    Rejected {
        destination: Destination,
        id: AlertId,
        reason: String,
    },
    /// `--prometheus.url` polls a rule engine, with this name if it is known. Afterwards, only the
    /// daemon decides which rule engines are silent.
    PolledSender {
        name: Option<Box<str>>,
    },
    /// The polled rule engine's rules have been read, which shows those that always fire, such as
    /// `Watchdog`. The journal does not record this.
    ConstantRules(ConstantRules),
    /// An `alertmanager.yml` was loaded.
    PlanApplied(Arc<Plan>),
    /// The `alertmanager.yml` was removed, which ends local delivery. Silences and the notification
    /// log are kept.
    PlanRemoved,
    /// A user creates or updates a silence.
    SilenceSet {
        /// Has an id if this is an update.
        silence: Box<Silence>,
        /// A random UUID, used if a new silence must be created.
        new_id: SmolStr,
    },
    /// A user expires a silence.
    SilenceExpired(SmolStr),
    Delivery(DeliveryInput),
}

/// The result of an input.
#[derive(Debug, Default)]
pub struct Handled {
    /// The record to append to the journal. `None` if nothing durable changed.
    pub record: Option<Vec<u8>>,
    /// The accepted states, in the order received, for forwarding.
    pub accepted: Vec<Accepted>,
    /// How many alerts were rejected because the store is full. The sender must retry them.
    pub rejected: usize,
    /// How many alerts `--alerts.per-alertname-limit` dropped.
    pub limited: usize,
    /// One of the pushed alerts that timed out before it was resent.
    pub late_resend: Option<LateResend>,
    /// The result of [`Input::SilenceSet`] or [`Input::SilenceExpired`].
    pub silence: Option<Result<SilenceChange, SilenceError>>,
}

/// A resend of a firing alert that arrived after the alert had timed out.
#[derive(Debug)]
pub struct LateResend {
    /// The state that timed out.
    pub previous: Arc<Alert>,
    pub received_at: Timestamp,
}

/// An input for local delivery. Records store it, so the variant names are part of the journal
/// format.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum DeliveryInput {
    /// A delivery attempt ended.
    Finished { delivery: DeliveryId, outcome: DeliveryOutcome },
    /// A version of a silence arrived from a peer, a snapshot file or an import.
    PeerSilence {
        silence: Box<Silence>,
        /// The end of its retention.
        expires_at: Timestamp,
    },
    /// A notification log entry arrived from a peer or a snapshot file.
    PeerEntry { key: LogKey, entry: LogEntry },
    /// The position in the cluster changed, or the cluster settled.
    ClusterChanged(Cluster),
    /// The clock was set back by this much.
    ClockSetBack(Duration),
    /// The engine did not run for this long: the process was suspended, the machine slept, or the
    /// clock jumped forward.
    Gap(Duration),
    /// tocsin has started. Flushes that were running are decided again.
    Started {
        cluster: Cluster,
        /// The last time at which tocsin is known to have been running (`Engine::ran_until`).
        stopped_at: Timestamp,
    },
    /// The configuration was reloaded. The plan does not show a receiver's corrected URL or secret.
    ReceiversReloaded,
    /// tocsin is shutting down, so no more requests are started.
    Stopping,
    /// The result of a poll of Prometheus. It is recorded only if it differs from the last one.
    DirectPath(Box<DirectPath>),
    /// No Alertmanager has the silence with this id any more.
    SilenceGone(SmolStr),
    /// The entries of `alertmanagers` that own each of these silences. It
    /// precedes a new silence, which would otherwise mute the alerts of all entries for a moment.
    SilenceOwners(Vec<(SmolStr, BTreeSet<EntryKey>)>),
    /// What else tocsin has learned about where silences come from.
    SilenceNote(SilenceNote),
    /// With a backup: alerts have become overdue at an entry, or have ceased to be. An alert is
    /// *overdue* if Alertmanager has not delivered it by its deadline.
    Overdue(OverdueChanges),
    /// With a backup: what else a round of confirmation has learned.
    Evidence(Box<EvidenceChanges>),
    /// With a backup: all the pagers that are failing.
    FailingPagers(FailingPagers),
    /// These alerts have timed out, and their rules show that they have ended.
    TimeoutsConfirmed(Vec<AlertId>),
    /// Turns the recording of each firing's facts on or off: its routes and deliveries, which show
    /// whether it paged.
    HasOutcomes(bool),
    /// What a round of confirmation has learned about those firings.
    Facts(FactChanges),
}
