//! Metrics of local delivery. They keep Alertmanager's names, so that its dashboards and rules
//! work.

use std::collections::BTreeMap;

use prometheus::{Histogram, HistogramOpts, IntCounter, IntGauge, Registry};

use super::stats::{DeliveryStats, EngineStats};
use crate::daemon::storage::state_files::Written;
use crate::engine::{AlertState, IntegrationCounts, Stopwatch};
use crate::metrics::{Families, Instruments, SummaryVec, register};
use crate::model::{FailureReason, IntegrationId, Suppression};
use crate::notify::{KINDS, SeriesLabels};

/// The metrics that record events as they happen. All others are built at the scrape.
#[derive(Debug)]
pub(crate) struct DeliveryMetrics {
    labels: SeriesLabels,
    nflog: StateMetrics,
    silences: StateMetrics,
    processing: SummaryVec,
}

/// The metrics that silences and the notification log each have.
#[derive(Debug)]
struct StateMetrics {
    /// The name of the state's file, which is also in its metrics' names.
    file: &'static str,
    /// What the help texts call the state.
    what: &'static str,
    snapshot_size: IntGauge,
    snapshot_duration: SummaryVec,
    gc_duration: SummaryVec,
    maintenance: IntCounter,
    maintenance_errors: IntCounter,
    query_duration: Histogram,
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
        Ok(Self {
            labels,
            nflog: StateMetrics::new(registry, "nflog", "notification log")?,
            silences: StateMetrics::new(registry, "silences", "silence store")?,
            processing: Instruments(registry).summary(
                "alertmanager_dispatcher_alert_processing_duration_seconds",
                "Time spent storing, routing and grouping accepted alerts.",
            )?,
        })
    }

    /// Times the engine's notification log queries.
    pub(crate) fn nflog_queries(&self) -> Stopwatch {
        self.nflog.stopwatch()
    }

    /// Times the engine's silence queries.
    pub(crate) fn silence_queries(&self) -> Stopwatch {
        self.silences.stopwatch()
    }

    pub(crate) fn scrape(&self, families: &mut Families, engine: &EngineStats) {
        let EngineStats { delivery: stats, counters, .. } = engine;
        self.processing.advance_to(&[], counters.processed, counters.processing_time.as_secs_f64());

        for (name, help) in ALWAYS_ZERO {
            families.counter(name, help, 0.0);
        }
        alerts(families, engine);
        dispatcher(families, stats);
        backup(families, stats);
        escalations(families, stats);
        silences(families, stats);
        if stats.running {
            notifications(families, self.labels, &stats.pipeline.integrations);
        }

        let pipeline = &stats.pipeline;
        self.nflog.scrape(
            families,
            stats.log_queries,
            stats.log_misses,
            pipeline.entries_propagated,
        );
        self.silences.scrape(families, stats.silence_queries, 0, pipeline.silences_propagated);
    }

    /// Records a write of `silences` or `nflog`. `written` is `None` if it failed.
    pub(crate) fn record_write(&self, file: &str, written: Option<Written>) {
        let state = if file == "nflog" { &self.nflog } else { &self.silences };
        state.maintenance.inc();
        // The engine drops expired entries itself at the same interval, in negligible time.
        state.gc_duration.observe(&[], 0.0);
        match written {
            Some(written) => {
                state.snapshot_size.set(i64::try_from(written.size).unwrap_or(i64::MAX));
                state.snapshot_duration.observe(&[], written.duration.as_secs_f64());
            }
            None => state.maintenance_errors.inc(),
        }
    }
}

fn alerts(families: &mut Families, engine: &EngineStats) {
    let stats = &engine.delivery;
    let help = "Firing alerts in local delivery: active, suppressed or unprocessed.";
    let mut family = families.gauges("alertmanager_alerts", help, &["state"]);
    if stats.running {
        for state in [AlertState::Active, AlertState::Suppressed, AlertState::Unprocessed] {
            family.add(&[state.as_str()], stats.alerts.get(&state).copied().unwrap_or_default());
        }
    }

    let help = "The value of --alerts.per-alertname-limit; 0 means unlimited.";
    families.gauge("alertmanager_alerts_per_alert_limit", help, engine.per_alertname_limit);
    let help = "New alerts dropped by --alerts.per-alertname-limit.";
    families.counter("alertmanager_alerts_limited_total", help, engine.counters.limited);

    let name = "alertmanager_alerts_subscriber_channel_writes_total";
    let help = "Alert updates passed to the dispatcher and to the inhibitor.";
    let mut family = families.counters(name, help, &["subscriber"]);
    family.add(&["inhibitor"], stats.pipeline.inhibitor_writes);
    family.add(&["dispatcher"], stats.pipeline.dispatcher_writes);
}

