//! Metrics of local delivery. They keep Alertmanager's names, so that its dashboards and rules
//! work.

use std::collections::BTreeMap;

use prometheus::{
    Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry,
};

use super::escalation_metrics::EscalationMetrics;
use super::metrics::set_counter;
use super::stats::{DeliveryStats, EngineStats};
use crate::daemon::storage::state_files::Written;
use crate::engine::{AlertState, IntegrationCounts, Stopwatch};
use crate::metrics::{Instruments, SummaryVec, register};
use crate::model::{FailureReason, IntegrationId, Suppression};
use crate::notify::{KINDS, SeriesLabels};

/// The counters with an `integration` label.
#[derive(Debug)]
struct IntegrationMetrics {
    labels: SeriesLabels,
    notifications: IntCounterVec,
    failed: IntCounterVec,
    requests: IntCounterVec,
    requests_failed: IntCounterVec,
    withheld: IntCounterVec,
}

/// The metrics that silences and the notification log each have.
#[derive(Debug)]
struct StateMetrics {
    snapshot_size: IntGauge,
    snapshot_duration: SummaryVec,
    gc_duration: SummaryVec,
    maintenance: IntCounter,
    maintenance_errors: IntCounter,
    queries: IntCounter,
    query_errors: IntCounter,
    query_duration: Histogram,
    propagated: IntCounter,
}

#[derive(Debug)]
struct SilenceMetrics {
    state: StateMetrics,
    by_state: IntGaugeVec,
    sizes: [IntGauge; 3],
    scanned: IntCounter,
    compile_errors: IntCounterVec,
}

/// Updated on each scrape.
#[derive(Debug)]
pub(crate) struct DeliveryMetrics {
    alerts: IntGaugeVec,
    groups: IntGauge,
    stranded: IntGauge,
    /// It has no series unless tocsin is a fallback.
    unreached: IntGaugeVec,
    /// It has no series unless tocsin is a sidecar that confirms delivery.
    outcomes: IntCounterVec,
    group_limit_reached: IntCounter,
    receivers: IntGauge,
    integrations: IntGauge,
    inhibition_rules: IntGauge,
    suppressed: IntCounterVec,
    by_integration: IntegrationMetrics,
    escalations: EscalationMetrics,
    nflog: StateMetrics,
    silences: SilenceMetrics,
    alertname_limit: IntGauge,
    limited: IntCounter,
    subscriber_writes: IntCounterVec,
    processing: SummaryVec,
}

/// The `reason` label of each kind of suppression.
const SUPPRESSIONS: [(Suppression, &str); 4] = [
    (Suppression::Silence, "silence"),
    (Suppression::Inhibition, "inhibition"),
    (Suppression::MuteTime, "mute_time_interval"),
    (Suppression::ActiveTime, "active_time_interval"),
];

/// Counters that Alertmanager exports and tocsin never increments.
const ALWAYS_ZERO: [(&str, &str); 4] = [
    // Alertmanager creates groups concurrently and can lose a race. The engine cannot.
    (
        "alertmanager_dispatcher_aggregation_group_creation_retries_total",
        "Always 0: tocsin creates aggregation groups without retries.",
    ),
    (
        "alertmanager_dispatcher_aggregation_group_creation_given_up_total",
        "Always 0: tocsin never gives up on creating an aggregation group.",
    ),
    (
        "alertmanager_silences_gc_errors_total",
        "Always 0: removing expired silences cannot fail in tocsin.",
    ),
    (
        "alertmanager_silences_query_silences_skipped_total",
        "Always 0: tocsin does not count the silences that its index rules out.",
    ),
];

