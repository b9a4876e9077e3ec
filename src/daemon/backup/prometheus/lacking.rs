//! Finds the firing rules whose alerts do not reach tocsin. One rule's pushes say nothing about
//! another's: the polled API may merge the rules of several servers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::observation::Observation;
use crate::daemon::Handle;
use crate::engine::Audience;
use crate::remote::prometheus::Rule;

const MAX_RULES: usize = 100;

/// By `alertname`: the first of the consecutive reads at which tocsin had no such alert.
#[derive(Default)]
pub(super) struct Lacking(BTreeMap<String, Instant>);

impl Lacking {
    /// Judges a read of the rules. Returns the names that have been lacking for longer than a resend takes.
    pub(super) async fn update(
        &mut self,
        daemon: &Handle,
        observed: &Observation,
        period: Duration,
    ) -> BTreeSet<String> {
        let before = std::mem::take(&mut self.0);
        let mut names: BTreeSet<String> = observed
            .pushing_rules(period)
            .filter_map(Rule::sent_name)
            .take(MAX_RULES)
            .map(String::from)
            .collect();
        // tocsin's own relabeling may drop or rename them.
        if names.is_empty() || !daemon.rules.borrow().relabel.is_empty() {
            return BTreeSet::new();
        }

        let read = daemon.engine.read(move |state| {
            for stored in state.engine.alerts().iter() {
                if stored.fires(Audience::Routes, state.now) {
                    names.remove(stored.alert.name());
                }
            }
            names
        });
        let mut lacking = read.await.unwrap_or_default();

        lacking.retain(|name| {
            let since = before.get(name).copied().unwrap_or_else(Instant::now);
            self.0.insert(name.clone(), since);
            since.elapsed() > observed.server.resend_delay + period / 2
        });
        lacking
    }
}
