//! One line for each path of a firing: its state, and what happens next.

use super::{forwarding, pagers};
use crate::history::{AtReceivers, FiringRecord, TargetState, Zone};
use crate::model::{AtBackup, Forwarding, Timestamp, name_list, sentence};
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response::{Next, Path, PathKind};

pub(super) fn paths(evidence: &AlertEvidence, record: &FiringRecord, zone: &Zone) -> Vec<Path> {
    let forwards = record.forwarding != Forwarding::Absent;
    let mut paths = Vec::new();

    if forwards {
        let sentences = forwarding::sentences(evidence, record);
        paths.push(path(PathKind::Forwarding, "Forwarding", &sentences, &[]));
    }
    if record.pagers.is_some() && forwards {
        let sentences = pagers::sentences(evidence, record, zone);
        paths.push(path(PathKind::Pagers, "Pagers", &sentences, &pagers::next(record)));
    }

    // A question about one of Alertmanager's receivers does not concern tocsin's own routes.
    let is_upstream = record.logs().is_some_and(|logs| logs.receiver.is_some() && !logs.is_empty());
    let is_concerned = |part: &&AtReceivers| {
        !(is_upstream && matches!(part.state(), Some(TargetState::NotRouted(_))))
    };
    if let Some(local) = record.local.as_ref().filter(is_concerned) {
        let name = if forwards { "Local routes" } else { "Receivers" };
        paths.push(path(PathKind::Local, name, &own_sentences(evidence, local), &local.next));
    }

    if let Some(backup) = record.backup.as_ref().filter(is_concerned) {
        let mut sentences = own_sentences(evidence, backup);
        let mut pages = evidence.past.notifications.iter().rev();
        let reason = pages.find_map(|record| record.fallback_reason());
        sentences.extend(reason.map(|reason| sentence(&format!("The page's reason: {reason}"))));

        let mut next = backup.next.clone();
        if let Some(AtBackup::Expected(at)) = record.facts().map(|facts| &facts.backup) {
            next.push((*at, "Page the backup, unless an Alertmanager accepts the alert".into()));
        }
        paths.push(path(PathKind::Backup, "Backup", &sentences, &next));
    }
    paths
}

fn path(kind: PathKind, name: &str, sentences: &[String], next: &[(Timestamp, String)]) -> Path {
    let next =
        next.iter().map(|(at, text)| Next { at: at.to_rfc3339_millis(), text: text.clone() });
    Path { kind, name: name.to_owned(), text: sentences.join(" "), next: next.collect() }
}

fn own_sentences(evidence: &AlertEvidence, part: &AtReceivers) -> Vec<String> {
    let mut sentences = part.sentences();
    if sentences.is_empty() {
        sentences.push("No notification is recorded.".to_owned());
    }
    sentences.extend(open_incidents(evidence, part));
    sentences
}

/// Names the notified receivers that have not been sent the resolve of an ended firing.
fn open_incidents(evidence: &AlertEvidence, part: &AtReceivers) -> Option<String> {
    let plan = evidence.rules().plan().filter(|_| evidence.current().is_none())?;
    let sends_resolved = |receiver: &str, integration: &str| {
        let mut all = plan.receiver(receiver).into_iter().flat_map(|it| &it.integrations);
        all.any(|(id, send_resolved)| *send_resolved && id.short_name() == integration)
    };
    let open = part.targets.iter().filter(|target| {
        let mut records = evidence.past.notifications.iter().filter(|record| !record.firing);
        matches!(target.state, TargetState::Notified(_))
            && sends_resolved(&target.receiver, &target.integration)
            && !records.any(|it| it.target() == (&*target.receiver, &*target.integration))
    });
    let mut names = Vec::from_iter(open.map(|target| &*target.receiver));
    names.dedup();
    if names.is_empty() || !evidence.is_latest() {
        return None;
    }

    let is_held = evidence.sources.live.held.iter().any(|held| held.labels == *evidence.labels());
    let names = name_list(&names);
    Some(if is_held {
        format!("tocsin holds back the resolve to {names}, because the alert has only timed out.")
    } else {
        format!("No resolve to {names} is recorded yet.")
    })
}
