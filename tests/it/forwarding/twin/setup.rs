//! The timers, files and flags of a site.

use std::net::SocketAddr;
use std::time::Duration;

use regex::{Captures, Regex};
use serde_json::json;

#[derive(Debug, Clone, Copy)]
pub(super) struct Timers {
    pub(super) minute: Duration,
    pub(super) group_interval: Duration,
}

impl Timers {
    pub(super) const DEFAULT: Self =
        Self { minute: Duration::from_mins(1), group_interval: Duration::from_mins(5) };
    /// `group_interval` is shorter than its scale, so that a test need not wait long for a resolve.
    pub(super) const SCALED: Self =
        Self { minute: Duration::from_secs(4), group_interval: Duration::from_secs(2) };
    /// For many alerts, and where the 5s that Prometheus's discovery takes would count as a delay.
    pub(super) const SLOW: Self =
        Self { minute: Duration::from_secs(16), group_interval: Duration::from_secs(8) };

    /// Prometheus resends at the first evaluation after the resend delay.
    pub(super) fn resend(self) -> Duration {
        self.minute + self.minute / 4
    }

    /// Scales and formats a duration.
    fn seconds(self, seconds: u32) -> String {
        format!("{}ms", (self.minute * seconds / 60).as_millis())
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Setup {
    pub(super) timers: Timers,
    /// How Prometheus's version begins.
    pub(super) prometheus: &'static str,
    /// The alerts that fire and resolve at random, before and after the operation.
    pub(super) traffic: &'static [&'static str],
    pub(super) seed: u64,
    /// How many alerts fire throughout, and page no one.
    pub(super) warnings: usize,
    pub(super) has_grace: bool,
    /// The alert about the operation's failure itself, which only the site with tocsin has.
    pub(super) failure_alert: Option<&'static str>,
    /// That needs a machine that is not overloaded.
    pub(super) compares_delays: bool,
}

impl Setup {
    pub(super) const USUAL: Self = Self {
        timers: Timers::SCALED,
        prometheus: "3.",
        traffic: &["A", "B", "C", "D"],
        seed: 1,
        warnings: 0,
        has_grace: false,
        failure_alert: None,
        compares_delays: true,
    };

    /// `ProtectionLost` reaches the pager, as it does at a site with one receiver.
    pub(super) fn alertmanager_yml(&self, sink: SocketAddr, path: &str) -> String {
        format!(
            "route:
  receiver: oncall
  group_by: [alertname]
  group_wait: {}
  group_interval: {}ms
  routes:
  - {{matchers: [severity=warning, alertname!=ProtectionLost], receiver: nobody}}
  - {{matchers: [alertname=Waiting], group_wait: {}}}
inhibit_rules:
- {{source_matchers: [alertname=Page], target_matchers: [alertname=Inhibited]}}
receivers:
- {{name: nobody}}
- {{name: oncall, webhook_configs: [{{url: 'http://{sink}{path}'}}]}}
",
            self.timers.seconds(30),
            self.timers.group_interval.as_millis(),
            self.timers.seconds(90),
        )
    }

    pub(super) fn fallback_yml(&self, sink: SocketAddr, receiver: &str, key: &str) -> String {
        format!(
            "route: {{receiver: {receiver}, group_by: [alertname], group_wait: {}, group_interval: {}}}
receivers: [{{name: {receiver}, webhook_configs: [{{url: 'http://{sink}/backup?key={key}'}}]}}]
",
            self.timers.seconds(30),
            self.timers.seconds(60),
        )
    }

    pub(super) fn tocsin_flags(&self, prometheus_url: &str) -> Vec<String> {
        let mut flags = vec![
            format!("--prometheus.url={prometheus_url}"),
            "--delivery.pagers=webhook".to_owned(),
            format!("--prometheus.poll-interval={}", self.timers.seconds(15)),
            format!("--delivery.confirm-interval={}", self.timers.seconds(60)),
            format!("--delivery.fallback-after={}", self.timers.seconds(120)),
        ];
        if self.has_grace {
            flags.push(format!("--alerts.timeout-grace={}", self.timers.seconds(900)));
        }
        flags
    }

    pub(super) fn prometheus_flags(&self) -> [String; 1] {
        [format!("--rules.alert.resend-delay={}", self.timers.seconds(60))]
    }

    /// The arguments are addresses.
    pub(super) fn prometheus_yml(
        &self,
        exporter: &str,
        alertmanager: &str,
        tocsin: Option<String>,
    ) -> String {
        let at = |address: &str| json!([{ "targets": [address] }]);
        let mut jobs = vec![json!({ "job_name": "site", "static_configs": at(exporter) })];
        let mut entries = vec![json!({ "static_configs": at(alertmanager) })];
        if let Some(tocsin) = tocsin {
            let interval = self.timers.seconds(60);
            jobs.push(json!({
                "job_name": "tocsin",
                "scrape_interval": interval,
                "scrape_timeout": interval,
                "enable_compression": false,
                "static_configs": at(&tocsin),
            }));
            entries
                .push(json!({ "static_configs": at(&tocsin), "timeout": self.tocsin_timeout() }));
        }
        let interval = self.timers.seconds(15);
        let config = json!({
            "global": { "evaluation_interval": interval, "scrape_interval": interval },
            "rule_files": ["rules.yml"],
            "scrape_configs": jobs,
            "alerting": { "alertmanagers": entries },
        });
        config.to_string()
    }

    /// The `timeout` of tocsin's entry in the guide, or Prometheus's default. It is scaled only
    /// where Prometheus's queue matters, because the disk is not.
    fn tocsin_timeout(&self) -> String {
        let pattern = Regex::new(r"(?m)^ +(?:- )?timeout: (\d+)s").expect("a regex");
        let found = pattern.captures(include_str!("../../../../docs/setup.md"));
        let seconds = found.map_or(10, |found| found[1].parse().expect("a number"));
        if self.warnings > 0 { self.timers.seconds(seconds) } else { format!("{seconds}s") }
    }

    /// Each rule is a name and its `for` in minutes. It fires while the exporter reports that name.
    pub(super) fn rules_yml(&self, rules: &[(&str, u32)], has_tocsin: bool) -> String {
        // A scrape that times out on a busy machine must not resolve the alerts.
        let rule = |(name, minutes): (&str, u32)| {
            json!({
                "alert": name,
                "expr": format!("last_over_time(problem{{name='{name}'}}[1h]) > 0"),
                "for": self.timers.seconds(minutes * 60),
                "labels": { "severity": if name == "Warning" { "warning" } else { "critical" } },
            })
        };
        let others = self.traffic.iter().chain(&["New", "Waiting", "DeadMansSwitch", "Warning"]);
        let rules = rules.iter().copied().chain(others.map(|name| (*name, 0)));
        let group = json!({ "name": "site", "rules": Vec::from_iter(rules.map(rule)) });
        let shipped = if has_tocsin { self.shipped_rules() } else { "groups:".to_owned() };
        format!("{shipped}\n  - {group}\n")
    }

    fn shipped_rules(&self) -> String {
        let minutes = Regex::new(r"(for: |\[)(\d+)m\b").expect("a regex");
        let scale = |found: &Captures<'_>| {
            let minutes: u32 = found[2].parse().expect("a number");
            format!("{}{}", &found[1], self.timers.seconds(minutes * 60))
        };
        minutes
            .replace_all(include_str!("../../../../examples/tocsin.rules.yml"), scale)
            .into_owned()
    }
}
