//! The text of a verdict: what is broken, the cause, the doubt and the caveats, in this order.

use std::time::Duration;

use super::confirmation::{Upstream, muted};
use super::text::{capitalize, host, list, seconds, sentence, subject};
use crate::explain::evidence::{AlertEvidence, Mode, Mute};
use crate::explain::verdict::{
    Attempts, Cause, Caveat, Delivery, Doubt, Failure, Hold, Impact, Kind, NotEscalated,
    Unforwarded, Verdict,
};
use crate::history::{NotificationRecord, Zone};
use crate::model::{
    Escalation, PageReason, Timestamp, UpstreamMute, quote, truncate_for_display, ui_url,
};

/// Further failures are only counted.
const MAX_FAILURES: usize = 3;
/// Receivers with further delays are only counted.
const MAX_DELAYS: usize = 4;
/// The fallback may notify of an overdue alert before the history receives that state.
const OVERDUE_TOLERANCE: Duration = Duration::from_secs(10);
const PAGED_AGAIN: &str =
    "The backup is paged too, because an Alertmanager that is cut off may close its incident.";

pub(super) struct Sentences<'a> {
    pub(super) evidence: &'a AlertEvidence,
    pub(super) verdict: &'a Verdict<'a>,
    pub(super) zone: &'a Zone,
}

/// Where tocsin's own side is read, if the verdict's cause lies elsewhere.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LocalPlace {
    /// No Alertmanager covers a stranded alert, so the fallback's decision comes first.
    First,
    /// That both pagers are broken matters more than who else was notified.
    AfterMissedPages,
    Last,
}