impl DeliveryMetrics {
    /// Fails if a metric name is already registered.
    pub(crate) fn new(
        registry: &Registry,
        labels: SeriesLabels,
    ) -> Result<Self, prometheus::Error> {
        let instruments = Instruments(registry);
        for (name, help) in ALWAYS_ZERO {
            instruments.counter(name, help)?;
        }

        Ok(Self {
            alertname_limit: instruments.gauge(
                "alertmanager_alerts_per_alert_limit",
                "The value of --alerts.per-alertname-limit; 0 means unlimited.",
            )?,
            limited: instruments.counter(
                "alertmanager_alerts_limited_total",
                "New alerts dropped by --alerts.per-alertname-limit.",
            )?,
            subscriber_writes: instruments.counters(
                "alertmanager_alerts_subscriber_channel_writes_total",
                "Alert updates passed to the dispatcher and to the inhibitor.",
                &["subscriber"],
            )?,
            processing: instruments.summary(
                "alertmanager_dispatcher_alert_processing_duration_seconds",
                "Time spent storing, routing and grouping accepted alerts.",
            )?,
            alerts: instruments.gauges(
                "alertmanager_alerts",
                "Firing alerts in local delivery: active, suppressed or unprocessed.",
                &["state"],
            )?,
            groups: instruments.gauge(
                "alertmanager_dispatcher_aggregation_groups",
                "Aggregation groups that currently exist.",
            )?,
            stranded: instruments
                .gauge("tocsin_fallback_stranded_alerts", "Firing alerts that need the backup.")?,
            unreached: instruments.gauges(
                "tocsin_fallback_unreached_alerts",
                "Alerts that need the backup, and have not reached it either.",
                &[],
            )?,
            outcomes: instruments.counters(
                "tocsin_page_outcomes_total",
                "Ended firings by their final outcome.",
                &["outcome"],
            )?,
            group_limit_reached: instruments.counter(
                "alertmanager_dispatcher_aggregation_group_limit_reached_total",
                "Aggregation groups not created because of --dispatch.max-aggregation-groups.",
            )?,
            receivers: instruments
                .gauge("alertmanager_receivers", "Receivers that at least one route uses.")?,
            integrations: instruments.gauge(
                "alertmanager_integrations",
                "Integrations of the receivers that at least one route uses.",
            )?,
            inhibition_rules: instruments.gauge(
                "alertmanager_inhibition_rules",
                "Entries of inhibit_rules in the loaded alertmanager.yml.",
            )?,
            suppressed: instruments.counters(
                "alertmanager_notifications_suppressed_total",
                "Alerts left out of a notification by a silence, an inhibition rule or a time \
                 interval.",
                &["reason"],
            )?,
            by_integration: IntegrationMetrics::new(registry, labels)?,
            escalations: EscalationMetrics::new(registry)?,
            nflog: StateMetrics::new(registry, "nflog", "notification log")?,
            silences: SilenceMetrics::new(registry)?,
        })
    }

    /// Times the engine's notification log queries.
    pub(crate) fn nflog_queries(&self) -> Stopwatch {
        self.nflog.stopwatch()
    }

    /// Times the engine's silence queries.
    pub(crate) fn silence_queries(&self) -> Stopwatch {
        self.silences.state.stopwatch()
    }

    pub(crate) fn set(&self, engine: &EngineStats) {
        let EngineStats { delivery: stats, counters, .. } = engine;
        self.alerts.reset();
        if stats.running {
            for state in [AlertState::Active, AlertState::Suppressed, AlertState::Unprocessed] {
                let count = stats.alerts.get(&state).copied().unwrap_or_default();
                self.alerts.with_label_values(&[state.as_str()]).set(gauge_value(count));
            }
        }

        self.alertname_limit.set(gauge_value(engine.per_alertname_limit));
        set_counter(&self.limited, counters.limited);
        let inhibitor = stats.pipeline.inhibitor_writes;
        let dispatcher = stats.pipeline.dispatcher_writes;
        for (subscriber, count) in [("inhibitor", inhibitor), ("dispatcher", dispatcher)] {
            set_counter(&self.subscriber_writes.with_label_values(&[subscriber]), count);
        }
        let seconds = counters.processing_time.as_secs_f64();
        self.processing.advance_to(&[], counters.processed, seconds);

        self.groups.set(gauge_value(stats.groups));
        self.stranded.set(gauge_value(stats.stranded.unwrap_or_default().all));
        match stats.stranded {
            Some(counts) => {
                self.unreached.with_label_values::<&str>(&[]).set(gauge_value(counts.unreached));
            }
            None => self.unreached.reset(),
        }
        for (outcome, count) in &stats.outcomes {
            set_counter(&self.outcomes.with_label_values(&[outcome.name()]), *count);
        }

        set_counter(&self.group_limit_reached, stats.pipeline.group_limit_reached);
        self.receivers.set(gauge_value(stats.receivers));
        self.integrations.set(gauge_value(stats.integrations));
        self.inhibition_rules.set(gauge_value(stats.inhibit_rules));
        for (suppression, reason) in SUPPRESSIONS {
            let count = stats.pipeline.suppressed.get(&suppression).copied().unwrap_or_default();
            set_counter(&self.suppressed.with_label_values(&[reason]), count);
        }

        if stats.running {
            self.by_integration.set(&stats.pipeline.integrations);
        }
        self.nflog.set(stats.log_queries, stats.log_misses, stats.pipeline.entries_propagated);
        self.silences.set(stats);
        self.escalations.set(stats);
    }

