//! The Pushes link: warns of recently rejected pushes, because many scripts ignore the response,
//! and of accepted events that have reached no Alertmanager.

pub(super) mod logins;
pub(super) mod tenants;

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::verdict::{Finding, Subject, ago};
use crate::engine::{Loss, LostEvents, PROTECTION_LOST};
use crate::model::{Timestamp, truncate_for_display};

/// Long enough for a nightly job's rejection to be seen on the next day.
const WARNING_PERIOD: Duration = Duration::from_hours(24);
const MAX_CLIENTS: usize = 5;
const FIX: &str = "Correct the cause, and push the alert again. tocsin's log has earlier \
                   rejections. This warning ends after a day, or at a restart.";

/// The last rejection of each client, newest first.
#[derive(Debug, Default)]
pub(super) struct RejectedPushes(Mutex<Vec<RejectedPush>>);

#[derive(Debug)]
struct RejectedPush {
    client: String,
    reason: String,
    at: Timestamp,
}

impl RejectedPushes {
    pub(super) fn record(&self, client: &str, reason: &str, at: Timestamp) {
        let reason = truncate_for_display(reason).into_owned();
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|push| push.client != client);
        all.insert(0, RejectedPush { client: client.to_owned(), reason, at });
        all.truncate(MAX_CLIENTS);
    }

    pub(super) fn findings(&self, now: Timestamp) -> Vec<Finding> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|push| now.since(push.at) < WARNING_PERIOD);

        let mut findings = Vec::new();
        let count = all.len();
        for RejectedPush { client, reason, at } in all.iter_mut() {
            // The clock may have been set back.
            *at = now.min(*at);
            let message =
                format!("{}, tocsin rejected a push from {client}: {reason}", ago(now, *at));
            let is_last = findings.len() + 1 == count;
            findings.push(Finding::warning(message, if is_last { FIX } else { "" }));
        }
        findings
    }
}

/// One warning for each kind of loss.
pub(super) fn lost_event_findings(events: &LostEvents, now: Timestamp) -> Vec<Finding> {
    let mut by_loss: BTreeMap<Loss, (Vec<&str>, Timestamp)> = BTreeMap::new();
    for (name, event) in events {
        // The check raises this one itself, and ends it when the Alertmanagers return.
        if name != PROTECTION_LOST && now.since(event.at) < WARNING_PERIOD {
            let (names, last_at) = by_loss.entry(event.loss).or_default();
            names.push(name);
            *last_at = event.at.max(*last_at);
        }
    }

    let mut findings = Vec::new();
    for (loss, (names, last_at)) in by_loss {
        let (names, when) = (names.join(", "), ago(now, last_at));
        let (message, fix) = match loss {
            // It may be the resolve of a delivered firing that the store has forgotten.
            Loss::ArrivedEnded => (
                format!("{names} had already ended on arrival, {when}"),
                "If it was meant to fire, check the sender's clock and time zone. In a resolve, \
                 leave out startsAt.",
            ),
            Loss::Undelivered => (
                format!("no Alertmanager accepted {names}: ended while waiting, noticed {when}"),
                "See `tocsin history --failed`.",
            ),
            Loss::Rejected => (
                format!("no Alertmanager accepted {names}: rejected, {when}"),
                "`tocsin rejected` shows why.",
            ),
        };
        let fix = format!("{fix} This warning ends after a day, or when the event is accepted.");
        findings.push(Finding::warning(message, &fix).about(Subject::Note("Pushes")));
    }
    findings
}
