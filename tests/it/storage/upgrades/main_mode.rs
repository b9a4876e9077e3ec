//! Data written with `--prometheus.url`. It holds addresses, so these tests listen at the same ones
//! in a network of their own.

use serde_json::{Value, json};

use super::{ALERTMANAGER, Fixture, RECEIVER, notifications, resend, sorted, text};
use crate::backup::protection::heartbeat::Switch;
use crate::harness::{
    Alertmanager, Prometheus, Release, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually,
    in_own_network,
};

const PROMETHEUS: &str = "127.0.0.1:9090";
const STORM_SIZE: usize = 40;

fn config(receiver: &Sink) -> String {
    include_str!("../../../fixtures/releases/alertmanager.yml")
        .replace("routes: []", "routes: [{receiver: database, matchers: [alertname=Moved]}]")
        .replace("RECEIVER", &receiver.address().to_string())
}

async fn start_prometheus(tocsin: &Tocsin) -> Prometheus {
    let static_configs = json!([{ "targets": [ALERTMANAGER, tocsin.address()] }]);
    let config = json!({
        "global": { "evaluation_interval": "1s", "external_labels": { "site": "eu" } },
        "rule_files": ["rules.yml"],
        "alerting": { "alertmanagers": [{ "static_configs": static_configs }] },
    });
    let flags = [
        format!("--web.listen-address={PROMETHEUS}"),
        "--web.external-url=http://prometheus.example:9090".to_owned(),
        "--rules.alert.resend-delay=5s".to_owned(),
    ];
    let rules = "groups: [{name: all, rules: [{alert: Watchdog, expr: vector(1)}, \
                 {alert: Idle, expr: vector(0) > 0, labels: {severity: critical}}]}]";
    Prometheus::start_with("3.", &config.to_string(), rules, &flags).await
}

async fn start_alertmanager(pager: &Sink) -> Alertmanager {
    let flags = [
        format!("--web.listen-address={ALERTMANAGER}"),
        "--cluster.listen-address=127.0.0.1:9094".to_owned(),
        "--cluster.settle-timeout=0s".to_owned(),
    ];
    Alertmanager::start_with(Release::Newest, &config(pager), &flags).await
}

/// tocsin after the upgrade, with the fixture's config. Its deadline is long, so only the stored
/// data can make it page.
struct Upgraded {
    tocsin: Tocsin,
    receiver: Sink,
    switch: Switch,
}

impl Upgraded {
    async fn start(fixture: Fixture, poll_interval: &str) -> Self {
        let receiver = Sink::start_at(RECEIVER.parse().expect("an address")).await;
        let switch = Switch::start().await;
        let what_pages = match fixture.scenario {
            "pagers" | "held" | "missed" => "--delivery.pagers=webhook",
            "failing" | "counters" => "--delivery.pagers=webhook,pagerduty",
            _ => "--delivery.must-page=severity=\"critical\"",
        };
        // Once that fixture's alert has timed out, its renewal is a short firing at a restarted
        // Alertmanager. Late delivery would hold its resolve for 6m.
        let late_max_age = if fixture.scenario == "silent" { "0s" } else { "1d" };
        let builder = TocsinBuilder::new(&config(&receiver))
            .flag(format!("--alertmanager.late-max-age={late_max_age}"))
            .flag(format!("--prometheus.url=http://{PROMETHEUS}"))
            .flag(format!("--prometheus.poll-interval={poll_interval}"))
            .flag(what_pages)
            .flag(format!("--heartbeat.url={}", switch.url("a")))
            .flag("--delivery.confirm-interval=1s")
            .flag("--delivery.fallback-after=1h")
            .flag("--history.retention.time=36500d")
            .flag("--data.retention=36500d");
        fixture.unpack(builder.directory());
        Self { tocsin: builder.start().await, receiver, switch }
    }

    /// What the receiver has got. A stall of 10s times a request out, which alone excuses a repeat.
    fn sent(&self) -> Vec<String> {
        let mut sent = notifications(&self.receiver);
        if self.tocsin.log().contains("no response in time") {
            sent.dedup();
        }
        sent
    }

