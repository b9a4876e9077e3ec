//! Gives each finding the status that people see, and adds what the firing alerts show.

use crate::check::facts::Facts;
use crate::check::verdict::{Finding, Link, LinkId, LinkStatus, Subject, Verdict, count};
use crate::model::ui_url;

#[derive(Default)]
pub(super) struct Shown {
    pub(super) links: Vec<Link>,
    /// Each has one warning that marks no part.
    pub(super) notes: Vec<Link>,
}

impl Shown {
    pub(super) fn new(verdict: &Verdict, facts: &Facts) -> Self {
        let mut shown = Self::default();
        for link in verdict.shown_links() {
            shown.add_link(link);
        }

        if let rejected @ 1.. = facts.traffic.rejected {
            let message = format!("every Alertmanager rejects {}", count(rejected, "firing alert"));
            let finding = Finding::warning(message, "See `tocsin rejected`.");
            shown.add_finding(LinkId::Alertmanagers, "Alertmanagers", finding);
        }

        // An outage, a failing pager or a missed page is the better explanation of a late page.
        let is_explained = shown.links.iter().any(|link| {
            link.status == LinkStatus::Failed
                && matches!(link.id, LinkId::Alertmanagers | LinkId::Pagers)
        });
        if let Some(paging_failure) = &verdict.paging_failure
            && !is_explained
        {
            let finding =
                Finding::warning(paging_failure, "See Alertmanager's log, and `tocsin explain`.");
            shown.add_finding(LinkId::Pagers, "Pagers", finding.about(Subject::PagingFailure));
        }
        shown
    }

    fn add_link(&mut self, link: &Link) {
        let mut findings = Vec::new();
        for mut finding in link.findings.iter().cloned() {
            match finding.subject {
                Subject::Note(name) => {
                    self.notes.extend(Link::new(link.id.clone(), name, vec![finding]));
                    continue;
                }
                Subject::Normal => finding.status = LinkStatus::Ok,
                Subject::FailingPager(_) | Subject::DeadSender => {
                    finding.status = LinkStatus::Failed
                }
                Subject::Alertmanager { ref url, .. } => {
                    finding.message = finding.message.replace(url, ui_url(url));
                }
                Subject::Link
                | Subject::Untried
                | Subject::Part(_)
                | Subject::PagingFailure
                | Subject::WorkingMembers
                | Subject::Receiver(_) => {}
            }
            findings.push(finding);
        }
        self.links.extend(Link::new(link.id.clone(), &link.name, findings));
    }

    fn add_finding(&mut self, id: LinkId, name: &str, finding: Finding) {
        if let Some(link) = self.links.iter_mut().find(|link| link.id == id) {
            link.status = link.status.max(finding.status);
            let index = link.findings.partition_point(|other| other.status >= finding.status);
            link.findings.insert(index, finding);
        } else {
            self.links.extend(Link::new(id, name, vec![finding]));
        }
    }
}
