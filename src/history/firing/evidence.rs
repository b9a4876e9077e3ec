//! What a view collects about one firing, and why that may be incomplete.

use std::sync::Arc;
use std::time::Duration;

use super::logs::Logs;
use crate::engine::{LiveAlert, Pagers, Plan, StatusView};
use crate::history::pages::is_pager;
use crate::history::records::{DecisionRecord, NotificationRecord};
use crate::history::rules::Rules;
use crate::history::types::{Gap, RecordedFiring};
use crate::history::zone::Zone;
use crate::model::{FiringFacts, Forwarding, LabelSet, Silence, Timestamp};

/// Clients may round `startsAt` down to whole seconds.
const START_TOLERANCE: Duration = Duration::from_secs(1);

/// All that is known of one firing. A field that a view leaves out costs the record only details.
#[derive(Clone, Copy, Default)]
pub(crate) struct FiringEvidence<'a> {
    pub(crate) times: RecordedFiring,
    /// Without them, the record has only the receivers that `notifications` name.
    pub(crate) labels: Option<&'a LabelSet>,
    /// The configuration at [`RecordedFiring::routed_at`].
    pub(crate) rules: Option<&'a Rules>,
    /// Without them, every integration is a pager.
    pub(crate) pagers: Option<&'a Pagers>,
    /// The only receiver that the question is about.
    pub(crate) receiver: Option<&'a str>,
    pub(crate) missing: Option<&'a Missing>,
    /// True if cluster peers may notify instead.
    pub(crate) has_peers: bool,
    /// The engine's state, while the alert fires.
    pub(crate) current: Option<(&'a StatusView, &'a LiveAlert)>,

    /// What the history has about its forwarding.
    pub(crate) forwarded: Option<Forwarding>,
    /// True if tocsin is still trying to forward it.
    pub(crate) is_pending: bool,
    /// A silence that has covered all of the firing at every Alertmanager.
    pub(crate) silence: Option<&'a Arc<Silence>>,
    pub(crate) facts: Option<&'a Arc<FiringFacts>>,
    pub(crate) logs: Option<&'a Logs>,

    /// The rows of tocsin, its peers and the Alertmanagers, newest first.
    pub(crate) notifications: &'a [NotificationRecord],
    /// Newest first.
    pub(crate) decisions: &'a [DecisionRecord],
}

impl<'a> FiringEvidence<'a> {
    pub(super) fn plan(&self) -> Option<&'a Plan> {
        self.rules?.plan().map(Arc::as_ref)
    }

    /// `None` while it fires. A restored alert whose `endsAt` has passed is neither forwarded nor
    /// notified, so it counts as ended.
    pub(super) fn end(&self) -> Option<Timestamp> {
        match self.current {
            Some((_, alert)) => alert.restored_until.map(|_| alert.alert.ends_at),
            None => self.times.resolved_at,
        }
    }

    pub(super) fn is_asked_about(&self, receiver: &str) -> bool {
        self.receiver.is_none_or(|name| name == receiver)
    }

    pub(super) fn is_pager(&self, receiver: &str, integration: &str) -> bool {
        self.pagers.is_none_or(|pagers| is_pager(pagers, receiver, integration))
    }
}

/// Why a firing may have had a notification that the history lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Missing {
    Disabled,
    Gap(Gap),
    /// It was firing before the history began, as after an installation.
    BeforeHistory,
    Configuration,
    /// It is so far back that its rows were not read.
    Unread,
}

impl Missing {
    /// `first_config_at` is when the history began, and `lacks_start` is true if the firing's arrival
    /// is not recorded. A downtime loses no events, unless a peer has notified during it.
    pub(crate) fn find(
        times: &RecordedFiring,
        lacks_start: bool,
        gaps: &[Gap],
        first_config_at: Option<Timestamp>,
        has_peers: bool,
    ) -> Option<Self> {
        let (began, end) = (times.began(), times.resolved_at.unwrap_or(Timestamp::MAX));
        let mut lossy = gaps.iter().filter(|gap| has_peers || !matches!(gap, Gap::Downtime(..)));
        if let Some(gap) = lossy.find(|gap| gap.touches(began, end)) {
            return Some(Self::Gap(gap.clone()));
        }

        let predates_history = match first_config_at {
            None => lacks_start,
            Some(first) if lacks_start => began < first,
            // A migrated history is older than its first recorded configuration.
            Some(first) => began + START_TOLERANCE < first && first <= times.accepted_at,
        };
        predates_history.then_some(Self::BeforeHistory)
    }

    /// Completes "The history is incomplete:".
    pub(crate) fn describe(&self, zone: &Zone) -> String {
        match self {
            Self::Disabled => "it is disabled (--history.enabled=false)".to_owned(),
            Self::Gap(gap) => gap.describe(zone),
            Self::BeforeHistory => "it begins after the alert's startsAt".to_owned(),
            Self::Configuration => "it lacks the configuration of that time".to_owned(),
            Self::Unread => "the rows of that time were not read".to_owned(),
        }
    }
}
