//! The few of Prometheus's own metrics that tocsin reads.

use std::collections::BTreeMap;

/// Each value is `None` if the server does not export it.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Metrics {
    /// The size of the response.
    pub(super) bytes: usize,
    /// When the configuration was last loaded: the source of `lastConfigTime`.
    pub(super) config_loaded_at: Option<f64>,
    /// A failed reload may have applied in part.
    pub(crate) has_failed_reload: bool,
    pub(super) samples_appended: Option<u64>,
    pub(super) wal_writes_failed: Option<u64>,
    /// By push URL.
    pub(super) notifications: Option<BTreeMap<String, Notifications>>,
}

/// Prometheus's counters for one of its Alertmanagers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Notifications {
    /// Includes the alerts of requests that failed.
    pub(super) sent: u64,
    pub(super) errors: u64,
}

impl Metrics {
    /// Reads the text format, and skips what it does not understand.
    pub(super) fn parse(text: &str) -> Self {
        let mut metrics = Self { bytes: text.len(), ..Self::default() };
        for line in text.lines() {
            let Some((series, value)) = line.rsplit_once(' ') else { continue };
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            if let Some(name) = name.strip_prefix("prometheus_")
                && let Ok(value) = value.parse()
            {
                metrics.add(name, labels, value);
            }
        }
        metrics
    }

    fn add(&mut self, name: &str, labels: &str, value: f64) {
        let count = value as u64;
        match name {
            "config_last_reload_success_timestamp_seconds" => self.config_loaded_at = Some(value),
            "config_last_reload_successful" => self.has_failed_reload = value == 0.0,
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

    fn notifications_to(&mut self, labels: &str) -> &mut Notifications {
        let value = labels.split_once("alertmanager=\"").unwrap_or_default().1;
        let url = value.split('"').next().unwrap_or_default();
        self.notifications.get_or_insert_default().entry(url.to_owned()).or_default()
    }

    /// Decides whether Prometheus stores no samples: a write to its WAL has failed since it last
    /// appended one. If so, returns the number of samples at which it stopped.
    ///
    /// `stalled_at` is the previous result, which may be from before tocsin's restart. `previous`
    /// is the previous read of this run.
    pub(super) fn stalled_at(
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
             prometheus_config_last_reload_successful NaN\n",
        );
        let counters = Notifications { sent: 5, errors: 2 };
        let expected = Metrics {
            bytes: metrics.bytes,
            samples_appended: Some(1_234_570),
            notifications: Some(BTreeMap::from([("http://a/api/v2/alerts".to_owned(), counters)])),
            ..Metrics::default()
        };
        assert_eq!(metrics, expected);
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
