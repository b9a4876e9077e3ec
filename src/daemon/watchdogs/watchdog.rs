//! The state of one Watchdog.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::stopped::StoppedEngine;
use crate::config::TENANT_LABEL;
use crate::engine::{SILENT_AFTER_PERIODS, links_to_rule};
use crate::model::{Alert, LabelSet, Timestamp, format_label_set};

/// A first push may arrive nearly expired, and its resend can take this long.
const RESEND_DELAY: Duration = Duration::from_mins(1);
/// A clock that was ahead must not delay a page for longer.
const RECENT: Duration = Duration::from_mins(15);

/// This is a stored format. 0.13.0 wrote only the fields up to `silent`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Watchdog {
    pub(super) labels: LabelSet,
    /// See [`Alert::sender`]. Empty if the link names none.
    pub(crate) sender: String,
    /// The longest recent time from a push to its `endsAt`.
    validity: Duration,
    /// False once it has replaced another Watchdog.
    pub(super) is_new: bool,
    silent: Option<Silent>,
    first_push_at: Timestamp,
    first_resend_at: Option<Timestamp>,
    last_push_at: Timestamp,
    /// How long tocsin has run since the last push.
    missing_for: Duration,
    /// Until then, a push with a shorter validity may just have been delayed.
    keeps_validity_until: Timestamp,
    /// Without a link to a rule, only a resend shows that its sender is a rule engine.
    #[serde(skip)]
    pub(super) awaits_resend: bool,
    /// The last push, plus tocsin's downtime since.
    #[serde(skip)]
    waits_since: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Silent {
    /// The last push, in Unix seconds.
    since: i64,
    /// How many alerts of its sender had timed out.
    alerts: usize,
    /// The labels of its `RuleEngineSilent`. A reload may change the relabeling before the resolve.
    raised: Option<LabelSet>,
}

impl Watchdog {
    pub(super) fn first_pushed(now: Timestamp, alert: &Alert) -> Self {
        let shortest = alert.ends_at.since(alert.starts_at).min(RESEND_DELAY);
        Self {
            labels: alert.labels.clone(),
            sender: alert.sender().unwrap_or_default().to_owned(),
            validity: alert.ends_at.since(now).max(shortest),
            is_new: true,
            first_push_at: now,
            last_push_at: now,
            awaits_resend: !links_to_rule(&alert.generator_url),
            waits_since: now,
            ..Self::default()
        }
    }

    /// Such as `Watchdog{cluster="eu"}`. Alertmanager's PagerDuty template would parse a leading
    /// brace as YAML.
    pub(super) fn text(&self) -> String {
        let others = format_label_set(&self.labels.only(|name| name != "alertname"));
        format!("{}{others}", self.labels.get("alertname").unwrap_or_default())
    }

    pub(super) fn resume(&mut self, now: Timestamp) {
        self.waits_since = now - self.missing_for;
        if self.last_push_at.is_zero() {
            self.last_push_at = now;
        }
    }

    /// Returns true if it should be saved at once.
    pub(super) fn record_push(&mut self, now: Timestamp, alert: &Alert) -> bool {
        let is_news = self.first_resend_at.is_none() || self.has_timed_out(now);
        if self.first_push_at < now {
            self.awaits_resend = false;
            self.first_resend_at.get_or_insert(now);
        }

        // With a slow clock, each push expires before the next one is due.
        let interval = now.since(self.last_push_at).min(self.validity);
        let validity = alert.ends_at.since(now).max(interval);
        let longest = if now < self.keeps_validity_until { self.validity } else { validity };
        if validity >= longest - longest / 10 {
            self.validity = validity.max(longest);
            self.keeps_validity_until = now + self.silent_after().min(RECENT);
        }

        alert.sender().unwrap_or_default().clone_into(&mut self.sender);
        (self.last_push_at, self.waits_since) = (now, now);
        (self.missing_for, self.silent) = (Duration::ZERO, None);
        is_news
    }

    /// Returns true if it has just become silent.
    pub(super) fn advance(
        &mut self,
        now: Timestamp,
        count_timed_out: impl Fn(&str, Timestamp) -> usize,
    ) -> bool {
        self.missing_for = now.since(self.waits_since);
        let is_due = self.is_late(now) && self.missing_for >= self.silent_after();
        if is_due {
            // The store may have dropped the Watchdog itself, and the metric must not be 0.
            let alerts = count_timed_out(&self.sender, self.last_push_at).max(1);
            let since = self.last_push_at.unix_seconds();
            self.silent = Some(Silent { since, alerts, raised: None });
        }
        is_due
    }

    /// Two Watchdogs that began together, or that ran side by side for a validity, come from two
    /// rule engines. So do those of two tenants.
    pub(super) fn may_succeed(&self, old: &Self) -> bool {
        let Self { first_push_at, first_resend_at, last_push_at, validity, .. } = *old;
        let began_at = self.first_push_at;
        let tenants = self.labels.get(TENANT_LABEL).zip(old.labels.get(TENANT_LABEL));
        (self.is_new && self.counts_as_alive() && old.counts_as_alive())
            && tenants.is_none_or(|(new, old)| new == old)
            && first_resend_at.unwrap_or(first_push_at + validity) < began_at
            && last_push_at < began_at + validity
    }

    /// The number of labels in common. The sender counts as one.
    pub(super) fn similarity(&self, other: &Self) -> usize {
        let is_shared = |(name, value): &(&str, &str)| other.labels.get(name) == Some(*value);
        let has_same_sender = self.sender == other.sender;
        self.labels.iter().filter(is_shared).count() + usize::from(has_same_sender)
    }

    /// `None` while it arrives in time.
    pub(super) fn stopped(&self, now: Timestamp) -> Option<StoppedEngine> {
        let silent = self.silent.as_ref();
        (silent.is_some() || self.is_late(now)).then(|| StoppedEngine {
            name: self.sender.as_str().into(),
            watchdog: Some(self.text()),
            last_push_at: silent.map_or(self.last_push_at, |it| Timestamp::from_unix(it.since, 0)),
            left_firing: silent.map(|silent| silent.alerts),
            raised: self.raised(),
        })
    }

    pub(super) fn is_unraised(&self) -> bool {
        self.silent.as_ref().is_some_and(|silent| silent.raised.is_none())
    }

    /// The labels of its `RuleEngineSilent`.
    pub(super) fn raised(&self) -> Option<LabelSet> {
        self.silent.as_ref()?.raised.clone()
    }

    pub(super) fn set_raised(&mut self, labels: LabelSet) {
        self.silent = self.silent.take().map(|silent| Silent { raised: Some(labels), ..silent });
    }

    pub(super) fn is_late(&self, now: Timestamp) -> bool {
        self.counts_as_alive() && self.has_timed_out(now)
    }

    fn counts_as_alive(&self) -> bool {
        !self.awaits_resend && self.silent.is_none()
    }

    pub(super) fn has_timed_out(&self, now: Timestamp) -> bool {
        now >= self.waits_since + self.validity
    }

    fn silent_after(&self) -> Duration {
        self.validity.saturating_mul(SILENT_AFTER_PERIODS)
    }
}
