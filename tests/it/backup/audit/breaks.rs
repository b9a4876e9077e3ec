//! Breaks one link of a healthy setup at a time, with real programs. The alert then reaches no one,
//! and both the audit and the check must name the cause.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Printed, audit, run};
use crate::harness::{
    BACKUP_TIMERS, DEADLINE, MockServer, NO_CLUSTERING, Release, Reply, Site, ago, backup,
    free_addr, pages, prove, wait_for_pages,
};

/// The rules, `prometheus.yml` and `alertmanager.yml`. The label `team` comes from the series.
const HEALTHY: &str = r#"groups: [{name: all, rules: [
  {alert: Watchdog, expr: vector(1)},
  {alert: SiteDown, expr: vector(0) > 0, labels: {severity: page}},
  {alert: DiskFull, expr: 'label_replace(vector(VALUE) > 0, "team", "web", "", "")', labels: {severity: critical}}]}]
---
global: {evaluation_interval: 1s}
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: ['ALERTMANAGER']}]}, {static_configs: [{targets: ['TOCSIN']}]}]}
---
route: {receiver: nobody, group_by: [alertname], group_wait: 0s, group_interval: 1s, routes: [
  {matchers: [severity=critical], receiver: oncall}, {matchers: [severity=page], receiver: oncall}]}
receivers: [{name: nobody}, {name: oncall, webhook_configs: [{url: 'http://SINK/pager'}]}]
"#;

