//! The engine's statistics, collected for a scrape.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::{AlertState, Engine, LocalDelivery, PipelineCounts, SilenceCounts};
use crate::model::{Balance, Timestamp};

/// What the engine task has counted since startup.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TaskCounters {
    /// New alerts rejected because the store was full.
    pub(super) refused: u64,
    /// Alerts dropped by `--alerts.per-alertname-limit`.
    pub(super) limited: u64,
    /// Alerts accepted, and the total time spent routing and grouping them.
    pub(super) processed: u64,
    pub(super) processing_time: Duration,
    /// Configurations applied.
    pub(super) configurations: u64,
}

#[derive(Debug, Clone)]
pub(super) struct EngineStats {
    /// Alerts in the store.
    pub(super) alerts: usize,
    /// Their estimated memory use.
    pub(super) bytes: usize,
    pub(super) max_bytes: usize,
    pub(super) per_alertname_limit: usize,
    /// The outcomes of changes, summed over all Alertmanagers and integrations.
    pub(super) balance: Balance,
    pub(super) counters: TaskCounters,
    pub(super) delivery: DeliveryStats,
}

impl EngineStats {
    pub(super) fn collect(engine: &Engine, counters: TaskCounters, now: Timestamp) -> Self {
        let mut balance = engine.ledger().balance();
        balance.add(engine.delivery().balance());
        Self {
            alerts: engine.alerts().len(),
            bytes: engine.alerts().bytes(),
            max_bytes: engine.limits().bytes_max,
            per_alertname_limit: engine.limits().per_alertname,
            balance,
            counters,
            delivery: DeliveryStats::collect(engine.delivery(), now),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct DeliveryStats {
    /// Whether an `alertmanager.yml` is loaded.
    pub(super) running: bool,
    /// Firing alerts in aggregation groups, by state.
    pub(super) alerts: BTreeMap<AlertState, usize>,
    pub(super) groups: usize,
    pub(super) stranded: usize,
    pub(super) pipeline: PipelineCounts,
    pub(super) silences: SilenceCounts,
    pub(super) silence_queries: u64,
    /// Comparisons of a silence with an alert.
    pub(super) silences_scanned: u64,
    pub(super) silence_compile_errors: u64,
    pub(super) log_queries: u64,
    /// Notification log queries that found no entry.
    pub(super) log_misses: u64,
    /// Receivers that a route uses, and their integrations.
    pub(super) receivers: usize,
    pub(super) integrations: usize,
    pub(super) inhibit_rules: usize,
}

impl DeliveryStats {
    fn collect(delivery: &LocalDelivery, now: Timestamp) -> Self {
        let silences = delivery.silences();
        let mut stats = Self {
            running: delivery.plan().is_some(),
            alerts: delivery.alert_states(now),
            groups: delivery.dispatcher().len(),
            stranded: delivery.stranded(),
            pipeline: delivery.counts().clone(),
            silences: silences.counts(now),
            silence_queries: silences.queries,
            silences_scanned: silences.compared(),
            silence_compile_errors: silences.compile_errors,
            log_queries: delivery.nflog().queries,
            log_misses: delivery.nflog().not_found,
            ..Self::default()
        };
        if let Some(plan) = delivery.plan() {
            let mut routed: Vec<_> =
                plan.routes.iter().map(|route| &route.options.receiver).collect();
            routed.sort_unstable();
            routed.dedup();
            let receivers = routed.iter().filter_map(|name| plan.receiver(name));
            stats.receivers = routed.len();
            stats.integrations = receivers.map(|receiver| receiver.integrations.len()).sum();
            stats.inhibit_rules = plan.inhibit_rules.len();
        }
        stats
    }
}
