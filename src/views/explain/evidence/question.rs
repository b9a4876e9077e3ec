//! What is asked, where the evidence comes from, and why there may be none.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::confirm::ConfirmationStates;
use crate::engine::{Paging, Plan, StatusView};
use crate::history::{Dropped, Gap, History, HistoryError, Rules};
use crate::model::{LabelSet, Matchers, Timestamp};
use crate::views::explain::relabel_drops::RelabelDrop;

/// Which alert to explain.
#[derive(Clone, Default)]
pub(crate) struct Question<'a> {
    /// Takes precedence over `matchers`.
    pub(crate) fingerprint: Option<&'a str>,
    pub(crate) matchers: Matchers,
    /// Selects the firing of this time, instead of the latest.
    pub(crate) at: Option<Timestamp>,
    pub(crate) receiver: Option<&'a str>,
    /// Also lists the routes and inhibition rules that do not apply.
    pub(crate) verbose: bool,
}

/// Where the evidence comes from.
pub(crate) struct Sources {
    pub(crate) now: Timestamp,
    pub(crate) live: Arc<StatusView>,
    pub(crate) history: Option<History>,
    /// The running configuration.
    pub(crate) rules: Rules,
    /// The Alertmanagers' configurations. Empty without `--delivery.confirm`.
    pub(crate) alertmanager_plans: Vec<Arc<Plan>>,
    /// `None` without `--delivery.confirm`.
    pub(crate) confirmations: Option<ConfirmationStates>,
    /// `None` without confirmation.
    pub(crate) paging: Option<Arc<Paging>>,
    /// True if the last reload failed, so that the files differ from `rules`.
    pub(crate) has_failed_reload: bool,
    pub(crate) drops: Vec<RelabelDrop>,
    /// When any alert was last pushed. `None` if none has been since startup.
    pub(crate) last_push_at: Option<Timestamp>,
    /// True if Alertmanagers are configured but none is discovered.
    pub(crate) lacks_alertmanagers: bool,
    /// The relabeling rules that leave an entry without Alertmanagers.
    pub(crate) targets_dropped_by: Vec<String>,
    /// Why sources of discovery yield no targets, each with its source.
    pub(crate) discovery_errors: Vec<String>,
    /// The last error of each Alertmanager whose last request failed, by push URL.
    pub(crate) forwarding_errors: HashMap<String, String>,
    /// The name and the matchers of each job in `expected_alerts` that is overdue.
    pub(crate) overdue_jobs: Vec<(String, Matchers)>,
    pub(crate) has_peers: bool,
    pub(crate) has_failed_peers: bool,
}

/// Why there is no evidence about an alert.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExplainError {
    #[error("no matching alert is known")]
    Absent(Box<Absence>),
    #[error(transparent)]
    UnknownReceiver(#[from] UnknownReceiver),
    #[error(transparent)]
    History(#[from] HistoryError),
}

#[derive(Debug, thiserror::Error)]
#[error("There is no receiver {name:?}. {}", list_receivers(.known))]
pub(crate) struct UnknownReceiver {
    name: String,
    known: Vec<Arc<str>>,
}

/// What is known instead when no stored alert answers the question.
#[derive(Debug)]
pub(crate) enum Absence {
    /// Relabelling or a limit dropped a matching alert, or its push was rejected.
    Dropped {
        dropped: Dropped,
        /// The end of an earlier firing that was accepted.
        fired_until: Option<Timestamp>,
        /// Whether the rule engine may also push to the Alertmanagers.
        has_alertmanagers: bool,
    },
    /// The first matching alert arrived after the time that was asked about.
    TooEarly {
        asked: Timestamp,
        labels: LabelSet,
        arrived: Timestamp,
    },
    /// An alert with the same name has fired, but its labels do not match.
    OtherLabels {
        selector: String,
        labels: LabelSet,
        is_firing: bool,
    },
    HistoryDisabled {
        selector: String,
    },
    NotRecorded(NotRecorded),
}

/// The history has no matching alert.
#[derive(Debug)]
pub(crate) struct NotRecorded {
    pub(crate) selector: String,
    pub(crate) asked: Option<Timestamp>,
    /// A gap in the history at that time.
    pub(crate) gap: Option<Gap>,
    /// A recent rejected push whose alerts could not be read.
    pub(crate) rejected: Option<Dropped>,
    /// The known alert names that resemble the requested one.
    pub(crate) similar: Vec<String>,
    /// How long ago tocsin last received an alert, as far as it knows.
    pub(crate) last_push: Option<Duration>,
    pub(crate) has_peers: bool,
}

impl Absence {
    /// Returns true if the present state of the alert's rule may explain it.
    pub(crate) const fn depends_on_rule(&self) -> bool {
        matches!(
            self,
            Self::HistoryDisabled { .. } | Self::NotRecorded(NotRecorded { asked: None, .. })
        )
    }
}

impl From<Absence> for ExplainError {
    fn from(absence: Absence) -> Self {
        Self::Absent(Box::new(absence))
    }
}

/// Fails unless the running configuration or one of the Alertmanagers' has this receiver.
pub(crate) fn check_receiver(
    live: &StatusView,
    alertmanager_plans: &[Arc<Plan>],
    receiver: &str,
) -> Result<(), UnknownReceiver> {
    let own = live.delivery.iter().flat_map(|view| &view.plan().definition().receivers);
    let upstream = alertmanager_plans.iter().flat_map(|plan| &plan.definition().receivers);
    let mut known = Vec::from_iter(own.chain(upstream).map(|receiver| Arc::clone(&receiver.name)));
    if known.iter().any(|name| **name == *receiver) {
        return Ok(());
    }

    let mut seen = HashSet::new();
    known.retain(|name| seen.insert(Arc::clone(name)));
    Err(UnknownReceiver { name: receiver.to_owned(), known })
}

fn list_receivers(known: &[Arc<str>]) -> String {
    if known.is_empty() {
        "tocsin only forwards alerts to Alertmanagers.".to_owned()
    } else {
        format!("The receivers are {}.", known.join(", "))
    }
}