fn dispatcher(families: &mut Families, stats: &DeliveryStats) {
    let help = "Aggregation groups that currently exist.";
    families.gauge("alertmanager_dispatcher_aggregation_groups", help, stats.groups);
    let name = "alertmanager_dispatcher_aggregation_group_limit_reached_total";
    let help = "Aggregation groups not created because of --dispatch.max-aggregation-groups.";
    families.counter(name, help, stats.pipeline.group_limit_reached);

    let help = "Receivers that at least one route uses.";
    families.gauge("alertmanager_receivers", help, stats.receivers);
    let help = "Integrations of the receivers that at least one route uses.";
    families.gauge("alertmanager_integrations", help, stats.integrations);
    let help = "Entries of inhibit_rules in the loaded alertmanager.yml.";
    families.gauge("alertmanager_inhibition_rules", help, stats.inhibit_rules);

    let name = "alertmanager_notifications_suppressed_total";
    let help =
        "Alerts left out of a notification by a silence, an inhibition rule or a time interval.";
    let mut family = families.counters(name, help, &["reason"]);
    for (suppression, reason) in SUPPRESSIONS {
        let count = stats.pipeline.suppressed.get(&suppression).copied().unwrap_or_default();
        family.add(&[reason], count);
    }
}

fn backup(families: &mut Families, stats: &DeliveryStats) {
    let help = "Firing alerts that need the backup.";
    families.gauge("tocsin_fallback_stranded_alerts", help, stats.stranded.unwrap_or_default().all);
    if let Some(counts) = stats.stranded {
        let help = "Alerts that need the backup, and have not reached it either.";
        families.gauge("tocsin_fallback_unreached_alerts", help, counts.unreached);
    }

    let help = "Ended firings by their final outcome.";
    let mut family = families.counters("tocsin_page_outcomes_total", help, &["outcome"]);
    for (outcome, count) in &stats.outcomes {
        family.add(&[outcome.name()], *count);
    }
}

fn escalations(families: &mut Families, stats: &DeliveryStats) {
    let help = "Alerts that an escalation rule has delivered to its receiver.";
    let mut family = families.counters("tocsin_escalations_total", help, &["from", "to", "when"]);
    for ((from, to, when), count) in &stats.pipeline.escalations {
        family.add(&[&**from, &**to, when.as_str()], *count);
    }

    let help = "Escalation rules that name a receiver that does not exist.";
    families.gauge("tocsin_escalation_rules_broken", help, stats.broken_escalation_rules);
}

fn silences(families: &mut Families, stats: &DeliveryStats) {
    let counts = stats.silences;
    let help = "Stored silences: active, pending or expired.";
    let mut family = families.gauges("alertmanager_silences", help, &["state"]);
    family.add(&["active"], counts.active);
    family.add(&["pending"], counts.pending);
    family.add(&["expired"], counts.expired);

    let all = counts.active + counts.pending + counts.expired;
    let help = "Stored silences, including expired ones.";
    families.gauge("alertmanager_silences_state_size", help, all);
    let help = "Silences in the matcher index.";
    families.gauge("alertmanager_silences_matcher_index_size", help, all);
    let help = "Equal to alertmanager_silences_state_size: tocsin has no separate version index.";
    families.gauge("alertmanager_silences_version_index_size", help, all);

    let name = "alertmanager_silences_query_silences_scanned_total";
    let help = "Comparisons of a silence with an alert's labels.";
    families.counter(name, help, stats.silences_scanned);
    let name = "alertmanager_silences_matcher_compile_errors_total";
    let errors = [("index", stats.silence_compile_errors), ("load_snapshot", 0)];
    families.by_label(name, "Silence matcher sets that failed to compile.", "stage", &errors);
}

