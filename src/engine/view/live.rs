//! The status of every firing alert: who was notified and when, who will be, and what mutes it.
//!
//! The web UI and `tocsin explain` may go through a million alerts, which must not block the
//! engine. So the engine's task makes a copy, which is cheap because it clones no strings. Readers
//! query it on their own threads.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. A *root* is the route
//! tree of one file: the `alertmanager.yml`, or the local routes. An *entry* is one item of
//! `alerting.alertmanagers`, with the Alertmanagers that it discovers. An *event* is an alert that
//! no rule engine resends, such as a cron job's.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use super::delivery::DeliveryView;
use super::escalation::{NextEscalation, NextEscalations};
use super::live_alert::LiveAlert;
use super::notify_status::{LiveGroup, LiveMember, NotifyStatus};
use crate::engine::backup::need::withheld::Withheld;
use crate::engine::backup::pagers::flags::Pagers;
use crate::engine::dispatch::firing::acknowledges;
use crate::engine::engine::Engine;
use crate::engine::forwarding::ledger::state::EventTimeout;
use crate::engine::mute::inhibit::Target;
use crate::engine::mute::silence_table::StoredSilence;
use crate::engine::routing::mode::Mode;
use crate::engine::routing::root::Root;
use crate::engine::store::alerts::{AlertSlot, StoredAlert};
use crate::engine::store::disagreements::Disagreement;
use crate::engine::store::ends::Audience;
use crate::model::{Alert, AlertId, Change, PagesMissed, Silence, Timestamp, hash_labels};

/// The firing alerts and their notification status at one time.
#[derive(Debug, Clone)]
pub struct StatusView {
    pub at: Timestamp,
    /// `None` without an `alertmanager.yml`.
    pub delivery: Option<DeliveryView>,
    /// The firing alerts, sorted by id.
    pub alerts: Vec<LiveAlert>,
    /// The alerts that have timed out since the store's last garbage collection, so that the
    /// history lacks their end.
    pub timed_out: Vec<Arc<Alert>>,
    /// The alerts that have timed out, and whose incidents stay open until tocsin knows that they
    /// have really ended.
    pub held: Vec<Arc<Alert>>,
    /// The alerts that have timed out and are still retried, each with a push URL. That is empty for
    /// an entry without Alertmanagers.
    pub late_events: Vec<(Arc<Alert>, Arc<str>)>,
    /// The firings that ended during an outage and are still to be sent, each with a push URL.
    pub pending_late: Vec<(Arc<Alert>, Arc<str>)>,
    /// The events that have timed out in tocsin, but still wait for an Alertmanager or fire there.
    still_forwarded: Vec<LiveAlert>,
    /// The push URLs of the restarted Alertmanagers whose resolves are held back.
    pub holding_resolves: Vec<Arc<str>>,
    pub disagreements: Vec<Disagreement>,
    /// The aggregation groups with firing alerts, oldest first.
    pub groups: Vec<LiveGroup>,
    /// The push URLs of up to 64 Alertmanagers. An Alertmanager's index is its bit in each alert's
    /// masks.
    pub alertmanagers: Vec<Arc<str>>,
    /// Whether `alerting.alertmanagers` has an entry, even one that has discovered nothing.
    pub forwards: bool,
    /// The reasons for permanent rejections, by alert id and Alertmanager index.
    rejections: HashMap<(AlertId, usize), Arc<str>>,
    /// Whether there is a backup and it has nothing to do: no alert needs it, and an Alertmanager
    /// is up.
    pub is_idle: bool,
    /// Whether tocsin reads what the Alertmanagers deliver, and records that for each firing.
    pub has_outcomes: bool,
    withheld: BTreeMap<AlertId, Withheld>,
    escalations: NextEscalations,
}

/// The status of a firing alert at one Alertmanager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardStatus<'a> {
    /// The Alertmanager has accepted the alert.
    Accepted,
    Pending,
    /// The Alertmanager rejected the alert permanently, with this reason.
    Rejected(&'a str),
    /// The alert will not be sent: the entry's `alert_relabel_configs` drop it, or it has timed
    /// out.
    NotSent,
}

/// What mutes an alert for all receivers.
#[derive(Debug, Clone)]
pub enum MuteReason {
    /// The matching silence that ends last.
    Silenced(Arc<Silence>),
    /// The source alert.
    Inhibited(Arc<Alert>),
}

/// Time intervals mute an alert only if they mute all of its groups. Returns the first group's
/// cause if so.
pub fn muted_in_all<T>(groups: impl IntoIterator<Item = Option<T>>) -> Option<T> {
    let mut groups = groups.into_iter();
    let first = groups.next()??;
    groups.all(|muted| muted.is_some()).then_some(first)
}

