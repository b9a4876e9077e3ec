//! `GET /api/v2/alerts`.

use std::io::Write as _;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::alert_filter::AlertFilter;
use super::answer::Answer;
use super::pieces;
use super::query::{Query, matching};
use crate::daemon::{Handle, clock};
use crate::engine::AlertStatus;
use crate::model::{Alert, Fingerprint, MatcherMode, push_alert_end, push_json, push_labels};

/// The alerts that are not resolved and pass the filters, sorted by fingerprint. Receivers and status are those of the
/// moment of the request. Without an `alertmanager.yml` none is silenced, inhibited or has a receiver.
pub(super) async fn list(daemon: &Handle, query: Option<&str>, mode: MatcherMode) -> Answer {
    let (query, file) = (Query::new(query), daemon.alertmanager_config());
    let (view, alerts) = (daemon.delivery().await, daemon.alerts().await);
    let selected = matching(move || {
        let filter = AlertFilter::read(&query, mode, file.as_deref())?;
        let alerts = filter.select(alerts.into_iter())?;
        let mut alerts: Vec<_> = alerts.into_iter().map(|alert| (alert.fingerprint(), alert)).collect();
        alerts.sort_unstable_by_key(|(fingerprint, _)| *fingerprint);
        Ok((filter, alerts))
    });
    let (filter, alerts) = match selected.await {
        Ok(selected) => selected,
        Err(refusal) => return *refusal,
    };
    let (mut alerts, now, mut has_begun) = (alerts.into_iter(), clock::now(), false);
    pieces::json(move |json| {
        let Some((fingerprint, alert)) = alerts.next() else {
            json.extend_from_slice(if has_begun { b"]\n" } else { b"[]\n" });
            return ControlFlow::Break(());
        };
        let receivers = view.as_ref().map(|view| view.receivers(&alert.labels)).unwrap_or_default();
        if filter.wants_receivers(&receivers) {
            let status = view.as_ref().map(|view| view.status(&alert.labels, now)).unwrap_or_default();
            if filter.wants_status(&status) {
                json.push(if std::mem::replace(&mut has_begun, true) { b',' } else { b'[' });
                ShownAlert { fingerprint, alert, status }.push(&receivers, &[], json);
            }
        }
        ControlFlow::Continue(())
    })
}

/// An alert of a list.
pub(super) struct ShownAlert {
    pub(super) fingerprint: Fingerprint,
    pub(super) alert: Arc<Alert>,
    pub(super) status: AlertStatus,
}

impl ShownAlert {
    /// Appends it with the members of API v2 in their order; by hand, which takes half the time. One that a time interval
    /// mutes is suppressed whatever else holds.
    pub(super) fn push(&self, receivers: &[Arc<str>], muted_by: &[Arc<str>], json: &mut Vec<u8>) {
        let Self { fingerprint, alert, status: AlertStatus { silenced_by, inhibited_by } } = self;
        json.extend_from_slice(br#"{"annotations":"#);
        push_labels(&alert.annotations, json);
        json.extend_from_slice(br#","endsAt":""#);
        json.extend_from_slice(&alert.ends_at.rfc3339_millis());
        // Memory takes everything.
        let _ = write!(json, r#"","fingerprint":"{fingerprint}","receivers":["#);
        for (place, name) in receivers.iter().enumerate() {
            json.extend((place > 0).then_some(b','));
            push_receiver(name, json);
        }
        json.extend_from_slice(br#"],"startsAt":""#);
        json.extend_from_slice(&alert.starts_at.rfc3339_millis());
        json.extend_from_slice(br#"","status":{"inhibitedBy":"#);
        push_json(inhibited_by, json);
        json.extend_from_slice(br#","mutedBy":"#);
        push_json(muted_by, json);
        json.extend_from_slice(br#","silencedBy":"#);
        push_json(silenced_by, json);
        let is_active = silenced_by.is_empty() && inhibited_by.is_empty() && muted_by.is_empty();
        json.extend_from_slice(if is_active { br#","state":"active""# } else { br#","state":"suppressed""# });
        json.extend_from_slice(br#"},"updatedAt":""#);
        json.extend_from_slice(&alert.updated_at.rfc3339_millis());
        json.push(b'"');
        push_alert_end(alert, json);
    }
}

pub(super) fn push_receiver(name: &str, json: &mut Vec<u8>) {
    json.extend_from_slice(br#"{"name":"#);
    push_json(name, json);
    json.push(b'}');
}
