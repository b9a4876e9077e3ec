//! The firings with a missed page that one `PagesMissed` alert reports, and that alert's text.
//!
//! A broken pager can miss thousands of pages. A batch counts them all, but describes only the
//! first ten alert names, so that the page stays readable and the stored state small.
//!
//! tocsin raises `PagesMissed` to tell a person of alerts that ended before Alertmanager paged for
//! them.
//!
//! Records and snapshots store these types, so the order of their fields is part of the journal
//! format.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::engine::dispatch::nflog::alert_hash;
use crate::model::{LabelSet, LabelSetBuilder, PagesMissed, Timestamp, truncate_for_display, utc};

const MAX_NAMES: usize = 10;

/// One firing whose page was or may have been missed.
pub(in crate::engine) struct Miss<'a> {
    pub(in crate::engine) labels: &'a LabelSet,
    pub(in crate::engine) summary: &'a str,
    /// The firing's `startsAt` as it was pushed, so that peers agree on it.
    pub(in crate::engine) starts_at: Timestamp,
    pub(in crate::engine) fired: Range<Timestamp>,
    /// False if tocsin lost the evidence, so that the page may have been delivered.
    pub(in crate::engine) is_certain: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// The sum of its firings' hashes. A peer deduplicates only a batch with the same firings.
    hash: u64,
    /// The index of a route in the backup's configuration that has led one of the firings to the
    /// receiver.
    route: usize,
    /// The number of firings, including those that `named` has no room for.
    count: u64,
    /// The details of up to `MAX_NAMES` alert names.
    named: BTreeMap<String, FiringsOfName>,
    /// How many of `count` may have been delivered after all.
    #[serde(default, skip_serializing_if = "is_zero")]
    uncertain: u64,
}

/// The firings of one name, with the details of the first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct FiringsOfName {
    count: u64,
    labels: String,
    /// 0.9.0 stored the outcome's reason here, and no times.
    summary: String,
    /// The first start and the last end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fired: Option<(Timestamp, Timestamp)>,
}

impl Batch {
    /// A batch of one firing.
    pub(in crate::engine) fn new(miss: &Miss<'_>, route: usize) -> Self {
        let mut firing = LabelSetBuilder::new(miss.labels);
        firing.set("__starts_at", &miss.starts_at.to_rfc3339_millis());

        let name = short_line(miss.labels.get("alertname").unwrap_or("Unnamed alert"));
        let named = FiringsOfName {
            count: 1,
            labels: short_line(&describe_labels(miss.labels)),
            summary: short_line(miss.summary.trim()),
            fired: Some((miss.fired.start.min(miss.fired.end), miss.fired.end)),
        };
        Self {
            hash: alert_hash(&firing.build()),
            route,
            count: 1,
            named: BTreeMap::from([(name, named)]),
            uncertain: u64::from(!miss.is_certain),
        }
    }

    pub(super) fn merged(mut self, later: Self) -> Self {
        self.hash = self.hash.wrapping_add(later.hash);
        self.route = self.route.min(later.route);
        self.count = self.count.saturating_add(later.count);
        self.uncertain = self.uncertain.saturating_add(later.uncertain);

        for (name, named) in later.named {
            if let Some(known) = self.named.get_mut(&name) {
                known.count = known.count.saturating_add(named.count);
                known.fired =
                    known.fired.zip(named.fired).map(|((from, to), (later_from, later_to))| {
                        (from.min(later_from), to.max(later_to))
                    });
            } else if self.named.len() < MAX_NAMES {
                self.named.insert(name, named);
            }
        }
        self
    }

    pub(super) fn labels(&self, receiver: &str) -> LabelSet {
        PagesMissed { receiver, route: self.route }.labels(self.hash)
    }

    /// The count is a minimum, because more misses may be on their way to the next batch.
    pub(super) fn annotations(&self) -> LabelSet {
        let (mut names, mut lines) = (Vec::new(), Vec::new());
        let mut unnamed = self.count;
        for (name, named) in &self.named {
            names.push(name.as_str());
            lines.push(named.line(name));
            unnamed = unnamed.saturating_sub(named.count);
        }

        let pages = match (self.count, self.uncertain) {
            (1, 0) => "page was",
            (1, _) => "page may have been",
            (_, 0) => "pages were",
            (all, uncertain) if all == uncertain => "pages may have been",
            _ => "pages were or may have been",
        };
        let (names, more) = (names.join(", "), and_more(unnamed));
        let summary = format!("At least {} {pages} missed: {names}{more}", self.count);
        LabelSet::from_iter([("summary", summary), ("description", lines.join("\n"))])
    }
}

