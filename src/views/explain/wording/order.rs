//! The order of a verdict's statements: what is broken, the cause, the doubt and the caveats.

use super::confirmation::Upstream;
use super::sentences::{Sentences, not_accepted};
use super::text::list;
use crate::model::{Forwarding, PageReason, truncate_for_display};
use crate::views::explain::evidence::Mode;
use crate::views::explain::verdict::{Cause, Caveat, Delivery, Doubt, Kind};

const PAGED_AGAIN: &str =
    "The backup is paged too, because an Alertmanager that is cut off may close its incident.";
const NOT_BY_TOCSIN: &str = "tocsin itself has not notified";

/// Where tocsin's own side is read, if the verdict's cause lies elsewhere.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LocalPlace {
    /// No Alertmanager covers a stranded alert, so the backup's decision comes first.
    First,
    /// That both pagers are broken matters more than who else was notified.
    AfterMissedPages,
    Last,
}

impl Sentences<'_> {
    /// Returns the verdict's statements, the most important first.
    pub(super) fn parts(&self) -> Vec<String> {
        let upstream = self.upstream();
        let place = self.local_place(&upstream);

        let mut parts = self.opening();
        let mut forwarding = self.forwarding();
        // If the local routes have decided against a notification, only forwarding can still page.
        if matches!(self.verdict.cause, Cause::NoIntegrations(_) | Cause::Muted(_))
            && let Some(forwarding) = forwarding.take()
        {
            parts.extend([forwarding, format!("{NOT_BY_TOCSIN}.")]);
        }
        if place == LocalPlace::First {
            parts.extend(self.local(place));
        }
        parts.extend(self.result(upstream, place));
        parts.extend(forwarding);
        if place == LocalPlace::Last {
            parts.extend(self.local(place));
        }
        parts.extend(self.closing());

        parts.retain(|part| !part.is_empty());
        parts
    }

    /// What the reader needs before the cause, which alone would suggest that tocsin has failed.
    fn opening(&self) -> Vec<String> {
        let mut parts = Vec::new();
        if self.verdict.forwarded == Some(Forwarding::Pending) {
            parts.push("tocsin has stored the alert, and is retrying.".to_owned());
        }
        if let Some(acknowledgement) = self.evidence.held_back_by() {
            let by = truncate_for_display(&acknowledgement.created_by);
            parts.push(format!("The backup is not paged: {by} acknowledged the alert."));
        }
        parts
    }

    /// The cause, and what the Alertmanagers did.
    fn result(&self, upstream: Upstream, place: LocalPlace) -> Vec<String> {
        let cause = &self.verdict.cause;
        if let Cause::Delivered(delivery) = cause {
            return self.delivered(delivery, upstream);
        }
        if self.is_doubt_first() {
            return vec![self.unless_direct(), self.cause(cause)];
        }

        let mut parts = vec![self.cause(cause)];
        let has_missed = !upstream.missed.is_empty();
        parts.extend(upstream.missed);
        if has_missed
            && self.verdict.local.is_none()
            && let Some(names) = self.with_open_incident()
        {
            let names = list(&names);
            parts.push(format!("{names} still had an open incident from an earlier firing."));
        }

        if place == LocalPlace::AfterMissedPages {
            parts.extend(self.local(place));
        }
        parts.extend(upstream.others);
        parts
    }

    /// Returns true if the result and its doubt share the headline, because either misleads alone.
    fn is_doubt_first(&self) -> bool {
        matches!(self.verdict.cause, Cause::ResolvedFirst { .. })
            && matches!(self.verdict.doubt, Some(Doubt::DirectDelivery))
            && !self.evidence.fired_during_downtime()
            && self.with_open_incident().is_none()
    }

    /// The doubt, the caveats and the earlier pages.
    fn closing(&self) -> Vec<String> {
        let doubt = self.verdict.doubt.as_ref().filter(|_| !self.is_doubt_first());
        let mut parts = Vec::from_iter(doubt.map(|doubt| self.doubt(doubt)));
        parts.extend(self.verdict.caveats.iter().map(|caveat| self.caveat(caveat)));
        parts.extend([self.missing_resolves(), self.failed_requests(), self.deadlines()]);
        // These statements lack the pagers if they are about another receiver, or about a local route.
        let facts = self.evidence.facts.iter();
        let untold = facts.filter(|it| self.evidence.receiver.is_some() || it.loss().is_some());
        parts.extend(untold.map(|facts| facts.judge().words()));
        parts.extend([self.before_interruption(), self.period()]);
        parts
    }

    /// The statements for a resolve without a firing.
    pub(super) fn resolve_only(&self) -> Vec<String> {
        let arrived = self.evidence.firing().map_or(self.evidence.at, |it| it.accepted_at);
        let job = match &self.evidence.overdue_job {
            Some(name) => format!("The job {name} is overdue: see `tocsin check`."),
            None => "A healthy job sends one after each run.".to_owned(),
        };
        let mut parts = vec![format!(
            "A resolve arrived at {}, while the alert was not firing. {job} Repeats of a recent \
             resolve are not recorded.",
            self.zone.date_time(arrived)
        )];
        parts.extend(self.verdict.caveats.iter().map(|caveat| self.caveat(caveat)));
        parts.push(self.period());
        parts.retain(|part| !part.is_empty());
        parts
    }

    /// What a firing's outcome leaves out: times, errors, authors and other receivers.
    pub(super) fn beside_outcome(&self, reason: PageReason<'_>) -> Vec<String> {
        let mut parts = Vec::new();
        match &self.verdict.cause {
            Cause::Delivered(_) if matches!(reason, PageReason::BackupPaged(..)) => {}
            Cause::Delivered(delivery) => parts.push(self.delivery(delivery, ["was", "were"])),
            Cause::NotAccepted { urls, error, .. } => {
                parts.push(not_accepted(urls, "alert", *error))
            }
            cause @ (Cause::RejectedUpstream { .. } | Cause::NoAlertmanager | Cause::Muted(_)) => {
                parts.push(self.cause(cause))
            }
            _ => {}
        }
        parts.push(self.failures());
        parts.extend(self.upstream_details(reason));
        let caveats = self.verdict.caveats.iter();
        let certain =
            caveats.filter(|it| !matches!(it, Caveat::ForwardedFirst | Caveat::ForwardedLater(_)));
        parts.extend(certain.map(|caveat| self.caveat(caveat)));
        parts.extend([self.missing_resolves(), self.before_interruption(), self.period()]);
        parts.retain(|part| !part.is_empty());
        parts
    }

    fn local_place(&self, upstream: &Upstream) -> LocalPlace {
        let is_upstream = matches!(self.verdict.cause, Cause::Upstream(_));
        let is_unknown = matches!(self.verdict.cause, Cause::Upstream(Kind::Unknown));
        let has_failed = matches!(self.verdict.local, Some(Cause::Failed));
        if self.evidence.config.routing.mode == Mode::Shadow {
            LocalPlace::Last
        } else if (self.evidence.is_stranded() && !is_upstream) || (is_unknown && has_failed) {
            LocalPlace::First
        } else if is_upstream && has_failed && !upstream.missed.is_empty() {
            LocalPlace::AfterMissedPages
        } else {
            LocalPlace::Last
        }
    }

    /// Returns what became of forwarding, if the verdict's cause lies with the local routes.
    fn forwarding(&self) -> Option<String> {
        Some(match self.verdict.forwarding.as_ref()? {
            Cause::ResolvedFirst { .. } => {
                "The alert ended before an Alertmanager accepted it from tocsin.".to_owned()
            }
            cause => self.cause(cause),
        })
    }

    /// Returns tocsin's own side, if the verdict has one beside its cause.
    fn local(&self, place: LocalPlace) -> Option<String> {
        let local = self.verdict.local.as_ref()?;
        let what = match (self.evidence.config.routing.mode, place) {
            (Mode::Shadow, _) => return Some(self.shadow(local)),
            (Mode::Backup, LocalPlace::AfterMissedPages) => "The backup's page failed too",
            (Mode::Backup, _) => "The backup has not been paged",
            (_, LocalPlace::AfterMissedPages) => "tocsin itself failed too",
            _ => NOT_BY_TOCSIN,
        };
        Some(format!("{what}. {}", self.cause(local)))
    }

    /// Why the backup paged comes first, then who was notified, and then the present state.
    fn delivered(&self, delivery: &Delivery<'_>, upstream: Upstream) -> Vec<String> {
        let notified = self.delivery(delivery, ["was", "were"]);
        let own = if self.verdict.is_partial() {
            vec![self.failures(), notified]
        } else {
            vec![notified, self.failures()]
        };
        let Upstream { missed, others } = upstream;
        let Some(first) = delivery.first else { return [missed, own, others].concat() };
        // The page's reason still holds, unless the state was carried over, as to another pager.
        let is_carried_over = self.verdict.unconfirmed.iter().any(|it| it.is_carried_over());
        if !missed.is_empty() && !is_carried_over && self.was_overdue_at(first) {
            return [missed, own, others].concat();
        }
        let mut parts = [Vec::from_iter(self.backup_cause(first)), own, missed, others].concat();
        if self.is_second_page(first) {
            parts.push(PAGED_AGAIN.to_owned());
        }
        parts
    }
}
