//! The few words under each part's name.

use crate::check::facts::Facts;
use crate::check::verdict::{LinkId, LinkStatus, PartFinding, PartId, Verdict, ago, count};
use crate::model::AtBackup;

/// `findings` has the worst first.
pub(super) fn of(
    part: PartId,
    findings: &[PartFinding],
    verdict: &Verdict,
    facts: &Facts,
) -> String {
    let Some(worst) = findings.first() else { return String::new() };
    let figure = match part {
        PartId::Senders => senders(worst, facts),
        PartId::Tocsin => tocsin(worst, facts),
        PartId::Alertmanagers => alertmanagers(worst, facts),
        PartId::Pagers => pagers(worst, failing(findings), verdict.pagers.len()),
        PartId::Receivers => receivers(worst, failing(findings), facts),
        PartId::LocalRoutes => match failing(findings) {
            0 => None,
            failing => share_failing(failing, facts.local_integrations.len()),
        },
    };

    figure.unwrap_or_else(|| match worst.status {
        LinkStatus::Ok => "Ready".to_owned(),
        LinkStatus::Warning => count(findings.iter().filter(|it| it.is_problem).count(), "warning"),
        LinkStatus::Unknown => "Unknown".to_owned(),
        LinkStatus::Failed => "Failing".to_owned(),
    })
}

fn failing(findings: &[PartFinding]) -> usize {
    findings.iter().filter(|it| it.member.is_some() && it.status == LinkStatus::Failed).count()
}

fn senders(worst: &PartFinding, facts: &Facts) -> Option<String> {
    match (worst.status, facts.traffic.last_push_at) {
        (LinkStatus::Ok, Some(at)) => Some(format!("Pushed {}", ago(facts.now, at))),
        (LinkStatus::Unknown, None) => Some("No push yet".to_owned()),
        _ => None,
    }
}

fn tocsin(worst: &PartFinding, facts: &Facts) -> Option<String> {
    let pending = facts.traffic.pending;
    (pending > 0 && worst.status.passes()).then(|| format!("{pending} pending"))
}

fn alertmanagers(worst: &PartFinding, facts: &Facts) -> Option<String> {
    let (up, all) = (facts.traffic.accepting, facts.traffic.alertmanagers);
    let dropped = match facts.traffic.dropped {
        0 => String::new(),
        dropped => format!(", {dropped} dropped"),
    };
    if all == 0 {
        return Some(format!("None found{dropped}"));
    }
    let is_about_count = worst.status == LinkStatus::Ok || worst.member.is_some();
    is_about_count.then(|| format!("{up} of {all} up{dropped}"))
}

fn pagers(worst: &PartFinding, failing: usize, all: usize) -> Option<String> {
    match (worst.status, &worst.link) {
        _ if failing > 0 => share_failing(failing, all),
        (_, None) => Some("Not paged".to_owned()),
        (LinkStatus::Failed, Some(LinkId::Coverage)) => Some("No route".to_owned()),
        (LinkStatus::Failed, Some(LinkId::Pagers)) if all > 0 => Some("No route".to_owned()),
        (LinkStatus::Failed, Some(_)) => Some("Not watched".to_owned()),
        (LinkStatus::Ok, _) => Some(format!("{all} watched")),
        (LinkStatus::Warning | LinkStatus::Unknown, _) => None,
    }
}

fn receivers(worst: &PartFinding, failing: usize, facts: &Facts) -> Option<String> {
    let paged =
        facts.paging_failures.iter().filter(|(_, it)| matches!(it.backup, AtBackup::Paged(..)));
    let paged = paged.count();
    match (worst.status, &worst.link) {
        _ if failing > 0 => share_failing(failing, facts.integrations.len()),
        (LinkStatus::Failed, Some(LinkId::Coverage)) => Some("Coverage gap".to_owned()),
        (LinkStatus::Failed, _) => Some("None".to_owned()),
        (LinkStatus::Unknown, Some(LinkId::Receivers)) => Some("Untested".to_owned()),
        _ if paged > 0 => Some(format!("Got {}", count(paged, "alert"))),
        _ => None,
    }
}

fn share_failing(failing: usize, all: usize) -> Option<String> {
    (failing < all).then(|| format!("{failing} of {all} failing"))
}
