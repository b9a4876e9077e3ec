//! Formats names, times and mutes.

use std::time::Duration;

use crate::history::{Gap, Rule, Zone};
use crate::model::{
    Silence, Timestamp, UpstreamMute, format_duration, sentence, truncate_for_display,
};
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response::{self, Summary};
use crate::views::explain::table::Verdict;

/// Returns true for the labels by which tocsin routes `PagesMissed`. They mean nothing to a reader.
pub(crate) fn is_internal_label(name: &str) -> bool {
    matches!(name, "tocsin_batch" | "tocsin_receiver" | "tocsin_route")
}

/// `summary` is the reason on the first line.
pub(super) fn verdict_text(
    (verdict, known): (Verdict, bool),
    summary: String,
    details: Vec<String>,
) -> Summary {
    let (label, kind) = verdict.label_and_kind();
    Summary {
        kind: kind.to_owned(),
        label: label.to_owned(),
        text: [std::slice::from_ref(&summary), &details].concat().join(" "),
        summary,
        details,
        notified: verdict.is_notified(),
        known,
        ..Summary::default()
    }
}

/// Capitalizes a phrase, unless it starts with the program's name.
pub(super) fn capitalize(phrase: &str) -> String {
    let mut letters = phrase.chars();
    match letters.next() {
        Some(first) if !phrase.starts_with("tocsin") => {
            first.to_uppercase().chain(letters).collect()
        }
        _ => phrase.to_owned(),
    }
}

/// Returns a sentence for each gap. Of several in a row of the same kind, only the first is named.
pub(crate) fn gap_notes<'a>(gaps: impl Iterator<Item = &'a Gap>, zone: &Zone) -> Vec<String> {
    let mut gaps: Vec<&Gap> = gaps.collect();
    gaps.dedup_by_key(|gap| std::mem::discriminant(*gap));
    gaps.into_iter().map(|gap| sentence(&capitalize(&gap.describe(zone)))).collect()
}

/// An item of the timeline, with its time.
pub(super) type Event = (Timestamp, response::Event);

pub(super) fn event(at: Timestamp, kind: &str, text: &str, detail: &str) -> Event {
    let [kind, text, detail] = [kind, text, detail].map(String::from);
    (at, response::Event { at: at.to_rfc3339_millis(), kind, text, detail, ..Default::default() })
}

/// Names one step of a route path, given its [`Rule::text`].
pub(super) fn route_name(text: &str) -> &str {
    match text {
        Rule::ROOT_ROUTE => "root route",
        "" => "(no matchers)",
        matchers => matchers,
    }
}

/// Returns the host and port of a URL, which is how an Alertmanager is displayed.
pub(crate) fn host(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split(['/', '?']).next().unwrap_or(rest)
}

/// Formats a duration in whole seconds.
pub(super) fn seconds(duration: Duration) -> String {
    format_duration(Duration::from_secs(duration.as_secs()))
}

/// Completes "The alert is", for a mute at an Alertmanager.
pub(super) fn muted(evidence: &AlertEvidence, mute: &UpstreamMute) -> String {
    match mute {
        UpstreamMute::Silence(id) => match evidence.silence(id) {
            Some(Silence { created_by, comment, .. }) => {
                let comment = Some(truncate_for_display(comment)).filter(|it| !it.is_empty());
                let comment = comment.map(|text| format!(": {text}")).unwrap_or_default();
                format!("silenced{} (silence {id}{comment})", Silence::by(created_by))
            }
            None => format!("silenced (silence {id})"),
        },
        UpstreamMute::Inhibition(source) => {
            let mut firing = evidence.sources.live.alerts.iter().map(|live| &live.alert);
            let name = evidence.inhibitors.get(&**source).map(String::as_str).or_else(|| {
                let wanted = source.parse().ok()?;
                firing.find(|alert| alert.fingerprint() == wanted).map(|alert| alert.name())
            });
            match name {
                Some(name) => format!("inhibited by {}", truncate_for_display(name)),
                None => format!("inhibited by the alert {source}"),
            }
        }
        UpstreamMute::Time(name) => format!("muted by the time interval {name}"),
    }
}
