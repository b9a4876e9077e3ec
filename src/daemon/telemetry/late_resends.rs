//! Warns about clients that resend their alerts only after those have timed out.

use std::collections::HashMap;
use std::time::Duration;

use crate::engine::LateResend;
use crate::model::{Timestamp, format_duration, truncate_for_display};

/// Each client is logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_hours(1);
/// A client chooses its own name, so the number logged in one interval is limited.
const MAX_CLIENTS: usize = 100;

/// When each client was last logged.
#[derive(Default)]
pub(crate) struct LateResendLog(HashMap<String, Timestamp>);

impl LateResendLog {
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
        self.0.retain(|_, logged_at| now.since(*logged_at) < LOG_INTERVAL);
        let is_due = self.0.len() < MAX_CLIENTS && !self.0.contains_key(client);
        if is_due {
            self.0.insert(client.to_owned(), now);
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
