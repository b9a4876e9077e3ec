//! `ProtectionLost`: tells people through the Alertmanagers that the check has stopped passing.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::verdict::Verdict;
use crate::daemon::Handle;
use crate::daemon::backup::prometheus::{Raised, own_labels};
use crate::engine::PROTECTION_LOST;
use crate::flags::Options;
use crate::model::LabelSet;
use crate::remote::timers::scaled;

const DELAY: Duration = Duration::from_mins(15);
/// The delay while the only problem is an untested backup.
const UNTESTED_DELAY: Duration = Duration::from_hours(24);
const RESEND_PERIOD: Duration = Duration::from_mins(1);

/// This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Loss {
    pub(super) was_protected: bool,
    /// For how much of tocsin's running time the check has failed since.
    unprotected_for: Duration,
    /// For how much of that, in a row, it has failed for more than an untested backup.
    lost_for: Duration,
    raised: Option<Raised>,
    /// Until the alert is renewed.
    resend_in: Duration,
}

impl Loss {
    /// Returns true if the check has failed for long enough to raise the alert.
    fn count(&mut self, verdict: &Verdict, elapsed: Duration, interval: Duration) -> bool {
        self.was_protected |= verdict.links_pass();
        if !self.was_protected {
            return false;
        }
        let advance = |time: &mut Duration, is_reset: bool, delay: Duration| {
            let limit = scaled(delay, interval);
            *time = if is_reset { Duration::ZERO } else { time.saturating_add(elapsed).min(limit) };
            *time >= limit
        };
        let is_broken = advance(&mut self.lost_for, verdict.keeps_heartbeat(), DELAY);
        let is_neglected = advance(&mut self.unprotected_for, verdict.links_pass(), UNTESTED_DELAY);
        is_broken || is_neglected
    }

    /// Returns true during the first day on which the only problem is an untested backup.
    pub(super) fn is_chore(&self, verdict: &Verdict, interval: Duration) -> bool {
        let is_untested = !verdict.links_pass() && verdict.keeps_heartbeat();
        self.was_protected && is_untested && self.unprotected_for < scaled(UNTESTED_DELAY, interval)
    }

    /// Raises, renews or resolves the alert. `elapsed` is the running time since the last verdict.
    pub(super) async fn update(
        &mut self,
        daemon: &Handle,
        options: &Options,
        verdict: &Verdict,
        elapsed: Duration,
    ) {
        let is_due = self.count(verdict, elapsed, options.config.prometheus_interval);
        if verdict.links_pass() || options.backup.pagers.is_none() {
            if let Some(raised) = self.raised.take() {
                raised.resolve(&daemon.engine).await;
            }
            return;
        }

        if self.raised.is_some() {
            self.resend_in = self.resend_in.saturating_sub(elapsed);
            if !self.resend_in.is_zero() {
                return;
            }
        } else if !is_due || !may_raise(daemon) {
            return;
        }

        self.resend_in = scaled(RESEND_PERIOD, options.config.prometheus_interval);
        let raised = self
            .raised
            .get_or_insert_with(|| Raised::new(&own_labels(daemon, PROTECTION_LOST, "warning")));
        let description =
            "The path to the pager or to the backup is broken or untested. Run `tocsin check`.";
        let annotations =
            [("summary", verdict.headline()), ("description", description.to_owned())];
        raised.send(&daemon.engine, LabelSet::from_iter(annotations)).await;
    }
}

/// `RuleEngineSilent` already reports its cause, and a shadow raises no alerts.
fn may_raise(daemon: &Handle) -> bool {
    daemon.silent_rule_engines().is_empty() && !daemon.prepared.borrow().is_shadow()
}

#[cfg(test)]
mod tests {
    use super::super::verdict::{Finding, Link, LinkId};
    use super::*;
    use crate::model::Timestamp;

    const INTERVAL: Duration = Duration::from_secs(15);

    fn verdict(finding: Finding) -> Verdict {
        let link = Link::new(LinkId::Receivers, "", vec![finding]);
        Verdict::new(Vec::from_iter(link), "", Timestamp::ZERO)
    }

    /// The first of these minutes after which the alert is due.
    fn due(loss: &mut Loss, verdict: &Verdict, minutes: u32) -> Option<u32> {
        (1..=minutes).find(|_| loss.count(verdict, Duration::from_mins(1), INTERVAL))
    }

    #[test]
    fn a_broken_link_has_15m_and_an_untested_backup_a_day() {
        let (protected, broken) = (verdict(Finding::ok("")), verdict(Finding::failed("", "")));
        let untested = verdict(Finding::unknown("", "").keeping_heartbeat());
        let loss = &mut Loss::default();
        assert_eq!(due(loss, &broken, 2000), None);
        assert_eq!(due(loss, &protected, 1), None);
        assert_eq!(due(loss, &broken, 2000), Some(15));
        assert_eq!(due(loss, &protected, 1), None);
        for _restart in 0..2 {
            assert_eq!(due(loss, &untested, 50), None);
            assert!(loss.is_chore(&untested, INTERVAL));
            assert_eq!(due(loss, &broken, 10), None);
        }
        assert_eq!(due(loss, &untested, 2000), Some(22 * 60));
        assert!(!loss.is_chore(&untested, INTERVAL));
    }
}
