//! Converts engine reports to the JSON form of Alertmanager's `eventrecorder.proto` messages.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::engine::{GroupOrigin, MutedBy, NotifyRequest, Plan, Report, RequestStatus, alert_hash};
use crate::model::{
    Alert, LabelSet, MatchType, Matcher, NotificationReason, Silence, SilenceMatcher, Timestamp,
};
use crate::notify::key_hash;

/// How labels and annotations are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Schema {
    /// As lists of keys and values, as up to Alertmanager 0.34.
    V1,
    /// As maps.
    V2,
}

/// Returns the event type of a report, or `None` if the report produces no events.
pub(super) fn kind(report: &Report) -> Option<&'static str> {
    match report {
        Report::Created(_) => Some("alert_created"),
        Report::Grouped { .. } => Some("alert_grouped"),
        Report::Ungrouped { .. } => Some("alert_resolved"),
        Report::SilenceSet { is_new: true, .. } => Some("silence_created"),
        Report::SilenceSet { is_new: false, .. } => Some("silence_updated"),
        Report::Notify { answer: RequestStatus::Accepted, .. } => Some("notification"),
        Report::Muted { alerts, .. } => {
            alerts.iter().find(|muted| muted.is_new).and_then(|muted| match muted.by {
                MutedBy::Silence(_) => Some("silence_muted_alert"),
                MutedBy::Inhibition { .. } => Some("inhibition_muted_alert"),
                MutedBy::Time(_) => None,
            })
        }
        _ => None,
    }
}

/// Builds the events of a report. Each becomes the value of `data.<event type>` in a line.
pub(super) fn events(at: Timestamp, report: &Report, plan: Option<&Plan>) -> Vec<Value> {
    match report {
        Report::Created(alert) => vec![json!({ "alert": details(alert, at) })],
        Report::Grouped { group, alert } => vec![in_group(group, alert, at)],
        Report::Ungrouped { group, alerts } => {
            alerts.iter().map(|alert| in_group(group, alert, at)).collect()
        }
        Report::SilenceSet { silence: set, .. } => vec![json!({ "silence": silence(set) })],
        Report::Notify { request, .. } => vec![notification(request, plan)],
        Report::Muted { alerts, .. } => {
            let new = alerts.iter().filter(|muted| muted.is_new);
            let events = new.filter_map(|muted| {
                let alert = json!({
                    "labels": labels(&muted.alert.labels),
                    "fingerprint": muted.alert.fingerprint().0.to_string(),
                });
                match &muted.by {
                    MutedBy::Silence(by) => {
                        Some(json!({ "silence": silence(by), "mutedAlert": alert }))
                    }
                    MutedBy::Inhibition { rule, source } => Some(json!({
                        "inhibitRules": [inhibit_rule(plan, *rule)],
                        "mutedAlert": alert,
                        "inhibitingFingerprints": [source.fingerprint().0.to_string()],
                    })),
                    MutedBy::Time(_) => None,
                }
            });
            events.collect()
        }
        _ => Vec::new(),
    }
}

/// Serializes an event with its timestamp, instance and cluster position.
pub(super) fn line(
    at: Timestamp,
    instance: &str,
    position: u32,
    kind: &str,
    event: &Value,
    schema: Schema,
) -> Vec<u8> {
    let mut line = json!({
        "@timestamp": at.to_string(),
        "instance": instance,
        "data": { camel_case(kind): event },
        "clusterPosition": position,
    });
    remove_defaults(&mut line);
    if schema == Schema::V2 {
        label_lists_to_maps(&mut line);
    }
    line.to_string().into_bytes()
}

/// Rewrites every result of [`labels`] as a map, and removes the empty ones.
fn label_lists_to_maps(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.retain(|name, field| {
            if !matches!(name.as_str(), "labels" | "annotations" | "groupLabels") {
                label_lists_to_maps(field);
                return true;
            }
            let Some(pairs) = field["labels"].as_array() else { return false };
            let text =
                |pair: &Value, name: &str| pair[name].as_str().unwrap_or_default().to_owned();
            *field = pairs.iter().map(|pair| (text(pair, "key"), text(pair, "value"))).collect();
            true
        }),
        Value::Array(items) => items.iter_mut().for_each(label_lists_to_maps),
        _ => {}
    }
}

/// Removes zero, false and empty fields, as Protobuf's JSON mapping does. Empty messages stay.
fn remove_defaults(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| match value {
                Value::Null | Value::Bool(false) => false,
                Value::Number(number) => number.as_u64() != Some(0),
                Value::String(text) => !text.is_empty(),
                Value::Array(items) => !items.is_empty(),
                _ => true,
            });
            fields.values_mut().for_each(remove_defaults);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_defaults),
        _ => {}
    }
}

/// `alert_created` → `alertCreated`
fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| {
        let (first, rest) = word.split_at(1);
        name + &first.to_ascii_uppercase() + rest
    })
}