    /// Records a write of `silences` or `nflog`. `written` is `None` if it failed.
    pub(crate) fn record_write(&self, file: &str, written: Option<Written>) {
        let state = if file == "nflog" { &self.nflog } else { &self.silences.state };
        state.maintenance.inc();
        // The engine drops expired entries itself at the same interval, in negligible time.
        state.gc_duration.observe(&[], 0.0);
        match written {
            Some(written) => {
                state.snapshot_size.set(gauge_value(written.size));
                state.snapshot_duration.observe(&[], written.duration.as_secs_f64());
            }
            None => state.maintenance_errors.inc(),
        }
    }
}

impl SilenceMetrics {
    fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let instruments = Instruments(registry);
        Ok(Self {
            state: StateMetrics::new(registry, "silences", "silence store")?,
            by_state: instruments.gauges(
                "alertmanager_silences",
                "Stored silences: active, pending or expired.",
                &["state"],
            )?,
            sizes: [
                instruments.gauge(
                    "alertmanager_silences_state_size",
                    "Stored silences, including expired ones.",
                )?,
                instruments.gauge(
                    "alertmanager_silences_matcher_index_size",
                    "Silences in the matcher index.",
                )?,
                instruments.gauge(
                    "alertmanager_silences_version_index_size",
                    "Equal to alertmanager_silences_state_size: tocsin has no separate version \
                     index.",
                )?,
            ],
            scanned: instruments.counter(
                "alertmanager_silences_query_silences_scanned_total",
                "Comparisons of a silence with an alert's labels.",
            )?,
            compile_errors: instruments.counters(
                "alertmanager_silences_matcher_compile_errors_total",
                "Silence matcher sets that failed to compile.",
                &["stage"],
            )?,
        })
    }

    fn set(&self, stats: &DeliveryStats) {
        self.state.set(stats.silence_queries, 0, stats.pipeline.silences_propagated);
        set_counter(&self.scanned, stats.silences_scanned);
        let silences = stats.silences;
        let by_state = [
            ("active", silences.active),
            ("pending", silences.pending),
            ("expired", silences.expired),
        ];
        for (state, count) in by_state {
            self.by_state.with_label_values(&[state]).set(gauge_value(count));
        }
        let all = silences.active + silences.pending + silences.expired;
        self.sizes.iter().for_each(|gauge| gauge.set(gauge_value(all)));
        set_counter(
            &self.compile_errors.with_label_values(&["index"]),
            stats.silence_compile_errors,
        );
        self.compile_errors.with_label_values(&["load_snapshot"]);
    }
}

impl IntegrationMetrics {
    fn new(registry: &Registry, labels: SeriesLabels) -> Result<Self, prometheus::Error> {
        let counters = |name, help, more: &[_]| {
            Instruments(registry).counters(name, help, &labels.names(more))
        };
        Ok(Self {
            labels,
            notifications: counters(
                "alertmanager_notifications_total",
                "Notifications started. One notification can take several requests.",
                &[],
            )?,
            failed: counters(
                "alertmanager_notifications_failed_total",
                "Notifications that were not delivered after all retries, by reason.",
                &["reason"],
            )?,
            requests: counters(
                "alertmanager_notification_requests_total",
                "Requests sent to integrations, including retries.",
                &[],
            )?,
            requests_failed: counters(
                "alertmanager_notification_requests_failed_total",
                "Requests to integrations that failed, including those that were retried.",
                &[],
            )?,
            withheld: counters(
                "tocsin_notifications_withheld_total",
                "Notifications recorded but not sent because of --delivery.local=shadow.",
                &[],
            )?,
        })
    }

