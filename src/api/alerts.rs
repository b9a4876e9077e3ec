//! `GET /api/v2/alerts`.

use std::sync::Arc;

use super::alert_filter::AlertFilter;
use super::answer::Answer;
use super::pieces;
use super::query::{Query, matching};
use crate::config::AlertmanagerFile;
use crate::daemon::{Handle, clock};
use crate::engine::{AlertStatus, AlertView, DeliveryView};
use crate::model::{
    Fingerprint, MatcherMode, Timestamp, push_alert_end, push_json, push_labels, read_ahead,
};

/// Lists the unresolved alerts that pass the filters, sorted by fingerprint. Receivers and status
/// are computed at request time. Without an `alertmanager.yml`, no alert is silenced, inhibited or
/// has a receiver.
pub(super) async fn list(daemon: &Handle, query: Option<&str>, mode: MatcherMode) -> Answer {
    let file = daemon.alertmanager_config();
    list_from(daemon.alerts().await, daemon.delivery().await, file, query, mode, clock::now()).await
}

/// Builds the same response from a given engine state and time.
pub async fn list_from(
    alerts: Vec<AlertView>,
    delivery: Option<DeliveryView>,
    file: Option<Arc<AlertmanagerFile>>,
    query: Option<&str>,
    mode: MatcherMode,
    now: Timestamp,
) -> Answer {
    let query = Query::new(query);
    let selected = matching(move || {
        let filter = AlertFilter::read(&query, mode, file.as_deref())?;
        let mut alerts = filter.select(alerts.into_iter(), delivery.as_ref(), now)?;
        alerts.sort_unstable_by_key(|shown| shown.fingerprint);
        Ok((filter, alerts, delivery))
    });
    let (filter, alerts, delivery) = match selected.await {
        Ok(selected) => selected,
        Err(refusal) => return *refusal,
    };
    let mut alerts = alerts.into_iter();
    pieces::list(std::iter::from_fn(move || ShownAlert::next(&mut alerts)), move |shown, json| {
        let receivers =
            delivery.as_ref().map(|delivery| delivery.receivers(&shown.view.alert.labels));
        let receivers = receivers.unwrap_or_default();
        if filter.wants_receivers(&receivers) {
            shown.push(&shown.view.status(delivery.as_ref(), now), &receivers, &[], json);
        }
    })
}

/// An alert in a list. Its status is computed only when it is written, because the statuses of all
/// alerts together could exhaust memory.
pub(super) struct ShownAlert {
    pub(super) fingerprint: Fingerprint,
    pub(super) view: AlertView,
}

impl ShownAlert {
    /// Returns the next alert of a list. Alerts are scattered in memory, so prefetching saves a
    /// fifth of the time.
    pub(super) fn next(rest: &mut std::vec::IntoIter<Self>) -> Option<Self> {
        const AHEAD: usize = 32;
        if rest.len().is_multiple_of(AHEAD) {
            read_ahead(rest.as_slice().iter().take(AHEAD).map(|shown| &*shown.view.alert));
        }
        rest.next()
    }

    /// Appends the alert as JSON, in API v2's field order. Writing by hand takes half the time of
    /// serde. An alert that a time interval mutes is always `suppressed`.
    pub(super) fn push(
        &self,
        status: &AlertStatus,
        receivers: &[Arc<str>],
        muted_by: &[Arc<str>],
        json: &mut Vec<u8>,
    ) {
        let (fingerprint, alert) = (self.fingerprint, &self.view.alert);
        let AlertStatus { silenced_by, inhibited_by } = status;
        json.extend_from_slice(br#"{"annotations":"#);
        push_labels(&alert.annotations, json);
        json.extend_from_slice(br#","endsAt":""#);
        json.extend_from_slice(&alert.ends_at.rfc3339_millis());
        json.extend_from_slice(br#"","fingerprint":""#);
        json.extend_from_slice(&fingerprint.digits());
        json.extend_from_slice(br#"","receivers":["#);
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
        json.extend_from_slice(if is_active {
            br#","state":"active""#
        } else {
            br#","state":"suppressed""#
        });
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
