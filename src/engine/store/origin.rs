//! Tells a rule engine's alerts from *events*: the alerts of any other sender, such as a cron job.
//!
//! A rule engine resends an alert every minute, so a push that is lost is soon replaced. An event
//! is pushed once, so tocsin itself must resend it to a restarted Alertmanager, and must not wait
//! for a push that never comes.
//!
//! A push does not say which it is. An alert counts as a rule engine's if it has an `endsAt`, and
//! its `generatorURL` links to a rule. The rule engine of `--prometheus.url`, the *polled* one, may
//! have another link.

use std::time::Duration;

use super::alerts::{Alerts, Origin, PutResult, StoredAlert};
use super::direct_path::DirectPath;
use super::ends::Audience;
use super::rule_engines::{SILENT_AFTER_PERIODS, has_name, is_resent};
use crate::model::{Alert, Change, PagesMissed, Timestamp};

/// A rule engine sets `endsAt` four resends ahead. An alert that is valid for longer than this comes
/// from a rule with a long interval, and its next push may be an hour away.
const MAX_VALIDITY_IF_RESENT_SOON: Duration = Duration::from_mins(10);
/// An alert that links to a rule and is valid for longer than this is an event until it is resent. It
/// may be a script's that links to a graph, and tocsin would never resend that. Rules with intervals
/// of up to 15m stay below this.
const MAX_UNPROVEN_VALIDITY: Duration = Duration::from_mins(61);

/// What the origin of an alert depends on, besides the alert.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct Origins<'a> {
    pub(in crate::engine) polled: &'a DirectPath,
    pub(in crate::engine) switches: &'a [String],
}

impl Origins<'_> {
    /// Sets the origin of an alert that has just been put.
    pub(in crate::engine) fn classify(self, alerts: &mut Alerts, put: &PutResult) {
        let Some(stored) = alerts.at(put.slot) else { return };
        let (alert, previous) = (&put.received, put.previous.as_ref().map(|_| stored.origin));

        let is_short = stored.validity() <= MAX_UNPROVEN_VALIDITY;
        // A script that fails again gives a new start, or none.
        let is_resend = put.change.is_none()
            && (previous == Some(Origin::RuleEngine)
                || put.previous.as_ref().is_some_and(|old| old.starts_at == alert.starts_at));
        let is_rule = (is_short || is_resend) && self.is_from_rule_engine(alert);

        if let Some(origin) = alerts.origin_mut(put.slot) {
            *origin = self.of(alert, is_rule, put.change, previous);
        }
    }

    /// Sets the origins that an older release has not stored.
    pub(in crate::engine) fn classify_all(self, alerts: &mut Alerts) {
        let of = |alert: &Alert| self.of(alert, self.is_from_rule_engine(alert), None, None);
        let all = alerts.slots().map(|(slot, stored)| (slot, of(&stored.alert)));
        for (slot, found) in Vec::from_iter(all) {
            if let Some(origin) = alerts.origin_mut(slot) {
                *origin = found;
            }
        }
    }

    /// The origin of an alert after a push, which caused this `change` to a `previous` state.
    fn of(
        self,
        alert: &Alert,
        is_rule: bool,
        change: Option<Change>,
        previous: Option<Origin>,
    ) -> Origin {
        if let Some(of_firing) = previous
            && alert.is_resolved_at(alert.updated_at)
        {
            return of_firing;
        }

        if is_rule {
            return Origin::RuleEngine;
        }
        if PagesMissed::of(&alert.labels).is_some() {
            return Origin::Backup;
        }
        if self.is_switch(alert) {
            return Origin::Switch;
        }

        let fired_at = match (previous, change) {
            (Some(Origin::Event { fired_at, .. }), None) => fired_at,
            _ => alert.updated_at,
        };
        Origin::Event { fired_at, has_start: !lacks_start(alert) }
    }

    /// Returns true if a pushed alert is a rule engine's, whether or not it has been resent.
    pub(in crate::engine) fn is_rule_at_first_push(self, alert: &Alert) -> bool {
        self.is_from_rule_engine(alert) && alert.ends_at <= alert.updated_at + MAX_UNPROVEN_VALIDITY
    }

    pub(in crate::engine) fn is_from_rule_engine(self, alert: &Alert) -> bool {
        // Prometheus always links to a rule. Another polled rule engine may have a custom link.
        let is_polled = !self.polled.has_list
            && self.polled.sender.as_deref().is_some_and(|name| has_name(alert, name));
        is_resent(alert) && (is_polled || links_to_rule(&alert.generator_url))
    }

    fn is_switch(self, alert: &Alert) -> bool {
        self.switches.iter().any(|name| name == alert.name())
    }

    /// Returns true if the sender of a push that may be old resends this alert. `stored` is its last state.
    pub(in crate::engine) fn will_be_resent(
        self,
        now: Timestamp,
        alert: &Alert,
        stored: Option<&StoredAlert>,
    ) -> bool {
        // A sender without a link shows only by this: it has extended the alert, to an end that has
        // passed meanwhile. A script's resolve does that only to an alert that has timed out anyway.
        let is_expired_resend = stored.is_some_and(|stored| {
            stored.phase == Change::Firing
                && is_resent(&stored.alert)
                && stored.end(Audience::Routes) < alert.ends_at
                && alert.ends_at <= now
        });
        self.is_from_rule_engine(alert) || self.is_switch(alert) || is_expired_resend
    }

    /// Returns true for a firing whose resend is far off, and for the resolve of such a firing.
    pub(in crate::engine) fn is_resent_late(
        self,
        now: Timestamp,
        alert: &Alert,
        stored: Option<&StoredAlert>,
    ) -> bool {
        let valid_until = match stored {
            Some(stored) if alert.is_resolved_at(now) => stored.end(Audience::Sender),
            _ => alert.ends_at,
        };
        valid_until > now + MAX_VALIDITY_IF_RESENT_SOON && !self.is_switch(alert)
    }
}

