//! A minimal rule engine that pushes the alerts of one rule to tocsin's Unix socket:
//!
//! ```yaml
//! - alert: DiskAlmostFull
//!   expr: disk_free_percent < 10
//!   for: 2 intervals
//! ```
//!
//! The simulated disk fills and empties in a cycle. With `--once`, it exits after the first alert
//! has fired and resolved. `docs/notifier/README.md` explains what it sends.

use std::error::Error;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::Parser;
use tocsin::client::{
    Alert, AlertState, Client, Endpoint, LabelSet, PushOptions, Timestamp, format_label_set,
    generator_url, parse_duration,
};

#[derive(Parser)]
#[command(about = "Evaluates an example rule and pushes its alerts to tocsin's socket")]
struct Flags {
    /// The socket that tocsin listens on.
    #[arg(long, default_value = "/run/tocsin/tocsin.sock")]
    socket: PathBuf,
    /// The user, if tocsin requires a login.
    #[arg(long, default_value = "tocsin", requires = "password_file")]
    user: String,
    /// The file with that user's password.
    #[arg(long)]
    password_file: Option<PathBuf>,
    /// How often the rule is evaluated.
    #[arg(long, default_value = "1s", value_parser = parse_duration)]
    interval: Duration,
    /// The minimum time before a firing alert is resent.
    #[arg(long = "rules.alert.resend-delay", default_value = "1m", value_parser = parse_duration)]
    resend_delay: Duration,
    /// Exit after the first alert has resolved.
    #[arg(long)]
    once: bool,
}

const EXPRESSION: &str = "disk_free_percent < 10";
const FOR_INTERVALS: u32 = 2;
/// How long a resolved alert is resent, as in Prometheus.
const RESOLVED_RETENTION: Duration = Duration::from_mins(15);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let flags = Flags::parse();
    let mut endpoint = Endpoint::parse(&format!("unix:{}", flags.socket.display()))?;
    if let Some(path) = &flags.password_file {
        let password = std::fs::read_to_string(path)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        endpoint = endpoint.with_login(&flags.user, password.trim());
    }

    // Retries end before the next evaluation, which sends the alerts again.
    let options = PushOptions {
        resend_delay: flags.resend_delay,
        give_up_after: flags.interval / 2,
        ..PushOptions::default()
    };
    let client = Client::new(&endpoint, options)?;
    let source = generator_url("http://localhost:9090", EXPRESSION);
    let mut rule = Rule { hold: flags.interval * FOR_INTERVALS, alerts: Vec::new() };
    let mut ticks = tokio::time::interval(flags.interval);
    for step in 0.. {
        ticks.tick().await;
        let at = now();
        rule.evaluate(disk_free_percent(step), at);
        match client.send_alerts(at, flags.interval, &source, &mut rule.alerts).await {
            Ok(0) => {}
            Ok(count) => println!("sent {count}: {}", rule.describe()),
            // Alerts that were not delivered are sent again at the next evaluation.
            Err(error) => eprintln!("not sent: {error}"),
        }
        if flags.once && rule.resolve_was_sent() {
            break;
        }
    }
    Ok(())
}

/// The simulated series: a cycle of 20 steps from 30% down to 0% and back.
fn disk_free_percent(step: u64) -> u64 {
    30 - 3 * (step % 20).min(20 - step % 20)
}

#[expect(
    clippy::disallowed_methods,
    reason = "the example is a separate program with its own clock"
)]
fn now() -> Timestamp {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Timestamp::UNIX_EPOCH + since_1970
}

/// The rule and its alerts. There is at most one, because there is one series.
struct Rule {
    hold: Duration,
    alerts: Vec<Alert>,
}

impl Rule {
    fn evaluate(&mut self, free: u64, at: Timestamp) {
        let holds = free < 10;
        if holds && self.alerts.iter().all(|alert| alert.state == AlertState::Inactive) {
            let labels =
                [("alertname", "DiskAlmostFull"), ("instance", "db1:9100"), ("severity", "page")];
            let summary = format!("db1:9100 has {free} % of its disk left");
            let annotations = LabelSet::from_iter([("summary", summary)]);
            self.alerts = vec![Alert::pending(labels.into_iter().collect(), annotations, at)];
        }
        for alert in &mut self.alerts {
            match alert.state {
                AlertState::Pending if holds && at.since(alert.active_at) >= self.hold => {
                    alert.fire(at)
                }
                AlertState::Firing if !holds => alert.resolve(at),
                AlertState::Pending | AlertState::Firing | AlertState::Inactive => {}
            }
        }
        self.alerts.retain(|alert| match alert.state {
            AlertState::Pending => holds,
            AlertState::Firing => true,
            AlertState::Inactive => at.since(alert.resolved_at) < RESOLVED_RETENTION,
        });
    }

    fn describe(&self) -> String {
        let lines: Vec<String> = self
            .alerts
            .iter()
            .map(|alert| {
                let state = if alert.state == AlertState::Firing { "firing" } else { "resolved" };
                format!("{state} {}", format_label_set(&alert.labels))
            })
            .collect();
        lines.join(", ")
    }

    fn resolve_was_sent(&self) -> bool {
        self.alerts
            .iter()
            .any(|alert| !alert.resolved_at.is_zero() && alert.last_sent_at >= alert.resolved_at)
    }
}
