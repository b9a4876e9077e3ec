//! The Confirmation link: whether the Alertmanagers' notification logs can be read.

use std::collections::BTreeMap;
use std::time::Duration;

use super::verdict::{Finding, list};
use crate::daemon::confirm::Summary;
use crate::model::Timestamp;

/// Logs are read periodically, so once the link has passed, an Alertmanager that is new or has
/// restarted gets time for the next reads.
#[derive(Debug, Default)]
pub(super) struct Confirmation {
    has_passed: bool,
    unread_since: BTreeMap<String, Timestamp>,
}

impl Confirmation {
    pub(super) fn findings(
        &mut self,
        summary: Option<&Summary>,
        up: &[String],
        grace: Duration,
        now: Timestamp,
    ) -> Vec<Finding> {
        let Some(summary) = summary else {
            let message =
                "off, so tocsin does not notice an alert that Alertmanager fails to deliver";
            return vec![Finding::failed(message, "Set --delivery.confirm.")];
        };
        let unread = unread(up, summary);
        let up = up.len();
        self.has_passed |= up > 0 && unread.is_empty();
        let old = std::mem::take(&mut self.unread_since);
        let mut findings = Vec::new();
        for (url, reason) in &unread {
            let since = old.get(*url).copied().unwrap_or(now);
            self.unread_since.insert((*url).to_owned(), since);
            let text = reason.unwrap_or("its log has not been read yet");
            let (cause, fix) = text.split_once("; ").unwrap_or((text, ""));
            let message = format!("{url}: {cause}");
            findings.push(match reason {
                _ if self.has_passed && now.since(since) < grace => Finding::warning(message, ""),
                Some(_) => Finding::failed(message, fix),
                None => Finding::unknown(message, "Wait for --delivery.confirm-interval."),
            });
        }
        if summary.excludes_all {
            let receivers = summary.plans.iter().flat_map(|plan| &plan.definition().receivers);
            let pairs = receivers.flat_map(|receiver| {
                receiver.integrations.iter().map(|it| format!("{}/{}", receiver.name, it.kind))
            });
            let pairs = list(pairs.collect::<std::collections::BTreeSet<_>>());
            findings.push(Finding::failed(
                "--delivery.confirm-only matches no integration of the Alertmanagers",
                &format!("It must match the whole of one of these: {pairs}."),
            ));
        }
        if let overdue @ 1.. = summary.counts.overdue {
            let message = format!("Alertmanager has not paged for {overdue} of the firing alerts");
            findings.push(Finding::warning(message, "See `tocsin history --failed`."));
        }
        match up - unread.len() {
            0 if up == 0 => findings.push(Finding::unknown("no Alertmanager is up", "")),
            0 => {}
            read => {
                findings.push(Finding::ok(format!("{read} of {up} notification logs are readable")))
            }
        }
        findings
    }
}

/// The Alertmanagers that are up and whose log was not read, each with the reason if any.
fn unread<'a>(up: &'a [String], summary: &'a Summary) -> Vec<(&'a str, Option<&'a str>)> {
    let mut unread = Vec::new();
    for url in up {
        match summary.logs.get(url.as_str()) {
            Some(None) => {}
            Some(Some(reason)) => unread.push((url.as_str(), Some(&**reason))),
            None => unread.push((url.as_str(), None)),
        }
    }
    unread
}