impl Engine {
    #[must_use]
    pub fn live(&self, now: Timestamp) -> StatusView {
        let grace = self.delivery.grace;
        let destinations = self.ledger.destinations();
        let known = destinations.iter().filter(|state| !state.destination.url.is_empty()).take(64);
        let mut alerts: Vec<LiveAlert> = Vec::with_capacity(self.alerts.len());
        let mut timed_out = Vec::new();
        let mut still_forwarded = Vec::new();
        for (slot, stored) in self.alerts.slots() {
            let has_ended = !grace.is_firing(&(stored, Audience::Anyone), now);
            if has_ended {
                if stored.phase == Change::Firing && grace.end_of(stored) > self.swept_at {
                    timed_out
                        .push(grace.shown(&stored.state(Audience::Routes), stored.extension()));
                }
                if !self.is_still_forwarded(slot, now) {
                    continue;
                }
            }

            let mut alert = self.live_alert(stored, now);
            for (bit, state) in known.clone().enumerate() {
                alert.accepted |= u64::from(state.has_accepted(slot)) << bit;
                alert.pending |= u64::from(state.is_pending(slot)) << bit;
            }
            if has_ended {
                // The backup is done with it, so only its forwarding is left to show.
                still_forwarded.push(LiveAlert {
                    has_timed_out: true,
                    is_left_to_alertmanager: true,
                    facts: None,
                    ..alert
                });
            } else {
                alerts.push(alert);
            }
        }
        alerts.sort_unstable_by_key(|alert| alert.id);

        let groups = self.delivery.live_groups(&mut alerts, now);
        let alertmanagers: Vec<_> = known.map(|state| Arc::clone(&state.destination.url)).collect();
        let rejections = self.ledger.rejected().filter_map(|rejected| {
            let stored = self.alerts.get(&rejected.labels)?;
            let index = alertmanagers.iter().position(|url| *url == rejected.destination.url)?;
            Some(((stored.id, index), Arc::clone(&rejected.reason)))
        });
        let needs = self.delivery.needs.as_ref();
        StatusView {
            at: now,
            delivery: self.delivery.view(),
            alerts,
            timed_out,
            held: self.delivery.held_alerts(now),
            late_events: self.ledger.waiting_events(&self.alerts, now),
            pending_late: (self.ledger.pending_late(&self.alerts, now))
                .map(|(alert, to)| (Arc::clone(alert), Arc::clone(&to.url)))
                .collect(),
            still_forwarded,
            holding_resolves: self.ledger.holding_resolves(now),
            disagreements: self.disagreements.recent(now),
            groups,
            has_outcomes: self.backup.outcomes.is_some(),
            is_idle: self.delivery.is_idle(),
            withheld: needs.map(|needs| needs.withheld.all().clone()).unwrap_or_default(),
            escalations: NextEscalations::new(&self.delivery, now),
            rejections: rejections.collect(),
            forwards: !destinations.is_empty(),
            alertmanagers,
        }
    }

    /// The alert's status, apart from its groups and its forwarding.
    fn live_alert(&self, stored: &StoredAlert, now: Timestamp) -> LiveAlert {
        let (grace, shown) = (self.delivery.grace, stored.state(Audience::Anyone));
        LiveAlert {
            id: stored.id,
            alert: grace.shown(&shown, stored.extension()),
            starts_at: stored.origin.start_of(&stored.alert),
            restored_until: shown
                .is_resolved_at(now)
                .then(|| grace.end_of(&(stored, Audience::Anyone))),
            is_restored: grace.is_restored(&stored.alert, now),
            is_in_grace: stored.end(Audience::Sender) <= now && shown.ends_at > now,
            has_timed_out: false,
            is_left_to_alertmanager: self.delivery.is_left_to_alertmanager(stored.id),
            facts: self.backup.facts(stored.id).cloned(),
            began_at: Timestamp::ZERO,
            accepted: 0,
            pending: 0,
            matching: self.delivery.silences.matches.matching(stored.id),
        }
    }

    /// Returns true if an event that has timed out in tocsin fires at an Alertmanager, or waits for
    /// an entry that lacks it.
    pub(super) fn is_still_forwarded(&self, slot: AlertSlot, now: Timestamp) -> bool {
        let all = self.ledger.destinations();
        all.iter().any(|state| match state.timeouts.get(&slot) {
            Some(EventTimeout::Until(timeout)) => *timeout > now,
            Some(EventTimeout::Unsent) => {
                let mut entry = all.iter().filter(|it| it.destination.set == state.destination.set);
                state.is_pending(slot) && !entry.any(|it| it.has_accepted(slot))
            }
            None => false,
        })
    }
}

