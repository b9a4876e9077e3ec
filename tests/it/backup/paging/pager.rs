//! A webhook receiver that keeps one incident per group key, as a paging service does.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::harness::{DEADLINE, Sink};

#[derive(Debug)]
pub(super) struct Notification {
    pub(super) at: Instant,
    pub(super) key: String,
    /// The alerts by name: `+A -B` if A is firing and B has resolved.
    pub(super) alerts: String,
    pub(super) body: Value,
}

pub(super) struct Pager(Sink);

impl Pager {
    pub(super) async fn start() -> Self {
        Self(Sink::start().await)
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}/pager", self.0.address())
    }

    /// All notifications, in order of arrival.
    pub(super) fn notifications(&self) -> Vec<Notification> {
        let requests = self.0.received().into_iter();
        requests
            .map(|request| Notification {
                at: request.at,
                key: request.body["groupKey"]
                    .as_str()
                    .unwrap_or_else(|| panic!("no group key in {request:?}"))
                    .to_owned(),
                alerts: summarize(&request.body),
                body: request.body,
            })
            .collect()
    }

    /// The alerts of each notification with this group key.
    pub(super) fn history(&self, key: &str) -> Vec<String> {
        self.notifications().into_iter().filter(|it| it.key == key).map(|it| it.alerts).collect()
    }

    /// The names of the firing alerts in each open incident, by group key.
    pub(super) fn open_incidents(&self) -> BTreeMap<String, String> {
        let mut open = BTreeMap::new();
        for Notification { key, alerts, body, .. } in self.notifications() {
            if body["status"] == "resolved" {
                open.remove(&key);
            } else {
                let firing: Vec<&str> =
                    alerts.split(' ').filter_map(|it| it.strip_prefix('+')).collect();
                open.insert(key, firing.join(" "));
            }
        }
        open
    }

    /// Waits until exactly these incidents are open.
    pub(super) async fn wait_for_open(&self, incidents: &[(&str, &str)]) {
        let wanted =
            incidents.iter().map(|&(key, names)| (key.to_owned(), names.to_owned())).collect();
        self.wait_until(&format!("open incidents {incidents:?}"), || {
            self.open_incidents() == wanted
        })
        .await;
    }

    /// Waits for `count` notifications with this group key, and returns its history.
    pub(super) async fn wait_for(&self, key: &str, count: usize) -> Vec<String> {
        self.wait_until(&format!("{count} notifications for {key}"), || {
            self.history(key).len() >= count
        })
        .await;
        self.history(key)
    }

    async fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        let start = Instant::now();
        while !condition() {
            assert!(
                start.elapsed() < DEADLINE,
                "not within {DEADLINE:?}: {what}\n{}",
                self.timeline(start)
            );
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// One line per notification, with its time relative to `zero`.
    pub(super) fn timeline(&self, zero: Instant) -> String {
        let line = |Notification { at, key, alerts, .. }| {
            let seconds =
                at.duration_since(zero).as_secs_f64() - zero.duration_since(at).as_secs_f64();
            format!("{seconds:+7.1}s {key} {alerts}\n")
        };
        self.notifications().into_iter().map(line).collect()
    }
}

fn summarize(body: &Value) -> String {
    let describe = |alert: &Value| {
        let sign = if alert["status"] == "firing" { '+' } else { '-' };
        format!("{sign}{}", alert["labels"]["alertname"].as_str().expect("an alert name"))
    };
    let mut alerts: Vec<String> =
        body["alerts"].as_array().expect("alerts").iter().map(describe).collect();
    alerts.sort();
    alerts.join(" ")
}
