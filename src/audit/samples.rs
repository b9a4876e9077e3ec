//! Picks a few firing alerts, and asks an Alertmanager for them.

use std::time::Duration;

use serde::de::IgnoredAny;
use url::form_urlencoded;

use crate::model::{LabelSet, MatchType, SilenceMatcher, Timestamp};
use crate::remote::prometheus::{
    Client, FiringAlert, PUSH_PERIOD, ReadError, Rule, Server, Settings,
};

/// How many firing rules are considered, and how many of them are looked up.
const MAX_CANDIDATES: usize = 50;
const MAX_SAMPLES: usize = 3;
/// An alert whose first push was lost has been resent by then.
const ARRIVAL_DELAY: Duration = Duration::from_mins(2);

/// The oldest alert of a rule that must cause pushes.
pub(super) struct Sample {
    pub(super) rule: String,
    /// Whether it has fired for long enough to have arrived.
    pub(super) is_due: bool,
    /// The labels that it certainly arrives with.
    labels: LabelSet,
}

/// Prefers the rules that are due, and then those with few alerts, so that a storm costs no more.
pub(super) fn pick(
    rules: &[Rule],
    firing: &[FiringAlert],
    settings: Option<&Settings>,
    server: &Server,
    now: Timestamp,
) -> Vec<Sample> {
    let are_labels_final = settings.is_some_and(|it| !it.relabels_per_entry());
    let unknown = Settings::default();
    let pushing =
        rules.iter().filter(|it| it.must_push(settings.unwrap_or(&unknown), server, PUSH_PERIOD));

    let mut samples = Vec::new();
    for rule in pushing.take(MAX_CANDIDATES) {
        let Some(sent) = &rule.labels else { continue };
        let alerts = firing.iter().filter(|alert| {
            sent.known.iter().all(|(name, value)| match alert.labels.get(name) {
                Some(found) => found == value,
                // Thanos Ruler adds its `--label` flags to the rules that it lists, and not to the
                // alerts.
                None => settings.is_none() && name != "alertname",
            })
        });
        let Some(oldest) = alerts.clone().min_by_key(|alert| alert.active_at) else { continue };

        let age = now.since(oldest.active_at.unwrap_or(now));
        let sample = Sample {
            rule: rule.name.clone(),
            is_due: age >= rule.hold.saturating_add(ARRIVAL_DELAY),
            labels: oldest.labels.only(|name| are_labels_final || name == "alertname"),
        };
        samples.push((sample, alerts.count()));
    }

    samples.sort_by_key(|(sample, alerts)| (!sample.is_due, *alerts));
    samples.into_iter().take(MAX_SAMPLES).map(|(sample, _)| sample).collect()
}

/// For each sample, whether the Alertmanager has it.
pub(super) async fn look_up(
    alertmanager: &Client,
    samples: &[Sample],
) -> Result<Vec<bool>, ReadError> {
    let mut found = Vec::new();
    for sample in samples {
        let decode = |body: &[u8]| {
            serde_json::from_slice::<Vec<IgnoredAny>>(body).map_err(|it| it.to_string())
        };
        found.push(!alertmanager.read(&path(&sample.labels), decode).await?.is_empty());
    }
    Ok(found)
}

fn path(labels: &LabelSet) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    for (name, value) in labels {
        let filter =
            SilenceMatcher { kind: MatchType::Equal, name: name.into(), value: value.into() };
        query.append_pair("filter", &filter.to_string());
    }
    format!("/api/v2/alerts?{}", query.finish())
}