impl FiringsOfName {
    /// Such as `DiskFull on db1 fired Jan 6 03:10 to 03:11 UTC: The disk is full`.
    fn line(&self, name: &str) -> String {
        let more = and_more(self.count.saturating_sub(1));
        let fired = self.fired.map(|(from, to)| describe_times(from, to)).unwrap_or_default();
        let colon = if self.summary.is_empty() { "" } else { ": " };
        format!("{name}{}{more}{fired}{colon}{}", self.labels, self.summary)
    }
}

/// What follows the alert's name, such as ` on db1 (env=prod)`.
fn describe_labels(labels: &LabelSet) -> String {
    let instance = labels.get("instance").map(|it| format!(" on {it}")).unwrap_or_default();
    let others =
        labels.iter().filter(|(name, _)| !matches!(*name, "alertname" | "instance" | "severity"));
    let others = Vec::from_iter(others.map(|(name, value)| format!("{name}={value}")));
    if others.is_empty() { instance } else { format!("{instance} ({})", others.join(", ")) }
}

fn describe_times(from: Timestamp, to: Timestamp) -> String {
    const DATED: &str = "%b %-d %H:%M";
    if utc(from, "%F %R") == utc(to, "%F %R") {
        return format!(" fired {} UTC", utc(from, DATED));
    }

    let is_same_day = utc(from, "%F") == utc(to, "%F");
    let to = utc(to, if is_same_day { "%H:%M" } else { DATED });
    format!(" fired {} to {to} UTC", utc(from, DATED))
}

fn and_more(count: u64) -> String {
    if count > 0 { format!(" and {count} more") } else { String::new() }
}

fn short_line(text: &str) -> String {
    truncate_for_display(text).replace(char::is_control, " ")
}

fn is_zero<T: Default + PartialEq>(count: &T) -> bool {
    *count == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn miss(labels: &[(&str, &str)], minutes: (i64, i64), is_certain: bool) -> Batch {
        let at = |minute: i64| Timestamp::from_unix(minute * 60, 0);
        let (labels, summary) = (&LabelSet::from_iter(labels.iter().copied()), "It is\nfull\n");
        Batch::new(
            &Miss {
                labels,
                summary,
                starts_at: at(minutes.0),
                fired: at(minutes.0)..at(minutes.1),
                is_certain,
            },
            0,
        )
    }

    #[test]
    fn each_name_has_a_line_with_its_times_and_summary() {
        let disk = [("alertname", "Disk"), ("instance", "db1"), ("severity", "critical")];
        let queue = miss(&[("alertname", "Queue"), ("env", "prod")], (1439, 1441), false);
        let batch =
            miss(&disk, (190, 191), true).merged(queue).merged(miss(&disk, (185, 195), true));

        let summary = "At least 3 pages were or may have been missed: Disk, Queue";
        let description = "Disk on db1 and 1 more fired Jan 1 03:05 to 03:15 UTC: It is full\n\
                           Queue (env=prod) fired Jan 1 23:59 to Jan 2 00:01 UTC: It is full";
        assert_eq!(
            batch.annotations(),
            LabelSet::from_iter([("summary", summary), ("description", description)])
        );
    }

    #[test]
    fn a_firing_within_one_minute_has_one_time() {
        let annotations = miss(&[("alertname", "Disk")], (190, 190), true).annotations();
        assert_eq!(annotations.get("description"), Some("Disk fired Jan 1 03:10 UTC: It is full"));
    }

    #[test]
    fn a_batch_of_0_9_0_has_no_times() {
        let stored = (7, 0, 1, BTreeMap::from([("Disk", (1, r#"{env="prod"}"#, "It failed."))]));
        let old: Batch = rmp_serde::from_slice(&rmp_serde::to_vec(&stored).unwrap()).unwrap();
        let annotations = old.merged(miss(&[("alertname", "Disk")], (1, 2), true)).annotations();
        assert_eq!(
            annotations.get("description"),
            Some(r#"Disk{env="prod"} and 1 more: It failed."#)
        );
    }
}
