//! What can happen to the engine, and what it answers.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::cluster::Cluster;
use super::mute::silence::{SilenceChange, SilenceError};
use super::routing::plan::Plan;
use crate::model::{
    Accepted, Alert, AlertId, DeliveryId, DeliveryOutcome, Destination, ForwardOutcome, LogEntry,
    LogKey, Silence, Timestamp,
};

/// Something that happened. With the time at which it did, it is all that the engine ever learns.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Event {
    /// Alerts arrived: validated, with external labels and global relabelling applied. Their `updated_at` is set
    /// by the engine.
    Alerts {
        /// The states, in the order received.
        alerts: Vec<Alert>,
        /// The ids of the tocsins they came through, separated by commas; `None` from a rule engine.
        path: Option<Arc<str>>,
    },
    /// The Alertmanagers that there are now, all of them. An entry of the configuration of which none is discovered is
    /// there without a URL.
    Destinations(Vec<Destination>),
    /// An Alertmanager acknowledged states, or it was decided not to send them.
    Outcomes {
        /// Which one.
        destination: Destination,
        /// What became of which state.
        outcomes: Vec<ForwardOutcome>,
        /// Whether somebody notifies people there: a tocsin takes alerts though all behind it may be dead.
        notifies: bool,
    },
    /// A request to an Alertmanager has ended, be it a probe. It follows the request's [`Self::Outcomes`].
    Attempted {
        /// Which one.
        destination: Destination,
        /// Whether the request was accepted by something that notifies.
        accepted: bool,
    },
    /// An Alertmanager refused an alert for good.
    Rejected {
        /// Which one.
        destination: Destination,
        /// Which alert; its outcome is reported beside this.
        id: AlertId,
        /// Why.
        reason: String,
    },
    /// An `alertmanager.yml` was read: local delivery works by this plan from now on.
    PlanApplied(Arc<Plan>),
    /// There is no `alertmanager.yml` any longer: nothing is notified here from now on. Silences and the
    /// notification log stay.
    PlanRemoved,
    /// Somebody sets a silence.
    SilenceSet {
        /// What is asked for; with an id, what that silence is to become.
        silence: Box<Silence>,
        /// The id for a silence that has to be made anew: a random UUID.
        new_id: SmolStr,
    },
    /// Somebody ends a silence.
    SilenceExpired(SmolStr),
    /// Something happened to local delivery.
    Delivery(DeliveryEvent),
}

/// What follows from an event.
#[derive(Debug, Default)]
pub struct Handled {
    /// What the journal must keep; `None` when nothing durable changed.
    pub record: Option<Vec<u8>>,
    /// The states that were accepted, in the order received: to be forwarded.
    pub accepted: Vec<Accepted>,
    /// How many alerts were refused because the store is full ([`StoreLimits`](super::StoreLimits)).
    /// They are not accepted: whoever sent them must send them again.
    pub refused: usize,
    /// How many alerts [`StoreLimits::per_alertname`](super::StoreLimits::per_alertname) dropped.
    pub limited: usize,
    /// What [`Event::SilenceSet`] and [`Event::SilenceExpired`] did.
    pub silence: Option<Result<SilenceChange, SilenceError>>,
}

/// What happens to local delivery. With the alerts and the time, it is all that decides.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum DeliveryEvent {
    /// An attempt ended.
    Finished {
        /// Of which delivery.
        delivery: DeliveryId,
        /// How.
        outcome: DeliveryOutcome,
    },
    /// A peer, a snapshot file or an import tells of a version of a silence.
    PeerSilence {
        /// The version.
        silence: Box<Silence>,
        /// Until when it is kept.
        expires_at: Timestamp,
    },
    /// A peer's or a snapshot file's entry of the notification log.
    PeerEntry {
        /// Which integration, and of which group.
        key: LogKey,
        /// What.
        entry: LogEntry,
    },
    /// Our place in the cluster changed, or it settled.
    ClusterChanged(Cluster),
    /// The clock was set back.
    ClockSetBack(Duration),
    /// Nothing happened here for so long: the process was stopped, the machine slept, or the clock was set forward.
    Gap(Duration),
    /// We start, or start again: what was in flight is decided anew.
    Started {
        /// Our place in the cluster.
        cluster: Cluster,
        /// Until when we certainly ran ([`Engine::ran_until`](super::Engine::ran_until)).
        stopped_at: Timestamp,
    },
    /// The configuration was reloaded. The plan does not show a receiver's corrected URL or secret.
    ReceiversReloaded,
    /// We are about to stop: no more requests are asked for.
    Stopping,
    /// With the fallback: no Alertmanager has the silence with this id any more.
    SilenceGone(SmolStr),
}