/// Returns true if a pushed alert has neither time. Validation starts such an alert on arrival.
pub(in crate::engine) fn lacks_start(alert: &Alert) -> bool {
    alert.timeout && alert.starts_at == alert.updated_at
}

pub(crate) fn links_to_rule(url: &str) -> bool {
    let (path, query) = url.split_at(memchr::memchr(b'?', url.as_bytes()).unwrap_or(url.len()));
    if let Some(server) = path.strip_suffix("/graph") {
        // Prometheus, Thanos and Loki. A job scheduler's graph has a longer path or another query.
        return query.starts_with("?g0.expr=")
            || (query.is_empty() && Alert::sender_of(url) == Some(server));
    }

    let is_loki = path.ends_with("/explore") && query.starts_with("?left=");
    let is_vmalert = path.ends_with("/vmalert/alert");
    let is_grafana = path.ends_with("/view") && path.contains("/alerting/grafana/");
    is_loki || is_vmalert || is_grafana
}

impl Origin {
    /// The start that users are shown. An event with only an end is stored and forwarded with that
    /// end as its start, as in Alertmanager, but it fires on arrival.
    pub(in crate::engine) fn start_of(self, alert: &Alert) -> Timestamp {
        match self {
            Self::Event { fired_at, .. } => alert.starts_at.min(fired_at),
            Self::RuleEngine | Self::Switch | Self::Backup => alert.starts_at,
        }
    }
}

impl StoredAlert {
    pub(in crate::engine) fn is_event(&self) -> bool {
        matches!(self.origin, Origin::Event { .. })
    }

    /// Returns true for an event that its sender has given no end, and has not resolved.
    pub(in crate::engine) fn is_open_ended(&self) -> bool {
        self.alert.timeout && self.phase == Change::Firing && self.is_event()
    }

    /// The `endsAt` that an event's sender has given its firing.
    pub(in crate::engine) fn fixed_end(&self) -> Option<Timestamp> {
        let has_end = self.phase == Change::Firing && self.is_event() && !self.alert.timeout;
        has_end.then(|| self.end(Audience::Sender))
    }

    /// When the alert has ended, or will end. An event's resolve counts from its arrival, because a
    /// script may send any past date.
    pub(in crate::engine) fn resolved_at(&self) -> Timestamp {
        let (ends_at, updated_at) = (self.end(Audience::Routes), self.alert.updated_at);
        if self.is_event() { ends_at.max(updated_at) } else { ends_at }
    }

    /// Returns true if an event shows that its sender resends what fires, so that a timeout may not
    /// be its end. A script that pushes twice must not pass for a rule engine that has died.
    pub(in crate::engine) fn shows_resends(&self) -> bool {
        let Origin::Event { fired_at, .. } = self.origin else { return false };
        let needed = self.validity().saturating_mul(SILENT_AFTER_PERIODS);
        self.phase == Change::Firing
            && is_resent(&self.alert)
            && self.alert.updated_at.since(fired_at) >= needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_links_of_rule_engines_lead_to_a_rule() {
        for url in [
            "https://example.org/prometheus/graph?g0.expr=up+%3D%3D+0&g0.tab=1",
            "/graph?g0.expr=up&g0.tab=1",
            "http://prometheus:9090/graph",
            "/explore?left=%7B%22queries%22%3A%5B%5D%7D",
            "http://vmalert:8880/vmalert/alert?group_id=1&alert_id=2",
            "https://grafana.example.org/alerting/grafana/a1b2/view?orgId=1",
        ] {
            assert!(links_to_rule(url), "{url}");
        }
        for url in [
            "",
            "https://ci.example.org/jobs/1",
            "https://ci.example.org/jobs/1/view?next=/graph?g0.expr=up",
            "https://scheduler.example.org/graph?job=export",
            "https://scheduler.example.org/jobs/export/graph",
            "https://grafana.example.org/alerting/list",
        ] {
            assert!(!links_to_rule(url), "{url}");
        }
    }
}
