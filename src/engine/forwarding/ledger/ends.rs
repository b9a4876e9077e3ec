//! When each alert ends at one Alertmanager, according to the last state that it has accepted.

use std::time::Duration;

use crate::engine::store::alerts::AlertSlot;
use crate::model::Timestamp;

/// Unix seconds by slot, which take a quarter of a timestamp's memory. 0 if it never had the alert.
#[derive(Debug, Clone, Default)]
pub(super) struct AcceptedEnds(Vec<u32>);

impl AcceptedEnds {
    pub(super) fn get(&self, slot: AlertSlot) -> Timestamp {
        let seconds = self.0.get(slot as usize).copied().unwrap_or_default();
        Timestamp::from_unix(seconds.into(), 0)
    }

    pub(super) fn set(&mut self, slot: AlertSlot, at: Timestamp) {
        let index = slot as usize;
        if index >= self.0.len() {
            self.0.resize(index + 1, 0);
        }
        // Rounding up keeps an end inside the last `group_interval` for long enough.
        self.0[index] = u32::try_from(at.unix_seconds().saturating_add(1)).unwrap_or(u32::MAX);
    }

    pub(super) fn forget(&mut self, slot: AlertSlot) {
        if let Some(seconds) = self.0.get_mut(slot as usize) {
            *seconds = 0;
        }
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        let by = u32::try_from(by.as_secs()).unwrap_or(u32::MAX);
        self.0.iter_mut().for_each(|seconds| *seconds = seconds.saturating_sub(by));
    }
}