    /// Waits for the resolve of an alert, which must have the key under which the release paged it.
    async fn wait_for_resolve(&self, name: &str) {
        let keys = std::fs::read(self.tocsin.directory().join("group-keys.json"));
        let keys: Value = serde_json::from_slice(&keys.expect("the group keys")).expect("JSON");
        let resolve = eventually(&format!("the resolve of {name}"), || async {
            self.receiver.bodies().into_iter().find(|body| {
                body["status"] == "resolved" && body["groupLabels"]["alertname"] == name
            })
        })
        .await;
        assert_eq!(text(&resolve["groupKey"]), text(&keys[name]));
    }
}

/// Prometheus stays down, so the Alertmanager is known only from the data.
async fn check_main_scenario(fixture: Fixture) {
    let alertmanager = Sink::start_at(ALERTMANAGER.parse().expect("an address")).await;
    let mut site = Upgraded::start(fixture, "15s").await;
    let storm: Vec<String> = (0..STORM_SIZE).map(|number| format!("Storm{number:02}")).collect();
    let mut names = vec!["Confirmed", "Overdue"];
    names.extend(storm.iter().map(String::as_str));
    resend(&site.tocsin, &names).await;
    eventually("the storm is delivered", || async {
        (site.sent().len() >= STORM_SIZE).then_some(())
    })
    .await;

    let new = json!([{ "labels": { "alertname": "New" } }]);
    assert_eq!(site.tocsin.push(&new).await, Ok(200));
    alertmanager.wait_for_body(|body| body.to_string().contains("\"New\"")).await;

    let resolve =
        |name| json!({ "labels": { "alertname": name, "severity": "critical" }, "endsAt": ago(0) });
    assert_eq!(site.tocsin.push(&json!([resolve("Confirmed"), resolve("Overdue")])).await, Ok(200));
    site.wait_for_resolve("Overdue").await;

    // The receiver `database` has been sent nothing but the release's drill.
    let check = site.tocsin.printed(&["check"]).await;
    // That becomes a warning when the fixture is 30 days old.
    let proofs = [("✓ Backup", "delivered"), ("! Backup", "last delivered")];
    let is_proven = proofs.iter().any(|(link, words)| {
        check.contains(link) && check.contains(&format!("database (webhook) {words}"))
    });
    assert!(is_proven, "{check}");

    assert_eq!(site.tocsin.stop().await, Some(0));
    let mut expected: Vec<String> =
        storm.iter().map(|name| format!("team firing {name}")).collect();
    expected.push("team resolved Overdue".to_owned());
    assert_eq!(site.sent(), expected);
}

#[tokio::test]
#[ignore = "needs root"]
async fn incidents_a_storm_the_alertmanagers_and_the_drill_are_kept() {
    let name = "incidents_a_storm_the_alertmanagers_and_the_drill_are_kept";
    in_own_network(module_path!(), name, async {
        for fixture in Fixture::all("main") {
            check_main_scenario(fixture).await;
        }
    })
    .await;
}

