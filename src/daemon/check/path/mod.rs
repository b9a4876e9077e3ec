//! The path from the senders to a phone, as the web UI draws it. The field names are part of the
//! JSON API.
//!
//! A link's status says whether tocsin is protected, and a part's whether that part works. So a
//! failing pager is a warning in the check, because the backup replaces it, and has failed here.

mod figure;
mod findings;

use std::cmp::Reverse;

use serde::Serialize;

use self::findings::PartFinding;
use super::facts::Facts;
use super::verdict::{LinkId, LinkStatus, Verdict};

#[derive(Debug, Clone, Serialize)]
pub struct PagingPath {
    /// Such as `Not protected`.
    verdict: &'static str,
    status: LinkStatus,
    /// Only those that this tocsin has.
    parts: Vec<Part>,
    /// The part whose first finding is to be repaired first.
    worst: Option<PartId>,
}

/// Among parts with the same status, the first in this order is the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum PartId {
    Tocsin,
    Alertmanagers,
    Senders,
    /// tocsin's own, which are usually the backup.
    Receivers,
    Pagers,
}

#[derive(Debug, Clone, Serialize)]
struct Part {
    id: PartId,
    name: &'static str,
    status: LinkStatus,
    /// Such as `2 of 2 up`.
    figure: String,
    /// Worst first.
    findings: Vec<PartFinding>,
}

impl PagingPath {
    pub(super) fn new(verdict: &Verdict, facts: &Facts) -> Self {
        let names = [
            (PartId::Senders, "Senders"),
            (PartId::Tocsin, "tocsin"),
            (PartId::Alertmanagers, "Alertmanagers"),
            (PartId::Pagers, "Pagers"),
            (PartId::Receivers, facts.receivers_name()),
        ];
        let mut by_part = findings::by_part(verdict, facts);
        let mut parts = Vec::new();
        for (id, name) in names {
            let Some(mut findings) = by_part.remove(&id) else { continue };
            findings.sort_by_key(|it| Reverse((it.is_problem, it.status)));
            let Some(first) = findings.first() else { continue };

            let (status, figure) = (first.status, figure::of(id, &findings, verdict, facts));
            findings.retain(|it| !it.repeats_table);
            parts.push(Part { id, name, status, figure, findings });
        }

        let troubled = parts.iter().filter(|part| part.findings.iter().any(|it| it.is_problem));
        let worst = troubled.min_by_key(|part| (Reverse(part.status), part.id));
        let (verdict, status) = headline(verdict, facts, worst);
        Self { verdict, status, worst: worst.map(|part| part.id), parts }
    }
}

impl PartId {
    fn of(link: &LinkId, status: LinkStatus) -> Self {
        match link {
            // Coverage fails if the backup would not be paged. Its warnings are about the rules.
            LinkId::Coverage if status == LinkStatus::Failed => Self::Receivers,
            LinkId::RuleEngine | LinkId::Pushes | LinkId::Coverage => Self::Senders,
            LinkId::Configuration
            | LinkId::Peers
            | LinkId::Storage
            | LinkId::Heartbeat
            | LinkId::Server
            | LinkId::Other(_) => Self::Tocsin,
            LinkId::Alertmanagers => Self::Alertmanagers,
            LinkId::Pagers | LinkId::Confirmation => Self::Pagers,
            LinkId::Mode | LinkId::Receivers => Self::Receivers,
        }
    }
}

fn headline(verdict: &Verdict, facts: &Facts, worst: Option<&Part>) -> (&'static str, LinkStatus) {
    let passing = if worst.is_some() { LinkStatus::Warning } else { LinkStatus::Ok };
    if facts.prepared.is_shadow() {
        return ("Shadow mode", passing);
    }
    if verdict.forwarder {
        return match verdict.forwarding_links().map(|link| link.status).max() {
            Some(LinkStatus::Ok | LinkStatus::Warning) => ("Forwarding works", passing),
            Some(LinkStatus::Unknown) | None => ("Forwarding is untested", LinkStatus::Unknown),
            Some(LinkStatus::Failed) => ("Forwarding fails", LinkStatus::Failed),
        };
    }

    let has_failed = worst.is_some_and(|part| part.status == LinkStatus::Failed);
    if !verdict.protected {
        ("Not protected", LinkStatus::Failed)
    } else if has_failed && facts.fallback().is_some() {
        ("Protected by backup", passing)
    } else {
        ("Protected", passing)
    }
}
