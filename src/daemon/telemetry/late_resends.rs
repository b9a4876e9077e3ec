//! Warns about clients whose alerts time out before they are resent, or have ended on arrival.

use std::collections::HashMap;
use std::time::Duration;

use crate::engine::LateResend;
use crate::model::{Accepted, AlertId, Timestamp, format_duration, truncate_for_display};

/// Each client is logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_hours(1);
/// A client chooses its own name, so the number logged in one interval is limited.
const MAX_CLIENTS: usize = 100;
/// How many ended alerts are tracked.
const MAX_ENDED: usize = 1000;
/// A script may repeat a resolve with the current time, rounded down to the second.
const MIN_LAG: Duration = Duration::from_secs(2);
/// Replicas of a rule engine disagree about when an alert ended, but only once each.
const MIN_ADVANCES: u32 = 3;

#[derive(Default)]
pub(crate) struct LateResendLog {
    /// When each client was last logged.
    logged: HashMap<String, Timestamp>,
    ended: HashMap<AlertId, Ended>,
}

/// An alert that is resent although it has ended.
struct Ended {
    starts_at: Timestamp,
    ends_at: Timestamp,
    advances: u32,
}

impl LateResendLog {
    /// Looks for an alert whose `endsAt` advances but stays in the past. A real resolve keeps its
    /// `endsAt`, so the client means this one to fire.
    pub(crate) fn record_ended(&mut self, client: &str, accepted: &[Accepted], now: Timestamp) {
        let is_ended = |state: &&Accepted| now.since(state.alert.ends_at) >= MIN_LAG;
        for Accepted { id, alert, change, .. } in accepted.iter().filter(is_ended) {
            if change.is_some() {
                self.ended.remove(id);
                continue;
            }

            if self.ended.len() >= MAX_ENDED && !self.ended.contains_key(id) {
                // Real resolves would crowd out the suspects.
                self.ended.retain(|_, ended| (1..MIN_ADVANCES).contains(&ended.advances));
                if self.ended.len() >= MAX_ENDED / 2 {
                    self.ended.clear();
                }
            }

            let first =
                || Ended { starts_at: alert.starts_at, ends_at: alert.ends_at, advances: 0 };
            let ended = self.ended.entry(*id).or_insert_with(first);
            if ended.starts_at != alert.starts_at {
                *ended = first();
            } else if alert.ends_at > ended.ends_at {
                ended.ends_at = alert.ends_at;
                ended.advances = ended.advances.saturating_add(1);
                if ended.advances >= MIN_ADVANCES && self.admit(client, now) {
                    tracing::warn!(
                        component = "intake",
                        client,
                        alertname = &*truncate_for_display(alert.name()),
                        ended_ago = format_duration(Duration::from_secs(
                            now.since(alert.ends_at).as_secs()
                        )),
                        "An alert keeps arriving with an endsAt in the past, so it never fires. \
                         Check the client's clock"
                    );
                }
            }
        }
    }

    pub(crate) fn record(&mut self, client: &str, resend: &LateResend) {
        let LateResend { previous, received_at } = resend;
        if !self.admit(client, *received_at) {
            return;
        }
        let since_push = |time: Timestamp| {
            let millis = u64::try_from(time.since(previous.updated_at).as_millis());
            let seconds = millis.unwrap_or(u64::MAX).saturating_add(500) / 1000;
            format_duration(Duration::from_secs(seconds))
        };
        let setting = if previous.timeout { "resolve_timeout" } else { "its endsAt" };
        tracing::warn!(
            component = "intake",
            client,
            alertname = &*truncate_for_display(previous.name()),
            valid_for = since_push(previous.ends_at),
            resent_after = since_push(*received_at),
            "An alert timed out before its client resent it, so it resolved and fired again. If \
             this repeats, make the client resend more often or extend {setting}"
        );
    }

    fn admit(&mut self, client: &str, now: Timestamp) -> bool {
        self.logged.retain(|_, logged_at| now.since(*logged_at) < LOG_INTERVAL);
        let is_due = self.logged.len() < MAX_CLIENTS && !self.logged.contains_key(client);
        if is_due {
            self.logged.insert(client.to_owned(), now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_is_logged_once_per_interval_up_to_the_limit() {
        let mut log = LateResendLog::default();
        let mut admit = |client: &str, seconds| log.admit(client, Timestamp::from_unix(seconds, 0));
        assert_eq!([0, 3599, 3600].map(|seconds| admit("cron", seconds)), [true, false, true]);
        let others = (0..200).filter(|number| admit(&number.to_string(), 3600));
        assert_eq!(others.count(), MAX_CLIENTS - 1);
    }
}
