//! Reads how many of an Alertmanager's requests to receivers have failed.

use std::collections::BTreeMap;
use std::time::Duration;

use smol_str::SmolStr;

use super::blocking;
use crate::daemon::protection::alertmanagers::Client;

const COUNTER: &str = "alertmanager_notification_requests_failed_total{";
const TYPE_LABEL: &str = "integration=\"";
/// The counters only shorten a deadline, so a round does not wait long for them.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Alertmanager has about 20 types of integration.
const MAX_TYPES: usize = 100;

/// The counters by integration type. `None` if `/metrics` cannot be read, or lacks them.
pub(super) async fn read(client: &Client) -> Option<BTreeMap<SmolStr, u64>> {
    let body = tokio::time::timeout(TIMEOUT, client.metrics()).await.ok()?.ok()?;
    blocking(move || parse(&String::from_utf8_lossy(&body))).await.ok()?
}

/// With `--enable-feature=receiver-name-in-metrics`, a type has a series for each receiver.
fn parse(text: &str) -> Option<BTreeMap<SmolStr, u64>> {
    let mut counters: BTreeMap<SmolStr, u64> = BTreeMap::new();
    for (kind, count) in text.lines().filter_map(parse_sample) {
        let sum = counters.entry(kind.into()).or_default();
        *sum = sum.saturating_add(count);
        if counters.len() > MAX_TYPES {
            return None;
        }
    }
    if counters.is_empty() { None } else { Some(counters) }
}

fn parse_sample(line: &str) -> Option<(&str, u64)> {
    let (labels, rest) = line.strip_prefix(COUNTER)?.rsplit_once('}')?;
    let (kind, _) = labels.split_once(TYPE_LABEL)?.1.split_once('"')?;
    // Go prints a million as `1e+06`.
    let value: f64 = rest.split_whitespace().next()?.parse().ok()?;
    Some((kind, value as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_series_of_a_type_are_summed() {
        let text = r#"# TYPE alertmanager_notification_requests_failed_total counter
alertmanager_notification_requests_failed_total{integration="pagerduty",receiver_name="a} 7"} 2
alertmanager_notification_requests_failed_total{integration="pagerduty",receiver_name="b"} 1e+06
alertmanager_notification_requests_failed_total{integration="slack"} 0 1767700800000
alertmanager_notification_requests_total{integration="slack"} 9
"#;
        let counters = [("pagerduty".into(), 1_000_002), ("slack".into(), 0)];
        assert_eq!(parse(text), Some(counters.into()));
        assert_eq!(parse("<html>Sign in</html>"), None);
    }
}
