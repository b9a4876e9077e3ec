//! Tells the reader of the backup's page why it was sent, and the reader of its resolve what is
//! still broken.
//!
//! A page on an unusual channel at 03:02 shows two problems: the alert, and that normal paging has
//! failed. The annotation `fallback_reason` names the second. When the alert resolves at 03:30,
//! paging may still be broken, and the annotation `fallback_status` says so.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::engine::backup::pagers::paging::{NoPage, Pages};
use crate::engine::engine::Engine;
use crate::engine::report::{NotifyRequest, Report, RequestStatus};
use crate::model::{
    Alert, AlertId, BackupCause, ConfirmationSubject, Fingerprint, FiringFacts, IntegrationId,
    LabelSetBuilder, Notification, PagesMissed, Timestamp,
};

/// How many different reasons, or failing pagers, one string names.
const MAX_LISTED: usize = 3;
const ONLY_TIMED_OUT: &str = "An alert has only timed out, so the problem may persist";
const REPAIR_UNKNOWN: &str = "It is unknown whether paging works again";
/// An older report comes from a replay of the journal, and the present state may not explain it.
const MAX_REPORT_AGE: Duration = Duration::from_secs(10);

impl Engine {
    /// Annotates the alerts that need the backup, or all alerts of a resolve. Also keeps an event's
    /// `startsAt` from being later than its arrival. The stored alerts do not change.
    pub(in crate::engine) fn explain_to_backup(&self, notification: &mut Notification) {
        let is_about_misses = PagesMissed::of(&notification.group_labels).is_some();
        let status = self.status_on(notification, is_about_misses);

        let annotate = |alert: &Arc<Alert>| {
            let (name, text) = if notification.is_resolved(alert) {
                (Notification::FALLBACK_STATUS, status.clone())
            } else {
                (Notification::FALLBACK_REASON, self.fallback_reason(alert))
            };

            let mut shown = Arc::clone(alert);
            if let Some(text) = text {
                let mut annotations = LabelSetBuilder::new(&alert.annotations);
                annotations.set(name, &text);
                if is_about_misses && let Some(status) = &status {
                    annotations.set(Notification::FALLBACK_STATUS, status);
                }
                Arc::make_mut(&mut shown).annotations = annotations.build();
            }
            if let Some(stored) = self.alerts.get(&alert.labels)
                && stored.is_event()
            {
                Arc::make_mut(&mut shown).starts_at = stored.origin.start_of(alert);
            }
            shown
        };
        notification.alerts = notification.alerts.iter().map(annotate).collect();
    }

    /// What a resolve or `PagesMissed` says about the state of paging. Other pages say nothing.
    fn status_on(&self, notification: &Notification, is_about_misses: bool) -> Option<String> {
        let status = if is_about_misses {
            // One short firing does not show which pager of a type has failed.
            self.fallback_status().unwrap_or_else(|| REPAIR_UNKNOWN.to_owned())
        } else if notification.alerts.iter().all(|alert| notification.is_resolved(alert)) {
            self.status_after(&notification.alerts)?
        } else {
            return None;
        };

        let has_timeout = notification.alerts.iter().any(|alert| alert.timeout);
        Some(if has_timeout { format!("{ONLY_TIMED_OUT}. {status}") } else { status })
    }

    /// Gives the reports of starting requests the reasons that their messages get.
    pub(in crate::engine) fn explain_backup_reports(&self, reports: &mut [(Timestamp, Report)]) {
        for (at, report) in reports {
            if let Report::Notify { request, answer: RequestStatus::InFlight } = report
                && request.backup
                && self.polled_at.since(*at) <= MAX_REPORT_AGE
            {
                request.fallback_reason = self.reasons_of(request);
            }
        }
    }

