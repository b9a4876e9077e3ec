//! The result of a replay, as a report and as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};

use super::differences::{Difference, Kind};
use super::layout::{Item, Report};
use super::receivers::ChangedIntegration;
use crate::cli::explain;
use crate::cli::time::format_local;
use crate::history::{RecordedPeriod, Rule};
use crate::model::{LabelSet, Silence, format_duration};

/// Two runs over the same recorded period. Each pair holds the baseline first.
pub(super) struct Comparison<'a> {
    pub(super) recorded: &'a RecordedPeriod,
    /// For a self-check: how many notifications matched, and how many could not be checked.
    pub(super) checked: Option<(usize, usize)>,
    /// Whether all notifications are identical, including repeats.
    pub(super) is_same: bool,
    /// How many alerts fired.
    pub(super) alerts: usize,
    /// How many of them were not notified.
    pub(super) unnotified: [usize; 2],
    /// Notification counts by integration.
    pub(super) notifications: [BTreeMap<Arc<str>, usize>; 2],
    /// The differences, grouped by cause.
    pub(super) causes: Vec<Vec<Difference<'a>>>,
    pub(super) changed_integrations: Vec<ChangedIntegration>,
    /// Whether there are `undelivered` rules, which a replay cannot exercise.
    pub(super) has_undelivered_rules: bool,
}

impl Comparison<'_> {
    pub(super) fn has(&self, kind: Kind) -> bool {
        self.causes.iter().any(|group| group[0].kind == kind)
    }

    /// Lists one alert per cause, or `all` of them.
    pub(super) fn report(&self, all: bool) -> Report {
        let length = format_duration(self.recorded.until.since(self.recorded.since));
        let scope =
            format!("Replayed {length}, alerts: {}, silences: {}.", self.alerts, self.silences());
        let consequence = if self.has_undelivered_rules {
            ", so the `undelivered` rules were not exercised."
        } else {
            "."
        };

        // In a self-check, a peer or an Alertmanager may have notified instead. A comparison
        // simulates one instance that notifies everything.
        let (count_headings, unnotified, scope) = match self.checked {
            Some(_) => (["RECORDED", "REPLAYED"], "(alerts not notified by tocsin)", scope),
            None => (
                ["OLD", "NEW"],
                "(alerts not notified)",
                scope + " Every delivery is assumed to succeed" + consequence,
            ),
        };

        let counts = self.counts().chain([(unnotified, self.unnotified)]);
        Report {
            summary: self.summary(),
            scope,
            count_headings,
            counts: counts.map(|(name, counts)| (name.to_owned(), counts)).collect(),
            items: self.items(all),
        }
    }

    fn summary(&self) -> Vec<String> {
        let differ: usize = self.causes.iter().map(Vec::len).sum();
        if let Some((same, unknown)) = self.checked {
            let unknown = (unknown > 0).then(|| {
                format!("{unknown} cannot be checked: the journal does not cover their time.")
            });
            let result = format!("{same} notifications match the history, {differ} do not.");
            return [result].into_iter().chain(unknown).collect();
        }

        let result = match differ {
            0 if self.is_same && self.changed_integrations.is_empty() => {
                "No differences: the same receivers get the same alerts at the same times.".to_owned()
            }
            0 if self.is_same => "Routing and timing are unchanged.".to_owned(),
            0 => "Each alert's first notification is unchanged, but repeats, resolves or grouping differ."
                .to_owned(),
            _ => format!("{differ} of {} alerts would be notified differently.", self.alerts),
        };

        let emptied = self.counts().filter(|(_, [old, new])| *old > 0 && *new == 0);
        let emptied = emptied
            .map(|(to, [old, _])| format!("{to} would get no notifications instead of {old}."));
        let changed = self.changed_integrations.iter().map(|changed| {
            format!(
                "{} has different settings, so its notifications may go elsewhere.",
                changed.name
            )
        });
        [result].into_iter().chain(emptied).chain(changed).collect()
    }

    fn items(&self, all: bool) -> Vec<Item> {
        let mut items = Vec::new();
        for group in &self.causes {
            let (shown, hidden) = group.split_at(if all { group.len() } else { 1 });
            items.extend(shown.iter().map(|difference| item(difference, hidden.len())));
        }
        items.extend(self.changed_integrations.iter().map(|changed| Item {
            kind: "CHANGED".to_owned(),
            change: format!("settings of {}", changed.name),
            example: String::new(),
            position: format!("{}:{}", changed.file, changed.line),
        }));
        items
    }

    pub(super) fn json(&self) -> Value {
        let notifications =
            self.counts().map(|(to, [now, new])| json!({ "to": to, "now": now, "new": new }));

        let differences = self.causes.iter().flatten().map(|difference| {
            let rule =
                |rule: &Rule| json!({ "rule": rule.text, "file": rule.file, "line": rule.line });
            let labels: &LabelSet = difference.labels;
            json!({
                "kind": difference.kind.as_str(),
                "at": difference.at.to_rfc3339_millis(),
                "labels": labels,
                "text": difference.text,
                "rule": rule(&difference.rule),
                "was": rule(&difference.was),
            })
        });

        let changed = self.changed_integrations.iter();
        let changed =
            changed.map(|one| json!({ "to": one.name, "file": one.file, "line": one.line }));

        json!({
            "changedIntegrations": changed.collect::<Vec<_>>(),
            "since": self.recorded.since.to_rfc3339_millis(),
            "until": self.recorded.until.to_rfc3339_millis(),
            "alerts": self.alerts,
            "same": self.is_same,
            "checked": self.checked.map(|(same, unknown)| json!({ "same": same, "unknown": unknown })),
            "silences": self.silences(),
            "notifications": notifications.collect::<Vec<_>>(),
            "nobody": { "now": self.unnotified[0], "new": self.unnotified[1] },
            "differences": differences.collect::<Vec<_>>(),
        })
    }

    /// The notification counts of each integration.
    fn counts(&self) -> impl Iterator<Item = (&str, [usize; 2])> {
        let all: BTreeSet<&Arc<str>> = self.notifications.iter().flat_map(BTreeMap::keys).collect();
        all.into_iter().map(move |to| {
            let group =
                |counts: &BTreeMap<Arc<str>, usize>| counts.get(to).copied().unwrap_or_default();
            (&**to, self.notifications.each_ref().map(group))
        })
    }

    /// How many silences were active during the period.
    fn silences(&self) -> usize {
        let since = self.recorded.since;
        let until = self.recorded.until;
        let was_active =
            |silence: &&Silence| silence.starts_at <= until && silence.ends_at >= since;
        self.recorded
            .silences
            .iter()
            .filter(was_active)
            .filter(|silence| !silence.is_acknowledgement())
            .count()
    }
}

/// Describes a difference that stands for `others` more.
fn item(difference: &Difference<'_>, others: usize) -> Item {
    let (new, old) = (position(&difference.rule), position(&difference.was));
    let old = old.filter(|old| Some(old) != new.as_ref()).map(|old| format!("(was {old})"));
    let more = if others > 0 { format!(", and {others} more (--all)") } else { String::new() };
    let at = format_local(&difference.at.to_rfc3339_millis());
    Item {
        kind: difference.kind.as_str().to_uppercase(),
        change: difference.text.clone(),
        example: format!("{} at {at}{more}", explain::labels(&difference.labels.into())),
        position: new.into_iter().chain(old).collect::<Vec<_>>().join(" "),
    }
}

fn position(rule: &Rule) -> Option<String> {
    (rule.line > 0).then(|| format!("{}:{}", rule.file, rule.line))
}
