//! Metrics of the journal, the alert store, reloads and the process.

use std::collections::BTreeMap;

use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry};

use super::log_queue;
use super::stats::EngineStats;
use crate::config::ReloadStatus;
use crate::daemon::expected_alerts::monitor::States;
use crate::daemon::storage::unreadable::UnreadableFiles;
use crate::engine::SilentRuleEngine;
use crate::history::Health;
use crate::journal::{Stats, Status};
use crate::metrics::{Instruments, ProcessMetrics};
use crate::model::ChangeOutcome;

/// The Alertmanager version that the API reports. Clients use it to detect features, and some
/// reject versions that they do not know. tocsin's own version is in `revision`.
pub const ALERTMANAGER_VERSION: &str = "0.35.0";

/// Updated on each scrape.
#[derive(Debug)]
pub(crate) struct DaemonMetrics {
    pub(crate) journal: JournalMetrics,
    store: StoreMetrics,
    history_dropped: IntCounter,
    log_dropped: IntCounter,
    silent: IntGaugeVec,
    pub(crate) locked_out: IntGauge,
    expected_alerts: IntGaugeVec,
    receivers_failing: IntGaugeVec,
    rejects_resolves: IntGaugeVec,
    last_delivered: IntGaugeVec,
    unreadable: IntGaugeVec,
    pub(crate) reload: ReloadMetrics,
    ready: IntGauge,
}

/// The stored alerts, and the outcomes of their changes.
#[derive(Debug)]
struct StoreMetrics {
    changes_accepted: IntCounter,
    changes: IntCounterVec,
    changes_pending: IntGauge,
    alerts: IntGauge,
    alerts_bytes: IntGauge,
    alerts_bytes_max: IntGauge,
    rejected: IntCounter,
}

#[derive(Debug)]
pub(crate) struct ReloadMetrics {
    successful: [IntGauge; 2],
    success_seconds: [Gauge; 2],
    config_hash: Gauge,
}

#[derive(Debug)]
pub(crate) struct JournalMetrics {
    durable: IntGauge,
    bytes: IntGaugeVec,
    totals: IntCounterVec,
    snapshot_seconds: Gauge,
}

impl DaemonMetrics {
    /// Also registers the process metrics. Fails if a metric name is already registered.
    pub(crate) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let instruments = Instruments(registry);
        registry.register(Box::new(ProcessMetrics::new()?))?;
        register_build_info(instruments)?;

