//! The firings of a period that may have had to page, each with its facts.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use smol_str::SmolStr;

use super::activity::Activity;
use super::activity::record::{ActivityRecord, Trouble};
use super::older_facts::{FiringRows, is_page};
use crate::engine::Paging;
use crate::history::firing::{FiringEvidence, FiringRecord};
use crate::history::format::upstream::subject_of;
use crate::history::pages::Sender;
use crate::history::records::{NotificationOutcome, NotificationRecord};
use crate::history::rules::Rules;
use crate::history::types::RecordedFiring;
use crate::model::{
    ConfirmationSubject, FiringFacts, Forwarding, HashedMap, PageEvidence, Timestamp,
};

#[derive(Debug)]
pub struct PagedFiring {
    pub alert: u64,
    pub times: RecordedFiring,
    pub facts: Arc<FiringFacts>,
    /// The first page to a pager, and to the backup.
    pub paged_at: Option<Timestamp>,
    pub backup_paged_at: Option<Timestamp>,
    /// The receivers that local routes have notified of it.
    pub local: BTreeSet<SmolStr>,
    /// Its receivers are only those that were sent a request.
    pub(crate) record: FiringRecord,
}

impl Activity {
    /// Returns true if the firing's facts show that the record's pager did not get it.
    pub(crate) fn is_certainly_unsent(
        &self,
        record: &ActivityRecord,
        alert: u64,
        starts_at: Timestamp,
    ) -> bool {
        let pager = subject_of(&record.receiver, &record.integration);
        let page = self.facts.of(alert, starts_at).and_then(|facts| facts.page_to(&pager));
        record.is_upstream() && page.is_some_and(|page| page.evidence == PageEvidence::NotSent)
    }

    /// When the Alertmanagers' logs show a notification to this pager, oldest first.
    pub(crate) fn pages_to(&self, pager: &ConfirmationSubject) -> Vec<Timestamp> {
        let sent = self.observed.iter().filter(|one| {
            let row = one.pager.as_ref().filter(|_| one.outcome.is_delivered() || is_page(one));
            row.is_some_and(|row| subject_of(&row.receiver, &row.integration) == *pager)
        });
        sent.map(|one| one.at).collect()
    }

    /// Returns the pages that ended firings have missed. One that ended before its deadline has no
    /// row that shows this. Firings share a page if they ended together.
    pub(super) fn missed_pages(&self, receiver: Option<&str>) -> Vec<ActivityRecord> {
        let mut pages = BTreeMap::<_, Vec<u64>>::new();
        for (alert, times) in &self.firings {
            let facts = self.facts.of(*alert, times.pushed_start());
            let Some((facts, end)) = facts.zip(times.resolved_at) else { continue };
            for id in facts.missed_at().filter(|id| receiver.is_none_or(|it| *id.receiver == *it)) {
                pages.entry((end.max(times.accepted_at), id, facts)).or_default().push(*alert);
            }
        }
        let records = pages.into_iter().map(|((at, id, facts), new_alerts)| {
            let (error, omitted) = (facts.judge().words(), Vec::new());
            let trouble = Trouble { new_alerts, error, may_have_arrived: false, omitted };
            ActivityRecord {
                at,
                sender: Sender::Alertmanager,
                receiver: (&*id.receiver).into(),
                integration: id.short_name().into(),
                trouble: Some(Box::new(trouble)),
                ..ActivityRecord::default()
            }
        });
        records.collect()
    }

    /// `paging` stands in only for the routes of firings without recorded facts.
    pub(crate) fn paged_firings(
        &self,
        paging: &Paging,
        rules: &Rules,
        has_local_routes: bool,
        until: Timestamp,
    ) -> impl Iterator<Item = PagedFiring> {
        let all = Firings::of(self, has_local_routes).0.into_iter();
        let all = all.flat_map(|(alert, firings)| firings.into_iter().map(move |it| (alert, it)));
        all.map(move |(alert, rows)| {
            let decoded = || {
                let labels = self.labels.get(&alert);
                let labels =
                    labels.filter(|it| self.may_page.contains(&alert) || paging.is_exempt(it));
                Arc::new(rows.decode(labels.map(|it| paging.facts(it)), until))
            };
            let local = || rows.local.iter().filter(|page| page.delivered_at.is_some());
            let facts = rows.facts.cloned().unwrap_or_else(decoded);
            let late = self.forwarded_late.get(&(alert, rows.times.accepted_at)).copied();
            let other = if rows.is_forwarded { Forwarding::Unknown } else { Forwarding::GivenUp };
            let evidence = FiringEvidence {
                times: rows.times,
                rules: Some(rules),
                pagers: Some(&paging.flags().pagers),
                forwarded: Some(late.unwrap_or(other)),
                facts: Some(&facts),
                notifications: &notifications(&rows),
                ..FiringEvidence::default()
            };
            PagedFiring {
                alert,
                times: rows.times,
                record: evidence.record(),
                facts,
                paged_at: rows.pages().next().map(|page| page.at),
                backup_paged_at: rows.own.iter().filter_map(|page| page.delivered_at).min(),
                local: local().map(|page| page.receiver.clone()).collect(),
            }
        })
    }
}

