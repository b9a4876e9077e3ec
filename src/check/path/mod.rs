//! What people see of the verdict: the web UI's picture, and the lines of `tocsin check`. Both come
//! from [`Shown`], so they agree.
//!
//! In the verdict, a status says whether the check passes. Here it says whether a part needs
//! action now. So a failing pager is a warning there, because the backup replaces it, and has failed
//! here.

mod figure;
mod findings;
mod printed;
mod shown;

use std::cmp::Reverse;

use self::shown::Shown;
use super::facts::Facts;
use super::verdict::{LinkId, LinkStatus, PagingPath, Part, PartFinding, PartId, Printed, Verdict};

pub(super) fn with_views(verdict: Verdict, facts: &Facts) -> Verdict {
    let shown = Shown::new(&verdict, facts);
    let path = PagingPath::new(&shown, &verdict, facts);
    let printed = Printed::new(shown, &verdict, &path, facts);
    Verdict { path: Some(path), printed, ..verdict }
}

impl PagingPath {
    fn new(shown: &Shown, verdict: &Verdict, facts: &Facts) -> Self {
        let names = [
            (PartId::Senders, "Senders"),
            (PartId::Tocsin, "tocsin"),
            (PartId::Alertmanagers, "Alertmanagers"),
            (PartId::Pagers, "Pagers"),
            (PartId::Receivers, facts.receivers_name()),
            (PartId::LocalRoutes, "Receivers"),
        ];
        let mut by_part = findings::by_part(&shown.links, verdict, facts);
        let mut parts = Vec::new();
        for (id, name) in names {
            let Some(mut findings) = by_part.remove(&id) else { continue };
            findings.sort_by_key(|it| Reverse((it.is_problem, it.urgency(), it.link.is_none())));
            let Some(first) = findings.first() else { continue };

            let (status, figure) = (first.status, figure::of(id, &findings, verdict, facts));
            findings.retain(|it| !it.repeats_table);
            parts.push(Part { id, name, status, figure, findings });
        }

        let mut notes = Vec::new();
        for link in &shown.notes {
            notes.extend(link.findings.iter().map(|it| PartFinding::new(it, link, verdict)));
        }

        let troubled = parts.iter().filter(|part| part.findings.iter().any(|it| it.is_problem));
        let urgency = |part: &Part| part.findings.first().map(PartFinding::urgency);
        let worst = troubled.min_by_key(|part| (Reverse(urgency(part)), part.id));
        let (verdict, status) = headline(verdict, facts, worst);
        Self {
            verdict,
            status,
            worst: worst.map(|part| part.id),
            parts,
            notes,
            direct: facts.traffic.has_direct_path,
            pending: facts.traffic.pending,
        }
    }
}

impl PartId {
    fn of(link: &LinkId, status: LinkStatus) -> Self {
        match link {
            // Coverage fails if the backup would not be paged. Its warnings are about the rules.
            LinkId::Coverage if status == LinkStatus::Failed => Self::Receivers,
            LinkId::RuleEngine | LinkId::Pushes | LinkId::Jobs | LinkId::Coverage => Self::Senders,
            LinkId::Configuration
            | LinkId::Peers
            | LinkId::Storage
            | LinkId::Heartbeat
            | LinkId::Server
            | LinkId::Other(_) => Self::Tocsin,
            LinkId::Alertmanagers => Self::Alertmanagers,
            LinkId::Pagers | LinkId::Confirmation => Self::Pagers,
            LinkId::Mode | LinkId::Receivers => Self::Receivers,
            LinkId::LocalRoutes => Self::LocalRoutes,
        }
    }
}

fn headline(verdict: &Verdict, facts: &Facts, worst: Option<&Part>) -> (&'static str, LinkStatus) {
    let passing = if worst.is_some() { LinkStatus::Warning } else { LinkStatus::Ok };
    if facts.prepared.is_shadow() {
        return ("Shadow mode", passing);
    }
    if verdict.only_forwards() {
        return match verdict.forwarding_links().map(|(status, _)| status).max() {
            Some(LinkStatus::Ok | LinkStatus::Warning) if !verdict.passes() => {
                ("Pages can be lost", LinkStatus::Failed)
            }
            Some(LinkStatus::Ok | LinkStatus::Warning) => ("Forwarding works", passing),
            Some(LinkStatus::Unknown) | None => ("Forwarding is untested", LinkStatus::Unknown),
            Some(LinkStatus::Failed) => ("Forwarding fails", LinkStatus::Failed),
        };
    }

    // The backup cannot replace a dead sender.
    let has_failed =
        worst.is_some_and(|part| part.status == LinkStatus::Failed && part.id != PartId::Senders);
    if !verdict.links_pass() {
        ("Not protected", LinkStatus::Failed)
    } else if !verdict.protected {
        (if verdict.forwards() { "Both paths work" } else { "Receivers work" }, passing)
    } else if has_failed || verdict.paging_failure.is_some() {
        ("Protected by backup", passing)
    } else {
        ("Protected", passing)
    }
}