        Ok(Self {
            journal: JournalMetrics::new(instruments)?,
            store: StoreMetrics::new(instruments)?,
            history_dropped: instruments.counter(
                "tocsin_history_dropped_total",
                "Events missing from the history because its database could not be written in \
                 time.",
            )?,
            log_dropped: instruments.counter(
                "tocsin_log_lines_dropped_total",
                "Log lines that were lost because standard error was blocked or closed.",
            )?,
            silent: instruments.gauges(
                "tocsin_rule_engine_silent_alerts",
                "Firing alerts that timed out because their rule engine stopped sending. A rule \
                 engine that is sending has no series.",
                &["rule_engine"],
            )?,
            locked_out: instruments.gauge(
                "tocsin_locked_out",
                "1 while tocsin cannot connect or log in to an Alertmanager that Prometheus delivers to.",
            )?,
            expected_alerts: instruments.gauges(
                "tocsin_expected_alert_last_received_timestamp_seconds",
                "Unix time of the last push that matched an entry of expected_alerts; 0 if none has.",
                &["expected"],
            )?,
            rejects_resolves: instruments.gauges(
                "tocsin_receiver_rejects_resolves",
                "1 if tocsin_receiver_failing is 1 only because resolves were rejected.",
                &["receiver", "integration"],
            )?,
            receivers_failing: instruments.gauges(
                "tocsin_receiver_failing",
                "1 if the last request to an integration of this type failed. Unless a receiver \
                 test failed, it returns to 0 once nothing has been pending for an hour.",
                &["receiver", "integration"],
            )?,
            last_delivered: instruments.gauges(
                "tocsin_receiver_last_delivered_timestamp_seconds",
                "Unix time of the last notification or receiver test that an integration \
                 accepted; 0 if none. Of several integrations of a type, the oldest.",
                &["receiver", "integration"],
            )?,
            unreadable: instruments.gauges(
                "tocsin_storage_unreadable_files",
                "Files in --storage.path that are damaged or from a newer release. They are kept \
                 until you delete them.",
                &["store"],
            )?,
            reload: ReloadMetrics::new(instruments)?,
            ready: instruments
                .gauge("prometheus_ready", "1 from the end of startup until shutdown begins.")?,
        })
    }

    pub(crate) fn set_silent(&self, silent: &[SilentRuleEngine]) {
        self.silent.reset();
        for silent in silent {
            let alerts = i64::try_from(silent.alerts).unwrap_or(i64::MAX);
            self.silent.with_label_values(&[&silent.name]).set(alerts);
        }
    }

    pub(crate) fn set_expected_alerts(&self, states: &States) {
        self.expected_alerts.reset();
        for (name, state) in states {
            self.expected_alerts.with_label_values(&[name]).set(state.last_received.unwrap_or(0));
        }
    }

    pub(crate) fn set_ready(&self, ready: bool) {
        self.ready.set(i64::from(ready));
    }

    pub(crate) fn set_unreadable(&self, unreadable: &UnreadableFiles) {
        let UnreadableFiles { journal, history, state } = unreadable;
        for (store, files) in [("journal", journal), ("history", history), ("state", state)] {
            self.unreadable
                .with_label_values(&[store])
                .set(i64::try_from(files.len()).unwrap_or(i64::MAX));
        }
    }

    pub(crate) fn set_history(&self, health: &Health) {
        set_counter(&self.history_dropped, health.dropped);
    }

    pub(crate) fn update_log(&self) {
        set_counter(&self.log_dropped, log_queue::dropped());
    }

    pub(crate) fn set_engine(&self, stats: &EngineStats) {
        self.store.set(stats);
        let mut failing = BTreeMap::<[&str; 2], (bool, bool)>::new();
        for (id, counts) in &stats.delivery.pipeline.integrations {
            let (is_failing, loses_pages) = failing.entry([&id.receiver, &id.kind]).or_default();
            if counts.failure_streak.is_some() {
                *is_failing = true;
                *loses_pages |=
                    !counts.last_failure.as_ref().is_some_and(|it| it.is_rejected_resolve());
            }
        }
        for (labels, (is_failing, loses_pages)) in failing {
            self.receivers_failing.with_label_values(&labels).set(i64::from(is_failing));
            self.rejects_resolves
                .with_label_values(&labels)
                .set(i64::from(is_failing && !loses_pages));
        }
        self.last_delivered.reset();
        for (labels, seconds) in stats.delivery.last_delivered.by_type() {
            self.last_delivered.with_label_values(&labels).set(seconds);
        }
    }
}

impl StoreMetrics {
    fn new(instruments: Instruments<'_>) -> Result<Self, prometheus::Error> {
        Ok(Self {
            changes_accepted: instruments.counter(
                "tocsin_changes_accepted_total",
                "Accepted changes (an alert firing or resolving), counted once per Alertmanager \
                 and integration.",
            )?,
            changes: instruments.counters(
                "tocsin_changes_total",
                "Changes with a final outcome, counted once per Alertmanager and integration.",
                &["outcome", "reason"],
            )?,
            changes_pending: instruments.gauge(
                "tocsin_changes_pending",
                "Changes that await delivery, counted once per Alertmanager and integration.",
            )?,
            alerts: instruments
                .gauge("tocsin_alerts", "Alerts in the store, including resolved ones.")?,
            alerts_bytes: instruments
                .gauge("tocsin_alerts_bytes", "Estimated memory used by the alert store.")?,
            alerts_bytes_max: instruments.gauge(
                "tocsin_alerts_bytes_max",
                "Memory limit of the alert store (--alerts.max-bytes). New alerts are rejected \
                 above it.",
            )?,
            rejected: instruments.counter(
                "tocsin_alerts_refused_total",
                "New alerts rejected because the store was full.",
            )?,
        })
    }

    fn set(&self, stats: &EngineStats) {
        let balance = &stats.balance;
        set_counter(&self.changes_accepted, balance.accepted);
        self.changes_pending.set(i64::try_from(balance.pending).unwrap_or(i64::MAX));
        for outcome in ChangeOutcome::ALL {
            set_counter(
                &self.changes.with_label_values(&[outcome.name(), outcome.reason()]),
                balance.count(outcome),
            );
        }
        self.alerts.set(i64::try_from(stats.alerts).unwrap_or(i64::MAX));
        self.alerts_bytes.set(i64::try_from(stats.bytes).unwrap_or(i64::MAX));
        self.alerts_bytes_max.set(i64::try_from(stats.max_bytes).unwrap_or(i64::MAX));
        set_counter(&self.rejected, stats.counters.rejected);
    }
}

