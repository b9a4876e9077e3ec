//! What can be seen of a run from outside the peers.

use crate::engine::tests::sim::START;
use crate::model::Timestamp;

/// Alerts and integrations are indexes into the tables of `setup`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Observation {
    /// A tocsin started or resumed. The checker ignores a peer until then, so it ignores an
    /// Alertmanager except for its notifications.
    Started {
        peer: usize,
        is_empty: bool,
    },
    Stopped {
        peer: usize,
    },
    Pushed {
        peer: usize,
        alert: usize,
        starts_at: Timestamp,
        ends_at: Timestamp,
    },
    /// A version of a silence or an acknowledgement reached a peer.
    Muted {
        peer: usize,
        mute: Mute,
    },
    /// A notification log entry reached a peer, from another one or from a state file.
    Logged {
        peer: usize,
        entry: Message,
    },
    /// A notification reached a receiver.
    Notified {
        peer: usize,
        message: Message,
        is_confirmed: bool,
    },
    Receiver {
        name: &'static str,
        works: bool,
    },
}

/// A silence or an acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Mute {
    pub(super) id: usize,
    pub(super) alerts: Vec<usize>,
    pub(super) starts_at: Timestamp,
    pub(super) ends_at: Timestamp,
    pub(super) is_acknowledgement: bool,
}

/// The alerts of a notification or a log entry, sorted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) at: Timestamp,
    pub(super) integration: usize,
    pub(super) firing: Vec<usize>,
    pub(super) resolved: Vec<usize>,
}

/// In order of time.
pub(super) type Recording = Vec<(Timestamp, Observation)>;

/// One line for each observation, with times in seconds since the start.
pub(super) fn timeline(recording: &Recording) -> String {
    let second = |at: &Timestamp| at.since(START).as_secs();
    let content = |Message { at, integration, firing, resolved }: &Message| {
        let (receiver, send_resolved) = super::setup::INTEGRATIONS[*integration];
        format!("{receiver}/{send_resolved} at {}: +{firing:?} -{resolved:?}", second(at))
    };
    let line = |(at, observation): &(Timestamp, Observation)| {
        let text = match observation {
            Observation::Pushed { peer, alert, starts_at, ends_at } => {
                format!("{peer} receives {alert}: {}..{}", second(starts_at), second(ends_at))
            }
            Observation::Muted { peer, mute } => {
                let kind = if mute.is_acknowledgement { "acknowledgement" } else { "silence" };
                let (from, until) = (second(&mute.starts_at), second(&mute.ends_at));
                format!("{peer} has {kind} of {:?}: {from}..{until}", mute.alerts)
            }
            Observation::Logged { peer, entry } => format!("{peer} has entry {}", content(entry)),
            Observation::Notified { peer, message, is_confirmed } => {
                format!("{peer} NOTIFIES {}, confirmed: {is_confirmed}", content(message))
            }
            other => format!("{other:?}"),
        };
        format!("{:>5} {text}\n", second(at))
    };
    recording.iter().map(line).collect()
}