fn notification(request: &NotifyRequest, plan: Option<&Plan>) -> Value {
    let NotifyRequest { group, integration, reason, flushed_at, alerts, muted, .. } = request;
    let hashes = |alerts: &mut dyn Iterator<Item = &Arc<Alert>>| -> Vec<Value> {
        alerts.map(|alert| json!({ "hash": hash(alert) })).collect()
    };
    let route = group.route.zip(plan).and_then(|(index, plan)| plan.routes.get(index));
    let matchers = matchers(route.map(|route| route.matchers.as_slice()).unwrap_or_default());
    let mut info = group_info(group);
    info["matchers"] = matchers.into();
    json!({
        "alerts": alerts.iter().map(|alert| notified_alert(alert, *flushed_at)).collect::<Vec<_>>(),
        "firingAlerts": hashes(&mut alerts.iter().filter(|alert| !alert.is_resolved_at(*flushed_at))),
        "resolvedAlerts": hashes(&mut alerts.iter().filter(|alert| alert.is_resolved_at(*flushed_at))),
        "mutedAlerts": hashes(&mut muted.iter()),
        "groupInfo": info,
        "repeatInterval": route.map(|route| format!("{}s", route.options.repeat_interval.as_secs_f64())),
        "reason": reason_name(*reason),
        // The flush time serves as an ID because it increases with every flush.
        "flushId": flushed_at.unix_millis().to_string(),
        "integration": {
            "name": *integration.kind,
            "index": (integration.index > 0).then(|| integration.index.to_string()),
        },
    })
}

/// An alert as a notification shows it: a firing alert has no end time.
fn notified_alert(alert: &Arc<Alert>, flushed_at: Timestamp) -> Value {
    let mut notified_alert = grouped(alert, flushed_at);
    if !alert.is_resolved_at(flushed_at) {
        notified_alert["details"]["endsAt"] = json!(Timestamp::ZERO.to_string());
    }
    notified_alert
}

fn reason_name(reason: NotificationReason) -> &'static str {
    match reason {
        NotificationReason::None => "",
        NotificationReason::FirstNotification => "NOTIFY_REASON_FIRST_NOTIFICATION",
        NotificationReason::NewAlertsAdded => "NOTIFY_REASON_NEW_ALERTS_IN_GROUP",
        NotificationReason::SomeAlertsResolved => "NOTIFY_REASON_NEW_RESOLVED_ALERTS",
        NotificationReason::AllAlertsResolved => "NOTIFY_REASON_ALL_ALERTS_RESOLVED",
        NotificationReason::RepeatIntervalElapsed => "NOTIFY_REASON_REPEAT_INTERVAL_ELAPSED",
    }
}

fn in_group(group: &GroupOrigin, alert: &Arc<Alert>, at: Timestamp) -> Value {
    json!({ "alert": grouped(alert, at), "groupInfo": group_info(group) })
}

fn group_info(group: &GroupOrigin) -> Value {
    json!({
        "groupKey": *group.key,
        "groupLabels": labels(&group.labels),
        "groupId": key_hash(&group.key),
        "receiverName": *group.receiver,
    })
}

fn grouped(alert: &Arc<Alert>, at: Timestamp) -> Value {
    json!({ "hash": hash(alert), "details": details(alert, at) })
}

/// The alert's hash in the notification log. Protobuf's JSON writes 64-bit integers as strings.
fn hash(alert: &Alert) -> String {
    alert_hash(&alert.labels).to_string()
}

/// The alert's state at time `at`.
fn details(alert: &Alert, at: Timestamp) -> Value {
    json!({
        "fingerprint": alert.fingerprint().0.to_string(),
        "name": alert.name(),
        "labels": labels(&alert.labels),
        "annotations": labels(&alert.annotations),
        "startsAt": alert.starts_at.to_string(),
        "endsAt": alert.ends_at.to_string(),
        "resolved": alert.is_resolved_at(at),
    })
}

fn labels(labels: &LabelSet) -> Value {
    let pairs: Vec<Value> =
        labels.iter().map(|(name, value)| json!({ "key": name, "value": value })).collect();
    json!({ "labels": pairs })
}

fn silence(silence: &Silence) -> Value {
    let sets = silence.matcher_sets.iter().map(|set| {
        let matchers = set
            .iter()
            .map(|by: &SilenceMatcher| matcher(by.kind, &by.name, &by.value, by.to_string()));
        json!({ "matchers": matchers.collect::<Vec<_>>() })
    });
    let sets: Vec<Value> = sets.collect();
    json!({
        "id": silence.id,
        "matchers": sets.first().map(|set| set["matchers"].clone()),
        "startsAt": silence.starts_at.to_string(),
        "endsAt": silence.ends_at.to_string(),
        "updatedAt": silence.updated_at.to_string(),
        "createdBy": silence.created_by,
        "comment": silence.comment,
        "matcherSets": sets,
    })
}

fn inhibit_rule(plan: Option<&Plan>, index: usize) -> Value {
    let Some(plan) = plan else { return json!({}) };
    let Some(rule) = plan.inhibit_rules.get(index) else { return json!({}) };
    let mut equal = rule.equal.clone();
    equal.sort();
    json!({
        "sourceMatchers": matchers(&rule.source_matchers),
        "targetMatchers": matchers(&rule.target_matchers),
        "equalLabels": equal,
        "name": plan.definition().inhibit_rules.get(index).map(|rule| &rule.name),
    })
}

fn matchers(matchers: &[Matcher]) -> Vec<Value> {
    matchers.iter().map(|by| matcher(by.kind(), by.name(), by.value(), by.to_string())).collect()
}

fn matcher(kind: MatchType, name: &str, pattern: &str, rendered: String) -> Value {
    let kind = match kind {
        MatchType::Equal => "TYPE_EQUAL",
        MatchType::Regex => "TYPE_REGEXP",
        MatchType::NotEqual => "TYPE_NOT_EQUAL",
        MatchType::NotRegex => "TYPE_NOT_REGEXP",
    };
    json!({ "type": kind, "name": name, "pattern": pattern, "rendered": rendered })
}
