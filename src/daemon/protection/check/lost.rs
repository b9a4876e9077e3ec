//! `ProtectionLost`: tells people through the Alertmanagers that the check has stopped passing.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::verdict::Verdict;
use crate::daemon::protection::prometheus::{Raised, own_labels};
use crate::daemon::protection::timers::scaled;
use crate::daemon::{Handle, Options};
use crate::engine::PROTECTION_LOST;
use crate::model::LabelSet;

const DELAY: Duration = Duration::from_mins(15);
const RESEND_PERIOD: Duration = Duration::from_mins(1);

/// This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Loss {
    was_protected: bool,
    /// For how much of tocsin's running time the check has failed since.
    lost_for: Duration,
    raised: Option<Raised>,
    /// Until the alert is renewed.
    resend_in: Duration,
}

impl Loss {
    /// Raises, renews or resolves the alert. `elapsed` is the running time since the last verdict.
    pub(super) async fn update(
        &mut self,
        daemon: &Handle,
        options: &Options,
        verdict: &Verdict,
        elapsed: Duration,
    ) {
        self.was_protected |= verdict.protected;
        if verdict.protected || !self.was_protected || options.pagers.is_none() {
            self.lost_for = Duration::ZERO;
            if let Some(raised) = self.raised.take() {
                raised.resolve(&daemon.engine).await;
            }
            return;
        }
        let delay = scaled(DELAY, options.prometheus_interval);
        self.lost_for = (self.lost_for + elapsed).min(delay);
        if self.raised.is_some() {
            self.resend_in = self.resend_in.saturating_sub(elapsed);
            if !self.resend_in.is_zero() {
                return;
            }
        } else if self.lost_for < delay || !may_raise(daemon) {
            return;
        }
        self.resend_in = scaled(RESEND_PERIOD, options.prometheus_interval);
        let raised = self
            .raised
            .get_or_insert_with(|| Raised::new(&own_labels(daemon, PROTECTION_LOST, "warning")));
        let description =
            "If a pager fails now, tocsin may not page in its place. Run `tocsin check`.";
        let annotations =
            [("summary", verdict.headline()), ("description", description.to_owned())];
        raised.send(&daemon.engine, LabelSet::from_iter(annotations)).await;
    }
}

/// `RuleEngineSilent` already reports its cause, and a shadow raises no alerts.
fn may_raise(daemon: &Handle) -> bool {
    daemon.silent_rule_engines().is_empty() && !daemon.prepared.borrow().is_shadow()
}
