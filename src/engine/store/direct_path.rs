//! What the polled Prometheus sends to the Alertmanagers itself.
//!
//! An alert is *direct* at an Alertmanager if it comes from that Prometheus, and Prometheus lists
//! that Alertmanager. tocsin's copy is then a second one, and must not change whom Alertmanager
//! pages. For example, if only tocsin is cut off for 10m, Alertmanager has paged as usual, and
//! tocsin must not page again.
//!
//! The *polled* Prometheus is that of `--prometheus.url`. tocsin reads its list of Alertmanagers
//! and its counters of sent alerts.
//!
//! Records and snapshots store this type, so the order of its fields is part of the journal format.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::alerts::{Origin, StoredAlert};
use super::rule_engines::has_name;
use crate::model::{Alert, Destination, Timestamp};

/// With the default value, no alert is direct.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectPath {
    /// The name under which Prometheus pushes.
    pub sender: Option<Box<str>>,
    pub is_ready: bool,
    /// The push URLs of the Alertmanagers in its last list.
    pub listed: BTreeSet<Arc<str>>,
    /// The listed Alertmanagers that tocsin has not reached, while Prometheus's counters show no
    /// error there. Each has the time at which the counters last showed a new delivery.
    pub unreachable: BTreeMap<Arc<str>, Option<Timestamp>>,
    /// Whether the sender lists its Alertmanagers. Prometheus does, and vmalert does not.
    #[serde(default)]
    pub has_list: bool,
    /// Whether that list has this tocsin, and nothing else.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_only_path: bool,
    /// For each of `unreachable`: since when the counters have shown no error. Not durable.
    #[serde(skip)]
    pub error_free_since: BTreeMap<Arc<str>, Timestamp>,
}

impl DirectPath {
    /// The period in which Prometheus has delivered every push to an Alertmanager that tocsin does not reach.
    pub(in crate::engine) fn lockout(&self, at: &Destination) -> Option<Range<Timestamp>> {
        Some(*self.error_free_since.get(&at.url)?..(*self.unreachable.get(&at.url)?)?)
    }

    /// Returns true if the alert is direct at this Alertmanager.
    pub(in crate::engine) fn carries(&self, stored: &StoredAlert, to: &Destination) -> bool {
        self.resends(stored) && self.listed.contains(&to.url)
    }

    /// Returns true if the alert comes from the polled rule engine. The name alone does not show
    /// that, because a script can link to the same host.
    pub(in crate::engine) fn resends(&self, stored: &StoredAlert) -> bool {
        stored.origin == Origin::RuleEngine && self.is_sender_of(&stored.alert)
    }

    pub(in crate::engine) fn is_sender_of(&self, alert: &Alert) -> bool {
        self.sender.as_deref().is_some_and(|sender| has_name(alert, sender))
    }
}
