//! `GET /api/v2/alerts`.

use std::sync::Arc;

use super::alert_filter::AlertFilter;
use super::listed_alert::ListedAlert;
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::Response;
use crate::api::http::stream;
use crate::config::AlertmanagerFile;
use crate::daemon::{Handle, clock};
use crate::engine::{AlertView, DeliveryView};
use crate::model::{MatcherMode, Timestamp};

/// Lists the unresolved alerts that pass the filters, sorted by fingerprint. Receivers and status
/// are computed at request time. Without an `alertmanager.yml`, no alert is silenced, inhibited or
/// has a receiver.
pub(crate) async fn list(daemon: &Handle, query: Option<&str>, mode: MatcherMode) -> Response {
    let file = daemon.alertmanager_config();
    let alerts = if Query::new(query).boolean("waiting", false) {
        daemon.alerts_with_still_forwarded().await
    } else {
        daemon.alerts().await
    };
    list_from(alerts, daemon.delivery().await, file, query, mode, clock::now()).await
}

/// Builds the same response from a given engine state and time.
pub async fn list_from(
    alerts: Vec<AlertView>,
    delivery: Option<DeliveryView>,
    file: Option<Arc<AlertmanagerFile>>,
    query: Option<&str>,
    mode: MatcherMode,
    now: Timestamp,
) -> Response {
    let query = Query::new(query);
    let selected = run_query(move || {
        let filter = AlertFilter::read(&query, mode, file.as_deref())?;
        let mut alerts = filter.select(alerts.into_iter(), delivery.as_ref(), now)?;
        alerts.sort_unstable_by_key(|listed| listed.fingerprint);
        Ok((filter, alerts, delivery))
    });
    let (filter, alerts, delivery) = match selected.await {
        Ok(selected) => selected,
        Err(rejection) => return *rejection,
    };

    let mut alerts = alerts.into_iter();
    stream::list(std::iter::from_fn(move || ListedAlert::next(&mut alerts)), move |listed, json| {
        let receivers =
            delivery.as_ref().map(|delivery| delivery.receivers(&listed.view.alert.labels));
        let receivers = receivers.unwrap_or_default();
        if filter.wants_receivers(&receivers) {
            listed.push(&listed.view.status(delivery.as_ref(), now), &receivers, &[], json);
        }
    })
}
