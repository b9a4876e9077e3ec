//! Whether forwarding works: the verdict of `tocsin check --forwarding`.

use super::{Finding, Link, LinkId, LinkStatus, Verdict};

impl Verdict {
    /// Returns true if each entry of `alerting.alertmanagers` has an Alertmanager that accepts
    /// alerts, and tocsin can store them.
    #[must_use]
    pub fn is_forwarding(&self) -> bool {
        self.has_link(&LinkId::Alertmanagers)
            && self.forwarding_links().all(|(status, _)| status.passes())
    }

    /// The silent senders, the missed pages and the invalid files. They fail a forwarder's check
    /// although it forwards.
    pub(crate) fn lost_pages(&self) -> impl Iterator<Item = &Finding> {
        let links = self.links.iter();
        let links = links.filter(|link| {
            matches!(link.id, LinkId::Configuration | LinkId::RuleEngine | LinkId::Pagers)
        });
        links.flat_map(|link| &link.findings).filter(|it| it.status == LinkStatus::Failed)
    }

    /// Each with its [`Link::forwarding_status`].
    pub(crate) fn forwarding_links(&self) -> impl Iterator<Item = (LinkStatus, &Link)> {
        self.links.iter().filter_map(|link| Some((link.forwarding_status()?, link)))
    }

    #[must_use]
    pub fn forwarding_headline(&self) -> String {
        let is_on = self.has_link(&LinkId::Alertmanagers) || self.has_link(&LinkId::Server);
        let worst = self.forwarding_links().min_by_key(|(status, _)| std::cmp::Reverse(*status));
        let Some((status, worst)) = worst.filter(|_| is_on) else {
            return "Forwarding is off: no Alertmanager is configured".to_owned();
        };

        let reason = worst.findings.first().map_or("", |finding| &finding.message);
        match status {
            LinkStatus::Ok => "Forwarding works".to_owned(),
            LinkStatus::Warning => "Forwarding works, with warnings".to_owned(),
            LinkStatus::Unknown => format!("Forwarding is untested: {reason}"),
            LinkStatus::Failed if worst.id == LinkId::Storage => {
                format!("Forwarding fails to store alerts: {reason}")
            }
            LinkStatus::Failed => format!("Forwarding fails: {reason}"),
        }
    }
}