/// Replacements in the files.
type Edits = &'static [(&'static str, &'static str)];
/// With the cause that both commands print. `…` is any text.
type Break = (Edits, &'static str);

const EMPTY_ROOT: Break = (
    &[("[severity=critical]", "[severity=critical, team=db]")],
    "DiskFull is firing, and reaches no one. team=\"web\" matches no route",
);
const BREAKS: [Break; 12] = [
    (&[("[rules.yml]", "['*.yaml']")], "Prometheus has no alerting rules"),
    (&[("label_replace", "label_replce")], "Prometheus's last reload failed"),
    (
        &[("expr: 'label", r#"expr: 'label_replace(vector(1), "te-am", "", "", "(") or label"#)],
        "DiskFull cannot fire. Prometheus reports:",
    ),
    (
        &[("severity: critical", "severity: Critical")],
        "DiskFull reaches no one. severity=\"Critical\"",
    ),
    (
        &[(
            "alerting: {",
            "alerting: {alert_relabel_configs: [{action: labeldrop, regex: severity}], ",
        )],
        "DiskFull is firing, and reaches no one",
    ),
    (&[("'ALERTMANAGER'", ""), ("'TOCSIN'", "")], "Prometheus has no Alertmanagers"),
    (&[("'ALERTMANAGER'", "")], "Prometheus has no Alertmanagers"),
    (&[("ALERTMANAGER", "REDIRECT")], "and a push that follows a 301 loses its alerts"),
    EMPTY_ROOT,
    (
        &[(
            "receivers: ",
            "inhibit_rules: [{source_matchers: [alertname=Watchdog], \
             target_matchers: [severity=critical], equal: [host]}]\nreceivers: ",
        )],
        "DiskFull is inhibited by Watchdog",
    ),
    (
        &[
            ("severity: critical", "severity: high"),
            ("critical], receiver: oncall", "high], receiver: on-call"),
        ],
        "Alertmanager's last reload failed",
    ),
    (&[("/pager", "/revoked")], "webhook… fail"),
];
/// The check states an outage once, with tocsin's own error. The audit sees only Prometheus's.
const OUTAGES: [(Edits, &str); 2] = [
    (&[("ALERTMANAGER", "CLOSED")], "accepts no alerts: connection refused"),
    (&[("['ALERTMANAGER']}]", "['ALERTMANAGER']}], path_prefix: /wrong")], "accepts no alerts…404"),
];

async fn start(version: &str, is_clustered: bool) -> Site {
    let mut site = Site::new().await;
    site.sink.set_reply_at("/revoked", Reply::Status(403));
    let empty = "{route: {receiver: a}, receivers: [{name: a}]}";
    let clustering = if is_clustered { &[][..] } else { &[NO_CLUSTERING] };
    site.add_alertmanager(Release::Newest, empty, clustering).await;
    let flags = ["--rules.alert.resend-delay=1s", "--alertmanager.notification-queue-capacity=5"];
    site.prometheus.launch(version, "{}", "{}", &flags).await;
    site.start_sidecar(&backup(&site.sink, BACKUP_TIMERS), &["--delivery.pagers=webhook"]).await;
    load(&site, HEALTHY, false).await;
    // Prometheus has not discovered its Alertmanagers yet.
    audit(&site.prometheus.api().address(), &[]).await.assert(0, &[]);
    prove(&site.tocsin).await;
    wait_for_both(&site, "no warning", |it| it.problems().is_empty() && !it.text.contains("\n? "))
        .await;
    site
}

/// A reload may fail.
async fn load(site: &Site, files: &str, is_firing: bool) {
    let files = files
        .replace("VALUE", if is_firing { "1" } else { "0" })
        .replace("ALERTMANAGER", &site.alertmanagers[0].address())
        .replace("TOCSIN", &site.tocsin.address())
        .replace("CLOSED", &free_addr().to_string())
        .replace("SINK", &site.sink.address().to_string());
    let files = Vec::from_iter(files.split("---\n"));
    site.prometheus.write_rules(files[0]);
    site.prometheus.write_config(files[1]);
    site.alertmanagers[0].set_config(files[2]);
    site.alertmanagers[0].api().reload().await;
    site.prometheus.api().reload().await;
}

/// The arguments of the check and of the audit.
fn commands(site: &Site) -> [Vec<String>; 2] {
    let [url, timeout] = site.tocsin.connection_flags();
    let prometheus = format!("--prometheus.url={}", site.prometheus.api().url(""));
    [vec!["check".to_owned(), url, timeout], vec!["audit".to_owned(), prometheus]]
}

async fn wait_for_output(command: &[String], what: &str, is_wanted: impl Fn(&Printed) -> bool) {
    let command = Vec::from_iter(command.iter().map(String::as_str));
    let deadline = Instant::now() + DEADLINE;
    loop {
        let printed = run(&command).await;
        if is_wanted(&printed) {
            break;
        }
        assert!(Instant::now() < deadline, "wanted {what:?}:\n{}", printed.text);
        sleep(Duration::from_secs(1)).await;
    }
}

async fn wait_for_both(site: &Site, what: &str, is_wanted: impl Fn(&Printed) -> bool) {
    for command in commands(site) {
        wait_for_output(&command, what, &is_wanted).await;
    }
}

async fn wait_for_causes(site: &Site, causes: [&str; 2]) {
    for (command, cause) in commands(site).iter().zip(causes) {
        let is_named = |line: &str| cause.split('…').all(|part| line.contains(part));
        wait_for_output(command, cause, |it| it.text.lines().any(is_named)).await;
    }
}

async fn assert_named(site: &Site, (edits, cause): Break) {
    assert_causes(site, edits, [cause; 2]).await;
}

async fn assert_causes(site: &Site, edits: Edits, causes: [&str; 2]) {
    let files = edits.iter().fold(HEALTHY.to_owned(), |files, (old, new)| files.replace(old, new));
    let target = site.alertmanagers[0].address();
    let redirect = MockServer::start(move |request| {
        (301, vec![("location", format!("http://{target}{}", request.uri))], String::new())
    })
    .await;
    let files = files.replace("REDIRECT", &redirect.address());
    if edits.iter().any(|(old, _)| old.contains("ALERTMANAGER")) {
        // tocsin would still forward a new alert to the Alertmanager of the old list.
        load(site, &files, false).await;
        wait_for_causes(site, causes).await;
    }
    if files.contains("inhibit_rules") {
        // The rule's alert lasts 4s, so it can time out on a slow machine, and `DiskFull` can overtake it.
        let labels = json!({ "alertname": "Watchdog", "from": "test" });
        let lasting = json!([{ "labels": labels, "endsAt": ago(-3600) }]);
        assert_eq!(site.alertmanagers[0].api().push(&lasting).await, Ok(200));
    }
    load(site, &files, true).await;
    wait_for_causes(site, causes).await;
    assert!(!pages(&site.sink, "/pager").contains(&"+DiskFull".to_owned()), "{causes:?}");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alert_that_falls_to_the_empty_root_is_named_until_its_route_is_repaired() {
    let site = start("3.", false).await;
    let risk = async || site.tocsin.metric("tocsin_pages_at_risk", &["no_receiver"]).await;
    assert_named(&site, EMPTY_ROOT).await;
    assert_eq!(risk().await, Some(1.0));
    load(&site, HEALTHY, true).await;
    wait_for_pages(&site.sink, "/pager", &["+DiskFull"]).await;
    wait_for_both(&site, "no warning", |it| it.problems().is_empty()).await;
    assert_eq!(risk().await, Some(0.0));
}

#[tokio::test]
#[ignore = "long"]
async fn long_both_commands_name_each_break() {
    let break_each = async |version, is_clustered| {
        for one in BREAKS {
            assert_named(&start(version, is_clustered).await, one).await;
        }
        for (edits, error) in OUTAGES {
            let site = start(version, is_clustered).await;
            assert_causes(&site, edits, [error, "Prometheus's pushes to"]).await;
        }
    };
    tokio::join!(break_each("3.", false), break_each("2.", true));
}

#[tokio::test]
#[ignore = "long"]
async fn long_both_commands_name_a_silence_of_every_page_and_a_full_queue() {
    let site = start("3.", false).await;
    let silence = json!({
        "matchers": [{ "name": "alertname", "value": ".+", "isRegex": true }],
        "startsAt": ago(0), "endsAt": ago(-30 * 86_400), "createdBy": "a", "comment": "upgrade",
    });
    let request = site.alertmanagers[0].api().request(reqwest::Method::POST, "/api/v2/silences");
    assert_eq!(request.json(&silence).send().await.expect("a response").status(), 200);
    assert_named(&site, (&[], "DiskFull, SiteDown are silenced until")).await;

    let hosts = (0..8).map(|n| format!(r#"label_replace(vector(1), "host", "{n}", "", "")"#));
    let storm = format!("'{}'", Vec::from_iter(hosts).join(" or "));
    load(&site, &HEALTHY.replace("vector(0) > 0", &storm), false).await;
    let cause = "Prometheus has dropped alerts, because its queue holds only 5";
    wait_for_both(&site, cause, |it| it.text.contains(cause)).await;
    assert_eq!(site.tocsin.metric("tocsin_pages_at_risk", &["dropped_alerts"]).await, Some(1.0));
}

#[tokio::test]
#[ignore = "long"]
async fn long_the_backup_hears_of_routes_that_are_reset_and_of_their_repair() {
    let site = start("3.", false).await;
    let (prometheus, _) = HEALTHY.split_once("route:").expect("the routes");
    let reset = "route: {receiver: nobody, group_wait: 0s, group_interval: 1s}\nreceivers: [{name: nobody}]";
    load(&site, &format!("{prometheus}{reset}"), false).await;
    site.tocsin.wait_for_log(&["to no pager"]).await;
    wait_for_pages(&site.sink, "/fallback", &["+ProtectionLost"]).await;
    load(&site, HEALTHY, false).await;
    wait_for_pages(&site.sink, "/fallback", &["+ProtectionLost", "-ProtectionLost"]).await;
}
