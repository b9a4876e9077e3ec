//! Setups in which every link works, and a page would still be lost or late.

use std::time::Duration;

use super::heartbeat::Switch;
use super::{paging, start_listed, start_prometheus};
use crate::harness::{
    BACKUP_TIMERS, Release, Reply, Sink, Site, Tocsin, backup, eventually, pages, prove, silence,
    wait_for_check, wait_for_finding, wait_for_pages,
};

const PAGERS: &str = "--delivery.pagers=webhook";
const MUST_PAGE: &str = "--delivery.must-page=severity=critical";
/// Four of the tests' poll intervals.
const HEARTBEAT_PERIOD: Duration = Duration::from_secs(2);

fn prompt_backup(sink: &Sink) -> String {
    backup(sink, BACKUP_TIMERS)
}

fn critical_only(sink: &Sink) -> String {
    paging(sink, "/fallback")
}

/// `Always` fires and does not page. The other rules are `(name, severity, is_firing)`.
pub(super) fn rules(rules: &[(&str, &str, bool)]) -> String {
    let rules =
        [("Always", "info", true)].iter().chain(rules).map(|(name, severity, is_firing)| {
            let value = u8::from(*is_firing);
            format!(
                "{{alert: {name}, expr: 'vector({value}) > 0', labels: {{severity: '{severity}'}}}}"
            )
        });
    format!("groups: [{{name: all, rules: [{}]}}]", rules.collect::<Vec<_>>().join(", "))
}

fn disk_full(is_firing: bool) -> String {
    rules(&[("DiskFull", "critical", is_firing)])
}

/// Alertmanager pages for critical alerts, after this `edit` of its configuration.
async fn start(release: Release, edit: impl Fn(String) -> String, rules: &str) -> Site {
    let mut site = Site::new().await;
    site.add_alertmanager(release, &edit(paging(&site.sink, "/alertmanager")), &[]).await;
    start_prometheus(&mut site, "3.", "", rules).await;
    site
}

