//! The senders that tocsin does not poll: whether anything pushes to it.

pub(super) mod jobs;

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::verdict::{Finding, ago, count};
use crate::daemon::Handle;
use crate::daemon::backup::prometheus::Push;
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::model::Timestamp;

const MAX_LISTED: usize = 10;

/// What has pushed, also in earlier runs. This is a stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct SeenSenders {
    has_pushed: bool,
    /// tocsin's own commands are kept apart, because they stop counting when receivers are added.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_command_pushed: bool,
}

impl SeenSenders {
    pub(super) fn update(&mut self, daemon: &Handle) {
        self.has_pushed |= daemon.pushes.latest("").is_some();
        self.has_command_pushed |= daemon.command_pushes.latest("").is_some();
    }
}

pub(super) struct Senders {
    /// The last push that counts, since startup.
    pub(super) last_push_at: Option<Timestamp>,
    /// The senders since startup, latest first.
    pushes: Vec<Push>,
    /// False with receivers: `tocsin alert add` and a drill must not be enough for PROTECTED.
    counts_commands: bool,
    seen: SeenSenders,
}

impl Senders {
    pub(super) fn new(daemon: &Handle, prepared: &PreparedDelivery, seen: SeenSenders) -> Self {
        let counts_commands = prepared.plan.is_none() && daemon.prometheus.is_none();
        let pushes = daemon.pushes.matching("");
        let mut last_push_at = pushes.first().map(|push| push.at);
        if counts_commands {
            let command = daemon.command_pushes.latest("");
            last_push_at = last_push_at.max(command.map(|push| push.at));
        }
        Self { last_push_at, pushes, counts_commands, seen }
    }

    /// A line for each sender. `address` is where tocsin listens.
    pub(super) fn findings(&self, address: Option<SocketAddr>, now: Timestamp) -> Vec<Finding> {
        if self.pushes.iter().all(|push| push.sender.is_empty()) {
            return vec![self.without_names(address, now)];
        }
        Self::lines(&Vec::from_iter(&self.pushes), now)
    }

    /// A line for each named sender other than the `polled` one, which has its own findings.
    pub(super) fn besides(&self, polled: &str, now: Timestamp) -> Vec<Finding> {
        let others = self.pushes.iter().filter(|it| !it.sender.is_empty() && *it.sender != *polled);
        Self::lines(&Vec::from_iter(others), now)
    }

    fn lines(pushes: &[&Push], now: Timestamp) -> Vec<Finding> {
        let line = |push: &&Push| {
            let name =
                if push.sender.is_empty() { "a sender without a link" } else { &push.sender };
            Finding::ok(format!("{name} last pushed {}", ago(now, push.at)))
        };
        let mut findings = Vec::from_iter(pushes.iter().take(MAX_LISTED).map(line));
        if let more @ 1.. = pushes.len().saturating_sub(MAX_LISTED) {
            findings.push(Finding::ok(format!("{} pushed earlier", count(more, "more sender"))));
        }
        findings
    }

    fn without_names(&self, address: Option<SocketAddr>, now: Timestamp) -> Finding {
        if let Some(at) = self.last_push_at {
            return Finding::ok(format!("last pushed {}", ago(now, at)));
        }
        if self.seen.has_pushed || (self.counts_commands && self.seen.has_command_pushed) {
            return Finding::ok("has pushed before");
        }

        let fix = if self.counts_commands {
            "Any push counts, such as one by `tocsin alert add`.".to_owned()
        } else if self.seen.has_command_pushed {
            format!(
                "A run of `tocsin alert-on-failure` counts, but `tocsin alert add` does not. {}",
                first_push_fix(address)
            )
        } else {
            first_push_fix(address)
        };
        Finding::unknown("no sender has ever pushed", &fix)
    }
}

/// How to get a first push. tocsin does not know which rule engine sends to it.
fn first_push_fix(address: Option<SocketAddr>) -> String {
    let prometheus = if address.is_some() {
        "For Prometheus, add tocsin to alerting.alertmanagers."
    } else {
        "Prometheus cannot use a Unix socket, and also needs --web.listen-address=127.0.0.1:9095."
    };
    format!(
        "Let your rule engine post an alert to tocsin's /api/v2/alerts. If none is firing, add a \
         Watchdog alert that always fires, and route it to an empty receiver. {prometheus}"
    )
}
