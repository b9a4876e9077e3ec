//! The sentences that say why a verdict is not certain.

use super::sentences::{Sentences, hosts};
use super::text::{capitalize, seconds, sentence};
use crate::views::explain::verdict::{Cause, Doubt};

impl Sentences<'_> {
    /// Assumes Prometheus, unless another sender is recorded.
    fn sender(&self) -> &'static str {
        let client = &self.evidence.content.origin.sender;
        if client.is_empty() || client.starts_with("Prometheus/") {
            "Prometheus"
        } else {
            "the sender"
        }
    }

    pub(super) fn unless_direct(&self) -> String {
        let sender = self.sender();
        format!(
            "No one was notified, unless {sender} sent the alert to an Alertmanager directly, or one \
             processed a request that tocsin had given up on."
        )
    }

    pub(super) fn doubt(&self, doubt: &Doubt<'_>) -> String {
        let unknown = |why: &str| sentence(&format!("The history is incomplete: {why}"));
        match doubt {
            Doubt::Gap(gap) => unknown(&gap.describe(self.zone)),
            Doubt::BeforeHistory if self.evidence.is_first_seen_resolved() => {
                unknown("it begins after the alert's startsAt")
            }
            Doubt::BeforeHistory => unknown("the alert was already firing when it began"),
            Doubt::ConfigNotRecorded => unknown("it lacks the configuration of that time"),
            Doubt::SkippedRecords => {
                "There are too many notifications to check them all; see tocsin history.".to_owned()
            }
            Doubt::HistoryDisabled => "An earlier notification cannot be ruled out, because the \
                history is disabled (--history.enabled=false)."
                .to_owned(),
            Doubt::InFlight => "A request is in flight and may have arrived.".to_owned(),
            Doubt::Unconfirmed => {
                "A request got no response or a 5xx, so it may have arrived.".to_owned()
            }
            Doubt::Peers => "A cluster peer may have notified; run explain there too.".to_owned(),
            Doubt::DirectDelivery if matches!(self.verdict.cause, Cause::Failed) => {
                self.unless_direct()
            }
            Doubt::DirectDelivery => {
                let sender = capitalize(self.sender());
                format!("{sender} may have sent the alert to an Alertmanager directly.")
            }
            // The Alertmanagers' side has said it.
            Doubt::Unlogged => String::new(),
            Doubt::Alertmanagers if self.evidence.confirmations.is_enabled => {
                let none = "no notification by an Alertmanager is recorded";
                let Some(end) = self.evidence.ended() else {
                    return format!(
                        "The alert is not yet confirmed: {none}{}.",
                        self.as_of_last_read()
                    );
                };
                let lasted = end.since(self.evidence.began);
                format!("The alert ended after {}, and {none}.", seconds(lasted))
            }
            Doubt::Alertmanagers if matches!(self.verdict.cause, Cause::Forwarded { .. }) => {
                "tocsin cannot see which notifications an Alertmanager has sent.".to_owned()
            }
            Doubt::Alertmanagers => {
                format!(
                    "{} accepted the alert and may have notified.",
                    hosts(&self.evidence.accepted_by())
                )
            }
        }
    }
}
