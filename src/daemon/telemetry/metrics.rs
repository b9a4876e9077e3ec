//! Metrics of the journal, the alert store, reloads and the process. They are built at each scrape.

use std::collections::BTreeMap;

use super::log_queue;
use super::stats::{DeliveryStats, EngineStats};
use crate::daemon::expected_alerts::monitor::States;
use crate::daemon::reload::reloader;
use crate::daemon::storage::unreadable::UnreadableFiles;
use crate::engine::SilentRuleEngine;
use crate::journal::{Stats, Status};
use crate::metrics::Families;
use crate::model::ChangeOutcome;

/// The Alertmanager version that the API reports. Clients use it to detect features, and some
/// reject versions that they do not know. tocsin's own version is in `revision`.
pub const ALERTMANAGER_VERSION: &str = "0.35.0";

pub(crate) fn process(families: &mut Families, is_ready: bool) {
    let help = "1 from the end of startup until shutdown begins.";
    families.gauge("prometheus_ready", help, is_ready);
    let help = "Log lines that were lost because standard error was blocked or closed.";
    families.counter("tocsin_log_lines_dropped_total", help, log_queue::dropped());

    let labels = ["branch", "goarch", "goos", "goversion", "revision", "tags", "version"];
    let help =
        "Always 1. version is the compatible Alertmanager version, and revision is tocsin's own.";
    let arch = std::env::consts::ARCH;
    let os = std::env::consts::OS;
    let revision = concat!("tocsin-", env!("CARGO_PKG_VERSION"));
    families
        .gauges("alertmanager_build_info", help, &labels)
        .add(&["tocsin", arch, os, "", revision, "", ALERTMANAGER_VERSION], 1.0);
}

pub(crate) fn senders(
    families: &mut Families,
    silent: &[SilentRuleEngine],
    expected: &States,
    is_locked_out: bool,
) {
    let help = "Firing alerts that timed out because their rule engine stopped sending. A rule \
                engine that is sending has no series.";
    let mut family = families.gauges("tocsin_rule_engine_silent_alerts", help, &["rule_engine"]);
    // Two rule engines can have one name, and a series must not repeat.
    for (name, alerts) in BTreeMap::from_iter(silent.iter().map(|it| (&*it.name, it.alerts))) {
        family.add(&[name], alerts);
    }

    let name = "tocsin_expected_alert_last_received_timestamp_seconds";
    let help =
        "Unix time of the last push that matched an entry of expected_alerts; 0 if none has.";
    let mut family = families.gauges(name, help, &["expected"]);
    for (name, state) in expected {
        family.add(&[name], state.last_received.unwrap_or(0));
    }

    let help =
        "1 while tocsin cannot connect or log in to an Alertmanager that Prometheus delivers to.";
    families.gauge("tocsin_locked_out", help, is_locked_out);
}

pub(crate) fn receivers(families: &mut Families, stats: &DeliveryStats) {
    #[derive(Default)]
    struct Health {
        is_failing: bool,
        loses_pages: bool,
    }

    let mut by_type = BTreeMap::<[&str; 2], Health>::new();
    for (id, counts) in &stats.pipeline.integrations {
        let health = by_type.entry([&id.receiver, &id.kind]).or_default();
        if counts.failure_streak.is_some() {
            health.is_failing = true;
            health.loses_pages |=
                !counts.last_failure.as_ref().is_some_and(|it| it.is_rejected_resolve());
        }
    }

    let labels = ["receiver", "integration"];
    let help = "1 if the last request to an integration of this type failed. Unless a receiver \
                test failed, it returns to 0 once nothing has been pending for an hour.";
    let mut family = families.gauges("tocsin_receiver_failing", help, &labels);
    for (values, health) in &by_type {
        family.add(values, health.is_failing);
    }

    let help = "1 if tocsin_receiver_failing is 1 only because resolves were rejected.";
    let mut family = families.gauges("tocsin_receiver_rejects_resolves", help, &labels);
    for (values, health) in &by_type {
        family.add(values, health.is_failing && !health.loses_pages);
    }

    let name = "tocsin_receiver_last_delivered_timestamp_seconds";
    let help = "Unix time of the last notification or receiver test that an integration \
                accepted; 0 if none. Of several integrations of a type, the oldest.";
    let mut family = families.gauges(name, help, &labels);
    for (values, seconds) in stats.last_delivered.by_type() {
        family.add(&values, seconds);
    }
}

