//! The state of one Watchdog.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::stopped::StoppedEngine;
use crate::engine::{SILENT_AFTER_PERIODS, links_to_rule};
use crate::model::{Alert, LabelSet, Timestamp, format_label_set};

/// A first push may arrive nearly expired, and its resend can take this long.
const RESEND_DELAY: Duration = Duration::from_mins(1);
/// A clock that was ahead must not delay a page for longer.
const RECENT: Duration = Duration::from_mins(15);

/// This is a stored format. 0.13.0 wrote only the fields up to `silent`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Record {
    labels: BTreeMap<String, String>,
    /// See [`Alert::sender`]. Empty if the link names none.
    pub(super) sender: String,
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
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Silent {
    /// The last push, in Unix seconds.
    since: i64,
    /// How many alerts of its sender had timed out.
    alerts: usize,
    /// The labels of its `RuleEngineSilent`. A reload may change the relabeling before the resolve.
    raised: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Default)]
pub(super) struct Watchdog {
    pub(super) labels: LabelSet,
    pub(super) record: Record,
    /// Without a link to a rule, only a resend shows that its sender is a rule engine.
    pub(super) is_watched: bool,
    /// The last push, plus tocsin's downtime since.
    waits_since: Timestamp,
}

impl Watchdog {
    pub(super) fn restored(record: Record) -> Self {
        Self { labels: record.labels.iter().collect(), record, is_watched: true, ..Self::default() }
    }

    pub(super) fn first_pushed(now: Timestamp, alert: &Alert) -> Self {
        let shortest = alert.ends_at.since(alert.starts_at).min(RESEND_DELAY);
        let record = Record {
            labels: to_map(&alert.labels),
            sender: alert.sender().unwrap_or_default().to_owned(),
            validity: alert.ends_at.since(now).max(shortest),
            is_new: true,
            first_push_at: now,
            last_push_at: now,
            ..Record::default()
        };
        let is_watched = links_to_rule(&alert.generator_url);
        Self { is_watched, waits_since: now, ..Self::restored(record) }
    }

    /// Such as `Watchdog{cluster="eu"}`. Alertmanager's PagerDuty template would parse a leading
    /// brace as YAML.
    pub(super) fn text(&self) -> String {
        let others = format_label_set(&self.labels.only(|name| name != "alertname"));
        format!("{}{others}", self.labels.get("alertname").unwrap_or_default())
    }

    pub(super) fn resume(&mut self, now: Timestamp) {
        self.waits_since = now - self.record.missing_for;
        if self.record.last_push_at.is_zero() {
            self.record.last_push_at = now;
        }
    }

    /// Returns true if the record should be saved at once.
    pub(super) fn record_push(&mut self, now: Timestamp, alert: &Alert) -> bool {
        let is_news = self.record.first_resend_at.is_none() || self.has_timed_out(now);
        if self.record.first_push_at < now {
            self.is_watched = true;
            self.record.first_resend_at.get_or_insert(now);
        }

        // With a slow clock, each push expires before the next one is due.
        let interval = now.since(self.record.last_push_at).min(self.record.validity);
        let validity = alert.ends_at.since(now).max(interval);
        let longest =
            if now < self.record.keeps_validity_until { self.record.validity } else { validity };
        if validity >= longest - longest / 10 {
            self.record.validity = validity.max(longest);
            self.record.keeps_validity_until = now + self.silent_after().min(RECENT);
        }

        alert.sender().unwrap_or_default().clone_into(&mut self.record.sender);
        (self.record.last_push_at, self.waits_since) = (now, now);
        (self.record.missing_for, self.record.silent) = (Duration::ZERO, None);
        is_news
    }

    /// Returns true if it has just become silent.
    pub(super) fn advance(
        &mut self,
        now: Timestamp,
        count_timed_out: impl Fn(&str, Timestamp) -> usize,
    ) -> bool {
        self.record.missing_for = now.since(self.waits_since);
        let is_due = self.is_late(now) && self.record.missing_for >= self.silent_after();
        if is_due {
            // The store may have dropped the Watchdog itself, and the metric must not be 0.
            let alerts = count_timed_out(&self.record.sender, self.record.last_push_at).max(1);
            let since = self.record.last_push_at.unix_seconds();
            self.record.silent = Some(Silent { since, alerts, raised: None });
        }
        is_due
    }

    /// Two Watchdogs that began together, or that ran side by side for a validity, come from two
    /// rule engines.
    pub(super) fn may_succeed(&self, old: &Self) -> bool {
        let Record { first_push_at, first_resend_at, last_push_at, validity, .. } = old.record;
        let began_at = self.record.first_push_at;
        (self.is_watched && self.record.is_new && self.record.silent.is_none())
            && (old.is_watched && old.record.silent.is_none())
            && first_resend_at.unwrap_or(first_push_at + validity) < began_at
            && last_push_at < began_at + validity
    }

    /// The number of labels in common. The sender counts as one.
    pub(super) fn similarity(&self, other: &Self) -> usize {
        let is_shared = |(name, value): &(&str, &str)| other.labels.get(name) == Some(*value);
        let has_same_sender = self.record.sender == other.record.sender;
        self.labels.iter().filter(is_shared).count() + usize::from(has_same_sender)
    }

    /// `None` while it arrives in time.
    pub(super) fn stopped(&self, now: Timestamp) -> Option<StoppedEngine> {
        let silent = self.record.silent.as_ref();
        (silent.is_some() || self.is_late(now)).then(|| StoppedEngine {
            name: self.record.sender.as_str().into(),
            watchdog: Some(self.text()),
            last_push_at: silent
                .map_or(self.record.last_push_at, |it| Timestamp::from_unix(it.since, 0)),
            left_firing: silent.map(|silent| silent.alerts),
            raised: self.raised(),
        })
    }

    pub(super) fn is_unraised(&self) -> bool {
        self.record.silent.as_ref().is_some_and(|silent| silent.raised.is_none())
    }

    /// The labels of its `RuleEngineSilent`.
    pub(super) fn raised(&self) -> Option<LabelSet> {
        Some(self.record.silent.as_ref()?.raised.as_ref()?.iter().collect())
    }

    pub(super) fn set_raised(&mut self, labels: &LabelSet) {
        self.record.silent.iter_mut().for_each(|silent| silent.raised = Some(to_map(labels)));
    }

    pub(super) fn is_late(&self, now: Timestamp) -> bool {
        self.is_watched && self.record.silent.is_none() && self.has_timed_out(now)
    }

    pub(super) fn has_timed_out(&self, now: Timestamp) -> bool {
        now >= self.waits_since + self.record.validity
    }

    fn silent_after(&self) -> Duration {
        self.record.validity.saturating_mul(SILENT_AFTER_PERIODS)
    }
}

fn to_map(labels: &LabelSet) -> BTreeMap<String, String> {
    labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
