//! Builds the template data of a notification.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use aws_lc_rs::digest;
use smol_str::SmolStr;
use url::form_urlencoded;

use super::context::{NotifyContext, template_time};
use super::offload::offload_if_slow;
use super::plain::alerts_link;
use crate::model::{Alert, LabelSet, MAX_ESCAPE_BYTES, Notification, Timestamp, escaped_len, hex};
use crate::template::{self, BackupData, Data, Environment, Kv, Text, UiLinks};

/// The notification reason that route label templates see. It is fixed so that the labels do not
/// depend on it.
const ROUTE_LABEL_REASON: &str = "unknown";

/// The limit on the JSON size of a notification's alerts: about 50,000 typical alerts, more than
/// any service accepts.
const MAX_JSON_BYTES: usize = 64 << 20;
/// The JSON size of an alert without its labels, annotations and URL.
const ALERT_OVERHEAD_BYTES: usize = 250;
/// Alerts whose JSON sizes differ by less than about this count as equally large.
const SIMILAR_BYTES: usize = 64 << 10;
/// Pushover's limit for a URL.
const MAX_LINK_BYTES: usize = 512;

/// Builds the template data with the first `max_alerts` alerts (0 for all).
pub(super) fn data(
    notification: &Notification,
    max_alerts: usize,
    context: &NotifyContext,
    environment: &Environment,
) -> Arc<Data> {
    let receiver = &notification.integration.receiver;
    let group_labels = Kv::from(&notification.group_labels);
    let included = alerts_within_limit(notification);
    let all = included.iter().map(|alert| notified_alert(notification, alert));
    let route = GroupRoute {
        id: &notification.route_id,
        labels: &notification.route_labels,
        receiver,
        group_labels: &notification.group_labels,
    };
    let route_labels = route_labels(&route, all.clone(), context, environment);
    let alerts = all.take(if max_alerts > 0 { max_alerts } else { usize::MAX }).collect();
    let reason = notification.reason.as_str();
    let data =
        Data::new(receiver, reason, &context.external_url, group_labels, route_labels, alerts);
    let backup = backup_data(notification, &data, context);
    Arc::new(Data { backup, ..data })
}

fn backup_data(
    notification: &Notification,
    data: &Data,
    context: &NotifyContext,
) -> Option<BackupData> {
    if !context.templates.is_for_backup() {
        return None;
    }
    let leading = notification.leading_alert()?.fingerprint().digits().as_slice().into();
    let has_link = context.templates.ui_links() == UiLinks::Included;
    Some(BackupData { leading, link: has_link.then(|| ack_link(data).into()) })
}

/// The same as `tocsin.ack_url`. A default template cannot build it, because it gets the labels
/// escaped for its markup. If that link is too long, this one lists the receiver's alerts.
fn ack_link(data: &Data) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("receiver", &data.receiver.lossy());
    for (name, value) in data.group_labels.pairs() {
        query.append_pair(&format!("label.{name}"), &value.lossy());
    }
    let link = format!("{}/#/ack?{}", data.external_url, query.finish());
    if link.len() <= MAX_LINK_BYTES { link } else { alerts_link(data) }
}

