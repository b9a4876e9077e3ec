//! Assigns the findings to the parts.

use std::collections::BTreeMap;

use crate::check::facts::Facts;
use crate::check::verdict::{
    Finding, Link, LinkId, LinkStatus, PartFinding, PartId, Subject, Verdict,
};

pub(super) fn by_part(
    links: &[Link],
    verdict: &Verdict,
    facts: &Facts,
) -> BTreeMap<PartId, Vec<PartFinding>> {
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for link in links {
        // A shadow is meant to page no one.
        if link.id == LinkId::Mode && facts.prepared.is_shadow() {
            continue;
        }
        for finding in &link.findings {
            let part = match finding.subject {
                Subject::Part(part) => part,
                _ => PartId::of(&link.id, finding.status),
            };
            parts.entry(part).or_default().push(PartFinding::new(finding, link, verdict));
        }
    }
    parts
}

impl PartFinding {
    /// A finding about unpaged alerts has no link. It only warns, but who is being paged matters as much as a failure.
    pub(super) fn urgency(&self) -> LinkStatus {
        if self.link.is_none() { LinkStatus::Failed } else { self.status }
    }

    pub(super) fn new(finding: &Finding, link: &Link, verdict: &Verdict) -> Self {
        let (member, entry) = match &finding.subject {
            Subject::Alertmanager { url, entry, .. } => (Some(url.clone()), entry.clone()),
            Subject::FailingPager(name) | Subject::Receiver(name) => (Some(name.clone()), None),
            _ => (None, None),
        };
        // A script may have nothing to push for months.
        let is_idle = verdict.only_forwards()
            && link.id == LinkId::RuleEngine
            && finding.status == LinkStatus::Unknown;

        Self {
            name: link.name.clone(),
            status: finding.status,
            message: finding.message.clone(),
            fix: finding.fix.clone(),
            member,
            entry,
            link: (!matches!(finding.subject, Subject::PagingFailure)).then(|| link.id.clone()),
            is_problem: finding.status != LinkStatus::Ok && !is_idle,
            repeats_table: matches!(finding.subject, Subject::WorkingMembers),
        }
    }
}
