//! Renders the response if no stored alert answers the question.

use std::time::Duration;

use super::text::{seconds, verdict_text};
use crate::history::{Dropped, Zone};
use crate::model::{format_duration, format_label_set, sentence};
use crate::views::explain::evidence::{Absence, NotRecorded, RuleEvidence, RuleStatus};
use crate::views::explain::response::NoAlert;
use crate::views::explain::table::Verdict;

/// A more recent read of the rules counts as the present.
const MAX_RULE_AGE: Duration = Duration::from_secs(10);

/// `rule` is `None` unless Prometheus was asked about it.
pub(crate) fn render_absence(
    absence: &Absence,
    rule: Option<&RuleEvidence>,
    zone: &Zone,
) -> NoAlert {
    let verdict = match absence {
        Absence::Dropped { dropped: Dropped { status: None, .. }, .. } => (Verdict::Dropped, true),
        Absence::Dropped { has_alertmanagers, .. } => (Verdict::Rejected, !has_alertmanagers),
        _ => (Verdict::Unknown, false),
    };
    let mut sentences = sentences(absence, rule, zone).into_iter();
    // If the rule's state is the cause, it belongs in the first line.
    let has_cause = matches!(absence, Absence::NotRecorded(_))
        && rule.is_some_and(|it| {
            matches!(
                it.status,
                RuleStatus::Pending { .. } | RuleStatus::Failing(_) | RuleStatus::Dropped
            )
        });
    let summary = Vec::from_iter(sentences.by_ref().take(1 + usize::from(has_cause))).join(" ");
    let verdict = verdict_text(verdict, summary, sentences.collect());

    let similar = match absence {
        Absence::NotRecorded(missing) => missing.similar.clone(),
        _ => Vec::new(),
    };
    NoAlert { error: verdict.text.clone(), similar, verdict }
}

fn sentences(absence: &Absence, rule: Option<&RuleEvidence>, zone: &Zone) -> Vec<String> {
    match absence {
        Absence::Dropped { dropped, fired_until, has_alertmanagers } => {
            let mut parts = vec![dropped_sentence(dropped, zone)];
            if *has_alertmanagers && dropped.status.is_some() {
                parts.push("Its sender may have pushed it to an Alertmanager too.".to_owned());
            }
            if let Some(end) = fired_until {
                let end = zone.date_time(*end);
                parts.push(format!(
                    "An earlier push was accepted and fired until {end}; explain it with --at."
                ));
            }
            parts
        }
        Absence::TooEarly { asked, labels, arrived } => vec![format!(
            "No matching alert had arrived by {}. {} arrived {} later, at {}.",
            zone.date_time(*asked),
            format_label_set(labels),
            seconds(arrived.since(*asked)),
            zone.date_time(*arrived),
        )],
        Absence::OtherLabels { selector, labels, is_firing } => vec![format!(
            "No alert {selector} has arrived, but {} {}. external_labels and \
             alert_relabel_configs may have changed its labels.",
            format_label_set(labels),
            if *is_firing { "is firing" } else { "has fired" }
        )],
        Absence::HistoryDisabled { selector } => {
            let mut parts = vec![format!(
                "No alert {selector} is firing, and the history is disabled \
                 (--history.enabled=false)."
            )];
            parts.extend(rule.into_iter().flat_map(|rule| rule_sentences(rule, zone)));
            parts
        }
        Absence::NotRecorded(missing) => not_recorded(missing, rule, zone),
    }
}

fn not_recorded(missing: &NotRecorded, rule: Option<&RuleEvidence>, zone: &Zone) -> Vec<String> {
    let NotRecorded { selector, asked, gap, rejected, similar, last_push, has_peers } = missing;
    let arrived = asked.map(|at| format!("had arrived by {}", zone.date_time(at)));
    let arrived = arrived.as_deref().unwrap_or("has arrived");
    let mut parts = vec![match gap {
        Some(gap) => {
            let gap = gap.describe(zone);
            sentence(&format!("It is unknown whether an alert {selector} {arrived}: {gap}"))
        }
        None => format!("No alert {selector} {arrived}, or its history has expired."),
    }];
    parts.extend(rejected.as_ref().map(|rejected| dropped_sentence(rejected, zone)));

    parts.extend(rule.into_iter().flat_map(|rule| rule_sentences(rule, zone)));
    if !similar.is_empty() {
        parts.push(format!("Did you mean {}?", similar.join(" or ")));
    }
    if let Some(ago) = last_push {
        parts.push(format!("The last known push of any alert was {} ago.", seconds(*ago)));
    }
    if *has_peers {
        parts.push("A cluster peer may have received it; run explain there too.".to_owned());
    }
    parts
}

fn rule_sentences(rule: &RuleEvidence, zone: &Zone) -> Vec<String> {
    let mut parts = vec![match &rule.status {
        RuleStatus::Failing(error) => {
            sentence(&format!("Prometheus fails to evaluate its rule: {error}"))
        }
        RuleStatus::Dropped => "Prometheus's alert_relabel_configs drop its rule's alerts.".into(),
        RuleStatus::Firing { .. } => "Its rule is firing in Prometheus.".into(),
        RuleStatus::Pending { since, hold } => {
            let is = match since {
                Some(at) => format!("has been pending since {}", zone.date_time(*at)),
                None => "is pending".to_owned(),
            };
            format!("Its rule {is}, with `for: {}`.", format_duration(*hold))
        }
        RuleStatus::Unevaluated => "Prometheus has not evaluated its rule yet.".into(),
        RuleStatus::Inactive => {
            "Its rule is inactive in Prometheus: the expression returns nothing.".into()
        }
        RuleStatus::Missing => "Prometheus has no alerting rule with that name.".into(),
        RuleStatus::Unreadable(error) => {
            return vec![sentence(&format!("tocsin cannot read Prometheus's rules: {error}"))];
        }
    }];

    if rule.omits_tocsin {
        parts.push("Prometheus does not send alerts to tocsin: run tocsin check.".into());
    } else if let RuleStatus::Firing { may_be_dropped } = rule.status {
        parts.push(if may_be_dropped {
            "Its alert_relabel_configs may drop the alert.".into()
        } else {
            "If the alert does not arrive within a minute, run tocsin check.".into()
        });
    }

    parts.extend(rule.answers.iter().flat_map(|answer| answer.sentences()));
    if rule.age > MAX_RULE_AGE {
        parts.push(format!("tocsin last read the rules {} ago.", seconds(rule.age)));
    }
    parts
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