async fn check_silent_scenario(fixture: Fixture) {
    let alertmanager = Sink::start_at(ALERTMANAGER.parse().expect("an address")).await;
    // At the fixture's interval, the stored downtime is enough to renew the alert at once. It would
    // otherwise have timed out a day after the fixture was written.
    let mut site = Upgraded::start(fixture, "300ms").await;
    let mut labels = json!({
        "alertname": "RuleEngineSilent",
        "rule_engine": "http://prometheus.example:9090",
        "severity": "critical",
        "site": "eu",
    });
    // From 0.5.0, the alert names the host that raised it.
    if fixture.release != "f5d07dc7" {
        labels["tocsin_host"] = json!("vm");
    }
    eventually("the alert is renewed, with the release's labels", || async {
        let mut alerts = alertmanager.accepted().into_iter();
        alerts
            .find(|alert| alert["labels"] == labels && text(&alert["endsAt"]) > ago(-3600).as_str())
    })
    .await;

    // The Alertmanager has restarted, so it gets no resolve until Watchdog has been resent.
    let mut prometheus = start_prometheus(&site.tocsin).await;
    site.wait_for_resolve("RuleEngineSilent").await;

    eventually("the Alertmanager gets the resolve", || async {
        alertmanager
            .accepted()
            .into_iter()
            .find(|alert| alert["labels"] == labels && text(&alert["endsAt"]) < ago(-1).as_str())
    })
    .await;
    assert_eq!(site.tocsin.stop().await, Some(0));
    prometheus.kill().await;
    assert_eq!(site.sent(), ["team resolved RuleEngineSilent"]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn rule_engine_silent_is_resolved_when_prometheus_returns() {
    let name = "rule_engine_silent_is_resolved_when_prometheus_returns";
    in_own_network(module_path!(), name, async {
        for fixture in Fixture::all("silent") {
            check_silent_scenario(fixture).await;
        }
    })
    .await;
}

/// Waits until the check has read the Alertmanager's log, and warns of exactly these pagers.
async fn wait_for_warnings(tocsin: &Tocsin, expected: &[&str]) {
    eventually(&format!("the check warns of {expected:?}"), || async {
        let check = tocsin.json("/api/v1/check").await;
        let links = check["links"].as_array()?;
        let findings_of =
            |id: &str| links.iter().find(|link| link["id"] == id)?["findings"].as_array();
        let findings = findings_of("pagers")?;
        let warns_of = |name: &&str| {
            findings
                .iter()
                .any(|it| it["status"] == "warning" && text(&it["message"]).contains(name))
        };
        let pagers = check["pagers"].as_array()?.iter();
        let warned = sorted(pagers.map(|pager| text(&pager["name"])).filter(warns_of));
        let is_read = findings_of("confirmation")?.iter().any(|finding| finding["status"] == "ok");
        (is_read && warned == expected).then_some(())
    })
    .await;
}

/// The Alertmanager is sent nothing for `database` until it is repaired, so only the stored data
/// shows that it has missed a page.
async fn check_pagers_scenario(fixture: Fixture) {
    let pager = Sink::start().await;
    pager.set_reply_at("/team", Reply::Status(403));
    let mut alertmanager = start_alertmanager(&pager).await;
    let mut site = Upgraded::start(fixture, "15s").await;
    resend(&site.tocsin, &["Overdue"]).await;
    wait_for_warnings(&site.tocsin, &["database (webhook)", "team (webhook)"]).await;

    assert_eq!(site.tocsin.push(&json!([{ "labels": { "alertname": "Moved" } }])).await, Ok(200));
    wait_for_warnings(&site.tocsin, &["team (webhook)"]).await;

    let resolve = json!([{ "labels": { "alertname": "Overdue" }, "endsAt": ago(0) }]);
    assert_eq!(site.tocsin.push(&resolve).await, Ok(200));
    site.wait_for_resolve("Overdue").await;
    assert_eq!(site.tocsin.stop().await, Some(0));
    alertmanager.kill().await;
    assert_eq!(site.sent(), ["team resolved Overdue"]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_check_warns_of_a_pager_that_missed_a_page_until_it_delivers() {
    let name = "the_check_warns_of_a_pager_that_missed_a_page_until_it_delivers";
    in_own_network(module_path!(), name, async {
        for fixture in Fixture::all("pagers") {
            check_pagers_scenario(fixture).await;
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_paged_alert_stays_paged_while_its_alertmanager_is_down() {
    in_own_network(
        module_path!(),
        "a_paged_alert_stays_paged_while_its_alertmanager_is_down",
        async {
            for fixture in Fixture::all("pagers") {
                let site = Upgraded::start(fixture, "15s").await;
                eventually("Confirmed is Paged", || async {
                    let answer = site.tocsin.printed(&["explain", "Confirmed"]).await;
                    answer.starts_with("PAGED").then_some(())
                })
                .await;
            }
        },
    )
    .await;
}

/// Prometheus and the Alertmanager stay down, so all of this comes from the stored data.
async fn check_failing_scenario(fixture: Fixture, got_confirmed: &str) {
    let mut site = Upgraded::start(fixture, "15s").await;
    resend(&site.tocsin, &["Overdue"]).await;
    eventually("only database is failing", || async {
        let check = site.tocsin.json("/api/v1/check").await;
        let failing = check["pagers"].as_array()?.iter().filter(|it| !it["missedAt"].is_null());
        failing.map(|pager| text(&pager["name"])).eq(["database (pagerduty)"]).then_some(())
    })
    .await;

    let report: Value = eventually("the history is migrated", || async {
        serde_json::from_str(&site.tocsin.printed(&["report", "--since=36500d", "--json"]).await)
            .ok()
    })
    .await;
    let rows = report["shouldHavePaged"].as_array().expect("rows").iter();
    assert_eq!(
        sorted(rows.map(|row| (text(&row["alertname"]), text(&row["got"])))),
        [
            ("Brief", "no_one"),
            ("Confirmed", got_confirmed),
            ("Moved", "backup"),
            ("Overdue", "backup")
        ]
    );

    let resolve = json!([{ "labels": { "alertname": "Overdue" }, "endsAt": ago(0) }]);
    assert_eq!(site.tocsin.push(&resolve).await, Ok(200));
    site.wait_for_resolve("Overdue").await;
    assert_eq!(site.tocsin.metric("tocsin_storage_unreadable_files", &[]).await, Some(0.0));
    assert_eq!(site.tocsin.stop().await, Some(0));

    // Since 0.9.0 it is firing for Brief. When it resolves depends on the fixture's age.
    let mut sent = site.sent();
    sent.retain(|it| it != "team resolved PagesMissed");
    assert_eq!(sent, ["team resolved Overdue"]);
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_failing_pager_and_its_missed_pages_are_kept() {
    in_own_network(module_path!(), "a_failing_pager_and_its_missed_pages_are_kept", async {
        for (scenario, got_confirmed) in [("failing", "pager"), ("counters", "no_failure_seen")] {
            for fixture in Fixture::all(scenario) {
                check_failing_scenario(fixture, got_confirmed).await;
            }
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn outcomes_and_a_held_alert_are_kept() {
    in_own_network(module_path!(), "outcomes_and_a_held_alert_are_kept", async {
        for fixture in Fixture::all("held") {
            // Its last records are replayed under today's rules, by which the wait was too long.
            // Confirmed follows when a stored timer of about 9s declares the Alertmanager down.
            let is_killed = fixture.ending == "killed";
            let site = Upgraded::start(fixture, "15s").await;
            for (name, outcome) in [
                ("Confirmed", if is_killed { "BACKUP PAGED" } else { "PAGED" }),
                ("Unseen", "UNKNOWN"),
                ("Held", if is_killed { "BACKUP PAGED" } else { "WAITING" }),
                ("Watchdog", "NO PAGE DUE"),
            ] {
                eventually(&format!("{name} is {outcome}"), || async {
                    let answer = site.tocsin.printed(&["explain", name]).await;
                    answer.starts_with(outcome).then_some(())
                })
                .await;
            }
            let answer = site.tocsin.printed(&["explain", "Confirmed"]).await;
            assert!(!is_killed || answer.contains("team (webhook) got it too"), "{answer}");

            let alertmanager = Sink::start_at(ALERTMANAGER.parse().expect("an address")).await;
            alertmanager.wait_for_body(|body| body.to_string().contains("\"Held\"")).await;
            let expected: &[&str] =
                if is_killed { &["team firing Confirmed", "team firing Held"] } else { &[] };
            assert_eq!(site.sent(), expected);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_heartbeat_continues_and_no_old_event_pages() {
    in_own_network(module_path!(), "the_heartbeat_continues_and_no_old_event_pages", async {
        for fixture in Fixture::all("missed") {
            let pager = Sink::start().await;
            let mut alertmanager = start_alertmanager(&pager).await;
            let mut site = Upgraded::start(fixture, "1s").await;
            let mut prometheus = start_prometheus(&site.tocsin).await;
            site.switch.wait_for_beat().await;
            pager.wait_for_body(|body| body["groupLabels"]["alertname"] == "Watchdog").await;

            assert_eq!(site.tocsin.stop().await, Some(0));
            prometheus.kill().await;
            alertmanager.kill().await;
            let sent = [notifications(&pager), notifications(&site.receiver)].concat();
            for old in ["Queued", "Resolved", "Resolving", "Succeeded", "Told"] {
                assert!(!sent.contains(&format!("team firing {old}")), "{sent:?}");
            }
        }
    })
    .await;
}
