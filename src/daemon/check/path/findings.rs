//! Assigns the check's findings to the parts, and adds what the firing alerts show.

use std::collections::BTreeMap;

use crate::daemon::check::facts::Facts;
use crate::daemon::check::verdict::{
    Finding, Link, LinkId, LinkStatus, PartFinding, PartId, Subject, Verdict, count,
};
use crate::model::ui_url;

pub(super) fn by_part(verdict: &Verdict, facts: &Facts) -> BTreeMap<PartId, Vec<PartFinding>> {
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for link in verdict.shown_links() {
        // A shadow is meant to page no one.
        if link.id == LinkId::Mode && facts.prepared.is_shadow() {
            continue;
        }
        for finding in &link.findings {
            let part = PartId::of(&link.id, finding.status);
            parts.entry(part).or_default().push(PartFinding::of_link(finding, link, verdict));
        }
    }

    if let rejected @ 1.. = facts.traffic.rejected {
        let message = format!("every Alertmanager rejects {}", count(rejected, "firing alert"));
        let finding = Finding::warning(message, "See `tocsin rejected`.");
        parts.entry(PartId::Alertmanagers).or_default().push(PartFinding::new("Rejected", finding));
    }

    // An outage or a failing pager is the better explanation of a lapse.
    let is_explained = parts.values().flatten().any(|it| {
        it.status == LinkStatus::Failed
            && matches!(it.link, Some(LinkId::Alertmanagers | LinkId::Pagers))
    });
    if let Some(lapse) = &verdict.lapse
        && !is_explained
    {
        let finding = Finding::failed(lapse, "See `tocsin history --failed`.");
        parts.entry(PartId::Pagers).or_default().insert(0, PartFinding::new("Pagers", finding));
    }
    parts
}

impl PartFinding {
    fn new(name: &str, finding: Finding) -> Self {
        Self {
            name: name.to_owned(),
            status: finding.status,
            message: finding.message,
            fix: finding.fix,
            member: None,
            link: None,
            is_problem: finding.status != LinkStatus::Ok,
            repeats_table: false,
        }
    }

    fn of_link(finding: &Finding, link: &Link, verdict: &Verdict) -> Self {
        let mut shown = Self::new(&link.name, finding.clone());
        shown.link = Some(link.id.clone());
        match &finding.subject {
            Subject::Link => {}
            Subject::Choice => {
                shown.status = LinkStatus::Ok;
                shown.is_problem = false;
            }
            Subject::WorkingMembers => shown.repeats_table = true,
            Subject::Alertmanager(url) => {
                shown.message = shown.message.replace(url, ui_url(url));
                shown.member = Some(url.clone());
            }
            Subject::FailingPager(name) => {
                shown.status = LinkStatus::Failed;
                shown.member = Some(name.clone());
            }
            Subject::Receiver(name) => shown.member = Some(name.clone()),
        }

        // A script may have nothing to push for months.
        if verdict.forwarder && link.id == LinkId::RuleEngine && shown.status == LinkStatus::Unknown
        {
            shown.is_problem = false;
        }
        shown
    }
}
