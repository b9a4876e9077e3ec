//! The few of Prometheus's own metrics that tocsin reads.

use std::collections::BTreeMap;

use crate::model::parse_version;
use crate::remote::exposition::{Labels, parse_sample, split_name};

/// The rule engines that report their last reload, by the prefix of that metric.
const RULE_ENGINES: [(&str, &str); 3] =
    [("prometheus", "Prometheus"), ("vmalert", "vmalert"), ("thanos_rule", "Thanos Ruler")];

/// Each value is `None` if the server does not export it.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Metrics {
    /// The size of the response.
    pub(crate) bytes: usize,
    /// When the configuration was last loaded: the source of `lastConfigTime`.
    pub(crate) config_loaded_at: Option<f64>,
    /// The name of the program, if its last reload failed. That may have applied in part.
    pub(crate) failed_reload: Option<&'static str>,
    /// Whether the server is Thanos Query, which lists the rules of its rulers as if they were its own.
    pub(crate) is_thanos_query: bool,
    /// The major and the minor version.
    pub(crate) version: Option<(u32, u32)>,
    pub(crate) queue_capacity: Option<u64>,
    /// Counts the alerts that overflowed the queue, but also those that no Alertmanager accepted,
    /// and in Prometheus 2 those from before it had discovered one.
    dropped: u64,
    /// The same by push URL. From 3.10, each target has its own queue.
    dropped_by_target: BTreeMap<String, u64>,
    pub(super) samples_appended: Option<u64>,
    pub(crate) wal_writes_failed: Option<u64>,
    /// By push URL.
    pub(crate) notifications: Option<BTreeMap<String, Notifications>>,
}

/// Prometheus's counters for one of its Alertmanagers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Notifications {
    /// Older versions of Prometheus include the alerts of requests that failed.
    pub(crate) sent: u64,
    pub(crate) errors: u64,
}

impl Metrics {
    /// Reads the text format, and skips what it does not understand.
    pub(crate) fn parse(text: &str) -> Self {
        let mut metrics = Self { bytes: text.len(), ..Self::default() };
        for line in text.lines() {
            let (name, rest) = split_name(line);
            if let Some(prefix) = name.strip_suffix("_config_last_reload_successful") {
                let engine = RULE_ENGINES.iter().find(|(known, _)| *known == prefix);
                if let Some((_, program)) = engine
                    && let Some((_, 0.0)) = parse_sample(rest)
                {
                    metrics.failed_reload = Some(program);
                }
            } else if name == "thanos_status"
                && let Some((labels, _)) = parse_sample(rest)
            {
                metrics.is_thanos_query |= label(&labels, "component") == "query";
            } else if let Some(name) = name.strip_prefix("prometheus_")
                && let Some((labels, value)) = parse_sample(rest)
            {
                metrics.add(name, &labels, value);
            }
        }
        metrics
    }

    fn add(&mut self, name: &str, labels: &Labels<'_>, value: f64) {
        let count = value as u64;
        match name {
            "config_last_reload_success_timestamp_seconds" => self.config_loaded_at = Some(value),
            "build_info" => self.version = parse_version(label(labels, "version")),
            "notifications_dropped_total" => {
                self.dropped = self.dropped.max(count);
                let url = label(labels, "alertmanager");
                if !url.is_empty() {
                    self.dropped_by_target.insert(url.to_owned(), count);
                }
            }
            "tsdb_wal_writes_failed_total" => self.wal_writes_failed = Some(count),
            // It has one series for each type of sample.
            "tsdb_head_samples_appended_total" => {
                self.samples_appended =
                    Some(count.saturating_add(self.samples_appended.unwrap_or(0)));
            }
            "notifications_sent_total" => self.notifications_to(labels).sent = count,
            "notifications_errors_total" => self.notifications_to(labels).errors = count,
            // The two above have no series while the list is empty.
            "notifications_queue_capacity" => {
                self.notifications.get_or_insert_default();
                self.queue_capacity = Some(count);
            }
            _ => {}
        }
    }

    /// The push URLs for which Prometheus has counted errors since its startup. The number means
    /// little: some versions count requests, and others alerts.
    pub(crate) fn failed_targets(&self) -> impl Iterator<Item = &str> {
        let all = self.notifications.iter().flatten();
        all.filter(|(_, counts)| counts.errors > 0).map(|(url, _)| url.as_str())
    }

