//! The engine's statistics, collected for a scrape.

use std::collections::BTreeMap;
use std::time::Duration;

use super::last_delivered::LastDelivered;
use crate::engine::{AlertState, Engine, PipelineCounts, SilenceCounts, StrandedCounts};
use crate::model::{Balance, PageOutcome, Timestamp};

/// What the engine task has counted since startup.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TaskCounters {
    /// New alerts rejected because the store was full.
    pub(crate) rejected: u64,
    /// Alerts dropped by `--alerts.per-alertname-limit`.
    pub(crate) limited: u64,
    /// Alerts accepted, and the total time spent routing and grouping them.
    pub(crate) processed: u64,
    pub(crate) processing_time: Duration,
    /// Configurations applied.
    pub(crate) configurations: u64,
}

#[derive(Debug, Clone)]
pub(crate) struct EngineStats {
    /// Alerts in the store.
    pub(crate) alerts: usize,
    /// Their estimated memory use.
    pub(crate) bytes: usize,
    pub(crate) max_bytes: usize,
    pub(crate) per_alertname_limit: usize,
    /// The outcomes of changes, summed over all Alertmanagers and integrations.
    pub(crate) balance: Balance,
    pub(crate) counters: TaskCounters,
    pub(crate) delivery: DeliveryStats,
}

impl EngineStats {
    pub(crate) fn collect(engine: &Engine, counters: TaskCounters, now: Timestamp) -> Self {
        let mut balance = engine.ledger().balance();
        balance.add(engine.delivery().balance());
        Self {
            alerts: engine.alerts().len(),
            bytes: engine.store_bytes(),
            max_bytes: engine.limits().max_bytes,
            per_alertname_limit: engine.limits().per_alertname,
            balance,
            counters,
            delivery: DeliveryStats::collect(engine, now),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct DeliveryStats {
    /// Whether an `alertmanager.yml` is loaded.
    pub(crate) running: bool,
    /// Firing alerts in aggregation groups, by state.
    pub(crate) alerts: BTreeMap<AlertState, usize>,
    pub(crate) groups: usize,
    /// `None` unless tocsin is a backup.
    pub(crate) stranded: Option<StrandedCounts>,
    pub(crate) outcomes: Vec<(PageOutcome, u64)>,
    pub(crate) pipeline: PipelineCounts,
    pub(crate) last_delivered: LastDelivered,
    pub(crate) silences: SilenceCounts,
    pub(crate) silence_queries: u64,
    /// Comparisons of a silence with an alert.
    pub(crate) silences_scanned: u64,
    pub(crate) silence_compile_errors: u64,
    pub(crate) log_queries: u64,
    /// Notification log queries that found no entry.
    pub(crate) log_misses: u64,
    /// Receivers that a route uses, and their integrations.
    pub(crate) receivers: usize,
    pub(crate) integrations: usize,
    pub(crate) inhibit_rules: usize,
    pub(crate) broken_escalation_rules: usize,
}

impl DeliveryStats {
    fn collect(engine: &Engine, now: Timestamp) -> Self {
        let delivery = engine.delivery();
        let silences = delivery.silences();
        let mut stats = Self {
            running: delivery.plan().is_some(),
            alerts: delivery.alert_states(now),
            groups: delivery.dispatcher().len(),
            stranded: delivery.stranded_counts(now),
            outcomes: engine.outcome_counts(),
            pipeline: delivery.counts().clone(),
            last_delivered: LastDelivered::new(delivery.plan(), &delivery.counts().integrations),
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
            stats.broken_escalation_rules = plan.broken_escalations().count();

            // A series that starts at 0 lets `increase` see the first escalation.
            for rule in plan.escalations() {
                stats
                    .pipeline
                    .escalations
                    .entry((rule.from.clone(), rule.to.clone(), rule.when))
                    .or_default();
            }
        }
        stats
    }
}
