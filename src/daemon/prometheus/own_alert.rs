//! Raises `RuleEngineSilent` for a Prometheus that is neither ready nor pushing.
//!
//! The engine raises the same alert for a rule engine whose alerts time out. Both have the same
//! labels, so one outage is one alert.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::daemon::actor::mailbox::EngineHandle;
use crate::daemon::{IntakeRules, clock};
use crate::history::PushOrigin;
use crate::model::{Alert, LabelSet, Timestamp, format_duration};

pub(crate) const ALERT_NAME: &str = "RuleEngineSilent";
/// Long, so that the alert does not look resolved while tocsin is down.
const VALIDITY: Duration = Duration::from_hours(24);

/// The alert's labels. It keeps those from before a rule that would drop it.
pub(crate) fn labels(rule_engine: &str, rules: &IntakeRules) -> LabelSet {
    let own = [("alertname", ALERT_NAME), ("rule_engine", rule_engine), ("severity", "critical")];
    let mut labels = LabelSet::from_iter(own);
    rules.relabel(&mut labels);
    labels
}

/// A firing alert. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Raised {
    labels: BTreeMap<String, String>,
    /// Unix seconds.
    starts_at: i64,
}

impl Raised {
    pub(super) fn new(labels: &LabelSet) -> Self {
        let labels = labels.iter().map(|(name, value)| (name.into(), value.into())).collect();
        Self { labels, starts_at: clock::now().unix_seconds() }
    }

    pub(super) async fn send(&self, engine: &EngineHandle, url: &str, after: Duration, why: &str) {
        let summary = format!("Prometheus at {url} is down");
        let description = format!(
            "It has been neither ready nor sending alerts for over {} ({why}), so new problems go \
             unnoticed.",
            format_duration(after)
        );
        let annotations = LabelSet::from_iter([("summary", summary), ("description", description)]);
        self.push(engine, VALIDITY, annotations).await;
    }

    pub(super) async fn resolve(self, engine: &EngineHandle) {
        self.push(engine, Duration::ZERO, LabelSet::default()).await;
    }

    async fn push(&self, engine: &EngineHandle, validity: Duration, annotations: LabelSet) {
        let (labels, starts_at) = (self.labels.iter().collect(), self.starts_at);
        let raised = engine.read(move |state| {
            let alert = Alert {
                labels,
                annotations,
                starts_at: Timestamp::from_unix(starts_at, 0).min(state.now),
                ends_at: state.now + validity,
                updated_at: state.now,
                generator_url: "".into(),
                timeout: false,
            };
            state.engine.raised(state.now, alert)
        });
        if let Some(alert) = raised.await.flatten() {
            let origin = Arc::new(PushOrigin::from_sender("tocsin itself"));
            engine.push(vec![alert], None, origin).await;
        }
    }
}