/// Returns the alerts that fit in [`MAX_JSON_BYTES`], in their original order. Firing and small
/// alerts take priority, so that a few huge ones cannot crowd out the rest. Among alerts of a
/// similar size, newly firing ones do.
fn alerts_within_limit(notification: &Notification) -> Vec<&Alert> {
    let alerts = notification.alerts.iter().map(Arc::as_ref);
    // Most groups fit even if every byte is escaped, which saves measuring each alert.
    if alerts
        .clone()
        .map(|alert| ALERT_OVERHEAD_BYTES + alert.text_bytes() * MAX_ESCAPE_BYTES)
        .sum::<usize>()
        <= MAX_JSON_BYTES
    {
        return alerts.collect();
    }

    let bytes = |alert: &Alert| {
        ALERT_OVERHEAD_BYTES
            + [alert.labels.as_packed(), alert.annotations.as_packed(), &alert.generator_url]
                .map(escaped_len)
                .iter()
                .sum::<usize>()
    };

    let newly_firing: HashSet<_> = notification.newly_firing.iter().copied().collect();
    let ranked = alerts.enumerate().map(|(index, alert)| {
        let (bytes, is_old) = (bytes(alert), !newly_firing.contains(&alert.fingerprint()));
        ((notification.is_resolved(alert), bytes / SIMILAR_BYTES, is_old), bytes, index)
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_unstable();

    let mut all = 0;
    ranked.retain(|(_, bytes, _)| {
        all += bytes;
        all <= MAX_JSON_BYTES
    });
    ranked.sort_unstable_by_key(|(.., index)| *index);
    ranked.into_iter().map(|(.., index)| &*notification.alerts[index]).collect()
}

/// The inputs for rendering a group's route labels.
#[derive(Debug, Clone, Copy)]
pub struct GroupRoute<'a> {
    /// The route's ID, for logs.
    pub id: &'a str,
    /// The route's label templates.
    pub labels: &'a BTreeMap<SmolStr, String>,
    /// The receiver's name.
    pub receiver: &'a str,
    /// The labels that the group's alerts share.
    pub group_labels: &'a LabelSet,
}

/// Renders the route labels. A label whose template fails is omitted.
fn route_labels(
    route: &GroupRoute<'_>,
    alerts: impl Iterator<Item = template::Alert>,
    context: &NotifyContext,
    environment: &Environment,
) -> Kv {
    if route.labels.is_empty() {
        return Kv::default();
    }

    let sources: Kv =
        route.labels.iter().map(|(name, source)| (name.as_str(), source.as_str())).collect();
    let data = Data::new(
        route.receiver,
        ROUTE_LABEL_REASON,
        &context.external_url,
        Kv::from(route.group_labels),
        Kv::default(),
        alerts.collect(),
    );
    let data = Arc::new(data.with_templated_route_labels(sources));

    let (Ok(rendered) | Err(rendered)) = offload_if_slow(environment, |environment| {
        let rendered = context.templates.route_labels(&data, environment);
        if rendered.values().all(Result::is_ok) { Ok(rendered) } else { Err(rendered) }
    });

    rendered
        .into_iter()
        .filter_map(|(name, value)| match value {
            Ok(value) => Some((name, value)),
            Err(err) => {
                let route = route.id;
                let label = name.to_string();
                tracing::warn!(
                    component = "notify",
                    route,
                    label,
                    err,
                    "Route label template failed; omitting the label"
                );
                None
            }
        })
        .collect()
}

/// Renders a group's route labels as a notification of `alerts` would show them.
#[must_use]
pub fn rendered_route_labels<'a>(
    route: &GroupRoute<'_>,
    alerts: impl Iterator<Item = &'a Alert>,
    context: &NotifyContext,
) -> BTreeMap<String, String> {
    if route.labels.is_empty() {
        return BTreeMap::new();
    }
    let now = (context.clock)();
    let alerts = alerts.map(|alert| {
        let resolved = alert.is_resolved_at(now);
        template_alert(alert, resolved, if resolved { alert.ends_at } else { Timestamp::ZERO })
    });
    let rendered = route_labels(route, alerts, context, &context.environment());
    rendered.pairs().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

fn notified_alert(notification: &Notification, alert: &Alert) -> template::Alert {
    template_alert(alert, notification.is_resolved(alert), notification.message_ends_at(alert))
}

fn template_alert(alert: &Alert, resolved: bool, ends_at: Timestamp) -> template::Alert {
    template::Alert {
        status: Text::from_static(if resolved { "resolved" } else { "firing" }),
        labels: Kv::from(&alert.labels),
        annotations: Kv::from(&alert.annotations),
        starts_at: template_time(alert.starts_at),
        ends_at: template_time(ends_at),
        generator_url: alert.generator_url.as_ref().into(),
        fingerprint: alert.fingerprint().digits().as_slice().into(),
    }
}

/// The SHA-256 of a group key in lower-case hex. Services use it to deduplicate notifications of
/// one incident.
pub fn key_hash(group_key: &str) -> String {
    hex(digest::digest(&digest::SHA256, group_key.as_bytes()).as_ref())
}
