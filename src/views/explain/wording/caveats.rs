//! The sentences that follow a verdict's cause.

use super::absence::dropped_sentence;
use super::period::outage;
use super::reasons::{phrase, withheld};
use super::sentences::{Sentences, failure, muted_now, name, not_accepted};
use super::text::{capitalize, host, list, seconds, sentence, subject};
use crate::history::{Gap, NotificationRecord};
use crate::model::{format_duration, truncate_for_display};
use crate::views::explain::evidence::Mute;
use crate::views::explain::verdict::{Cause, Caveat, MuteEffect, UnsentResolve};

impl Sentences<'_> {
    pub(super) fn caveat(&self, caveat: &Caveat<'_>) -> String {
        match caveat {
            Caveat::TimedOut(at) => format!(
                "The alert timed out at {} because its sender did not resend it, so the \
                 problem may persist.",
                self.zone.date_time(*at)
            ),
            Caveat::KeptEvent => String::from(
                "tocsin keeps retrying the alert past its timeout, because it was pushed \
                 without endsAt.",
            ),
            Caveat::PendingLate => String::from(
                "The alert has ended, but tocsin will deliver it late, unless it was muted.",
            ),
            Caveat::OutlivesTimeout => String::from(
                "The alert had no confirmed page, so it fires until one resolve_timeout after the \
                 backup's page.",
            ),
            Caveat::UnsentResolve(receivers, why) => self.unsent_resolve(receivers, why),
            Caveat::ForwardPending { urls, error, is_resolve } => {
                not_accepted(urls, if *is_resolve { "resolve" } else { "alert" }, *error)
            }
            Caveat::NotEscalated(found) => self.not_escalated(found),
            Caveat::FailedBeforeReload(one) => {
                format!("Before a reload changed the routing: {}", failure(one))
            }
            Caveat::PossibleDuplicate(record) => format!(
                "An earlier request to {} may have arrived, so this may have been a duplicate.",
                name(record.target())
            ),
            Caveat::Warning(record, text) => warning(record, text),
            Caveat::EndedBefore(receivers) => {
                let held = receivers.iter().find_map(|name| self.evidence.last_held(name));
                let why = held.map(|held| format!(": {}", withheld(self.evidence, &held)));
                let who = subject(receivers, "was", "were");
                format!("The alert ended before {who} notified{}.", why.unwrap_or_default())
            }
            Caveat::StillPending(receivers) => {
                format!("{} not been notified yet.", subject(receivers, "has", "have"))
            }
            Caveat::Muted(effect, mute) => self.muted(effect, mute),
            Caveat::Acknowledged { by, until, stops_repeats } => {
                let effect = if self.evidence.config.routing.rules.forwards() {
                    ". The Alertmanagers ignore that, and need a silence"
                } else if *stops_repeats {
                    ", so it is not repeated"
                } else {
                    ""
                };
                let until = self.zone.date_time(*until);
                format!("{by} acknowledged the alert{effect}. The acknowledgement ends at {until}.")
            }
            Caveat::Restored(until) => format!(
                "The alert has expired, and has not been resent since tocsin was down. It counts \
                 as firing until {}.",
                self.zone.time(*until)
            ),
            Caveat::InGrace { pushed_at, until } => format!(
                "The sender has not resent the alert since {}. It is firing only through \
                 --alerts.timeout-grace, until {}.",
                self.zone.time(*pushed_at),
                self.zone.time(*until)
            ),
            Caveat::ReceivedLate(late) => {
                format!("tocsin received the alert {} after it started.", seconds(*late))
            }
            Caveat::FirstSeenResolved(late) => {
                let sender = &*self.evidence.content.origin.sender;
                format!(
                    "The alert had already ended when tocsin first recorded it, {} after its \
                     endsAt. If it should be firing, check the clock of {}.",
                    seconds(*late),
                    if sender.is_empty() { "its sender" } else { sender }
                )
            }
            Caveat::Unauthorized(push) => {
                format!("Before the alert arrived, {}", dropped_sentence(push, self.zone))
            }
            Caveat::Disagreement(found) => format!(
                "Two senders disagree: {} resolves the alert, and {} keeps it firing.",
                host(&found.resolved_by),
                host(&found.fired_by)
            ),
            Caveat::ResolveHeldFor(urls) => format!(
                "tocsin holds the resolve until {} has the firing alerts, for 15m at most. \
                 After a restart, other senders get 2m30s to resend theirs.",
                list(&Vec::from_iter(urls.iter().map(|url| host(url))))
            ),
            Caveat::ForwardedFirst => {
                "An Alertmanager had accepted the alert and may have notified earlier.".to_owned()
            }
            Caveat::Retried(error) => sentence(&format!("The earlier attempts failed: {error}")),
            Caveat::Waited(held) => sentence(&format!(
                "The {} waited for {}",
                if self.verdict.is_by_backup() { "backup's page" } else { "notification" },
                phrase(self.evidence, held.reason, Some(held.options))
            )),
            Caveat::HeldBackBy(by) => format!("Before that, {by} had acknowledged the alert."),
            Caveat::ForwardedLater(at) => format!(
                "An Alertmanager accepted the alert at {} and may have notified too.",
                self.zone.time(*at)
            ),
            Caveat::UnusableSilence(silence, why) => sentence(&format!(
                "The silence {} by {} may be meant for this alert. {why}",
                silence.id,
                truncate_for_display(&silence.created_by)
            )),
            Caveat::Stranded => self.stranded(),
            Caveat::AlertmanagersReplaced => "The Alertmanagers have changed since; a new one \
                gets the alert with the next resend."
                .to_owned(),
            Caveat::Outage(found) => outage(found, self.zone),
            Caveat::MutedOnlyAt(url, mute) => format!(
                "It is {} only at {}, so another Alertmanager may notify.",
                muted_now(self.evidence, mute),
                host(url)
            ),
            Caveat::Downtime(found) => sentence(&capitalize(&found.describe(self.zone))),
        }
    }

    fn unsent_resolve(&self, receivers: &[&str], why: &UnsentResolve) -> String {
        let names = list(receivers);
        match why {
            UnsentResolve::Muted(mute) => format!(
                "{} not sent the resolve, so the incident stays open there: the alert was {}",
                subject(receivers, "was", "were"),
                self.mute(mute)
            ),
            UnsentResolve::Held => format!(
                "tocsin is holding back the resolve, so the incident stays open at {names}. It \
                 sends the resolve once the sender has pushed for three of the alert's \
                 validities without it, or after a day. With --prometheus.url, a rule that is gone or \
                 inactive for as long counts too; tocsin checks that every 5m. A rule that is \
                 pending or failing keeps the incident open."
            ),
            UnsentResolve::Disabled => {
                format!("No resolve is sent to {names} (send_resolved: false).")
            }
            UnsentResolve::Waiting(interval) => format!(
                "The resolve to {names} is waiting for group_interval ({}).",
                format_duration(*interval)
            ),
            UnsentResolve::NotRecorded
                if self
                    .evidence
                    .missing
                    .gaps
                    .iter()
                    .any(|gap| matches!(gap, Gap::Downtime(..))) =>
            {
                format!("No resolve to {names} is recorded yet. A restart can delay it by 15m.")
            }
            UnsentResolve::NotRecorded => format!("No resolve to {names} is recorded yet."),
        }
    }

    fn muted(&self, effect: &MuteEffect<'_>, mute: &Mute) -> String {
        let mute = self.mute(mute);
        match effect {
            MuteEffect::Delayed => format!("Before that, the alert was {mute}"),
            MuteEffect::Excluded(name) => format!("{name} was not notified: the alert was {mute}"),
            MuteEffect::Later if self.verdict.is_firing_now => format!("The alert is now {mute}"),
            MuteEffect::Later => format!("The alert was later {mute}"),
        }
    }

    /// Names what the verdict's first sentence may have left out.
    fn stranded(&self) -> String {
        let is_delivered = matches!(self.verdict.cause, Cause::Delivered(_));
        if !is_delivered && let Some(name) = &self.evidence.backup_trigger {
            return format!("{name} is firing and matches --delivery.fallback-on.");
        }
        let errors = &self.evidence.alertmanagers.errors;
        let Some((_, error)) = errors.iter().min() else { return String::new() };
        let alike = errors.iter().filter(|(_, other)| *other == error);
        let mut hosts = Vec::from_iter(alike.map(|(url, _)| host(url)));
        hosts.sort_unstable();
        sentence(&format!("Forwarding to {} fails: {error}", list(&hosts)))
    }
}

pub(super) fn warning(record: &NotificationRecord, text: &str) -> String {
    sentence(&format!("Warning for {}: {text}", name(record.target())))
}
