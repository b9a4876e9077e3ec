//! What an Alertmanager does on its own timers: it saves its state, and collects resolved alerts.

use std::time::Duration;

use super::Alertmanager;
use crate::engine::DeliveryInput;
use crate::model::{ChangeOutcome, Timestamp};

/// `--data.maintenance-interval`
pub(crate) const SAVE_INTERVAL: Duration = Duration::from_mins(15);
/// `--alerts.gc-interval`
const COLLECT_INTERVAL: Duration = Duration::from_mins(30);

pub(super) struct Maintenance {
    saves_at: Timestamp,
    collects_at: Timestamp,
    collected_at: Timestamp,
    /// The log and the silences on its disk.
    pub(super) saved: Vec<DeliveryInput>,
}

impl Maintenance {
    pub(super) fn from_startup(now: Timestamp, saved: Vec<DeliveryInput>) -> Self {
        let (saves_at, collects_at) = (now + SAVE_INTERVAL, now + COLLECT_INTERVAL);
        Self { saves_at, collects_at, collected_at: Timestamp::ZERO, saved }
    }
}

impl Alertmanager {
    /// Shifts both timers, as if the process had begun before the run.
    pub(crate) fn collect_first_at(&mut self, at: Timestamp) {
        let is_second_save = at > self.sim.now + SAVE_INTERVAL;
        self.maintenance.saves_at = if is_second_save { at - SAVE_INTERVAL } else { at };
        self.maintenance.collects_at = at;
    }

    pub(super) fn maintain(&mut self, now: Timestamp) {
        if self.maintenance.saves_at <= now {
            self.maintenance.saved = self.state();
            self.maintenance.saves_at = now + SAVE_INTERVAL;
        }
        if self.maintenance.collects_at <= now {
            self.maintenance.collected_at = now;
            self.maintenance.collects_at = now + COLLECT_INTERVAL;
        }
    }

    /// A group keeps a collected alert until its next flush, but a reload builds the groups from the store.
    pub(super) fn drop_collected(&mut self, now: Timestamp) {
        let (at, engine) = (self.maintenance.collected_at, &mut self.sim.engine);
        let collected = engine.alerts().iter().filter(|it| it.alert.updated_at < at);
        let collected = collected.filter(|it| it.alert.is_resolved_at(at)).map(|it| it.id);
        for id in Vec::from_iter(collected) {
            engine.evict(now, id, ChangeOutcome::Superseded);
        }
    }
}
