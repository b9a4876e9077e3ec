//! `--alerts.timeout-grace`: alerts keep firing while their rule engine pauses.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::from_now;
use crate::harness::{Alertmanager, Prometheus, Release, Sink, Tocsin, TocsinBuilder, eventually};

const MINUTE: Duration = Duration::from_mins(1);

fn name(alert: &Value) -> &str {
    alert["labels"]["alertname"].as_str().expect("an alert name")
}

fn ends_at(alert: &Value) -> Timestamp {
    alert["endsAt"].as_str().expect("endsAt").parse().expect("a time")
}

fn alert(name: &str, ends_at: &str) -> Value {
    json!({"labels": {"alertname": name}, "startsAt": from_now(-60.0), "endsAt": ends_at})
}

/// A sidecar with a grace of 15m, for which `Source` is an inhibition source.
async fn sidecar(alertmanager: &Sink, flags: &[&str]) -> Tocsin {
    let config = "route: {receiver: team}\nreceivers: [{name: team}]\n\
                  inhibit_rules: [{source_matchers: [alertname=Source], target_matchers: [a=b]}]\n";
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("alertmanager.yml", config)
        .flag("--config.file=alertmanager.yml")
        .flag("--alerts.timeout-grace=15m");
    flags.iter().fold(builder, |builder, flag| builder.flag(*flag)).start().await
}

