//! The sentences of a verdict's cause. [`super::order`] arranges them with the others.

use std::time::Duration;

use super::confirmation::muted;
use super::text::{host, list, seconds, sentence, subject};
use crate::history::{NotificationRecord, Zone};
use crate::model::{
    Escalation, Silence, Timestamp, UpstreamMute, quote, truncate_for_display, ui_url,
};
use crate::views::explain::evidence::{AlertEvidence, Mute};
use crate::views::explain::verdict::{
    Attempts, Cause, Delivery, Failure, Hold, Impact, NotEscalated, Verdict,
};

/// Further failures are only counted.
const MAX_FAILURES: usize = 3;
/// Receivers with further delays are only counted.
const MAX_DELAYS: usize = 4;
/// The backup may notify of an overdue alert before the history receives that state.
const OVERDUE_TOLERANCE: Duration = Duration::from_secs(10);

pub(super) struct Sentences<'a> {
    pub(super) evidence: &'a AlertEvidence,
    pub(super) verdict: &'a Verdict<'a>,
    pub(super) zone: &'a Zone,
}

impl Sentences<'_> {
    pub(super) fn was_overdue_at(&self, page: &NotificationRecord) -> bool {
        self.evidence.confirmations.overdue_at.is_some_and(|at| at <= page.at + OVERDUE_TOLERANCE)
    }

    /// Returns true if the backup sent `page` in an outage, after Alertmanager had paged.
    pub(super) fn is_second_page(&self, page: &NotificationRecord) -> bool {
        let AlertEvidence { confirmations, following, backup_trigger, .. } = self.evidence;
        let mut earlier = confirmations.notified.iter().filter(|(_, at)| *at < page.at);
        let was_paged = earlier.any(|(id, _)| following.pagers.contains(&id.receiver, &id.kind));
        let is_outage = confirmations.overdue_at.is_none() && backup_trigger.is_none();
        page.backup && was_paged && is_outage
    }

    /// Says why the backup sent `page`, if it did. Older releases did not record the reason.
    pub(super) fn backup_cause(&self, page: &NotificationRecord) -> Option<String> {
        let AlertEvidence { alertmanagers, backup_trigger, .. } = self.evidence;
        let has_failed = !alertmanagers.outages.is_empty() || !alertmanagers.errors.is_empty();
        if !page.backup {
            None
        } else if let Some(name) = backup_trigger
            && !self.was_overdue_at(page)
        {
            Some(format!("The alert {name} matched --delivery.fallback-on."))
        } else if let Some(reason) = page.fallback_reason() {
            Some(format!("The page said: \"{reason}\"."))
        } else if self.was_overdue_at(page) {
            Some("Alertmanager did not page in time.".into())
        } else if has_failed {
            Some("Alertmanager was not accepting alerts from tocsin.".into())
        } else if alertmanagers.are_missing {
            Some("No Alertmanager was discovered.".into())
        } else {
            None
        }
    }

    /// Returns a shadow's own side.
    pub(super) fn shadow(&self, local: &Cause<'_>) -> String {
        let missed = &self.verdict.missed_by_shadow;
        let side = match local {
            _ if !missed.is_empty() => format!("tocsin would not have notified {}.", list(missed)),
            Cause::Withheld(_) => return format!("By tocsin, {}", self.cause(local)),
            Cause::Waiting { .. } | Cause::NotYet => {
                "tocsin would not have notified yet.".to_owned()
            }
            _ => "tocsin would not have notified.".to_owned(),
        };
        format!("{side} {}", self.cause(local))
    }

    pub(super) fn failures(&self) -> String {
        let all = &self.verdict.failures;
        let mut parts: Vec<String> = all.iter().take(MAX_FAILURES).map(failure).collect();
        if let Some(others) = all.get(MAX_FAILURES..).filter(|others| !others.is_empty()) {
            let names: Vec<_> =
                others.iter().map(|one| name((one.receiver, one.integration))).collect();
            parts.push(format!("{} failed too.", list(&names)));
        }
        parts.join(" ")
    }

    pub(super) fn cause(&self, cause: &Cause<'_>) -> String {
        match cause {
            Cause::Delivered(delivery) => self.delivery(delivery, ["was", "were"]),
            Cause::Withheld(delivery) => format!(
                "{} tocsin sends nothing in shadow mode (--delivery.local=shadow).",
                self.delivery(delivery, ["would have been"; 2])
            ),
            Cause::DeliveredBeforeHistory(resolve) => format!(
                "{} was notified before the history began. Only the resolve is recorded.",
                resolve.receiver
            ),
            Cause::Failed => self.failures(),
            Cause::Sending(record) => format!("{} is being notified.", name(record.target())),
            Cause::Muted(mute) => {
                format!("The alert {} {}{}", self.is(), self.mute(mute), self.lapsed(mute))
            }
            Cause::Waiting { receivers, wait } => self.waiting(receivers, *wait),
            Cause::NoIntegrations(receivers) => {
                let has = if self.verdict.is_firing_now { ["has", "have"] } else { ["had"; 2] };
                let receiver = if receivers.len() == 1 { "receiver" } else { "receivers" };
                format!("The {receiver} {} no integrations.", subject(receivers, has[0], has[1]))
            }
            Cause::NotRouted(receiver) => self.not_routed(receiver),
            Cause::NotEscalated(found) => self.not_escalated(found),
            Cause::ResolvedFirst { after, resolve } => self.resolved_first(*after, *resolve),
            Cause::ExpiredDuringDowntime(after) => {
                let after =
                    after.map(|after| format!(" after {}", seconds(after))).unwrap_or_default();
                format!(
                    "The alert timed out{after} while tocsin was down, before {}.",
                    self.awaited()
                )
            }
            Cause::NotYet => self.not_yet(),
            Cause::NoEvidence => "No notification is recorded.".to_owned(),
            Cause::Forwarded { urls, mute, .. } => self.forwarded(urls, mute.as_ref()),
            // `Sentences::upstream` words it.
            Cause::Upstream(_) => String::new(),
            Cause::SilencedUpstream { url, id, author } => {
                format!(
                    "The alert {} silenced{} at {} (silence {id}).",
                    self.is(),
                    Silence::by(author),
                    host(url)
                )
            }
            Cause::SilencedInOutage => {
                "The alert was silenced in Alertmanager, so it was not delivered late.".to_owned()
            }
            Cause::NotAccepted { urls, error, backup } => {
                not_accepted(urls, "alert", *error) + &self.if_none_does(backup)
            }
            Cause::RejectedUpstream { url, error } => {
                sentence(&format!("{} rejected the alert: {error}", host(url)))
            }
            Cause::NoAlertmanager => {
                let rules = self.evidence.alertmanagers.dropped_by.iter();
                let mut text = "No Alertmanager is discovered, so the alert is pending.".to_owned();
                text.extend(rules.map(|rule| format!(" Targets are dropped by {rule}.")));
                for error in &self.evidence.alertmanagers.discovery_errors {
                    text += &sentence(&format!(" Discovery fails: {error}"));
                }
                text
            }
            Cause::RelabelledAway(record) if record.rule.selects_tenant() => {
                format!("The entry for {} is another tenant's.", host(&record.url))
            }
            Cause::RelabelledAway(record) => {
                format!("The alert_relabel_configs for {} drop the alert.", host(&record.url))
            }
        }
    }

    fn resolved_first(
        &self,
        after: Option<Duration>,
        resolve: Option<&NotificationRecord>,
    ) -> String {
        if self.evidence.fired_during_downtime() {
            return "The alert ended while tocsin was down, so tocsin has no record of any page."
                .into();
        }
        if let Some(names) = self.with_open_incident() {
            return format!(
                "{} not notified again: the incident from an earlier page for this alert was still \
                 open there.",
                subject(&names, "was", "were")
            );
        }

        let only = resolve.map(|record| format!(" {} was sent only the resolve.", record.receiver));
        let after = after.map(|after| format!(" after {},", seconds(after))).unwrap_or_default();
        let (awaited, why) = (self.awaited(), self.why_withheld());
        format!("The alert ended{after} before {awaited}{why}{}", only.unwrap_or_default())
    }

    /// Formats a time, with its date unless that is the date that is explained.
    pub(super) fn time(&self, at: Timestamp) -> String {
        self.zone.time_from(at, self.evidence.at)
    }

    fn is(&self) -> &'static str {
        if self.verdict.is_firing_now { "is" } else { "was" }
    }

    fn if_none_does(&self, backup: &[&str]) -> String {
        if backup.is_empty() {
            return String::new();
        }
        // The engine applies the copied mutes only when the alert would be stranded.
        let is_following = self.evidence.following.is_enabled;
        let unless = if is_following { ", unless Alertmanager's rules mute the alert" } else { "" };
        format!(" If no Alertmanager does, tocsin pages {}{unless}.", list(backup))
    }

    fn not_routed(&self, receiver: &str) -> String {
        let routed = self.evidence.config.routing.receivers();
        if self.evidence.is_routed_elsewhere() {
            let routes = if self.verdict.is_firing_now { "routes" } else { "routed" };
            let others =
                Vec::from_iter(self.evidence.confirmations.other_receivers.iter().cloned());
            return format!(
                "Alertmanager {routes} the alert to {}, not to {receiver}.",
                list(&others)
            );
        }
        if routed.is_empty() || !self.evidence.config.is_recorded {
            return format!("No notification to {receiver} is recorded.");
        }
        format!("The alert {} routed to {}, not to {receiver}.", self.is(), list(&routed))
    }

    pub(super) fn not_escalated(&self, NotEscalated { rule, why }: &NotEscalated<'_>) -> String {
        let Escalation { from, to, active_time_intervals, .. } = rule;
        let why = match why {
            Hold::NotDue(Some(at)) => format!("that is due at {}", self.time(*at)),
            Hold::NotDue(None) => format!("that {} not due yet", self.is()),
            Hold::Excluded(matcher) => format!("the rule's matcher {matcher} excludes it"),
            Hold::Acknowledged(by) => format!("{by} acknowledged it"),
            Hold::NotAcknowledged => format!("it {} not acknowledged", self.is()),
            Hold::Inactive => {
                format!("the rule is active only during {}", active_time_intervals.join(", "))
            }
            Hold::Muted(mute) => format!("it {} {}", self.is(), self.mute(mute)),
            Hold::Delivered => format!("{from} was notified"),
            Hold::Truncated => format!(
                "{from} accepted a truncated message without this alert, which counts as delivered"
            ),
            Hold::NothingToDeliver => format!("{from} has no integrations that could fail"),
            Hold::Covered => {
                "the Alertmanagers have it, and only alerts that need the backup escalate"
                    .to_owned()
            }
            Hold::Resolved => "it ended first".to_owned(),
        };

        let has = if self.verdict.is_firing_now { "has not" } else { "had not" };
        let rule = rule.condition();
        sentence(&format!("The alert {has} escalated from {from} to {to} ({rule}): {why}"))
    }

    /// Formats `a and b were notified after 1s, and c after 7s.`
    pub(super) fn delivery(
        &self,
        delivery: &Delivery<'_>,
        [singular, plural]: [&str; 2],
    ) -> String {
        let mut groups: Vec<(String, Vec<String>)> = Vec::new();
        for &(receiver, integration) in &delivery.targets {
            // The receiver's name alone would hide that another of its integrations missed out.
            let is_split =
                self.verdict.failures.iter().any(|failure| {
                    failure.receiver == receiver && failure.impact <= Impact::Truncated
                });
            let name = if is_split { name((receiver, integration)) } else { receiver.to_owned() };
            if groups.iter().any(|(_, names)| names.contains(&name)) {
                continue;
            }

            let first =
                delivery.firsts.iter().find(|first| first.target() == (receiver, integration));
            let how = first.map_or_else(
                || " according to the notification log".to_owned(),
                |first| self.how_delivered(first),
            );
            match groups.iter_mut().find(|(other, _)| *other == how) {
                Some((_, names)) => names.push(name),
                None => groups.push((how, vec![name])),
            }
        }

        let (listed, others) = groups.split_at(groups.len().min(MAX_DELAYS));
        let mut parts: Vec<String> = Vec::new();
        for (how, names) in listed {
            let who = if parts.is_empty() {
                subject(names, singular, plural) + " notified"
            } else {
                list(names)
            };
            parts.push(who + how);
        }

        let others: usize = others.iter().map(|(_, names)| names.len()).sum();
        parts.extend((others > 0).then(|| format!("{others} more later")));
        parts.join(", and ") + "."
    }

    fn how_delivered(&self, first: &NotificationRecord) -> String {
        let by = match &first.escalation {
            _ if first.is_by_peer() => " by a cluster peer",
            Some(rule) if rule.when == "acknowledged" => " of the acknowledgement",
            Some(_) => " by escalation",
            None if first.backup => " as the backup",
            None => "",
        };
        // The time since the alert began is not the delay of a second page.
        let (when, conjunction) = if self.is_second_page(first) {
            (format!("at {}", self.time(first.at)), "after")
        } else {
            (format!("after {}", seconds(first.at.since(self.evidence.began))), "and")
        };
        let records = self.evidence.while_firing().filter(|record| {
            record.has_same_target(first) && record.at <= first.at && !record.omitted
        });
        let attempts =
            attempts(Attempts::of(self.evidence, records)).filter(|_| !first.is_by_peer());
        let attempts = attempts.map(|text| format!(" {conjunction} {text}")).unwrap_or_default();
        format!("{by} {when}{attempts}")
    }

    fn forwarded(&self, urls: &[&str], mute: Option<&(&str, UpstreamMute)>) -> String {
        let pages: Vec<&str> = urls.iter().map(|url| ui_url(url)).collect();
        let mut parts = vec![format!("{} accepted the alert.", list(&pages))];
        let statuses = self.evidence.alertmanagers.statuses.iter();
        let receivers = statuses.flat_map(|found| &found.receivers);
        let mut receivers: Vec<_> = receivers.map(|name| truncate_for_display(name)).collect();
        receivers.sort_unstable();
        receivers.dedup();
        if let Some((url, mute)) = mute {
            parts.push(format!("At {} it is now {}.", host(url), muted_now(self.evidence, mute)));
        } else if !receivers.is_empty() {
            let receiver = if receivers.len() == 1 { "receiver" } else { "receivers" };
            parts.push(format!("Alertmanager routes it to the {receiver} {}.", list(&receivers)));
        }
        parts.join(" ")
    }

    /// Completes a sentence that starts with "The alert is".
    pub(super) fn mute(&self, mute: &Mute) -> String {
        if let Some(id) = &mute.silence {
            return format!("{} (silence {id}).", mute.reason);
        }
        let labels = self.evidence.labels();
        let (present, absent): (Vec<_>, Vec<_>) =
            mute.equal.iter().partition(|name| labels.get(name).is_some());
        let present: Vec<String> = present
            .iter()
            .map(|name| format!("{name}={}", quote(labels.get(name).unwrap_or_default())))
            .collect();
        let mut parts = vec![match present[..] {
            [] => format!("{}.", mute.reason),
            _ => format!("{} (equal: {}).", mute.reason, present.join(", ")),
        }];
        if !absent.is_empty() {
            parts.push(format!(
                "Neither alert has the equal label {}, and a label that is missing on both counts as equal.",
                list(&absent)
            ));
        }
        parts.join(" ")
    }
}