    fn set(&self, counts: &BTreeMap<IntegrationId, IntegrationCounts>) {
        let mut sums: BTreeMap<Vec<&str>, IntegrationCounts> = BTreeMap::new();
        if self.labels == SeriesLabels::Integration {
            sums.extend(KINDS.iter().map(|kind| (vec![kind.name], IntegrationCounts::default())));
        }

        for (id, counts) in counts {
            let sum = sums.entry(self.labels.values(id)).or_default();
            sum.notifications += counts.notifications;
            sum.requests += counts.requests;
            sum.requests_failed += counts.requests_failed;
            sum.withheld += counts.withheld;
            for (reason, count) in &counts.failed {
                *sum.failed.entry(*reason).or_default() += count;
            }
        }

        for (mut labels, sum) in sums {
            set_counter(&self.notifications.with_label_values(&labels), sum.notifications);
            set_counter(&self.requests.with_label_values(&labels), sum.requests);
            set_counter(&self.requests_failed.with_label_values(&labels), sum.requests_failed);
            if sum.withheld > 0 {
                set_counter(&self.withheld.with_label_values(&labels), sum.withheld);
            }
            for reason in FailureReason::ALL {
                labels.push(reason.as_str());
                let count = sum.failed.get(&reason).copied().unwrap_or_default();
                set_counter(&self.failed.with_label_values(&labels), count);
                labels.pop();
            }
        }
    }
}

impl StateMetrics {
    fn new(registry: &Registry, state: &str, what: &str) -> Result<Self, prometheus::Error> {
        let name = |rest: &str| format!("alertmanager_{state}_{rest}");
        let counter = |rest: &str, help: String| Instruments(registry).counter(&name(rest), &help);
        let summary = |rest: &str, help: String| Instruments(registry).summary(&name(rest), &help);
        let duration = HistogramOpts::new(
            name("query_duration_seconds"),
            format!("Latency of lookups in the {what}."),
        );

        Ok(Self {
            snapshot_size: Instruments(registry).gauge(
                &name("snapshot_size_bytes"),
                &format!("Bytes in the `{state}` file when it was last written."),
            )?,
            snapshot_duration: summary(
                "snapshot_duration_seconds",
                format!("Time spent writing the `{state}` file."),
            )?,
            gc_duration: summary(
                "gc_duration_seconds",
                format!(
                    "One observation of 0 per maintenance run: tocsin does not time the cleanup \
                     of the {what}."
                ),
            )?,
            maintenance: counter(
                "maintenance_total",
                format!("Attempts to write the `{state}` file."),
            )?,
            maintenance_errors: counter(
                "maintenance_errors_total",
                format!("Failed attempts to write the `{state}` file."),
            )?,
            queries: counter("queries_total", format!("Lookups in the {what}."))?,
            query_errors: counter(
                "query_errors_total",
                format!("Lookups in the {what} that returned an error, such as a missing entry."),
            )?,
            query_duration: register(registry, Histogram::with_opts(duration)?)?,
            propagated: counter(
                "gossip_messages_propagated_total",
                format!(
                    "Updates to the {what} that came from a peer and were passed on to the others."
                ),
            )?,
        })
    }

    fn stopwatch(&self) -> Stopwatch {
        let histogram = self.query_duration.clone();
        Stopwatch::new(move |query| histogram.observe_closure_duration(query))
    }

    fn set(&self, queries: u64, errors: u64, propagated: u64) {
        set_counter(&self.queries, queries);
        set_counter(&self.query_errors, errors);
        set_counter(&self.propagated, propagated);
    }
}

fn gauge_value(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
