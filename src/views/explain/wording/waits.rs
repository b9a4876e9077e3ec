//! The sentences about an alert for which no notification has been attempted.

use super::reasons::{phrase, withheld};
use super::sentences::Sentences;
use super::text::{list, subject};
use crate::engine::DecisionReason;
use crate::views::explain::evidence::{Mode, Mute};
use crate::views::explain::verdict::Wait;

impl Sentences<'_> {
    pub(super) fn waiting(
        &self,
        receivers: &[&str],
        Wait { reason, until, options }: Wait<'_>,
    ) -> String {
        let will = if self.evidence.config.routing.mode == Mode::Shadow { "would" } else { "will" };
        let (names, wait) = (list(receivers), phrase(self.evidence, reason, Some(options)));
        match (reason, until) {
            (DecisionReason::AlreadyNotified, _) => format!(
                "{} already notified of the previous firing. The alert fired again before its resolve \
                 was sent, so that incident is still open and the next notification waits for \
                 repeat_interval.",
                subject(receivers, "was", "were")
            ),
            (DecisionReason::Peers, _) => {
                format!("Waiting for the cluster peers that notify {names} first.")
            }
            (DecisionReason::GroupWait | DecisionReason::GroupInterval, Some(at)) => {
                format!("Waiting for {wait}. {names} {will} be notified at {}.", self.time(at))
            }
            _ => format!("Waiting for {wait}. {names} {will} then be notified."),
        }
    }

    pub(super) fn not_yet(&self) -> String {
        let not_accepted = "No Alertmanager had accepted the alert from tocsin yet";
        let routing = &self.evidence.config.routing;
        let what = match routing.mode {
            Mode::Never => not_accepted.to_owned(),
            Mode::Backup => format!("{not_accepted}, and the backup had not been paged"),
            _ if routing.is_forwarder() => {
                format!("{not_accepted}, and tocsin had not sent a notification")
            }
            Mode::Always | Mode::Shadow => "tocsin had not sent a notification yet".to_owned(),
        };
        what + &self.why_withheld()
    }

    /// Returns what had not happened when the alert ended.
    pub(super) fn awaited(&self) -> &'static str {
        let routing = &self.evidence.config.routing;
        match routing.mode {
            Mode::Never => "an Alertmanager accepted it from tocsin",
            Mode::Backup => "an Alertmanager accepted it or the backup was paged",
            _ if routing.is_forwarder() => {
                "an Alertmanager accepted it or tocsin sent a notification"
            }
            Mode::Always | Mode::Shadow => "tocsin sent a notification",
        }
    }

    /// Returns the alert's receivers if each of them already knew of it.
    pub(super) fn with_open_incident(&self) -> Option<Vec<&str>> {
        let routes = self.evidence.routes().iter().filter(|route| route.has_integrations);
        let names = routes.map(|route| {
            let held = self.evidence.last_held(&route.options.receiver)?;
            (held.reason == DecisionReason::AlreadyNotified).then_some(&*route.options.receiver)
        });
        let mut names: Vec<&str> = names.collect::<Option<_>>()?;
        names.dedup();
        (!names.is_empty()).then_some(names)
    }

    /// Ends a sentence with the recorded reason why each receiver had not been notified.
    pub(super) fn why_withheld(&self) -> String {
        let evidence = self.evidence;
        if evidence.config.routing.mode == Mode::Never {
            return ".".to_owned();
        }
        let last = evidence.while_firing().next().and_then(|record| evidence.mute_of(record));
        if let Some((mute, until)) = last.as_ref().and_then(|mute| Some((mute, mute.until?))) {
            let (reason, until) = (&mute.reason, self.zone.time(until));
            return format!(
                ": the alert was {reason} until {until}, and its group had not flushed since."
            );
        }
        let routes = evidence.routes().iter();
        let held = routes.filter_map(|route| evidence.last_held(&route.options.receiver));
        let mut reasons: Vec<String> = held.map(|held| withheld(evidence, &held)).collect();
        reasons.dedup();
        if reasons.is_empty() {
            return ". The history does not record why.".to_owned();
        }
        format!(": {}.", list(&reasons))
    }

    pub(super) fn lapsed(&self, mute: &Mute) -> String {
        let until = mute.until.filter(|until| Some(*until) < self.evidence.ended());
        let sentence = until.map(|until| {
            let until = self.zone.time(until);
            format!(" The silence ended at {until}, and the alert ended while it waited for group_interval.")
        });
        sentence.unwrap_or_default()
    }
}
