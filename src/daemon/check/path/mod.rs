//! Computes the path from the senders to a phone, as the web UI draws it.
//!
//! A link's status says whether tocsin is protected, and a part's whether that part works. So a
//! failing pager is a warning in the check, because the backup replaces it, and has failed here.

mod figure;
mod findings;

use std::cmp::Reverse;

use super::facts::Facts;
use super::verdict::{LinkId, LinkStatus, PagingPath, Part, PartId, Verdict};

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
