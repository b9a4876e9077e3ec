//! The state of one Watchdog, and the `RuleEngineSilent` alert about it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::stopped::StoppedEngine;
use crate::daemon::IntakeRules;
use crate::engine::{MAX_SILENT_DURATION, RULE_ENGINE_SILENT, SILENT_AFTER_PERIODS};
use crate::model::{Alert, LabelSet, Timestamp, format_label_set};

/// For this many validities, a Watchdog can replace another: one in which an old pod still runs
/// beside it, and one for that pod's Watchdog to time out.
const NEW_FOR_PERIODS: u32 = 2;

/// This is a stored format. It has no push times, so that a resend needs no write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Record {
    labels: BTreeMap<String, String>,
    /// See [`Alert::sender`]. Empty if the link names none.
    sender: String,
    /// The time from a push to its `endsAt`.
    validity: Duration,
    /// Whether it can still replace another Watchdog.
    is_new: bool,
    silent: Option<Silent>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Silent {
    /// When the wait began, in Unix seconds.
    since: i64,
    /// How many alerts of its sender had timed out.
    alerts: usize,
    /// The labels of its `RuleEngineSilent`. A reload may change the relabeling before the resolve.
    raised: Option<BTreeMap<String, String>>,
}

#[derive(Debug)]
pub(super) struct Watchdog {
    pub(super) labels: LabelSet,
    record: Record,
    /// Its first resend, because a client that pushes only once is no rule engine. Zero if that was
    /// before a startup or a clock step.
    watched_since: Option<Timestamp>,
    /// A startup or a clock step counts as both the first and the last push.
    first_push_at: Timestamp,
    last_push_at: Timestamp,
}

impl Watchdog {
    pub(super) fn restored(record: Record) -> Self {
        Self {
            labels: record.labels.iter().collect(),
            record,
            watched_since: Some(Timestamp::ZERO),
            first_push_at: Timestamp::ZERO,
            last_push_at: Timestamp::ZERO,
        }
    }

    pub(super) fn first_pushed(now: Timestamp, alert: &Alert) -> Self {
        let record = Record {
            labels: to_map(&alert.labels),
            sender: alert.sender().unwrap_or_default().to_owned(),
            validity: alert.ends_at.since(now),
            is_new: true,
            silent: None,
        };
        let labels = alert.labels.clone();
        Self { labels, record, watched_since: None, first_push_at: now, last_push_at: now }
    }

    /// `None` until it is watched.
    pub(super) fn record(&self) -> Option<&Record> {
        self.is_watched().then_some(&self.record)
    }

    fn is_watched(&self) -> bool {
        self.watched_since.is_some()
    }

    pub(super) fn sender(&self) -> &str {
        &self.record.sender
    }

    pub(super) fn text(&self) -> String {
        format_label_set(&self.labels)
    }

    pub(super) fn resume(&mut self, now: Timestamp) {
        (self.first_push_at, self.last_push_at) = (now, now);
        self.watched_since = self.watched_since.and(Some(Timestamp::ZERO));
    }

    /// Returns the resolve of its `RuleEngineSilent`.
    pub(super) fn record_push(&mut self, now: Timestamp, alert: &Alert) -> Option<Alert> {
        if self.last_push_at < now && !self.has_timed_out(now) {
            self.watched_since.get_or_insert(now);
        }
        self.last_push_at = now;
        alert.sender().unwrap_or_default().clone_into(&mut self.record.sender);

        // Each push has another delay, which must not rewrite the file.
        let (known, validity) = (self.record.validity, alert.ends_at.since(now));
        if !(known - known / 10..=known).contains(&validity) {
            self.record.validity = validity;
        }

        let resolved = self.resolve(now);
        self.record.silent = None;
        resolved
    }

    /// Returns true if `ended` is this Watchdog or its `RuleEngineSilent`.
    pub(super) fn is_ended_by(&self, ended: &Alert) -> bool {
        self.labels == ended.labels || self.raised().is_some_and(|raised| raised == ended.labels)
    }

    pub(super) fn was_never_resent(&self, now: Timestamp) -> bool {
        !self.is_watched() && self.has_timed_out(now)
    }

    /// Returns true a day after it became silent. Its rule engine has then probably been removed.
    pub(super) fn is_abandoned(&self, now: Timestamp) -> bool {
        self.silent_since().is_some_and(|since| {
            now >= since + self.periods(SILENT_AFTER_PERIODS) + MAX_SILENT_DURATION
        })
    }

