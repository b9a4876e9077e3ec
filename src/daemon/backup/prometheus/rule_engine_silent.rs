//! Counts how long the polled Prometheus has had a [`Fault`], and raises `RuleEngineSilent`.

use std::mem::discriminant;
use std::time::Duration;

use tokio::time::Instant;

use super::fault::Fault;
use super::observation::{List, Observation};
use super::own_alert::{Raised, silent_labels};
use super::timeouts::TimedOut;
use crate::daemon::{Handle, clock};
use crate::engine::Audience;
use crate::engine::SilentRuleEngine;
use crate::model::{Change, Timestamp};
use crate::remote::prometheus::ReadErrorKind;
use crate::remote::timers::scaled;

const SILENCE_DELAY: Duration = Duration::from_mins(12);
const RESEND_PERIOD: Duration = Duration::from_mins(1);

pub(super) struct Outage {
    interval: Duration,
    /// The last push that the previous poll saw.
    seen_push_at: Option<Timestamp>,
    /// When Prometheus last pushed or could be read.
    alive_at: Timestamp,
    /// The time of the previous poll, if it found a fault.
    fault_at: Option<Instant>,
    resend_at: Instant,
    /// The fault that the alert names, and the one that its last resend found.
    faults: Option<(Fault, Fault)>,
}

impl Outage {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval,
            seen_push_at: None,
            alive_at: Timestamp::ZERO,
            fault_at: None,
            resend_at: Instant::now(),
            faults: None,
        }
    }

    /// Judges the poll that has just ended.
    pub(super) async fn judge(&mut self, daemon: &Handle, observed: &mut Observation) {
        let is_pushing = observed.last_push_at != self.seen_push_at;
        self.seen_push_at = observed.last_push_at;
        match observed.read_error().map(|error| error.kind) {
            Some(ReadErrorKind::Denied) if !is_pushing && !observed.state.has_timed_out => {
                observed.state.has_timed_out = self.count_timed_out(daemon, observed).await > 0;
            }
            Some(_) if !is_pushing => {}
            _ => {
                observed.state.has_timed_out = false;
                self.alive_at = clock::now();
            }
        }

        if observed.list == List::Unsupported && (is_pushing || observed.resend_due_at.is_none()) {
            observed.resend_due_at = resend_due_at(daemon, observed).await;
        }

        let limit = scaled(SILENCE_DELAY, self.interval);
        // Counting a missing push only from then on leaves the other faults their whole delay.
        let is_early = observed.may_resend_after(clock::now() + limit);
        let fault = Fault::find(observed, is_pushing, clock::now(), self.interval);
        let Some(fault) = fault.filter(|it| !(is_early && matches!(it, Fault::NoPush(_)))) else {
            self.fault_at = None;
            self.faults = None;
            observed.state.silent_for = Duration::ZERO;
            observed.silent = None;
            if let Some(raised) = observed.state.raised.take() {
                raised.resolve(&daemon.engine).await;
            }
            return;
        };

        let now = Instant::now();
        let elapsed = now - self.fault_at.replace(now).unwrap_or(now);
        // A suspended process was not running.
        let silent_for = match fault {
            // It has had its own delay, and no restart of Prometheus would end it.
            Fault::LockedOut(_) => limit,
            _ => observed.state.silent_for + elapsed.min(self.interval * 2),
        };
        observed.state.silent_for = silent_for.min(limit);

        if silent_for >= limit && now >= self.resend_at {
            self.resend_at = now + scaled(RESEND_PERIOD, self.interval);
            let fault = self.fault_to_name(fault);
            self.raise(daemon, observed, &fault).await;
        }
    }

    /// Another kind of fault must last for two resends. A Prometheus that has just started lists no
    /// Alertmanager, and the resolve would give that as the cause of the outage.
    fn fault_to_name(&mut self, found: Fault) -> Fault {
        let named = match self.faults.take() {
            Some((named, last)) if discriminant(&last) != discriminant(&found) => named,
            _ => found.clone(),
        };
        self.faults = Some((named.clone(), found));
        named
    }

    /// Counts the alerts that it has pushed in this run, and that timed out after its last sign of
    /// life.
    async fn count_timed_out(&self, daemon: &Handle, observed: &Observation) -> usize {
        let timed_out = own_timed_out(daemon, observed).await;
        timed_out.iter().filter(|it| it.alert.ends_at > self.alive_at).count()
    }

    async fn raise(&self, daemon: &Handle, observed: &mut Observation, fault: &Fault) {
        let limit = scaled(SILENCE_DELAY, self.interval);
        let annotations = fault.annotations(&observed.url, limit);
        if observed.silent.is_none() {
            let last_push_at = observed.last_push_at.unwrap_or_else(|| clock::now() - limit);
            let timed_out = own_timed_out(daemon, observed).await;
            let alerts = timed_out.iter().filter(|it| it.alert.ends_at > last_push_at).count();
            let name = observed.name();
            tracing::warn!(
                component = "prometheus",
                rule_engine = name,
                reason = annotations.get("description"),
                "{}",
                annotations.get("summary").unwrap_or_default()
            );
            observed.silent = Some(SilentRuleEngine { name: name.into(), last_push_at, alerts });
        }
        // A shadow would forward the alert, and page, when its trial ends.
        if daemon.prepared.borrow().is_shadow() {
            return;
        }
        let labels = silent_labels(observed.name(), daemon);
        let raised = observed.state.raised.get_or_insert_with(|| Raised::new(&labels));
        raised.send(&daemon.engine, annotations).await;
    }
}

/// Its last push plus the shortest validity among its firing alerts. One alert's own end would not
/// do, because a restarted rule engine neither resends nor resolves what has ended meanwhile.
async fn resend_due_at(daemon: &Handle, observed: &Observation) -> Option<Timestamp> {
    let (sender, last_push_at) = (observed.sender()?.to_owned(), observed.last_push_at);
    let read = daemon.engine.read(move |state| {
        let own = Vec::from_iter(state.engine.alerts().iter().filter(|stored| {
            stored.phase == Change::Firing && stored.alert.sender() == Some(sender.as_str())
        }));
        let pushed_at = own.iter().map(|stored| stored.alert.updated_at).max().max(last_push_at)?;
        let valid = own.iter().filter(|stored| stored.end(Audience::Sender) > pushed_at);
        Some(
            pushed_at
                + valid.map(|it| it.end(Audience::Sender).since(it.alert.updated_at)).min()?,
        )
    });
    read.await.flatten()
}

/// A restored alert may have been resolved while tocsin was down, so it does not count.
async fn own_timed_out(daemon: &Handle, observed: &Observation) -> Vec<TimedOut> {
    let mut timed_out = TimedOut::of(&daemon.engine, observed).await;
    timed_out.retain(|it| it.alert.updated_at >= daemon.started);
    timed_out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_alert_names_a_new_fault_only_if_that_lasts() {
        let mut outage = Outage::new(Duration::from_secs(15));
        let down = Fault::Down("connection refused".to_owned());
        let found = [down.clone(), Fault::ListsNothing, Fault::ListsNothing];
        let named = found.map(|fault| outage.fault_to_name(fault));
        assert_eq!(named, [down.clone(), down, Fault::ListsNothing]);
    }
}