/// The rows that a firing's record needs, newest first.
fn notifications(rows: &FiringRows<'_>) -> Vec<NotificationRecord> {
    let at_pagers = rows.observed.iter().filter_map(|one| {
        let pager = one.pager.as_ref()?;
        Some(NotificationRecord {
            at: one.at,
            outcome: one.outcome,
            receiver: pager.receiver.to_string(),
            integration: pager.integration.to_string(),
            firing: one.is_firing,
            ..NotificationRecord::default()
        })
    });

    let local = rows.local.iter().map(|page| (page, false));
    let own = local.chain(rows.own.iter().map(|page| (page, true))).map(|(page, backup)| {
        let trouble = page.trouble.as_deref();
        NotificationRecord {
            at: page.delivered_at.unwrap_or(page.at),
            outcome: match page.delivered_at {
                Some(_) => NotificationOutcome::Notified,
                None => NotificationOutcome::Failed,
            },
            receiver: page.receiver.to_string(),
            integration: page.integration.to_string(),
            firing: true,
            reason: trouble.map(|it| it.error.clone()).unwrap_or_default(),
            attempts: u32::from(page.sender == Sender::Tocsin),
            unconfirmed: trouble.is_some_and(|it| it.may_have_arrived),
            backup,
            ..NotificationRecord::default()
        }
    });
    at_pagers.chain(own).rev().collect()
}

/// The firings of each alert, oldest first.
struct Firings<'a>(HashedMap<Vec<FiringRows<'a>>>);

impl<'a> Firings<'a> {
    fn of(activity: &'a Activity, has_local_routes: bool) -> Self {
        let own = || activity.notifications.iter().filter(|record| !record.is_upstream());
        let at_pagers = activity.observed.iter().filter(|one| one.pager.is_some());
        let facts_of =
            |alert, times: &RecordedFiring| activity.facts.of(alert, times.pushed_start());
        let recorded = activity
            .firings
            .iter()
            .filter(|(alert, times)| facts_of(*alert, times).is_some_and(|it| it.may_page()));
        let alerts = (activity.may_page.iter().copied())
            .chain(recorded.map(|(alert, _)| *alert))
            .chain(activity.must_page.iter().copied())
            .chain(at_pagers.map(|one| one.alert))
            .chain(own().flat_map(|record| record.counted()));
        let mut all = Self(alerts.map(|alert| (alert, Vec::with_capacity(1))).collect());

        let not_forwarded: HashSet<_> = activity.not_forwarded.iter().collect();
        for &(alert, times) in &activity.firings {
            let Some(firings) = all.0.get_mut(&alert) else { continue };
            let is_forwarded = !not_forwarded.contains(&(alert, times.accepted_at));
            let facts = facts_of(alert, &times);
            match firings.last_mut() {
                Some(last) if times.resumes(&last.times) => {
                    last.times.resolved_at = times.resolved_at;
                    last.is_forwarded |= is_forwarded;
                    last.facts = facts.or(last.facts);
                }
                _ => firings.push(FiringRows {
                    times,
                    facts,
                    is_forwarded,
                    has_local_routes,
                    ..FiringRows::default()
                }),
            }
        }

        for one in &activity.observed {
            all.update(one.alert, one.at, |firing| firing.observed.push(one));
        }
        for record in own() {
            // Until 0.14.0, a peer's row did not say whether it paged as a backup.
            let is_local =
                !record.is_backup && (has_local_routes || record.sender == Sender::Tocsin);
            for alert in record.counted() {
                all.update(alert, record.at, |firing| {
                    if is_local { &mut firing.local } else { &mut firing.own }.push(record);
                });
            }
        }
        for &(alert, at) in &activity.muted {
            all.update(alert, at, |firing| firing.muted_at = firing.muted_at.max(Some(at)));
        }
        for &(alert, at) in &activity.already_notified {
            all.update(alert, at, |firing| firing.has_open_incident = true);
        }
        for one in &activity.acknowledgements {
            all.update(one.alert, one.at, |firing| firing.is_acknowledged = true);
        }
        all
    }

    /// Changes the alert's last firing that had begun at this time.
    fn update(&mut self, alert: u64, at: Timestamp, change: impl FnOnce(&mut FiringRows<'a>)) {
        let Some(firings) = self.0.get_mut(&alert) else { return };
        let begun =
            firings.partition_point(|it| it.times.began().unix_millis() <= at.unix_millis());
        if let Some(firing) = firings[..begun].last_mut() {
            change(firing);
        }
    }
}