    fn notifications_to(&mut self, labels: &Labels<'_>) -> &mut Notifications {
        let url = label(labels, "alertmanager").to_owned();
        self.notifications.get_or_insert_default().entry(url).or_default()
    }

    /// Returns true if one read shows that a queue has overflowed. From 3.10, a target's errors count
    /// all its other dropped alerts. Before, only an overflow explains so many dropped alerts, or
    /// more alerts are `firing` than the queue holds.
    pub(crate) fn has_overflowed(&self, firing: usize) -> bool {
        if !self.dropped_by_target.is_empty() {
            return self.dropped_by_target.iter().any(|(url, dropped)| {
                let counts = self.notifications.as_ref().and_then(|all| all.get(url));
                *dropped > counts.map_or(0, |counts| counts.errors)
            });
        }

        let Some(capacity) = self.queue_capacity.filter(|_| self.dropped > 0) else { return false };
        firing as u64 > capacity
            || (self.dropped >= capacity && self.failed_targets().next().is_none())
    }

    /// The errors by target. `None` while Prometheus has no target.
    fn errors(&self) -> Option<Vec<(&String, u64)>> {
        let targets = self.notifications.as_ref().filter(|targets| !targets.is_empty())?;
        Some(targets.iter().map(|(url, counts)| (url, counts.errors)).collect())
    }

    /// Decides whether Prometheus stores no samples: a write to its WAL has failed since it last
    /// appended one. If so, returns the number of samples at which it stopped.
    ///
    /// `stalled_at` is the previous result, which may be from before tocsin's restart. `previous`
    /// is the previous read of this run.
    pub(crate) fn stalled_at(
        &self,
        previous: Option<&Self>,
        stalled_at: Option<u64>,
    ) -> Option<u64> {
        let appended = self.samples_appended?;
        let failed = self.wal_writes_failed?;
        let has_failed_since = previous.is_some_and(|previous| {
            previous.samples_appended == Some(appended) && previous.wal_writes_failed < Some(failed)
        });
        // A restart resets both counters.
        let is_still_stalled = stalled_at == Some(appended) && failed > 0;
        if has_failed_since || is_still_stalled { Some(appended) } else { None }
    }
}

/// Tells an overflow of the queue from the other causes of dropped alerts, by successive reads.
#[derive(Debug, Default)]
pub(crate) struct OverflowWatch {
    /// Prometheus counts a failed push first, and its alerts as dropped a moment later.
    was_delivering: bool,
}

impl OverflowWatch {
    /// Returns true if the queue has overflowed between two reads.
    pub(crate) fn update(&mut self, previous: &Metrics, current: &Metrics) -> bool {
        // After a reload, Prometheus can drop alerts until it has discovered its targets again.
        // A queue that is too small overflows again at the next resend.
        let has_reloaded = previous.config_loaded_at != current.config_loaded_at;
        let is_delivering =
            !has_reloaded && previous.errors().is_some() && previous.errors() == current.errors();
        let was_delivering = std::mem::replace(&mut self.was_delivering, is_delivering);
        was_delivering && is_delivering && current.dropped > previous.dropped
    }
}

