//! The alerts that tocsin raises about its own setup, such as `RuleEngineSilent`.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::{IntakeRules, set_tenant};
use crate::daemon::actor::mailbox::EngineHandle;
use crate::daemon::{Handle, clock};
use crate::engine::RULE_ENGINE_SILENT;
use crate::history::PushOrigin;
use crate::model::{Alert, LabelSet, Timestamp};
use crate::net::host_name;

/// Long, so that the alert does not look resolved while tocsin is down.
const VALIDITY: Duration = Duration::from_hours(24);

/// The name of tocsin's host. Empty if it has none.
pub(super) static HOST: LazyLock<String> = LazyLock::new(|| host_name().unwrap_or_default());

/// The labels of `RuleEngineSilent` for the polled Prometheus.
pub(crate) fn silent_labels(rule_engine: &str, daemon: &Handle) -> LabelSet {
    let mut labels =
        labels(RULE_ENGINE_SILENT, "critical", rule_engine, &daemon.own_rules().borrow());
    if let Some(polled) = daemon.prometheus.as_ref().and_then(|it| it.tenant.as_deref()) {
        set_tenant(&mut labels, daemon.prepared.borrow().config.tenant_for(polled));
    }
    labels
}

/// The replicas of a pair may share their external URL and their external labels. Without the host,
/// the return of one replica would resolve the other's alert.
pub(super) fn labels(
    name: &str,
    severity: &str,
    rule_engine: &str,
    rules: &IntakeRules,
) -> LabelSet {
    rules.label_own_alert([
        ("alertname", name),
        ("rule_engine", rule_engine),
        ("severity", severity),
        ("tocsin_host", HOST.as_str()),
    ])
}

/// A firing alert. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Raised {
    labels: LabelSet,
    /// Unix seconds.
    starts_at: i64,
}

impl Raised {
    pub(crate) fn new(labels: &LabelSet) -> Self {
        Self { labels: labels.clone(), starts_at: clock::now().unix_seconds() }
    }

    /// Fires or resends the alert.
    pub(crate) async fn send(&self, engine: &EngineHandle, annotations: LabelSet) {
        self.push(engine, VALIDITY, annotations).await;
    }

    pub(crate) async fn resolve(self, engine: &EngineHandle) {
        self.push(engine, Duration::ZERO, LabelSet::default()).await;
    }

    async fn push(&self, engine: &EngineHandle, validity: Duration, annotations: LabelSet) {
        let labels = self.labels.clone();
        let starts_at = Timestamp::from_unix(self.starts_at, 0);
        let raised = engine.read(move |state| {
            let alert = Alert {
                annotations,
                starts_at: starts_at.min(state.now),
                ends_at: state.now + validity,
                ..Alert::ended(labels, state.now)
            };
            state.engine.raised(state.now, alert)
        });
        if let Some(alert) = raised.await.flatten() {
            engine.push(vec![alert], None, Arc::new(PushOrigin::own())).await;
        }
    }
}
