//! Renders the response if no stored alert answers the question.

use serde_json::{Value, json};

use super::text::{Zone, seconds, sentence, verdict_text};
use crate::explain::evidence::Absence;
use crate::explain::verdict::Kind;
use crate::history::Dropped;
use crate::model::format_label_set;

pub(crate) fn render_absence(absence: &Absence, zone: &Zone) -> Value {
    let (kind, answer, is_known) = match absence {
        Absence::Dropped { dropped: Dropped { status: None, .. }, .. } => {
            (Kind::Dropped, Kind::Dropped, true)
        }
        Absence::Dropped { has_alertmanagers, .. } => {
            (Kind::Rejected, Kind::Dropped, !has_alertmanagers)
        }
        _ => (Kind::Unknown, Kind::Unknown, false),
    };
    let mut verdict = verdict_text(kind, None, &sentences(absence, zone));
    verdict["answer"] = json!(answer);
    verdict["notified"] = json!(false);
    verdict["known"] = json!(is_known);
    let similar = match absence {
        Absence::NotRecorded { similar, .. } => &similar[..],
        _ => &[],
    };
    json!({ "error": verdict["text"], "similar": similar, "verdict": verdict })
}

fn sentences(absence: &Absence, zone: &Zone) -> Vec<String> {
    let sentences = match absence {
        Absence::Dropped { dropped, fired_until, has_alertmanagers } => vec![
            Some(dropped_sentence(dropped, zone)),
            (*has_alertmanagers && dropped.status.is_some())
                .then(|| "Prometheus may have sent it to an Alertmanager directly.".to_owned()),
            fired_until.map(|end| {
                let end = zone.date_time(end);
                format!("An earlier push was accepted and fired until {end}; explain it with --at.")
            }),
        ],
        Absence::TooEarly { asked, labels, arrived } => vec![Some(format!(
            "No matching alert had arrived by {}. {} arrived {} later, at {}.",
            zone.date_time(*asked),
            format_label_set(labels),
            seconds(arrived.since(*asked)),
            zone.date_time(*arrived),
        ))],
        Absence::OtherLabels { selector, labels, is_firing } => vec![Some(format!(
            "No alert {selector} has arrived, but {} {}. external_labels and \
             alert_relabel_configs may have changed its labels.",
            format_label_set(labels),
            if *is_firing { "is firing" } else { "has fired" }
        ))],
        Absence::HistoryDisabled { selector } => vec![Some(format!(
            "No alert {selector} is firing, and the history is disabled (--history.enabled=false)."
        ))],
        Absence::NotRecorded { selector, asked, gap, rejected, similar, last_push, has_peers } => {
            let arrived = asked.map(|at| format!("had arrived by {}", zone.date_time(at)));
            let arrived = arrived.as_deref().unwrap_or("has arrived");
            let first = match gap {
                Some(gap) => {
                    sentence(&format!("It is unknown whether an alert {selector} {arrived}: {gap}"))
                }
                None => format!("No alert {selector} {arrived}, or its history has expired."),
            };
            let be = if asked.is_some() { "have been" } else { "still be" };
            vec![
                Some(first),
                rejected.as_ref().map(|rejected| dropped_sentence(rejected, zone)),
                Some(format!("Its rule may {be} pending in Prometheus.")),
                Some(match &similar[..] {
                    [] => "An alert is pushed only once its rule's `for` has elapsed.".to_owned(),
                    names => format!("Did you mean {}?", names.join(" or ")),
                }),
                last_push.map(|ago| {
                    format!("The last known push of any alert was {} ago.", seconds(ago))
                }),
                has_peers.then(|| {
                    "A cluster peer may have received it; run explain there too.".to_owned()
                }),
            ]
        }
    };
    sentences.into_iter().flatten().collect()
}

pub(super) fn dropped_sentence(dropped: &Dropped, zone: &Zone) -> String {
    let Dropped { labels, by, status, at, times } = dropped;
    let at = zone.date_time(*at);
    let when =
        if *times == 1 { format!("at {at}") } else { format!("{times} times, last at {at}") };
    match status {
        None => format!("{by} dropped {labels} {when}."),
        Some(status) if labels == Dropped::NO_LABELS => sentence(&format!(
            "tocsin rejected a push of unknown alerts with status {status} {when}: {by}"
        )),
        Some(status) => {
            sentence(&format!("tocsin rejected {labels} with status {status} {when}: {by}"))
        }
    }
}