#[tokio::test]
async fn every_alert_but_the_exceptions_is_extended() {
    let cases: [(&[&str], &[&str]); 4] = [
        (&[], &["Down", "Slow", "Source"]),
        (&["--alerts.timeout-grace-except=Slow"], &["Down", "Source"]),
        (&["--alerts.timeout-grace-except="], &["Down", "Slow", "Source"]),
        (&["--alerts.dead-mans-switch=Down,Slow"], &["Source"]),
    ];
    for (flags, extended) in cases {
        let alertmanager = Sink::start().await;
        let tocsin = sidecar(&alertmanager, flags).await;
        let end = from_now(240.0);
        let alerts =
            ["Down", "Slow", "Source", "Watchdog", "DeadMansSwitch"].map(|name| alert(name, &end));
        assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
        for forwarded in alertmanager.wait_for(5).await {
            let added = ends_at(&forwarded).duration_since(ends_at(&alerts[0])).as_secs();
            let expected = if extended.contains(&name(&forwarded)) { 900 } else { 0 };
            assert_eq!(added, expected, "{flags:?}: {forwarded}");
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn explain_names_the_grace_and_a_resolve_ends_it() {
    let alertmanager = Sink::start().await;
    let mut tocsin = sidecar(&alertmanager, &[]).await;
    let firing = json!([alert("Down", &from_now(3.0)), alert("Slow", &from_now(3600.0))]);
    assert_eq!(tocsin.push(&firing).await, Ok(200));
    alertmanager.wait_for(2).await;
    let is_in_grace = async |tocsin: &Tocsin, name: &str| {
        let output = tocsin.command(&["explain", name]).await;
        String::from_utf8_lossy(&output.stdout).contains("--alerts.timeout-grace")
    };
    eventually("explain names the grace", || async {
        is_in_grace(&tocsin, "Down").await.then_some(())
    })
    .await;
    assert!(!is_in_grace(&tocsin, "Slow").await);
    tocsin.kill().await;
    tocsin.start().await;
    assert!(is_in_grace(&tocsin, "Down").await);

    let resolve = alert("Down", &from_now(-0.1));
    // After a startup, resolves wait until the restored alerts have been resent.
    assert_eq!(tocsin.push(&json!([firing[1], resolve])).await, Ok(200));
    assert_eq!(tocsin.firing("alertname").await, ["Slow"]);
    eventually("the resolve is forwarded", || async {
        alertmanager.accepted().into_iter().find(|alert| ends_at(alert) <= ends_at(&resolve))
    })
    .await;
}

/// How many alerts keep firing. Each has a rule group of its own, which Prometheus evaluates at its
/// own offset.
const LASTING: usize = 10;
/// A constant rule would get no grace.
const FIRING: &str = "vector(time()) > 0";
/// Allowance for starting a program or delivering a notification.
const SLACK: Duration = Duration::from_secs(10);

struct Timers {
    /// The evaluation interval and resend delay. An alert is valid for four times as long.
    interval: Duration,
    /// The rules' `for`.
    pending: Duration,
    grace: Duration,
    group_wait: Duration,
    group_interval: Duration,
    /// How long Prometheus is down, each time.
    downtimes: [Duration; 2],
}

/// Prometheus sends to both Alertmanagers directly. tocsin forwards to only one of them.
struct Deployment {
    timers: Timers,
    prometheus: Prometheus,
    _tocsin: Tocsin,
    with_grace: (Alertmanager, Sink),
    control: (Alertmanager, Sink),
}

fn rules(timers: &Timers, with_ending: bool) -> String {
    let group = |name: String, expr: &str| {
        let pending = timers.pending.as_millis();
        format!("- {{name: {name}, rules: [{{alert: {name}, expr: {expr}, for: {pending}ms}}]}}\n")
    };
    let lasting: String =
        (0..LASTING).map(|number| group(format!("Lasting{number}"), FIRING)).collect();
    let ending = if with_ending { FIRING } else { "vector(1) < 0" };
    format!("groups:\n{lasting}{}", group("Ending".to_owned(), ending))
}

async fn alertmanager(timers: &Timers) -> (Alertmanager, Sink) {
    let pager = Sink::start().await;
    let config = format!(
        "route: {{receiver: team, group_by: [alertname], group_wait: {}ms, group_interval: {}ms}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        timers.group_wait.as_millis(),
        timers.group_interval.as_millis(),
        pager.address()
    );
    (Alertmanager::start(Release::Newest, &config).await, pager)
}

/// The names of the alerts that a pager was sent with this status.
fn notified(pager: &Sink, status: &str) -> BTreeSet<String> {
    let bodies = pager.bodies().into_iter().filter(|body| body["status"] == status);
    bodies.map(|body| name(&body["alerts"][0]).to_owned()).collect()
}

impl Deployment {
    async fn start(timers: Timers) -> Self {
        let (with_grace, control) = tokio::join!(alertmanager(&timers), alertmanager(&timers));
        let tocsin = TocsinBuilder::forwarding_to(&[with_grace.0.address()])
            .flag(format!("--alerts.timeout-grace={}s", timers.grace.as_secs()))
            .start()
            .await;
        let interval = timers.interval.as_millis();
        let targets = [tocsin.address(), with_grace.0.address(), control.0.address()];
        let config = format!(
            "global: {{evaluation_interval: {interval}ms}}\nrule_files: [rules.yml]\n\
             alerting: {{alertmanagers: [{{static_configs: [{{targets: {targets:?}}}]}}]}}\n"
        );
        let flags = [format!("--rules.alert.resend-delay={interval}ms")];
        let prometheus = Prometheus::start_with("3.", &config, &rules(&timers, true), &flags).await;
        Self { timers, prometheus, _tocsin: tocsin, with_grace, control }
    }

    /// Waits for `is_done`, which is given the `endsAt` of the lasting alerts that are firing.
    async fn wait(&self, what: &str, limit: Duration, is_done: impl Fn(&[Timestamp]) -> bool) {
        let started_at = Instant::now();
        loop {
            let alerts = self.with_grace.0.alerts().await;
            let lasting = alerts.iter().filter(|alert| name(alert) != "Ending");
            if is_done(&lasting.map(ends_at).collect::<Vec<_>>()) {
                return;
            }
            assert!(started_at.elapsed() < limit + SLACK, "not within {limit:?}: {what}");
            sleep(self.timers.interval / 10).await;
        }
    }

    /// Alertmanager 0.33 can put two simultaneous pushes into a group in the wrong order. The direct
    /// one then has the grace only from an earlier resend.
    async fn wait_for_resend(&self) {
        let Timers { interval, grace, .. } = self.timers;
        let resent = Timestamp::now() + interval * 4 + grace;
        self.wait("a resend", interval * 3, |ends| ends.iter().all(|end| *end > resent)).await;
    }

    /// Stops Prometheus for a while, and waits until it has sent the lasting alerts again. A gap
    /// fails the test even if no flush falls into it.
    async fn interrupt(&mut self, downtime: Duration) {
        self.prometheus.kill().await;
        self.prometheus.write_rules(&rules(&self.timers, false));
        sleep(downtime).await;
        let Timers { interval, pending, grace, .. } = self.timers;
        let resent = Timestamp::now() + interval * 4 + grace;
        self.prometheus.start_again().await;
        self.wait("the alerts are resent", pending + interval * 3 + SLACK, |ends| {
            assert_eq!(ends.len(), LASTING, "an alert timed out after a downtime of {downtime:?}");
            ends.iter().all(|end| *end > resent)
        })
        .await;
        let resolved = notified(&self.control.1, "resolved");
        println!("Falsely resolved without tocsin, after a downtime of {downtime:?}: {resolved:?}");
    }
}

async fn survives_interruptions(timers: Timers) {
    let Timers { interval, pending, grace, group_wait, group_interval, downtimes } = timers;
    let mut deployment = Deployment::start(timers).await;
    let is_paged = |_: &[Timestamp]| notified(&deployment.with_grace.1, "firing").len() > LASTING;
    deployment.wait("every page", pending + interval * 3 + group_wait + SLACK, is_paged).await;

    deployment.wait_for_resend().await;
    let ended_at = Instant::now();
    deployment.interrupt(downtimes[0]).await;
    deployment.wait_for_resend().await;
    deployment.interrupt(downtimes[1]).await;
    let pager = &deployment.with_grace.1;
    let limit = interval * 4 + grace + group_interval;
    deployment.wait("a resolve", limit, |_| !notified(pager, "resolved").is_empty()).await;
    assert_eq!(Vec::from_iter(notified(pager, "resolved")), ["Ending"]);
    let resolve = pager.received().into_iter().find(|it| it.body["status"] == "resolved");
    let delay = resolve.expect("a resolve").at.duration_since(ended_at);
    println!("With the grace: no false resolve. Ending was resolved after {delay:?} of {limit:?}.");
    assert!(delay <= limit + SLACK);
    assert!(notified(&deployment.control.1, "resolved").len() > 1, "the downtimes test nothing");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn prometheus_restarts_cause_no_false_resolve() {
    let second = Duration::from_secs(1);
    survives_interruptions(Timers {
        // A push that takes longer than its validity is a resolve, so that must not be too short.
        interval: second * 2,
        pending: second * 2,
        grace: second * 40,
        group_wait: Duration::ZERO,
        group_interval: second,
        downtimes: [Duration::ZERO, second * 10],
    })
    .await;
}

/// Default timers. It takes about 35 minutes.
#[tokio::test]
#[ignore = "long"]
async fn long_prometheus_restarts_cause_no_false_resolve() {
    survives_interruptions(Timers {
        interval: MINUTE,
        pending: MINUTE * 5,
        grace: MINUTE * 15,
        group_wait: MINUTE / 2,
        group_interval: MINUTE * 5,
        downtimes: [MINUTE / 3, MINUTE * 10],
    })
    .await;
}
