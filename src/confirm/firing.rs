//! One firing at one entry of `alerting.alertmanagers`.
//!
//! An alert can have several routes, and a delivery on one says nothing about the others. If it
//! reaches PagerDuty and Slack, and only Slack gets it, its page is still lost. So a firing has one
//! `ExpectedDelivery` for each of its *subjects*. A subject is an integration, a receiver without
//! integrations, or the missing pager of an alert that must page and has no route to one.
//!
//! | Question | Module |
//! |---|---|
//! | Which subjects does the firing have? | `routing` |
//! | How does a round of reads change its state at each? | `advance` |
//! | Which deadline applies at each? | `deadline_kind` |
//! | Which states does the history get? | `reports` |

mod advance;
mod deadline_kind;
mod reports;
mod routing;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::delivery::ExpectedDelivery;
use super::failing::entry::EntryHealth;
use super::failing::health::IntegrationHealth;
use super::groups::Groups;
use super::listing::answers::Purpose;
use super::listing::copied_mutes::CopiedInhibitors;
use super::pagers::{PagerRouting, ReadFailure};
use super::round::Round;
use crate::engine::alert_hash;
use crate::engine::backup::acceptances::Acceptance;
use crate::engine::backup::forwarded::ForwardedAlert;
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::model::{Confirmation, IntegrationId, LabelSet, Timestamp};

/// An alert's latest firing that the Alertmanagers have accepted. Every change from resolved or
/// timed out to firing begins a new one.
#[derive(Debug)]
pub(super) struct ForwardedFiring {
    pub(super) forwarded: ForwardedAlert,
    /// The alert's labels as the Alertmanagers receive them, after relabeling.
    pub(super) labels: LabelSet,
    /// The hash of `labels`, by which the notification log lists the alert.
    pub(super) hash: u64,
    /// A log entry from this time on belongs to this firing.
    pub(super) fired_at: Timestamp,
    /// The last round in which the alert was firing.
    pub(super) seen_firing_at: Timestamp,
    /// The last time that the alert was resolved for longer than a deadline. Few alerts have one.
    pub(super) pause: Option<Box<Range<Timestamp>>>,
    /// Whether an Alertmanager last listed the alert with other receivers than its configuration
    /// shows.
    pub(super) is_routed_otherwise: bool,
    /// Whether a pager of any entry has confirmed this firing.
    was_paged: bool,
    /// Whether no log has been read since the firing began.
    pub(super) is_unread: bool,
    /// Why this round asks the Alertmanagers whether they mute the alert, if it does.
    pub(super) purpose: Option<Purpose>,
    /// Whether `route` has run for this firing.
    pub(super) is_routed: bool,
    /// One for each subject, sorted by it. Empty until an Alertmanager's configuration is known.
    pub(super) deliveries: Box<[ExpectedDelivery]>,
    /// The state at each subject, as of the last round.
    pub(super) states: Arc<[Confirmation]>,
}

/// What the alerts of an entry share in one of a round's two passes. The first pass decides the
/// pages, and the second only what the views show, so that a slow response about chat delays no
/// page.
#[derive(Debug)]
pub(super) struct RoundPass<'a> {
    pub(super) purpose: Purpose,
    pub(super) round: Round<'a>,
    pub(super) pagers: PagerRouting<'a>,
    pub(super) health: &'a EntryHealth,
    pub(super) groups: Groups<'a>,
    /// The inhibition rules and time intervals, for alerts that the Alertmanagers cannot list.
    pub(super) copied: CopiedInhibitors<'a>,
    /// The push URL that stands for the entry.
    pub(super) entry_url: Arc<str>,
    /// Set if none of the entry's Alertmanagers can be read.
    pub(super) entry_failure: Option<ReadFailure>,
}

impl ForwardedFiring {
    pub(super) fn new(forwarded: ForwardedAlert, labels: LabelSet) -> Self {
        let fired_at = match forwarded.acceptance {
            Acceptance::At(accepted_at) => accepted_at,
            Acceptance::BeforeStartup => forwarded.alert.starts_at,
        };
        Self {
            fired_at,
            hash: alert_hash(&labels),
            labels,
            seen_firing_at: Timestamp::ZERO,
            pause: None,
            is_routed_otherwise: forwarded.last_seen == Some(LastSeen::RoutedOtherwise),
            was_paged: false,
            is_unread: true,
            purpose: None,
            is_routed: false,
            deliveries: Box::default(),
            states: Arc::default(),
            forwarded,
        }
    }

    /// Takes the alert as it is at the start of a round. It may have begun another firing.
    pub(super) fn update(&mut self, alert: ForwardedAlert, round: &Round<'_>) {
        if alert.firing.is_none() || alert.firing == self.forwarded.firing {
            // After a restart, a lagging Alertmanager's acceptance is not the first.
            let acceptance = alert.acceptance.min(self.forwarded.acceptance);
            self.forwarded = ForwardedAlert { acceptance, ..alert };
            return;
        }

        let ended_at = self.forwarded.alert.ends_at.min(alert.acceptance.earliest());
        let mut deliveries = std::mem::take(&mut self.deliveries);
        for delivery in &mut deliveries {
            delivery.refire(ended_at, self.forwarded.resends, &alert, round);
        }
        *self = Self { deliveries, ..Self::new(alert, self.labels.clone()) };
    }

    pub(super) fn is_firing(&self) -> bool {
        self.forwarded.firing.is_some()
    }

    /// See [`Acceptance::earliest`].
    pub(super) const fn accepted_at(&self) -> Timestamp {
        self.forwarded.acceptance.earliest()
    }

    /// The length of the alert's last long pause.
    pub(super) fn resolved_for(&self) -> Duration {
        self.pause.as_ref().map_or(Duration::ZERO, |pause| pause.end.since(pause.start))
    }

    /// Returns true if a log lists the alert as resolved since its last push was accepted.
    pub(super) fn is_logged_as_resolved(&self) -> bool {
        // An event that still needs its page has only timed out there.
        if self.forwarded.is_awaited {
            return false;
        }

        let pushed_at = self.forwarded.alert.updated_at.max(self.accepted_at());
        self.deliveries.iter().filter_map(ExpectedDelivery::resolved_at).any(|at| at > pushed_at)
    }

    pub(super) fn delivery_to(
        &mut self,
        integration: &IntegrationId,
    ) -> Option<&mut ExpectedDelivery> {
        self.deliveries
            .iter_mut()
            .find(|delivery| delivery.expected.integration() == Some(integration))
    }

    /// Whether the alert is overdue at a pager, or misrouted. `None` while its receivers are
    /// unknown.
    pub(super) fn is_overdue(&self) -> Option<bool> {
        if self.deliveries.is_empty() {
            return None;
        }
        Some(self.states.iter().any(|known| known.state.needs_backup()))
    }
}

impl RoundPass<'_> {
    /// What is known about the delivery's integration.
    fn health_of(&self, delivery: &ExpectedDelivery) -> Option<&IntegrationHealth> {
        self.health.of(delivery.expected.integration())
    }
}