impl StatusView {
    /// The view that the web UI lists, whose [`Self::alerts`] include the events that are still
    /// forwarded.
    #[must_use]
    pub fn with_still_forwarded(self: &Arc<Self>) -> Arc<Self> {
        if self.still_forwarded.is_empty() {
            return Arc::clone(self);
        }

        let mut view = Self::clone(self);
        view.alerts.append(&mut view.still_forwarded);
        view.alerts.sort_by_key(|alert| alert.id);
        Arc::new(view)
    }

    /// The alert's index in [`Self::alerts`].
    #[must_use]
    pub fn index(&self, id: AlertId) -> Option<usize> {
        id.search_in(&self.alerts, |alert| alert.id).ok()
    }

    #[must_use]
    pub fn mode(&self) -> Mode {
        Mode::of(self.delivery.as_ref().map(DeliveryView::plan))
    }

    /// Returns true if each alert is both forwarded and routed locally. What mutes or stops one of
    /// those paths then leaves the other alone.
    #[must_use]
    pub fn has_both_paths(&self) -> bool {
        self.forwards && self.mode() == Mode::Always
    }

    /// Why an alert that is not left to Alertmanager is kept from the backup.
    #[must_use]
    pub fn withheld(&self, id: AlertId) -> Option<&Withheld> {
        self.withheld.get(&id)
    }

    /// How many alerts need the backup. `None` while it has nothing to do.
    #[must_use]
    pub fn stranded(&self) -> Option<usize> {
        self.delivery
            .as_ref()
            .filter(|delivery| delivery.plan().backup.is_some() && !self.is_idle)?;
        let stranded = self.alerts.iter().filter(|it| !it.is_left_to_alertmanager);
        Some(stranded.filter(|it| PagesMissed::of(&it.alert.labels).is_none()).count())
    }

    /// The alerts that an integration was notified of, or that an Alertmanager has accepted.
    #[must_use]
    pub fn known(&self) -> HashSet<AlertId> {
        let mut known = self.notified_at(&Pagers::All);
        known.extend(self.alerts.iter().filter(|it| it.accepted != 0).map(|alert| alert.id));
        known
    }

    /// The alerts that one of tocsin's own integrations among these `pagers` was notified of.
    #[must_use]
    pub fn notified_at(&self, pagers: &Pagers) -> HashSet<AlertId> {
        let mut known = HashSet::new();
        for group in &self.groups {
            let was_notified = |(alert, member): &(&LiveAlert, LiveMember)| {
                let mut statuses = group.statuses(alert, *member);
                statuses.any(|(id, status)| {
                    matches!(status, NotifyStatus::Notified { .. })
                        && pagers.contains(&id.receiver, &id.kind)
                })
            };
            known.extend(self.members(group).filter(was_notified).map(|(alert, _)| alert.id));
        }
        known
    }

    /// The label hashes of the alerts whose firing tocsin is still trying to forward.
    pub(crate) fn pending_hashes(&self) -> HashSet<u64> {
        let is_pending = |live: &&LiveAlert| {
            live.restored_until.is_none() && (live.pending != 0 || self.alertmanagers.is_empty())
        };
        let firing = self.alerts.iter().filter(is_pending).map(|live| &live.alert);
        let late = self.late_events.iter().chain(&self.pending_late).map(|(alert, _)| alert);
        firing.chain(late).map(|alert| hash_labels(&alert.labels)).collect()
    }

