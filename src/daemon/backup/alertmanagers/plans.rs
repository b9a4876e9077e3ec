//! Reads the Alertmanagers' routes on demand, for a tocsin that does not follow them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

use super::Upstream;
use crate::engine::Plan;
use crate::model::ReportedStatus;
use crate::remote::alertmanager::compile_config;

/// A page waits for this.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

impl Upstream {
    /// The routes of one Alertmanager of each entry, by the entry's hash. If none responds, its last
    /// status applies.
    pub(crate) async fn plans(self: Arc<Self>) -> BTreeMap<[u8; 16], Arc<Plan>> {
        let active = self.engine.active().borrow().clone();
        let mut requests = JoinSet::new();
        for client in active.iter().filter_map(|destination| self.client(destination)) {
            let upstream = Arc::clone(&self);
            requests.spawn(async move {
                drop(timeout(STATUS_TIMEOUT, upstream.status.refresh(&client)).await);
            });
        }
        requests.join_all().await;

        let compile = move || {
            let mut plans = BTreeMap::new();
            for destination in &active {
                if !plans.contains_key(&destination.set)
                    && let Some(body) = self.status.last_good(destination)
                    && let Ok(ReportedStatus { config: Some(config), .. }) =
                        ReportedStatus::decode(&body)
                    && let Ok(plan) = compile_config(&config, None)
                {
                    plans.insert(destination.set, plan);
                }
            }
            plans
        };
        spawn_blocking(compile).await.unwrap_or_default()
    }
}
