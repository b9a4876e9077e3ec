//! `tocsin check --drill`: sends the receiver test at once. Like a scheduled test, it bypasses
//! routing and forwarding, and the engine is told only its result.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::receivers::routed;
use super::task::CheckHandle;
use crate::daemon::actor::mailbox::EngineHandle;
use crate::daemon::receiver_tests::{ReceiverUpdate, TestResult};
use crate::daemon::{Handle, clock};
use crate::model::{DeliveryOutcome, LabelSet, Notification};
use crate::notify::{Integration, Metrics, Sample, SeriesLabels};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// Some services open an incident asynchronously, and would ignore an immediate resolve.
const RESOLVE_DELAY: Duration = Duration::from_secs(8);

/// One request of a drill. The field names are part of the JSON API.
#[derive(Debug, Serialize, Deserialize)]
pub struct DrillResult {
    /// Such as `backup/pushover[0]`.
    pub integration: String,
    /// `firing` or `resolved`.
    pub state: String,
    pub delivered: bool,
    /// The start of the service's response, or the error. Secrets are redacted.
    pub response: String,
}

/// Why no drill was run.
#[derive(Debug, thiserror::Error)]
pub enum DrillError {
    #[error("another drill is running")]
    Running,
    #[error("a shadow sends no notifications (--delivery.local=shadow)")]
    Shadow,
    #[error("the server has no receiver {0:?} with integrations")]
    UnknownReceiver(String),
    #[error(
        "a drill needs receivers, such as a backup, but no route of the server leads to an \
         integration; give it an alertmanager.yml with one"
    )]
    NoReceiver,
    #[error("internal error ({0}); please report it")]
    Internal(String),
}

impl CheckHandle {
    /// Tests `receiver`, or else each receiver that a route names.
    ///
    /// # Errors
    ///
    /// There is nothing to test, or another drill is running.
    pub(crate) async fn drill(
        &self,
        daemon: &Handle,
        receiver: Option<&str>,
    ) -> Result<Vec<DrillResult>, DrillError> {
        let prepared = Arc::clone(&daemon.prepared.borrow());
        let all = prepared.integrations.iter().chain(&prepared.unrouted);
        let tested: Vec<&Arc<Integration>> = match receiver {
            _ if prepared.is_shadow() => return Err(DrillError::Shadow),
            Some(name) => all.filter(|integration| *integration.id().receiver == *name).collect(),
            None => routed(&prepared).collect(),
        };
        if tested.is_empty() {
            let unknown = receiver.map(|name| DrillError::UnknownReceiver(name.to_owned()));
            return Err(unknown.unwrap_or(DrillError::NoReceiver));
        }

        let permit = Arc::clone(&self.drill).try_acquire_owned();
        let permit = permit.map_err(|_taken| DrillError::Running)?;
        // Not registered: tests stay out of the notification metrics.
        let metrics = Metrics::new(SeriesLabels::default());
        let metrics = Arc::new(metrics.map_err(|error| DrillError::Internal(error.to_string()))?);

        // A delivery counts only for settings that a check has seen before it.
        self.verdict(daemon, false).await;

        let mut tests = JoinSet::new();
        for integration in tested {
            let test =
                prepared.tocsin.as_ref().and_then(|it| it.test_of(&integration.id().receiver));
            let test = Test {
                integration: Arc::clone(integration),
                labels: test.map(|test| test.labels.clone()).unwrap_or_default(),
                engine: daemon.engine.clone(),
                metrics: Arc::clone(&metrics),
                drilled: Arc::clone(&daemon.drilled),
            };
            tests.spawn(test.run(RESOLVE_DELAY.min(self.poll_interval)));
        }

        // The resolves are sent even if the client goes away.
        let finished = tokio::spawn(async move { (tests.join_all().await, permit).0 });
        // A drill usually follows a change to Prometheus's list, and its verdict ends the setup.
        if let Some(prometheus) = &daemon.prometheus {
            prometheus.settle().await;
        }

        let finished = finished.await.map_err(|error| DrillError::Internal(error.to_string()))?;
        let mut results: Vec<DrillResult> = finished.into_iter().flatten().collect();
        results.sort_by(|one, other| one.integration.cmp(&other.integration));
        Ok(results)
    }
}

struct Test {
    integration: Arc<Integration>,
    labels: LabelSet,
    engine: EngineHandle,
    metrics: Arc<Metrics>,
    drilled: Arc<Notify>,
}

impl Test {
    async fn run(self, resolve_delay: Duration) -> Vec<DrillResult> {
        let (firing, may_be_open) = self.send(Sample::Firing, "firing", true).await;
        if !may_be_open || !self.integration.send_resolved() {
            return vec![firing];
        }
        tokio::time::sleep(resolve_delay).await;
        // An accepted resolve does not show that a page would arrive.
        let resolved = self.send(Sample::Resolved, "resolved", firing.delivered).await.0;
        vec![firing, resolved]
    }

    /// Also returns whether the request may have arrived. The engine is told if it `counts`.
    async fn send(&self, sample: Sample, state: &str, counts: bool) -> (DrillResult, bool) {
        let (id, now) = (self.integration.id(), clock::now());
        let notification = sample.with_labels(&self.labels, id.clone(), now);
        let notification = Notification { deadline: now + REQUEST_TIMEOUT, ..notification };
        let (outcome, receipt) = self.integration.notify(notification.clone(), &self.metrics).await;
        let result = DrillResult {
            integration: id.name(),
            state: state.to_owned(),
            delivered: outcome.error().is_none(),
            response: outcome.error().unwrap_or(&receipt.response).to_owned(),
        };
        let may_have_arrived = match outcome {
            DeliveryOutcome::Delivered(_) => true,
            DeliveryOutcome::Retry { unconfirmed, .. }
            | DeliveryOutcome::Failed { unconfirmed, .. } => unconfirmed,
        };
        let DrillResult { integration, delivered, .. } = &result;
        tracing::info!(component = "check", integration, state, delivered, "Sent a drill");
        if counts {
            let tested = Box::new(TestResult { notification, outcome, receipt });
            self.engine.update_receivers(ReceiverUpdate::Tested(tested)).await;
            self.drilled.notify_one();
        }
        (result, may_have_arrived)
    }
}
