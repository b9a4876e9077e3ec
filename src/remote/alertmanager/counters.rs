//! Reads an Alertmanager's notification counters from `/metrics`.

use std::collections::BTreeSet;
use std::time::Duration;

use super::client::Client;
use super::offload::blocking;
use crate::confirm::{Counters, Series};
use crate::remote::exposition::{parse_sample, split_name};

const REQUESTS: &str = "alertmanager_notification_requests_total";
const FAILED_REQUESTS: &str = "alertmanager_notification_requests_failed_total";
const GIVEN_UP: &str = "alertmanager_notifications_failed_total";
const REQUIRED: [&str; 3] = [REQUESTS, FAILED_REQUESTS, GIVEN_UP];
/// Without it, a request that hangs shows only when it times out.
const NOTIFICATIONS: &str = "alertmanager_notifications_total";
const RELOAD_SUCCEEDED: &str = "alertmanager_config_last_reload_successful";
const RELOADED_AT: &str = "alertmanager_config_last_reload_success_timestamp_seconds";
/// The log is read afterwards, and must not wait long.
const TIMEOUT: Duration = Duration::from_secs(5);
/// With receiver names, Alertmanager has a series for each receiver and each of about 20 types.
const MAX_SERIES: usize = 50_000;
const MAX_REASONS: usize = 20;
const MAX_REASON_BYTES: usize = 100;

/// The error completes "GET /metrics …".
pub(crate) async fn read(client: &Client) -> Result<Counters, String> {
    let body = match tokio::time::timeout(TIMEOUT, client.metrics()).await {
        Ok(Ok(body)) => body,
        Ok(Err(error)) => return Err(format!("failed ({error})")),
        Err(_) => return Err(format!("timed out after {}s", TIMEOUT.as_secs())),
    };
    match blocking(move || parse(&String::from_utf8_lossy(&body))).await {
        Ok(Some(counters)) => Ok(counters),
        Ok(None) => {
            Err(format!("returns no failure counters, or over {MAX_SERIES} series of them"))
        }
        Err(error) => Err(format!("failed ({})", error.cause())),
    }
}

/// `None` if a counter is missing or malformed. Its next read would look like an increase.
pub(crate) fn parse(text: &str) -> Option<Counters> {
    let mut counters = Counters::default();
    let mut found = BTreeSet::new();
    for line in text.lines() {
        let (name, rest) = split_name(line);
        if name == RELOADED_AT {
            counters.reloaded_at = parse_sample(rest)?.1.to_bits();
        }
        counters.has_failed_reload |= name == RELOAD_SUCCEEDED && rest.trim() == "0";
        if REQUIRED.contains(&name) {
            found.insert(name);
        } else if name != NOTIFICATIONS {
            continue;
        }

        let (mut labels, value) = parse_sample(rest)?;
        let kind = labels.remove("integration")?.into();
        let receiver = labels.remove("receiver_name").map(Into::into);
        let reason = labels.remove("reason").unwrap_or_default();
        let counts = counters.series.entry(Series { kind, receiver }).or_default();
        let sum = match name {
            NOTIFICATIONS => &mut counts.notifications,
            REQUESTS => &mut counts.requests,
            FAILED_REQUESTS => &mut counts.failed_requests,
            _ if reason.len() > MAX_REASON_BYTES => return None,
            _ if value == 0.0 => &mut 0,
            _ => counts.given_up.entry(reason.into()).or_default(),
        };
        *sum = sum.saturating_add(value as u64);
        if counts.given_up.len() > MAX_REASONS || counters.series.len() > MAX_SERIES {
            return None;
        }
    }
    if found.len() == REQUIRED.len() { Some(counters) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::confirm::SeriesCounts;

    const TEXT: &str = r#"# TYPE alertmanager_notification_requests_failed_total counter
alertmanager_config_last_reload_success_timestamp_seconds 1.7677008e+09
alertmanager_notification_requests_failed_total{integration="slack",receiver_name="a\"} 7"} 2
alertmanager_notification_requests_total{integration="slack",receiver_name="a\"} 7"} 1e+06
alertmanager_notifications_failed_total{integration="slack",reason="other",receiver_name="a\"} 7"} 0
alertmanager_notifications_failed_total{integration="slack",reason="clientError",receiver_name="a\"} 7"} 1
alertmanager_notifications_total{integration="slack",receiver_name="a\"} 7"} 3
"#;

    #[test]
    fn a_series_has_its_receiver_and_its_reasons() {
        let series = Series { kind: "slack".into(), receiver: Some("a\"} 7".into()) };
        let given_up = [("clientError".into(), 1)].into();
        let counts =
            SeriesCounts { notifications: 3, requests: 1_000_000, failed_requests: 2, given_up };
        let reloaded_at = 1_767_700_800_f64.to_bits();
        assert_eq!(
            parse(TEXT),
            Some(Counters {
                reloaded_at,
                has_failed_reload: false,
                series: [(series, counts)].into()
            })
        );
    }

    #[test]
    fn a_missing_or_malformed_counter_spoils_the_read() {
        for (good, bad) in [("1e+06", "NaN"), ("1e+06", "-1"), ("\"} 2", ""), (GIVEN_UP, "other")] {
            assert_eq!(parse(&TEXT.replace(good, bad)), None, "{bad}");
        }
        assert_eq!(parse("<html>Sign in</html>"), None);
    }
}