/// The guide's recipe, after its drill.
pub(super) async fn recipe(flags: &[&str]) -> Site {
    let mut site = start(Release::Newest, |config| config, &disk_full(false)).await;
    start_listed(&mut site, prompt_backup, &[&[PAGERS], flags].concat()).await;
    prove(&site.tocsin).await;
    site
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_readme_setup_has_no_warning_and_remembers_a_missed_page() {
    let mut site = recipe(&[]).await;
    wait_for_check(&site.tocsin, 0, &["✓ Pagers", "no page seen yet from pager (webhook)"]).await;
    site.prometheus.set_rules(&disk_full(true)).await;
    wait_for_pages(&site.sink, "/alertmanager", &["+DiskFull"]).await;
    let pager = async |tocsin: &Tocsin| tocsin.json("/api/v1/check").await["pagers"][0].clone();
    eventually("the page", || async { pager(&site.tocsin).await["lastPageAt"].as_str().map(drop) })
        .await;
    let printed = wait_for_check(&site.tocsin, 0, &["✓ Coverage       1 of 2 rules page\n"]).await;
    let links: Vec<&str> = printed.lines().skip(2).collect();
    assert!(links.len() == 7 && links.iter().all(|line| line.starts_with('✓')), "{printed}");
    let verdict = site.tocsin.json("/api/v1/check").await;
    assert_eq!(verdict["lastPage"]["name"], "pager (webhook)");
    assert_eq!(verdict["path"]["direct"], true);
    assert_eq!(verdict["lastPage"]["by"], "alertmanager");
    assert_eq!(site.tocsin.metric("tocsin_protected", &["expected=\"true\""]).await, Some(1.0));

    site.sink.set_reply_at("/alertmanager", Reply::Status(403));
    site.prometheus.set_rules(&rules(&[("Missed", "critical", true)])).await;
    wait_for_check(&site.tocsin, 0, &["not notified pager (webhook)", "so tocsin paged backup."])
        .await;
    site.prometheus.set_rules(&rules(&[("Missed", "critical", false)])).await;
    let missed = "✗ Pagers         pager (webhook) is failing";
    let lines = ["PROTECTED  If Alertmanager does not page", missed];
    wait_for_check(&site.tocsin, 0, &lines).await;
    site.tocsin.stop().await;
    site.tocsin.start().await;
    wait_for_check(&site.tocsin, 0, &lines).await;
    assert!(pager(&site.tocsin).await["missedAt"].is_string());

    site.sink.set_reply_at("/alertmanager", Reply::Ok);
    site.prometheus.set_rules(&rules(&[("Repaired", "critical", true)])).await;
    wait_for_check(&site.tocsin, 0, &["✓ Pagers", "✓ Confirmation"]).await;

    // The second version differs from the first only in its template.
    for (template, line, at_risk) in [
        ("$value", "! Coverage       DiskFull has $value in the label free.", 1.0),
        ("$labels.free", "✓ Coverage", 0.0),
    ] {
        let labels = format!("'critical', free: '{{{{ {template} }}}}'");
        site.prometheus.set_rules(&disk_full(false).replace("'critical'", &labels)).await;
        wait_for_check(&site.tocsin, 0, &[line]).await;
        assert_eq!(site.tocsin.metric("tocsin_pages_at_risk", &["no_backup"]).await, Some(at_risk));
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_rule_that_pages_and_that_the_backup_ignores_is_named() {
    let edit = |config: String| config.replace("=\"critical\"", "=~\"critical|page\"");
    let all = [("DiskFull", "critical", false), ("Load", "page", false), ("Memory", "page", false)];
    let mut site = start(Release::Newest, edit, &rules(&all)).await;
    start_listed(&mut site, critical_only, &[MUST_PAGE, PAGERS]).await;
    let cause = "✗ Coverage       Alertmanager pages for Load, Memory, but no route leads";
    wait_for_check(&site.tocsin, 1, &[cause, "--delivery.pagers"]).await;

    let opt_out = "receiver: pager}, {matchers: [severity=page], receiver: none}";
    site.tocsin.set_config(&critical_only(&site.sink).replace("receiver: pager}", opt_out));
    assert_eq!(site.tocsin.reload().await.0, 200);
    prove(&site.tocsin).await;
    wait_for_check(&site.tocsin, 0, &["✓ Coverage       1 of 4 rules page\n"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn must_page_rules_that_alertmanager_discards_fail_the_check() {
    // Only tocsin's own rules reach a pager, and they are no evidence.
    let discard = "[{matchers: [alertname=TocsinDown], receiver: pager}, \
                   {matchers: [severity=critical], receiver: none}, ";
    let edit = |config: String| config.replace("routes: [", &format!("routes: {discard}"));
    let all = [("KubeAPIDown", "critical", false), ("TocsinDown", "critical", false)];
    let mut site = start(Release::Newest, edit, &rules(&all)).await;
    start_listed(&mut site, prompt_backup, &[PAGERS, MUST_PAGE]).await;
    let cause = "KubeAPIDown must page, but reaches no pager. The routes lead only to none";
    wait_for_check(&site.tocsin, 1, &["✗ Coverage       no must-page rule reaches a pager", cause])
        .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_rejected_page_fails_the_check_and_stops_the_heartbeat_until_the_backup_delivers() {
    let switch = Switch::start().await;
    let mut site = recipe(&[&format!("--heartbeat.url={}", switch.url("a"))]).await;
    switch.wait_for_beat().await;
    // The check must remember the rejection even when nothing is retried.
    let id = silence(&site.apis()[0], "PagesMissed", false).await;
    eventually("the silence is copied", || async {
        site.tocsin.get("/api/v2/silences").await.filter(|all| all.contains(&id))
    })
    .await;

    site.sink.set_reply(Reply::Status(401));
    site.prometheus.set_rules(&disk_full(true)).await;
    wait_for_check(&site.tocsin, 1, &["✗ Backup", "The backup's page failed too."]).await;
    site.prometheus.set_rules(&disk_full(false)).await;
    eventually("its resolve", || async {
        (!site.tocsin.firing("alertname").await.contains(&"DiskFull".to_owned())).then_some(())
    })
    .await;
    site.tocsin.stop().await;
    site.tocsin.start().await;
    let cause = "✗ Backup         backup (webhook) rejected its last request";
    wait_for_check(&site.tocsin, 1, &[cause, "401", "✓ Prometheus     ready"]).await;
    wait_for_finding(&site.tocsin, "logs are readable").await;
    switch.assert_stopped(HEARTBEAT_PERIOD).await;

    // No one has been told of the miss, so the pager must deliver too.
    site.sink.set_reply(Reply::Ok);
    site.prometheus.set_rules(&rules(&[("Repaired", "critical", true)])).await;
    prove(&site.tocsin).await;
    switch.wait_for_beat().await;
    site.tocsin.kill().await;
    switch.assert_stopped(HEARTBEAT_PERIOD).await;
    site.tocsin.start().await;
    switch.wait_for_beat().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn leaving_prometheus_s_list_raises_protection_lost_and_pages_no_one() {
    let switch = Switch::start().await;
    let heartbeat = format!("--heartbeat.url={}", switch.url("a"));
    let mut site = recipe(&[&heartbeat, "--prometheus.poll-interval=200ms"]).await;
    site.list(&[site.alertmanagers[0].address()]);
    wait_for_check(&site.tocsin, 1, &["is not among its Alertmanagers"]).await;
    switch.assert_stopped(HEARTBEAT_PERIOD / 2).await;
    let lost = async || {
        let mut alerts = site.alertmanagers[0].alerts().await.into_iter();
        alerts.find(|alert| alert["labels"]["alertname"] == "ProtectionLost")
    };
    let alert = eventually("ProtectionLost", &lost).await;
    let labels = &alert["labels"];
    assert_eq!(
        (labels["severity"].as_str(), labels["site"].as_str()),
        (Some("warning"), Some("eu"))
    );
    let summary = alert["annotations"]["summary"].as_str().expect("a summary");
    assert!(summary.starts_with("NOT PROTECTED  Prometheus: "), "{summary}");
    assert!(alert["annotations"].to_string().contains("to the pager or to the backup"), "{alert}");

    site.tocsin.stop().await;
    site.tocsin.start().await;
    site.list_all();
    switch.wait_for_beat().await;
    eventually("its resolve", || async { lost().await.is_none().then_some(()) }).await;
    assert_eq!([pages(&site.sink, "/fallback"), pages(&site.sink, "/alertmanager")], [[""; 0]; 2]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_time_interval_on_a_pager_s_route_needs_alertmanager_0_28() {
    let edit = |config: String| {
        config.replace("receiver: pager}", "receiver: pager, mute_time_intervals: [past]}")
            + "time_intervals: [{name: past, time_intervals: [{years: ['2001']}]}]\n"
    };
    let mut site = start(Release::Oldest, edit, &disk_full(false)).await;
    start_listed(&mut site, prompt_backup, &[PAGERS]).await;
    let lines = ["✗ Confirmation", "route {severity=\"critical\"}", "Upgrade Alertmanager to 0.28"];
    wait_for_check(&site.tocsin, 1, &lines).await;

    let mut site = start(Release::Newest, edit, &disk_full(false)).await;
    start_listed(&mut site, prompt_backup, &[PAGERS]).await;
    wait_for_check(&site.tocsin, 1, &["✓ Confirmation"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_long_deadline_and_a_templated_severity_are_warnings() {
    let edit = |config: String| {
        config.replace("receiver: pager}", "receiver: pager, group_interval: 24h}")
    };
    let severity = "{{ if gt $value 90.0 }}critical{{ else }}warning{{ end }}";
    let mut site = start(Release::Newest, edit, &rules(&[("DiskFull", severity, false)])).await;
    start_listed(&mut site, critical_only, &[MUST_PAGE, PAGERS]).await;
    prove(&site.tocsin).await;
    let lines = [
        "! Confirmation   a page to the backup would wait 1d8s for Alertmanager's route {severity=\"critical\"}",
        "! Coverage       no rule is known to page; these may page: DiskFull (its severity is a template)",
    ];
    let printed = wait_for_check(&site.tocsin, 0, &lines).await;
    assert!(!printed.contains("--delivery.must-page"), "{printed}");
    wait_for_finding(&site.tocsin, "1 of 2 rules may page").await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_rule_that_pages_and_cannot_be_evaluated_is_named() {
    let site = recipe(&[]).await;
    // The rule's own label makes the two series equal.
    let twice = r#"label_replace(vector(1), "severity", "a", "", "") or label_replace(vector(1), "severity", "b", "", "")"#;
    let broken = |others: &[_]| {
        rules(&[&[("Broken", "critical", false)], others].concat()).replacen(
            "vector(0) > 0",
            twice,
            1,
        )
    };
    let error =
        "Broken cannot fire. Prometheus reports: vector contains metrics with the same labelset";
    site.prometheus.set_rules(&broken(&[("DiskFull", "critical", false)])).await;
    wait_for_check(&site.tocsin, 0, &["! Coverage", error]).await;
    assert_eq!(site.tocsin.metric("tocsin_pages_at_risk", &["failing_rule"]).await, Some(1.0));
    site.prometheus.set_rules(&broken(&[])).await;
    wait_for_check(
        &site.tocsin,
        1,
        &["✗ Coverage       Prometheus cannot evaluate any rule", error],
    )
    .await;
}