impl ReloadMetrics {
    fn new(instruments: Instruments<'_>) -> Result<Self, prometheus::Error> {
        let success = "1 if the latest reload succeeded, 0 if it failed and the previous \
                       configuration is active.";
        let success_time = "Unix time at which the active configuration was loaded.";
        Ok(Self {
            successful: [
                instruments.gauge("prometheus_config_last_reload_successful", success)?,
                instruments.gauge("alertmanager_config_last_reload_successful", success)?,
            ],
            success_seconds: [
                instruments.float(
                    "prometheus_config_last_reload_success_timestamp_seconds",
                    success_time,
                )?,
                instruments.float(
                    "alertmanager_config_last_reload_success_timestamp_seconds",
                    success_time,
                )?,
            ],
            config_hash: instruments.float(
                "alertmanager_config_hash",
                "Checksum of the active configuration, for comparing instances.",
            )?,
        })
    }

    pub(crate) fn set(&self, status: &ReloadStatus) {
        for gauge in &self.successful {
            gauge.set(i64::from(status.last_error.is_none()));
        }
        if let Some(time) = status.last_success {
            for gauge in &self.success_seconds {
                gauge.set(time.unix_seconds_f64().floor());
            }
        }
        self.config_hash.set(status.hash as f64);
    }
}

impl JournalMetrics {
    fn new(instruments: Instruments<'_>) -> Result<Self, prometheus::Error> {
        Ok(Self {
            durable: instruments.gauge(
                "tocsin_journal_durable",
                "1 while accepted alerts are on disk before the 200 response, 0 while they are in \
                 memory only.",
            )?,
            bytes: instruments.gauges(
                "tocsin_journal_bytes",
                "Journal size in bytes, by part.",
                &["part"],
            )?,
            totals: instruments.counters(
                "tocsin_journal_total",
                "Journal operations and errors since startup, by event.",
                &["event"],
            )?,
            snapshot_seconds: instruments.float(
                "tocsin_journal_snapshot_duration_seconds",
                "Duration of the last journal snapshot.",
            )?,
        })
    }

    pub(crate) fn set(&self, status: &Status, stats: &Stats) {
        self.durable.set(i64::from(status.is_durable()));
        let sizes = [
            ("log", stats.log_bytes),
            ("snapshot", stats.snapshot_bytes),
            ("disk", stats.disk_bytes),
            ("queued", stats.queued_bytes),
        ];
        for (part, bytes) in sizes {
            self.bytes.with_label_values(&[part]).set(i64::try_from(bytes).unwrap_or(i64::MAX));
        }

        let totals = [
            ("appended", stats.appended),
            ("not_kept", stats.discarded),
            ("synced", stats.synced),
            ("commit", stats.commits),
            ("failure", stats.failures),
            ("snapshot", stats.snapshots),
            ("snapshot_failure", stats.snapshot_failures),
            ("damaged_record", stats.damaged_records),
            ("damaged_file", stats.damaged_files),
            ("written_byte", stats.written_bytes),
        ];
        for (event, total) in totals {
            set_counter(&self.totals.with_label_values(&[event]), total);
        }

        self.snapshot_seconds.set(stats.snapshot_duration.as_secs_f64());
    }
}

/// Registers `alertmanager_build_info` with Alertmanager's labels.
fn register_build_info(instruments: Instruments<'_>) -> Result<(), prometheus::Error> {
    let labels = ["branch", "goarch", "goos", "goversion", "revision", "tags", "version"];
    let help =
        "Always 1. version is the compatible Alertmanager version, and revision is tocsin's own.";
    let arch = std::env::consts::ARCH;
    let os = std::env::consts::OS;
    let revision = concat!("tocsin-", env!("CARGO_PKG_VERSION"));
    instruments
        .gauges("alertmanager_build_info", help, &labels)?
        .with_label_values(&["tocsin", arch, os, "", revision, "", ALERTMANAGER_VERSION])
        .set(1);
    Ok(())
}

/// Sets a counter to a total that is counted elsewhere. A total that has decreased, as after a lost
/// journal, appears as a counter reset.
pub(crate) fn set_counter(counter: &IntCounter, total: u64) {
    let current = counter.get();
    if total < current {
        counter.reset();
        counter.inc_by(total);
    } else {
        counter.inc_by(total - current);
    }
}
