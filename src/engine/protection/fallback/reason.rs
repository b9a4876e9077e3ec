//! The annotation `fallback_reason`, which tells the reader of a fallback page why it was sent.

use std::sync::Arc;

use crate::engine::engine::Engine;
use crate::model::{Alert, LabelSetBuilder, Notification};

impl Engine {
    /// Annotates the stranded alerts. Only the message changes: the stored alerts do not.
    pub(in crate::engine) fn add_fallback_reasons(&self, notification: &mut Notification) {
        let annotate = |alert: &Arc<Alert>| {
            if notification.is_resolved(alert) {
                return Arc::clone(alert);
            }
            let Some(reason) = self.fallback_reason(alert) else { return Arc::clone(alert) };
            let mut annotations = LabelSetBuilder::new(&alert.annotations);
            annotations.set("fallback_reason", reason);
            Arc::new(Alert { annotations: annotations.build(), ..Alert::clone(alert) })
        };
        notification.alerts = notification.alerts.iter().map(annotate).collect();
    }

    fn fallback_reason(&self, alert: &Alert) -> Option<&str> {
        let id = self.alerts.get(&alert.labels)?.id;
        let coverage = self.delivery.coverage.as_ref().filter(|it| it.is_stranded(id))?;
        Some(if coverage.overdue.contains(id) {
            self.overdue_reasons.get(&id).map_or("Alertmanager has not notified a pager", |it| it)
        } else if coverage.forced_until.is_some() {
            "An alert that matches --delivery.fallback-on is firing"
        } else if coverage.is_confirmed(id) {
            "No Alertmanager has accepted this alert since it was paged, so that incident may close"
        } else {
            "No reachable Alertmanager has accepted this alert"
        })
    }
}
