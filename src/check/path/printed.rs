//! Prepares the links for `tocsin check`.

use super::shown::Shown;
use crate::check::facts::Facts;
use crate::check::verdict::{
    Finding, Link, LinkId, LinkStatus, PagingPath, PartId, Printed, Subject, Verdict, list,
};
use crate::model::ui_url;

impl Printed {
    pub(super) fn new(shown: Shown, verdict: &Verdict, path: &PagingPath, facts: &Facts) -> Self {
        let Shown { mut links, notes } = shown;
        for link in &mut links {
            link.findings = merge_replicas(std::mem::take(&mut link.findings));
            if link.findings.iter().all(|finding| matches!(finding.subject, Subject::Untried)) {
                link.status = LinkStatus::Unknown;
            }
            follow_part(link, path);
            if link.status == LinkStatus::Failed && !may_have_cross(link, verdict) {
                link.status = LinkStatus::Warning;
            }
        }

        let mut findings = links.iter().flat_map(|link| &link.findings);
        let states_paging_failure =
            findings.any(|finding| matches!(finding.subject, Subject::PagingFailure));
        Self { links, notes, outage: outage(path, facts), states_paging_failure }
    }
}

/// A cross marks a cause of a failed check, or a failing pager.
fn may_have_cross(link: &Link, verdict: &Verdict) -> bool {
    let fails_forwarder = matches!(link.id, LinkId::Configuration | LinkId::RuleEngine)
        || link.forwarding_status() == Some(LinkStatus::Failed);
    link.id == LinkId::Pagers
        || (!verdict.passes() && (fails_forwarder || !verdict.only_forwards()))
}

/// Alertmanagers that fail in the same way share one finding.
fn merge_replicas(findings: Vec<Finding>) -> Vec<Finding> {
    let mut groups: Vec<(Finding, Vec<String>)> = Vec::new();
    for finding in findings {
        if let Subject::Alertmanager { url, entry, .. } = &finding.subject
            && let Some((_, others)) =
                groups.iter_mut().find(|(first, _)| cause(first) == cause(&finding))
        {
            others.push(match entry {
                Some(position) => format!("{} from the entry at {position}", ui_url(url)),
                None => ui_url(url).to_owned(),
            });
        } else {
            groups.push((finding, Vec::new()));
        }
    }

    let mut merged = Vec::new();
    for (mut first, others) in groups {
        if !others.is_empty() {
            first.message = format!("{}; likewise {}", first.message, list(others));
        }
        merged.push(first);
    }
    merged
}

fn cause(finding: &Finding) -> Option<(LinkStatus, &str, &str)> {
    let Subject::Alertmanager { error, .. } = &finding.subject else { return None };
    Some((finding.status, error, &finding.fix))
}

/// A part covers several links. The link that has its name also gets its status, and points to the
/// link with the cause.
fn follow_part(link: &mut Link, path: &PagingPath) {
    if let Some(part) = path.parts.iter().find(|part| part.name == link.name)
        && part.status != link.status
        && let (Some(cause), Some(first)) = (part.findings.first(), link.findings.first_mut())
    {
        link.status = part.status;
        first.message = format!("{}; see {}", first.message, cause.name);
    }
}

fn outage(path: &PagingPath, facts: &Facts) -> Option<String> {
    let worst = path.parts.iter().find(|part| Some(part.id) == path.worst)?;
    let is_outage = worst.id == PartId::Alertmanagers
        && worst.status == LinkStatus::Failed
        && worst.findings.first()?.member.is_some();

    let (accepting, all) = (facts.traffic.accepting, facts.traffic.alertmanagers);
    is_outage.then(|| format!("{accepting} of {all} Alertmanagers accept alerts"))
}
