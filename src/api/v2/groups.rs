//! `GET /api/v2/alerts/groups`.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::alert_filter::AlertFilter;
use super::listed_alert::{ShownAlert, push_receiver};
use crate::api::http::query::{Query, matching};
use crate::api::http::response::{self, Answer};
use crate::api::http::stream;
use crate::config::AlertmanagerFile;
use crate::daemon::{Handle, clock};
use crate::engine::{AlertView, DeliveryView, GroupView, sort_alerts};
use crate::model::{
    Fingerprint, HashedMap, MatcherMode, Timestamp, push_json, push_labels, read_ahead,
};

/// A group, with the selected alerts that have not been written yet.
struct Shown {
    group: GroupView,
    alerts: std::vec::IntoIter<ShownAlert>,
}

/// The sorted receivers of each alert that is in several listed groups, by fingerprint. A receiver
/// appears once for each of its groups.
type Receivers = HashedMap<Vec<Arc<str>>>;

/// Lists the groups with alerts that pass the filters, sorted by labels and receiver.
pub(crate) async fn list(daemon: &Arc<Handle>, query: Option<&str>, mode: MatcherMode) -> Answer {
    let (groups, daemon) = (daemon.groups().await, Arc::clone(daemon));
    let Some(view) = daemon.delivery().await else { return response::local_delivery() };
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
) -> Answer {
    let query = Query::new(query);
    let answer = matching(move || {
        let filter = AlertFilter::read(&query, mode, file.as_deref())?;
        let groups = groups.into_iter().filter(|group| filter.wants_receiver(&group.receiver));
        let shown = groups.filter_map(|group| show(group, &filter, &view, now).transpose());
        let mut shown: Vec<Shown> = shown.collect::<Result<_, _>>()?;
        shown.sort_by(|left, right| {
            let (left, right) = (&left.group, &right.group);
            left.labels.compare(&right.labels).then_with(|| left.receiver.cmp(&right.receiver))
        });
        let receivers = receivers(&shown);
        if !query.switch("muted", true) {
            shown.retain(|shown| shown.group.muted_by.is_empty());
        }
        Ok(written(shown, receivers, view, now, route_labels))
    });
    answer.await.unwrap_or_else(|refusal| *refusal)
}

/// Selects the group's unresolved alerts that pass the filter. Returns `None` if there are none.
fn show(
    mut group: GroupView,
    filter: &AlertFilter,
    view: &DeliveryView,
    now: Timestamp,
) -> Result<Option<Shown>, Box<Answer>> {
    read_ahead(group.alerts.iter().map(|view| &*view.alert));
    sort_alerts(&mut group.alerts, |view| &view.alert.labels);
    let goes_on = |view: &&AlertView| view.alert.ends_at.is_zero() || view.alert.ends_at >= now;
    let alerts = filter.select(group.alerts.iter().filter(goes_on).cloned(), Some(view), now)?;
    Ok((!alerts.is_empty()).then(|| Shown { group, alerts: alerts.into_iter() }))
}

fn receivers(shown: &[Shown]) -> Receivers {
    let (mut first, mut receivers) = (HashedMap::default(), Receivers::default());
    for Shown { group, alerts } in shown {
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
fn written(
    shown: Vec<Shown>,
    receivers: Receivers,
    delivery: DeliveryView,
    now: Timestamp,
    route_labels: impl Fn(&GroupView) -> BTreeMap<String, String> + Send + Unpin + 'static,
) -> Answer {
    let end: &[u8] = if shown.is_empty() { b"[]\n" } else { b"]\n" };
    let (mut rest, mut before_alert) = (shown.into_iter().peekable(), r#"[{"alerts":["#);
    stream::json(move |json| {
        let Some(Shown { group, alerts }) = rest.peek_mut() else {
            json.extend_from_slice(end);
            return ControlFlow::Break(());
        };
        if let Some(alert) = ShownAlert::next(alerts) {
            json.extend_from_slice(std::mem::replace(&mut before_alert, ",").as_bytes());
            let receivers = receivers
                .get(&alert.fingerprint.0)
                .map_or_else(|| std::slice::from_ref(&group.receiver), Vec::as_slice);
            alert.push(&alert.view.status(Some(&delivery), now), receivers, &group.muted_by, json);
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
