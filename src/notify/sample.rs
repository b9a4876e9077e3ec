//! Synthetic notifications for testing templates and receivers.

use std::sync::Arc;
use std::time::Duration;

use crate::model::{
    Alert, DeliveryId, IntegrationId, LabelSet, Notification, NotificationReason, Timestamp,
    format_label_set,
};

const NAME: &str = "TocsinTestNotification";
/// Tells the recipient that this is not a real alert.
const SUMMARY: &str = "This is a test notification from tocsin. No action is needed.";
const TIMEOUT: Duration = Duration::from_secs(60);

/// The state of a sample's alerts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sample {
    Firing,
    Resolved,
    /// One firing and one resolved alert.
    Mixed,
}

impl Sample {
    pub const ALL: [Self; 3] = [Self::Firing, Self::Resolved, Self::Mixed];

    /// Builds the notification. Samples have their own group key, so they never touch a real
    /// incident, and the resolved sample closes the firing one.
    #[must_use]
    pub fn notification(self, integration: IntegrationId, now: Timestamp) -> Notification {
        self.with_labels(&LabelSet::default(), integration, now)
    }

    /// Like [`Self::notification`], with more labels on the alerts and the group. They cannot
    /// replace `alertname`.
    #[must_use]
    pub fn with_labels(
        self,
        labels: &LabelSet,
        integration: IntegrationId,
        now: Timestamp,
    ) -> Notification {
        let group_labels: LabelSet = labels.iter().chain([("alertname", NAME)]).collect();
        let alert = |instance, is_resolved| alert(&group_labels, instance, now, is_resolved);
        let (alerts, reason) = match self {
            Self::Firing => (vec![alert("one", false)], NotificationReason::FirstNotification),
            Self::Resolved => (vec![alert("one", true)], NotificationReason::AllAlertsResolved),
            Self::Mixed => {
                let alerts = vec![alert("one", false), alert("two", true)];
                (alerts, NotificationReason::SomeAlertsResolved)
            }
        };

        Notification {
            delivery: DeliveryId(0),
            attempt: 1,
            integration,
            group_key: format!("{{}}:{}", format_label_set(&group_labels)).into(),
            group_labels,
            route_id: "{}".into(),
            route_labels: Arc::default(),
            reason,
            at: now,
            alerts: alerts.into(),
            newly_firing: Arc::default(),
            previous_at: Timestamp::ZERO,
            receiver_data: None,
            deadline: now + TIMEOUT,
            backup: false,
        }
    }
}

fn alert(group: &LabelSet, instance: &str, now: Timestamp, is_resolved: bool) -> Arc<Alert> {
    let defaults = [("instance", instance), ("job", "tocsin"), ("severity", "info")];
    let annotations = [("summary", SUMMARY), ("description", SUMMARY)];
    Arc::new(Alert {
        labels: defaults.into_iter().chain(group).collect(),
        annotations: LabelSet::from_pairs(&mut annotations.to_vec()),
        starts_at: now - Duration::from_secs(60),
        ends_at: if is_resolved { now } else { now + Duration::from_secs(300) },
        updated_at: now,
        generator_url: "https://example.org/graph?g0.expr=vector%281%29".into(),
        timeout: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::testing::{NOW, integration};

    #[test]
    fn samples_reveal_template_errors() {
        let yaml = "webhook_configs: [{url: 'http://x/', payload: {good: '{{ .Status }}', broken: '{{ .Status ', \
                    late: '{{ if eq .Status \"resolved\" }}{{ .Nope }}{{ end }}', always: '{{ .No }}'}}]";
        let integration = integration(yaml);
        let fields = |template_errors: Vec<crate::notify::field::TemplateError>| -> Vec<String> {
            template_errors.into_iter().map(|error| error.field.to_string()).collect()
        };
        assert_eq!(fields(integration.broken_templates()), ["payload.broken"]);
        let failing = fields(integration.failing_templates());
        assert_eq!(failing, ["payload.always", "payload.broken", "payload.late"]);
        let sample = Sample::Resolved.notification(integration.id().clone(), NOW);
        assert_eq!(sample.group_key.as_ref(), "{}:{alertname=\"TocsinTestNotification\"}");
        assert!(sample.alerts.iter().all(|alert| sample.is_resolved(alert)));
    }
}
