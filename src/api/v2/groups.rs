//! `GET /api/v2/alerts/groups`.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::alert_filter::AlertFilter;
use super::listed_alert::{ListedAlert, push_receiver};
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::{self, Response};
use crate::api::http::stream;
use crate::config::AlertmanagerFile;
use crate::daemon::{Handle, clock};
use crate::engine::{AlertView, DeliveryView, GroupView, sort_alerts};
use crate::model::{
    Fingerprint, HashedMap, MatcherMode, Timestamp, prefetch, push_json, push_labels,
};

/// A group, with the selected alerts that have not been written yet.
struct ListedGroup {
    group: GroupView,
    /// The time intervals that mute the group at the time of the request.
    muted_by: Vec<Arc<str>>,
    alerts: std::vec::IntoIter<ListedAlert>,
}

/// The sorted receivers of each alert that is in several listed groups, by fingerprint. A receiver
/// appears once for each of its groups.
type Receivers = HashedMap<Vec<Arc<str>>>;

/// Lists the groups with alerts that pass the filters, sorted by labels and receiver.
pub(crate) async fn list(daemon: &Arc<Handle>, query: Option<&str>, mode: MatcherMode) -> Response {
    let groups = daemon.groups().await;
    let daemon = Arc::clone(daemon);
    let Some(view) = daemon.delivery().await else { return response::no_alertmanager_config() };
    let file = daemon.alertmanager_config();
    list_from(
        groups,
        view,
        file,
        move |group| daemon.route_labels(group),
        query,
        mode,
        clock::now(),
    )
    .await
}

/// Builds the same response from a given engine state and time.
pub async fn list_from(
    groups: Vec<GroupView>,
    view: DeliveryView,
    file: Option<Arc<AlertmanagerFile>>,
    route_labels: impl Fn(&GroupView) -> BTreeMap<String, String> + Send + Unpin + 'static,
    query: Option<&str>,
    mode: MatcherMode,
    now: Timestamp,
) -> Response {
    let query = Query::new(query);
    let response = run_query(move || {
        let filter = AlertFilter::read(&query, mode, file.as_deref())?;
        let groups = groups.into_iter().filter(|group| filter.wants_receiver(&group.receiver));
        let listed =
            groups.filter_map(|group| select_group(group, &filter, &view, now).transpose());
        let mut listed: Vec<ListedGroup> = listed.collect::<Result<_, _>>()?;
        listed.sort_by(|left, right| {
            let left = &left.group;
            let right = &right.group;
            left.labels.compare(&right.labels).then_with(|| left.receiver.cmp(&right.receiver))
        });

        let receivers = receivers(&listed);
        if !query.boolean("muted", true) {
            listed.retain(|listed| listed.muted_by.is_empty());
        }
        Ok(stream_groups(listed, receivers, view, now, route_labels))
    });
    response.await.unwrap_or_else(|rejection| *rejection)
}

/// Selects the group's unresolved alerts that pass the filter. Returns `None` if there are none.
fn select_group(
    mut group: GroupView,
    filter: &AlertFilter,
    view: &DeliveryView,
    now: Timestamp,
) -> Result<Option<ListedGroup>, Box<Response>> {
    prefetch(group.alerts.iter().map(|view| &*view.alert));
    sort_alerts(&mut group.alerts, |view| &view.alert.labels);
    let is_firing = |view: &&AlertView| view.alert.ends_at.is_zero() || view.alert.ends_at >= now;
    let alerts = filter.select(group.alerts.iter().filter(is_firing).cloned(), Some(view), now)?;
    let muted_by = view.muted_by(&group.options, now).unwrap_or_default();
    Ok((!alerts.is_empty()).then(|| ListedGroup { group, muted_by, alerts: alerts.into_iter() }))
}

fn receivers(listed: &[ListedGroup]) -> Receivers {
    let mut first = HashedMap::default();
    let mut receivers = Receivers::default();
    for ListedGroup { group, alerts, .. } in listed {
        for Fingerprint(alert) in alerts.as_slice().iter().map(|alert| alert.fingerprint) {
            if let Some(first) = first.insert(alert, &group.receiver) {
                receivers
                    .entry(alert)
                    .or_insert_with(|| vec![Arc::clone(first)])
                    .push(Arc::clone(&group.receiver));
            }
        }
    }
    receivers.values_mut().for_each(|names| names.sort_unstable());
    receivers
}

/// Streams the groups one alert at a time, because a group may hold a million.
fn stream_groups(
    listed: Vec<ListedGroup>,
    receivers: Receivers,
    delivery: DeliveryView,
    now: Timestamp,
    route_labels: impl Fn(&GroupView) -> BTreeMap<String, String> + Send + Unpin + 'static,
) -> Response {
    let end: &[u8] = if listed.is_empty() { b"[]\n" } else { b"]\n" };
    let mut rest = listed.into_iter().peekable();
    let mut before_alert = r#"[{"alerts":["#;
    stream::json(move |json| {
        let Some(ListedGroup { group, muted_by, alerts }) = rest.peek_mut() else {
            json.extend_from_slice(end);
            return ControlFlow::Break(());
        };

        if let Some(alert) = ListedAlert::next(alerts) {
            json.extend_from_slice(std::mem::replace(&mut before_alert, ",").as_bytes());
            let receivers = receivers
                .get(&alert.fingerprint.0)
                .map_or_else(|| std::slice::from_ref(&group.receiver), Vec::as_slice);
            alert.push(&alert.view.status(Some(&delivery), now), receivers, muted_by, json);
            return ControlFlow::Continue(());
        }

        json.extend_from_slice(br#"],"labels":"#);
        push_labels(&group.labels, json);
        json.extend_from_slice(br#","receiver":"#);
        push_receiver(&group.receiver, json);
        json.extend_from_slice(br#","routeLabels":"#);
        push_json(&route_labels(group), json);
        json.push(b'}');

        before_alert = r#",{"alerts":["#;
        rest.next();
        ControlFlow::Continue(())
    })
}