/// The stored alerts, and the outcomes of their changes.
pub(crate) fn store(families: &mut Families, stats: &EngineStats) {
    let balance = &stats.balance;
    let help = "Accepted changes (an alert firing or resolving), counted once per Alertmanager \
                and integration.";
    families.counter("tocsin_changes_accepted_total", help, balance.accepted);
    let help = "Changes that await delivery, counted once per Alertmanager and integration.";
    families.gauge("tocsin_changes_pending", help, balance.pending);

    let help = "Changes with a final outcome, counted once per Alertmanager and integration.";
    let mut family = families.counters("tocsin_changes_total", help, &["outcome", "reason"]);
    for outcome in ChangeOutcome::ALL {
        family.add(&[outcome.name(), outcome.reason()], balance.count(outcome));
    }

    families.gauge("tocsin_alerts", "Alerts in the store, including resolved ones.", stats.alerts);
    families.gauge("tocsin_alerts_bytes", "Estimated memory used by the alert store.", stats.bytes);
    let help =
        "Memory limit of the alert store (--alerts.max-bytes). New alerts are rejected above it.";
    families.gauge("tocsin_alerts_bytes_max", help, stats.max_bytes);
    let help = "New alerts rejected because the store was full.";
    families.counter("tocsin_alerts_refused_total", help, stats.counters.rejected);
}

pub(crate) fn reload(families: &mut Families, status: &reloader::Status) {
    let help = "1 if the latest reload succeeded, 0 if it failed and the previous configuration \
                is active.";
    let (succeeded, status) = (status.error().is_none(), &status.reload);
    families.gauge("prometheus_config_last_reload_successful", help, succeeded);
    families.gauge("alertmanager_config_last_reload_successful", help, succeeded);

    let help = "Unix time at which the active configuration was loaded.";
    let seconds = status.last_success.map_or(0.0, |time| time.unix_seconds_f64().floor());
    families.gauge("prometheus_config_last_reload_success_timestamp_seconds", help, seconds);
    families.gauge("alertmanager_config_last_reload_success_timestamp_seconds", help, seconds);

    let help = "Checksum of the active configuration, for comparing instances.";
    families.gauge("alertmanager_config_hash", help, status.hash);
}

pub(crate) fn journal(families: &mut Families, status: &Status, stats: &Stats) {
    let help = "1 while accepted alerts are on disk before the 200 response, 0 while they are in \
                memory only.";
    families.gauge("tocsin_journal_durable", help, status.is_durable());

    let help = "Journal size in bytes, by part.";
    let mut family = families.gauges("tocsin_journal_bytes", help, &["part"]);
    family.add(&["log"], stats.log_bytes);
    family.add(&["snapshot"], stats.snapshot_bytes);
    family.add(&["disk"], stats.disk_bytes);
    family.add(&["queued"], stats.queued_bytes);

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
    let help = "Journal operations and errors since startup, by event.";
    families.by_label("tocsin_journal_total", help, "event", &totals);

    let help = "Duration of the last journal snapshot.";
    let seconds = stats.snapshot_duration.as_secs_f64();
    families.gauge("tocsin_journal_snapshot_duration_seconds", help, seconds);
}

pub(crate) fn storage(families: &mut Families, unreadable: &UnreadableFiles, history_dropped: u64) {
    let help = "Files in --storage.path that are damaged or from a newer release. They are kept \
                until you delete them.";
    let mut family = families.gauges("tocsin_storage_unreadable_files", help, &["store"]);
    let UnreadableFiles { journal, history, state } = unreadable;
    for (store, files) in [("journal", journal), ("history", history), ("state", state)] {
        family.add(&[store], files.len());
    }

    let help = "Events missing from the history because its database could not be written in time.";
    families.counter("tocsin_history_dropped_total", help, history_dropped);
}