/// Formats `team/webhook[0]`.
pub(super) fn name((receiver, integration): (&str, &str)) -> String {
    format!("{receiver}/{integration}")
}

pub(super) fn hosts(urls: &[&str]) -> String {
    list(&urls.iter().map(|url| host(url)).collect::<Vec<_>>())
}

/// Formats a number of attempts, unless it is just one.
fn attempts(Attempts { count, is_exact }: Attempts) -> Option<String> {
    (count > 1).then(|| format!("{}{count} attempts", if is_exact { "" } else { "at least " }))
}

pub(super) fn failure(failure: &Failure<'_>) -> String {
    let name = name((failure.receiver, failure.integration));
    let error = match failure.record {
        Some(record) if record.was_interrupted() => "tocsin stopped before the response arrived",
        _ => failure.error,
    };
    let attempts =
        attempts(failure.attempts).map(|text| format!(" after {text}")).unwrap_or_default();
    let is_unconfirmed = failure.record.is_some_and(|record| record.unconfirmed);

    sentence(&match failure.impact {
        Impact::Missed if is_unconfirmed => {
            format!("The notification to {name} may have arrived{attempts}: {error}")
        }
        Impact::Missed if failure.is_rate_limited => {
            format!("{name} is rate limited{attempts}, and tocsin will retry: {error}")
        }
        Impact::Missed => format!("{name} failed{attempts}: {error}"),
        Impact::Repeat => format!("The latest notification to {name} failed{attempts}: {error}"),
        Impact::Resolve => format!("The resolve to {name} failed{attempts}: {error}"),
        Impact::Truncated => {
            let warnings = failure.record.map(|record| record.warnings.join("; "));
            let why = warnings.filter(|text| !text.is_empty());
            let why = why.as_deref().unwrap_or("max_alerts or a size limit");
            format!("The message to {name} was truncated and left this alert out: {why}")
        }
    })
}

/// Like [`muted`], for what an Alertmanager reports at present.
pub(super) fn muted_now(evidence: &AlertEvidence, mute: &UpstreamMute) -> String {
    match mute {
        // The Alertmanager's API does not tell `mute_time_intervals` from `active_time_intervals`.
        UpstreamMute::Time(name) => format!("muted during or outside of {name}"),
        _ => muted(evidence, mute),
    }
}

pub(super) fn not_accepted(urls: &[&str], what: &str, error: Option<&str>) -> String {
    let has = if urls.len() == 1 { "has" } else { "have" };
    let whose = if urls.len() == 1 { "" } else { ". One of their errors" };
    let error = error.map(|error| format!("{whose}: {error}")).unwrap_or_default();
    sentence(&format!("{} {has} not accepted the {what} from tocsin{error}", hosts(urls)))
}