    /// While this Watchdog is new, returns the index of the one in `older` that it replaces.
    pub(super) fn take_over(&mut self, older: &[Self], now: Timestamp) -> Option<usize> {
        let age = now.since(self.first_push_at);
        self.record.is_new &= age < self.periods(NEW_FOR_PERIODS);
        if !self.record.is_new || !self.is_watched() {
            return None;
        }

        // Otherwise a new Watchdog that is valid for a day would hide a death on the next day.
        let is_replaceable = |old: &Self| old.is_late(now) && age < old.periods(NEW_FOR_PERIODS);
        // Two that a new tocsin meets together are two rule engines, even if one dies soon.
        let came_before = |old: &Self| old.watched_since < Some(self.first_push_at);
        let late =
            older.iter().enumerate().filter(|(_, old)| is_replaceable(old) && came_before(old));
        let (index, _) = late.max_by_key(|(_, old)| self.similarity(old))?;
        self.record.is_new = false;
        Some(index)
    }

    /// Returns true if it has just become silent.
    pub(super) fn become_silent(
        &mut self,
        now: Timestamp,
        count_timed_out: impl Fn(&str, Timestamp) -> usize,
    ) -> bool {
        let is_due =
            self.is_late(now) && now >= self.last_push_at + self.periods(SILENT_AFTER_PERIODS);
        if is_due {
            // The store may have dropped the Watchdog itself, and the metric must not be 0.
            let alerts = count_timed_out(self.sender(), self.last_push_at).max(1);
            let since = self.last_push_at.unix_seconds();
            self.record.silent = Some(Silent { since, alerts, raised: None });
        }
        is_due
    }

    /// `None` while it arrives in time.
    pub(super) fn stopped(&self, now: Timestamp) -> Option<StoppedEngine> {
        let silent = self.record.silent.as_ref();
        (silent.is_some() || self.is_late(now)).then(|| StoppedEngine {
            name: self.sender().into(),
            watchdog: Some(self.text()),
            last_push_at: self.silent_since().unwrap_or(self.last_push_at),
            left_firing: silent.map(|silent| silent.alerts),
        })
    }

    /// Returns the firing `RuleEngineSilent`, if it is silent.
    pub(super) fn raise(&mut self, now: Timestamp, rules: &IntakeRules) -> Option<Alert> {
        let since = self.silent_since()?.to_rfc3339_millis();
        let (watchdog, sender) = (self.text(), self.record.sender.as_str());
        let raised = self.record.silent.as_mut()?.raised.get_or_insert_with(|| {
            to_map(&rules.label_own_alert([
                ("alertname", RULE_ENGINE_SILENT),
                ("rule_engine", sender),
                ("severity", "critical"),
                ("watchdog", watchdog.as_str()),
            ]))
        });

        // Without an external URL, Loki's and Cortex's rulers are named by a path.
        let summary = if sender.contains("://") {
            format!("Rule engine {sender} has stopped sending alerts")
        } else {
            format!("The rule engine of {watchdog} has stopped sending alerts")
        };
        let description = format!(
            "{watchdog} has not arrived since {since}, so new problems would go unnoticed. Check \
             that the rule engine is running and can reach tocsin. If you removed it or this \
             rule, run `tocsin alert expire {RULE_ENGINE_SILENT}`."
        );
        Some(Alert {
            annotations: LabelSet::from_iter([("summary", summary), ("description", description)]),
            ends_at: now + MAX_SILENT_DURATION,
            ..Alert::ended(raised.iter().collect(), now)
        })
    }

    /// Returns the resolve of its `RuleEngineSilent`, if that was raised.
    pub(super) fn resolve(&self, now: Timestamp) -> Option<Alert> {
        Some(Alert::ended(self.raised()?, now))
    }

    fn raised(&self) -> Option<LabelSet> {
        Some(self.record.silent.as_ref()?.raised.as_ref()?.iter().collect())
    }

    fn silent_since(&self) -> Option<Timestamp> {
        Some(Timestamp::from_unix(self.record.silent.as_ref()?.since, 0))
    }

    fn is_late(&self, now: Timestamp) -> bool {
        self.is_watched() && self.record.silent.is_none() && self.has_timed_out(now)
    }

    fn has_timed_out(&self, now: Timestamp) -> bool {
        now >= self.last_push_at + self.record.validity
    }

    fn periods(&self, count: u32) -> Duration {
        self.record.validity.saturating_mul(count)
    }

    /// The number of labels in common. The sender counts as one.
    fn similarity(&self, other: &Self) -> usize {
        let is_shared = |(name, value): &(&str, &str)| other.labels.get(name) == Some(*value);
        self.labels.iter().filter(is_shared).count() + usize::from(self.sender() == other.sender())
    }
}

fn to_map(labels: &LabelSet) -> BTreeMap<String, String> {
    labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