    /// The distinct reasons of a request's new alerts, or of all its firing alerts if it is a
    /// repeat.
    fn reasons_of(&self, request: &NotifyRequest) -> String {
        let new: HashSet<&Fingerprint> = request.newly_firing.iter().collect();
        let mut reasons = BTreeSet::new();
        for alert in request.alerts.iter().filter(|it| !it.is_resolved_at(request.flushed_at)) {
            if new.is_empty() || new.contains(&alert.fingerprint()) {
                reasons.extend(self.fallback_reason(alert));
            }
        }
        Vec::from_iter(reasons.into_iter().take(MAX_LISTED)).join("; ")
    }

    /// The annotation of that name. `None` unless the alert needs the backup.
    fn fallback_reason(&self, alert: &Alert) -> Option<String> {
        let id = self.alerts.get(&alert.labels)?.id;
        self.delivery.needs.as_ref().filter(|it| it.needs_backup(id))?;
        let facts = self.backup.outcomes.as_ref().and_then(|open| open.latest(id));
        let facts = facts.cloned().unwrap_or_default();
        Some(facts.reason_on_page(&self.backup_cause(id, &facts)))
    }

    /// Why an alert needs the backup.
    pub(in crate::engine::backup) fn backup_cause(
        &self,
        id: AlertId,
        facts: &FiringFacts,
    ) -> BackupCause {
        let needs = self.delivery.needs.as_ref();
        if needs.is_some_and(|it| it.backup_only.contains(&id)) {
            BackupCause::Recorded("A page was or may have been missed".into())
        } else if needs.is_some_and(|it| it.overdue.contains(id)) {
            facts.overdue_cause()
        } else if self.delivery.is_backup_forced() {
            BackupCause::Forced
        } else {
            self.outage().unwrap_or(BackupCause::NotAccepted)
        }
    }

    /// Says whether the Alertmanagers could page if these alerts fired again.
    fn status_after(&self, alerts: &[Arc<Alert>]) -> Option<String> {
        self.delivery.needs.as_ref()?;
        let has_no_pager = self.backup.copied_rules.as_ref().is_some_and(|copied_rules| {
            let paging = &copied_rules.paging;
            paging.matches_nothing()
                || alerts.iter().any(|alert| {
                    matches!(
                        paging.of(&alert.labels),
                        Pages::Misrouted | Pages::No(NoPage::NoPager | NoPage::Discarded)
                    )
                })
        });
        let otherwise = if has_no_pager {
            "Alertmanager has no route to a pager for this alert"
        } else {
            "No pager is known to be failing"
        };
        Some(self.fallback_status().unwrap_or_else(|| otherwise.to_owned()))
    }

    /// Names the failing pagers, or else those that may be failing.
    pub(in crate::engine::backup) fn pager_status(&self) -> Option<String> {
        let needs = self.delivery.needs.as_ref()?;
        let all = needs.evidence.failing.values().flatten();
        let failing =
            names(all.clone().filter(|it| !it.is_uncertain).map(|it| &it.pager)).join(", ");
        let uncertain = names(all.map(|it| &it.pager)).join(" or ");
        if !failing.is_empty() {
            Some(format!("At the last check, Alertmanager was failing to notify {failing}"))
        } else if !uncertain.is_empty() {
            Some(format!(
                "At the last check, Alertmanager may have been failing to notify {uncertain}"
            ))
        } else {
            None
        }
    }

    /// The cause to give if every Alertmanager is down.
    pub(in crate::engine::backup) fn outage(&self) -> Option<BackupCause> {
        let policy = self.delivery.plan.as_ref()?.backup.as_ref()?;
        let is_down = match self.backup.last_accepted_at {
            Some(since) => self.polled_at.since(since) >= policy.after,
            // No request has been accepted since the startup, so only the stored timers can tell.
            None => !self.delivery.needs.as_ref()?.alertmanagers.is_up_outside(&[]),
        };
        is_down.then_some(BackupCause::Outage { since: self.backup.last_accepted_at })
    }
}

fn names<'a>(pagers: impl Iterator<Item = &'a IntegrationId>) -> Vec<String> {
    let names = pagers.map(|id| ConfirmationSubject::Integration(id.clone()).to_string());
    names.take(MAX_LISTED).collect()
}