    /// The firing alerts of a group.
    pub fn members<'a>(
        &'a self,
        group: &'a LiveGroup,
    ) -> impl Iterator<Item = (&'a LiveAlert, LiveMember)> {
        group
            .members
            .iter()
            .filter_map(|member| Some((self.alerts.get(self.index(member.id)?)?, *member)))
    }

    /// The groups that contain an alert.
    pub fn groups_of(&self, id: AlertId) -> impl Iterator<Item = (&LiveGroup, LiveMember)> {
        self.groups.iter().filter_map(move |group| {
            let index = group.members.binary_search_by_key(&id, |member| member.id).ok()?;
            Some((group, *group.members.get(index)?))
        })
    }

    /// The alert's status at each Alertmanager, by push URL.
    pub fn at_alertmanagers(
        &self,
        alert: &LiveAlert,
    ) -> impl Iterator<Item = (&Arc<str>, ForwardStatus<'_>)> {
        let id = alert.id;
        let pending = alert.pending;
        let accepted = alert.accepted;
        self.alertmanagers.iter().enumerate().map(move |(index, url)| {
            let rejection = || self.rejections.get(&(id, index));
            let status = match (pending >> index & 1, accepted >> index & 1) {
                (1, _) => ForwardStatus::Pending,
                (_, 1) => ForwardStatus::Accepted,
                _ => rejection()
                    .map_or(ForwardStatus::NotSent, |reason| ForwardStatus::Rejected(reason)),
            };
            (url, status)
        })
    }

    #[must_use]
    pub fn acknowledgement(&self, alert: &LiveAlert) -> Option<&Arc<Silence>> {
        self.acknowledgements(alert).into_iter().next()
    }

    /// Every acknowledgement that covers an alert.
    #[must_use]
    pub fn acknowledgements(&self, alert: &LiveAlert) -> Vec<&Arc<Silence>> {
        self.matching(alert, |stored| acknowledges(stored.silence(), alert.began_at, self.at))
    }

    /// An alert's next escalations, earliest first: one per group and condition.
    #[must_use]
    pub fn next_escalations(&self, alert: &LiveAlert) -> Vec<&NextEscalation> {
        let mut next: Vec<&NextEscalation> = self.escalations.of(alert).collect();
        // The clocks run on until the group's next flush.
        let Some(plan) =
            self.delivery.as_ref().filter(|_| !next.is_empty()).map(DeliveryView::plan)
        else {
            return next;
        };
        let targets = self.targets(alert, None);
        next.retain(|next| {
            let root = plan.root_of_receiver(&next.rule.from);
            !(alert.is_left_to_alertmanager && root == Root::Main)
                && self.acknowledgement(alert).is_none()
                && self.mute_reason_in(root, alert, &targets).is_none()
        });
        next
    }

    /// The active silences that mute an alert.
    #[must_use]
    pub fn silences(&self, alert: &LiveAlert) -> Vec<&Arc<Silence>> {
        self.silences_in(Root::Main, alert)
    }

    fn silences_in(&self, root: Root, alert: &LiveAlert) -> Vec<&Arc<Silence>> {
        let Some(delivery) = &self.delivery else { return Vec::new() };
        delivery.silences().silencing(root, &alert.alert.labels, &alert.matching, self.at)
    }

    /// The inhibition rules of which an alert is a target. `before` is an earlier result for the
    /// same alert, which is reused if the plan has not changed.
    #[must_use]
    pub fn targets(
        &self,
        alert: &LiveAlert,
        before: Option<(&Self, &Arc<[Target]>)>,
    ) -> Arc<[Target]> {
        let Some(delivery) = &self.delivery else { return Arc::default() };
        let before = before.and_then(|(live, targets)| Some((live.delivery.as_ref()?, targets)));
        delivery.targets(&alert.alert.labels, before)
    }

    /// The silence or inhibition that mutes an alert in all roots. `targets` are its [`Self::targets`].
    #[must_use]
    pub fn mute_reason(&self, alert: &LiveAlert, targets: &[Target]) -> Option<MuteReason> {
        let reason_in = |root| self.mute_reason_in(root, alert, targets);
        match self.delivery.as_ref()?.plan().roots() {
            [only] => reason_in(*only),
            _ => reason_in(Root::Local)
                .filter(|_| alert.is_left_to_alertmanager || reason_in(Root::Main).is_some()),
        }
    }

    /// The silence or inhibition that mutes an alert in one root.
    #[must_use]
    pub fn mute_reason_in(
        &self,
        root: Root,
        alert: &LiveAlert,
        targets: &[Target],
    ) -> Option<MuteReason> {
        let is_complete = |it| {
            self.delivery.as_ref().is_some_and(|view| view.silences().owners().is_complete(it))
        };
        let silences = self.silences_in(root, alert).into_iter();
        if let Some(silence) = silences.max_by_key(|&it| (is_complete(it), it.ends_at)) {
            return Some(MuteReason::Silenced(Arc::clone(silence)));
        }
        // The Alertmanagers have their own inhibition rules. tocsin knows only their silences.
        if alert.is_left_to_alertmanager && root == Root::Main {
            return None;
        }
        let (_, inhibitor) =
            self.delivery.as_ref()?.inhibitor(root, targets, &alert.alert.labels, self.at)?;
        Some(MuteReason::Inhibited(inhibitor))
    }

    #[must_use]
    pub fn root_of(&self, group: &LiveGroup) -> Root {
        self.delivery.as_ref().map_or(Root::Main, |it| it.plan().root_of(&group.options.role))
    }

    /// The `wanted` silences that match an alert.
    fn matching(
        &self,
        alert: &LiveAlert,
        wanted: impl Fn(&StoredSilence) -> bool,
    ) -> Vec<&Arc<Silence>> {
        let Some(delivery) = &self.delivery else { return Vec::new() };
        let matching = delivery.silences().matching(&alert.alert.labels, &alert.matching, wanted);
        matching.into_iter().map(StoredSilence::silence).collect()
    }
}