/// Empty if it is missing.
fn label<'a>(labels: &'a Labels<'_>, name: &str) -> &'a str {
    labels.get(name).map_or("", String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_read_in_any_notation_and_by_target() {
        let metrics = Metrics::parse(
            "# HELP prometheus_tsdb_wal_writes_failed_total Failed writes: 7\n\
             prometheus_tsdb_head_samples_appended_total{type=\"float\"} 1.234567e+06\n\
             prometheus_tsdb_head_samples_appended_total{type=\"histogram\"} 3\n\
             prometheus_notifications_errors_total{alertmanager=\"http://a/api/v2/alerts\"} 2\n\
             prometheus_notifications_sent_total{alertmanager=\"http://a/api/v2/alerts\"} 5\n\
             prometheus_build_info{goversion=\"go1.24\",version=\"3.10.1+ds1\"} 1\n\
             prometheus_config_last_reload_successful NaN\n",
        );
        let counters = Notifications { sent: 5, errors: 2 };
        let expected = Metrics {
            bytes: metrics.bytes,
            samples_appended: Some(1_234_570),
            version: Some((3, 10)),
            notifications: Some(BTreeMap::from([("http://a/api/v2/alerts".to_owned(), counters)])),
            ..Metrics::default()
        };
        assert_eq!(metrics, expected);
    }

    #[test]
    fn a_failed_reload_names_its_rule_engine() {
        for (prefix, value, expected) in [
            ("prometheus", 0, Some("Prometheus")),
            ("vmalert", 0, Some("vmalert")),
            ("thanos_rule", 0, Some("Thanos Ruler")),
            ("vmalert", 1, None),
            ("vm_promscrape", 0, None),
        ] {
            let text = format!("{prefix}_config_last_reload_successful {value}");
            assert_eq!(Metrics::parse(&text).failed_reload, expected, "{text}");
        }
    }

    /// A queue of 10 alerts. `errors` is `None` without a target.
    fn dropping(dropped: u64, errors: Option<u64>) -> Metrics {
        let errors = errors.map(|count| {
            format!("prometheus_notifications_errors_total{{alertmanager=\"a\"}} {count}")
        });
        Metrics::parse(&format!(
            "prometheus_notifications_queue_capacity 10\n\
             prometheus_notifications_dropped_total {dropped}\n{}",
            errors.unwrap_or_default()
        ))
    }

    #[test]
    fn alerts_that_are_dropped_at_startup_or_after_an_error_are_no_overflow() {
        for (dropped, errors, firing, expected) in [
            (1, 0, 1, false),
            (50, 50, 1, false),
            (0, 0, 11, false),
            (1, 5, 11, true),
            (10, 0, 0, true),
        ] {
            assert_eq!(
                dropping(dropped, Some(errors)).has_overflowed(firing),
                expected,
                "{dropped}"
            );
        }
        let reads =
            [(0, None), (1, Some(0)), (1, Some(0)), (1, Some(1)), (2, Some(1)), (3, Some(1))];
        let reads = reads.map(|(dropped, errors)| dropping(dropped, errors));
        let mut watch = OverflowWatch::default();
        let found = Vec::from_iter(reads.windows(2).map(|it| watch.update(&it[0], &it[1])));
        assert_eq!(found, [false, false, false, false, true]);
    }

    #[test]
    fn with_a_queue_for_each_target_only_drops_beyond_its_errors_are_an_overflow() {
        for (dropped, firing, expected) in [(0, 11, false), (1, 0, true)] {
            let metrics = Metrics::parse(&format!(
                "prometheus_notifications_queue_capacity 10\n\
                 prometheus_notifications_dropped_total{{alertmanager=\"dead\"}} 50\n\
                 prometheus_notifications_errors_total{{alertmanager=\"dead\"}} 50\n\
                 prometheus_notifications_dropped_total{{alertmanager=\"a\"}} {dropped}\n\
                 prometheus_notifications_errors_total{{alertmanager=\"a\"}} 0\n"
            ));
            assert_eq!(metrics.has_overflowed(firing), expected, "{dropped}");
        }
    }

    #[test]
    fn alerts_that_are_dropped_right_after_a_reload_are_no_overflow() {
        let reads = [(0, 1.0), (0, 1.0), (1, 2.0), (2, 2.0), (3, 2.0)];
        let reads = reads.map(|(dropped, loaded_at)| Metrics {
            config_loaded_at: Some(loaded_at),
            ..dropping(dropped, Some(0))
        });
        let mut watch = OverflowWatch::default();
        let found = Vec::from_iter(reads.windows(2).map(|it| watch.update(&it[0], &it[1])));
        assert_eq!(found, [false, false, false, true]);
    }

    /// For each read of appended samples and failed writes, whether no samples are stored.
    fn stalled(mut stalled_at: Option<u64>, reads: &[(u64, u64)]) -> Vec<bool> {
        let mut previous = None;
        let mut results = Vec::new();
        for (appended, failed) in reads {
            let metrics = Metrics {
                samples_appended: Some(*appended),
                wal_writes_failed: Some(*failed),
                ..Metrics::default()
            };
            stalled_at = metrics.stalled_at(previous.as_ref(), stalled_at);
            results.push(stalled_at.is_some());
            previous = Some(metrics);
        }
        results
    }

    #[test]
    fn no_samples_are_stored_from_a_failed_write_until_the_next_sample() {
        let reads = [(5, 1), (5, 1), (9, 2), (9, 3), (9, 3), (10, 4)];
        assert_eq!(stalled(None, &reads), [false, false, false, true, true, false]);
        assert_eq!(stalled(Some(9), &[(9, 3), (0, 0)]), [true, false]);
        assert_eq!(stalled(Some(0), &[(0, 0)]), [false]);
    }
}