/// The counters with an `integration` label.
fn notifications(
    families: &mut Families,
    labels: SeriesLabels,
    counts: &BTreeMap<IntegrationId, IntegrationCounts>,
) {
    let sums = sum_by_series(labels, counts);
    let names = labels.names(&[]);
    let mut counter = |name: &str, help: &str, total: fn(&IntegrationCounts) -> Option<u64>| {
        let mut family = families.counters(name, help, &names);
        for (values, sum) in &sums {
            if let Some(total) = total(sum) {
                family.add(values, total);
            }
        }
    };

    let help = "Notifications started. One notification can take several requests.";
    counter("alertmanager_notifications_total", help, |sum| Some(sum.notifications));
    let help = "Requests sent to integrations, including retries.";
    counter("alertmanager_notification_requests_total", help, |sum| Some(sum.requests));
    let help = "Requests to integrations that failed, including those that were retried.";
    counter("alertmanager_notification_requests_failed_total", help, |sum| {
        Some(sum.requests_failed)
    });
    let help = "Notifications recorded but not sent because of --delivery.local=shadow.";
    counter("tocsin_notifications_withheld_total", help, |sum| {
        (sum.withheld > 0).then_some(sum.withheld)
    });

    let names = labels.names(&["reason"]);
    let help = "Notifications that were not delivered after all retries, by reason.";
    let mut family = families.counters("alertmanager_notifications_failed_total", help, &names);
    for (values, sum) in &sums {
        for reason in FailureReason::ALL {
            let values = [values.as_slice(), &[reason.as_str()]].concat();
            family.add(&values, sum.failed.get(&reason).copied().unwrap_or_default());
        }
    }
}

fn sum_by_series(
    labels: SeriesLabels,
    counts: &BTreeMap<IntegrationId, IntegrationCounts>,
) -> BTreeMap<Vec<&str>, IntegrationCounts> {
    let mut sums: BTreeMap<Vec<&str>, IntegrationCounts> = BTreeMap::new();
    if labels == SeriesLabels::Integration {
        sums.extend(KINDS.iter().map(|kind| (vec![kind.name], IntegrationCounts::default())));
    }

    for (id, counts) in counts {
        let sum = sums.entry(labels.values(id)).or_default();
        sum.notifications += counts.notifications;
        sum.requests += counts.requests;
        sum.requests_failed += counts.requests_failed;
        sum.withheld += counts.withheld;
        for (reason, count) in &counts.failed {
            *sum.failed.entry(*reason).or_default() += count;
        }
    }
    sums
}

impl StateMetrics {
    fn new(
        registry: &Registry,
        file: &'static str,
        what: &'static str,
    ) -> Result<Self, prometheus::Error> {
        let name = |rest: &str| format!("alertmanager_{file}_{rest}");
        let counter = |rest: &str, help: String| Instruments(registry).counter(&name(rest), &help);
        let summary = |rest: &str, help: String| Instruments(registry).summary(&name(rest), &help);
        let duration = HistogramOpts::new(
            name("query_duration_seconds"),
            format!("Latency of lookups in the {what}."),
        );

        Ok(Self {
            file,
            what,
            snapshot_size: Instruments(registry).gauge(
                &name("snapshot_size_bytes"),
                &format!("Bytes in the `{file}` file when it was last written."),
            )?,
            snapshot_duration: summary(
                "snapshot_duration_seconds",
                format!("Time spent writing the `{file}` file."),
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
                format!("Attempts to write the `{file}` file."),
            )?,
            maintenance_errors: counter(
                "maintenance_errors_total",
                format!("Failed attempts to write the `{file}` file."),
            )?,
            query_duration: register(registry, Histogram::with_opts(duration)?)?,
        })
    }

    fn stopwatch(&self) -> Stopwatch {
        let histogram = self.query_duration.clone();
        Stopwatch::new(move |query| histogram.observe_closure_duration(query))
    }

    fn scrape(&self, families: &mut Families, queries: u64, errors: u64, propagated: u64) {
        let Self { file, what, .. } = self;
        let name = |rest: &str| format!("alertmanager_{file}_{rest}");

        families.counter(&name("queries_total"), &format!("Lookups in the {what}."), queries);
        let help =
            format!("Lookups in the {what} that returned an error, such as a missing entry.");
        families.counter(&name("query_errors_total"), &help, errors);
        let help = format!(
            "Updates to the {what} that came from a peer and were passed on to the others."
        );
        families.counter(&name("gossip_messages_propagated_total"), &help, propagated);
    }
}