impl Sentences<'_> {
    /// Returns the verdict's statements, the most important first.
    pub(super) fn parts(&self) -> Vec<String> {
        let Verdict { cause, doubt, caveats, .. } = self.verdict;
        // The result and its doubt share the headline, because either misleads alone.
        let is_doubt_first = matches!(cause, Cause::ResolvedFirst { .. })
            && matches!(doubt, Some(Doubt::DirectDelivery))
            && !self.evidence.fired_during_downtime()
            && self.with_open_incident().is_none();
        let doubt = doubt.as_ref().map(|doubt| self.doubt(doubt));
        let upstream = self.upstream();
        let place = self.local_place(&upstream);

        let mut parts = Vec::new();
        if self.verdict.unforwarded == Some(Unforwarded::Waiting) {
            parts.push("tocsin has stored the alert, and is retrying.".to_owned());
        }
        if let Some(acknowledgement) = self.evidence.held_back_by() {
            let by = truncate_for_display(&acknowledgement.created_by);
            parts.push(format!("The backup is not paged: {by} acknowledged the alert."));
        }
        if place == LocalPlace::First {
            parts.extend(self.local(place));
        }

        match cause {
            Cause::Delivered(delivery) => parts.extend(self.delivered(delivery, upstream)),
            _ if is_doubt_first => {
                parts.push(self.unless_direct());
                parts.push(self.cause(cause));
            }
            _ => {
                parts.push(self.cause(cause));
                let has_missed = !upstream.missed.is_empty();
                parts.extend(upstream.missed);
                if has_missed
                    && self.verdict.local.is_none()
                    && let Some(names) = self.with_open_incident()
                {
                    let names = list(&names);
                    parts.push(format!(
                        "{names} still had an open incident from an earlier firing."
                    ));
                }
                if place == LocalPlace::AfterMissedPages {
                    parts.extend(self.local(place));
                }
                parts.extend(upstream.others);
            }
        }

        if place == LocalPlace::Last {
            parts.extend(self.local(place));
        }
        if !is_doubt_first {
            parts.extend(doubt);
        }

        parts.extend(caveats.iter().map(|caveat| self.caveat(caveat)));
        parts.extend([self.missing_resolves(), self.failed_requests(), self.deadlines()]);
        parts.extend(self.evidence.facts.as_ref().map(|facts| facts.judge().words()));
        parts.extend([self.before_interruption(), self.period()]);

        parts.retain(|part| !part.is_empty());
        parts
    }

    /// The statements for a resolve without a firing.
    pub(super) fn resolve_only(&self) -> Vec<String> {
        let arrived = self.evidence.firing().map_or(self.evidence.at, |it| it.accepted_at);
        let mut parts = vec![format!(
            "A resolve arrived at {}, while the alert was not firing. A healthy job sends one \
             after each run. Repeats of a recent resolve are not recorded.",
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

    /// Returns tocsin's own side, if the verdict has one beside its cause.
    fn local(&self, place: LocalPlace) -> Option<String> {
        let local = self.verdict.local.as_ref()?;
        let what = match (self.evidence.config.routing.mode, place) {
            (Mode::Shadow, _) => return Some(self.shadow(local)),
            (Mode::Fallback, LocalPlace::AfterMissedPages) => "The backup's page failed too",
            (Mode::Fallback, _) => "The backup has not been paged",
            (_, LocalPlace::AfterMissedPages) => "tocsin itself failed too",
            _ => "tocsin itself has not notified",
        };
        Some(format!("{what}. {}", self.cause(local)))
    }

    /// Why the fallback paged comes first, then who was notified, and then the present state.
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
        let mut parts = [Vec::from_iter(self.fallback_cause(first)), own, missed, others].concat();
        if self.is_second_page(first) {
            parts.push(PAGED_AGAIN.to_owned());
        }
        parts
    }

    fn was_overdue_at(&self, page: &NotificationRecord) -> bool {
        self.evidence.confirmations.overdue_at.is_some_and(|at| at <= page.at + OVERDUE_TOLERANCE)
    }

    /// Returns true if the fallback sent `page` in an outage, after Alertmanager had paged.
    fn is_second_page(&self, page: &NotificationRecord) -> bool {
        let AlertEvidence { confirmations, following, fallback_trigger, .. } = self.evidence;
        let mut earlier = confirmations.notified.iter().filter(|(_, at)| *at < page.at);
        let was_paged = earlier.any(|(id, _)| following.pagers.contains(&id.receiver, &id.kind));
        let is_outage = confirmations.overdue_at.is_none() && fallback_trigger.is_none();
        page.fallback && was_paged && is_outage
    }

    /// Says why the fallback sent `page`, if it did. Older releases did not record the reason.
    fn fallback_cause(&self, page: &NotificationRecord) -> Option<String> {
        let AlertEvidence { alertmanagers, fallback_trigger, .. } = self.evidence;
        let has_failed = !alertmanagers.outages.is_empty() || !alertmanagers.errors.is_empty();
        if !page.fallback {
            None
        } else if let Some(name) = fallback_trigger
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
    fn shadow(&self, local: &Cause<'_>) -> String {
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

    fn failures(&self) -> String {
        let all = &self.verdict.failures;
        let mut parts: Vec<String> = all.iter().take(MAX_FAILURES).map(failure).collect();
        if let Some(others) = all.get(MAX_FAILURES..).filter(|others| !others.is_empty()) {
            let names: Vec<_> =
                others.iter().map(|one| name((one.receiver, one.integration))).collect();
            parts.push(format!("{} failed too.", list(&names)));
        }
        parts.join(" ")
    }

    fn cause(&self, cause: &Cause<'_>) -> String {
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
            Cause::ResolvedFirst { .. } if self.evidence.fired_during_downtime() => {
                "The alert ended while tocsin was down, so tocsin has no record of any page.".into()
            }
            Cause::ResolvedFirst { .. } if let Some(names) = self.with_open_incident() => format!(
                "{} not notified again: the incident from an earlier page for this alert was still \
                 open there.",
                subject(&names, "was", "were")
            ),
            Cause::ResolvedFirst { after, resolve } => {
                let only = resolve
                    .map(|record| format!(" {} was sent only the resolve.", record.receiver));
                let after =
                    after.map(|after| format!(" after {},", seconds(after))).unwrap_or_default();
                let (awaited, why) = (self.awaited(), self.why_withheld());
                format!("The alert ended{after} before {awaited}{why}{}", only.unwrap_or_default())
            }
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
                    "The alert {} silenced by {author} at {} (silence {id}).",
                    self.is(),
                    host(url)
                )
            }
            Cause::NotAccepted { urls, error, fallback } => {
                not_accepted(urls, "alert", *error) + &self.if_none_does(fallback)
            }
            Cause::RejectedUpstream { url, error } => {
                sentence(&format!("{} rejected the alert: {error}", host(url)))
            }
            Cause::NoAlertmanager => {
                let rules = self.evidence.alertmanagers.dropped_by.iter();
                let mut text = "No Alertmanager is discovered, so the alert is pending.".to_owned();
                text.extend(rules.map(|rule| format!(" Targets are dropped by {rule}.")));
                text
            }
            Cause::RelabelledAway(record) => {
                format!("The alert_relabel_configs for {} drop the alert.", host(&record.url))
            }
        }
    }

    /// Formats a time, with its date unless that is the date that is explained.
    pub(super) fn time(&self, at: Timestamp) -> String {
        self.zone.time_from(at, self.evidence.at)
    }

    fn is(&self) -> &'static str {
        if self.verdict.is_firing_now { "is" } else { "was" }
    }

    fn if_none_does(&self, fallback: &[&str]) -> String {
        if fallback.is_empty() {
            return String::new();
        }
        // The engine applies the copied mutes only when the alert would be stranded.
        let is_following = self.evidence.following.is_enabled;
        let unless = if is_following { ", unless Alertmanager's rules mute the alert" } else { "" };
        format!(" If no Alertmanager does, tocsin pages {}{unless}.", list(fallback))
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
    fn delivery(&self, delivery: &Delivery<'_>, [singular, plural]: [&str; 2]) -> String {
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
            None if first.fallback => " as the backup",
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
        let mut parts = vec![format!("{} accepted the alert ({}).", hosts(urls), list(&pages))];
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

    /// Assumes Prometheus, unless another sender is recorded.
    fn sender(&self) -> &'static str {
        let client = &self.evidence.content.origin.sender;
        if client.is_empty() || client.starts_with("Prometheus/") {
            "Prometheus"
        } else {
            "the sender"
        }
    }

    fn unless_direct(&self) -> String {
        let sender = self.sender();
        format!("No one was notified, unless {sender} sent the alert to an Alertmanager directly.")
    }

    fn doubt(&self, doubt: &Doubt<'_>) -> String {
        let unknown = |why: &str| sentence(&format!("The history is incomplete: {why}"));
        match doubt {
            Doubt::Gap(gap) => unknown(&gap.describe(self.zone)),
            Doubt::BeforeHistory if self.evidence.is_first_seen_resolved() => {
                unknown("it begins after the alert's startsAt")
            }
            Doubt::BeforeHistory => unknown("the alert was already firing when it began"),
            Doubt::ConfigNotRecorded => unknown("it lacks the configuration of that time"),
            Doubt::SkippedRecords => {
                "There are too many notifications to check them all; see tocsin history.".to_owned()
            }
            Doubt::HistoryDisabled => "An earlier notification cannot be ruled out, because the \
                history is disabled (--history.enabled=false)."
                .to_owned(),
            Doubt::InFlight => "A request is in flight and may have arrived.".to_owned(),
            Doubt::Unconfirmed => "A request got no response, so it may have arrived.".to_owned(),
            Doubt::Peers => "A cluster peer may have notified; run explain there too.".to_owned(),
            Doubt::DirectDelivery if matches!(self.verdict.cause, Cause::Failed) => {
                self.unless_direct()
            }
            Doubt::DirectDelivery => {
                let sender = capitalize(self.sender());
                format!("{sender} may have sent the alert to an Alertmanager directly.")
            }
            // The Alertmanagers' side has said it.
            Doubt::Unlogged => String::new(),
            Doubt::Alertmanagers if self.evidence.confirmations.is_enabled => {
                let none = "no notification by an Alertmanager is recorded";
                let Some(end) = self.evidence.ended() else {
                    return format!(
                        "The alert is not yet confirmed: {none}{}.",
                        self.as_of_last_read()
                    );
                };
                let lasted = end.since(self.evidence.began);
                format!("The alert ended after {}, and {none}.", seconds(lasted))
            }
            Doubt::Alertmanagers if matches!(self.verdict.cause, Cause::Forwarded { .. }) => {
                "tocsin cannot see which notifications an Alertmanager has sent.".to_owned()
            }
            Doubt::Alertmanagers => {
                format!(
                    "{} accepted the alert and may have notified.",
                    hosts(&self.evidence.accepted_by())
                )
            }
        }
    }
}

/// Formats `team/webhook[0]`.
pub(super) fn name((receiver, integration): (&str, &str)) -> String {
    format!("{receiver}/{integration}")
}

fn hosts(urls: &[&str]) -> String {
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
