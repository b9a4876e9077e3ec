//! What does and what does not raise `RuleEngineSilent`.

use super::{
    DISK_FULL, IDLE, NOISY, RESEND_DELAY, SILENT_AFTER, assert_never_silent, config, entries,
    entry, new_site, poll, rules, silent_alert, start, start_prometheus, wait_for_resend,
};
use crate::backup::protection::heartbeat::Switch;
use crate::harness::{
    Proxy, ProxyMode, Site, eventually, pages, prove, shell, wait_for_check, wait_for_pages,
};

const FIRED: &[&str] = &["+RuleEngineSilent"];
const RESOLVED: &[&str] = &["+RuleEngineSilent", "-RuleEngineSilent"];

fn assert_summary(site: &Site, end: &str) {
    let alert = silent_alert(site);
    let summary = alert["annotations"]["summary"].as_str().expect("a summary");
    assert!(summary.ends_with(end), "{alert}");
}

/// tocsin polls Prometheus through the proxy.
async fn start_behind_proxy(rules: &[&str]) -> (Site, Proxy) {
    let mut site = new_site().await;
    let config = config(&entries(&site), "");
    start_prometheus(&mut site, "3.", &config, rules).await;
    let proxy = Proxy::to(site.prometheus.api().address()).await;
    poll(&mut site, &[&format!("--prometheus.url=http://{}", proxy.address())]).await;
    wait_for_check(&site.tocsin, 1, &["✓ Alertmanagers"]).await;
    (site, proxy)
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn no_rule_needs_to_fire_and_removing_the_last_one_pages_no_one() {
    let site = start(&[IDLE], &[]).await;
    prove(&site.tocsin).await;
    wait_for_check(&site.tocsin, 0, &["✓ Prometheus", "has had no alert to push"]).await;
    site.prometheus.set_rules(&rules(&[IDLE, NOISY])).await;
    wait_for_resend(&site).await;
    site.prometheus.set_rules(&rules(&[IDLE])).await;
    assert_never_silent(&site).await;
    wait_for_check(&site.tocsin, 0, &["✓ Prometheus     ready"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn removing_tocsin_from_the_list_pages_no_one_and_removing_the_list_does() {
    let site = start(&[IDLE, NOISY], &[]).await;
    wait_for_resend(&site).await;
    wait_for_check(&site.tocsin, 1, &["✓ Prometheus     ready", "✓ Alertmanagers"]).await;
    site.prometheus.set_config(&config(&entries(&site)[..1], "")).await;
    wait_for_check(&site.tocsin, 1, &["✗ Prometheus", "is not among its Alertmanagers"]).await;
    assert_never_silent(&site).await;

    site.prometheus.set_config("rule_files: [rules.yml]").await;
    wait_for_pages(&site.sink, "/fallback", FIRED).await;
    assert_summary(&site, "has no Alertmanagers");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_firing_rule_that_starts_to_fail_pages_no_one() {
    let site = start(&[IDLE, NOISY], &[]).await;
    wait_for_resend(&site).await;
    // Both series get the same labels from the rule.
    let twice = r#"'vector(1) or label_replace(vector(1), "severity", "a", "", "")'"#;
    site.prometheus.set_rules(&rules(&[IDLE, &NOISY.replace("vector(1)", twice)])).await;
    assert_never_silent(&site).await;
    let listed = site.prometheus.api().json("/api/v1/rules").await;
    let rule = &listed["data"]["groups"][0]["rules"][1];
    assert!(rule["state"] == "firing" && rule["health"] == "err", "{rule}");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_new_password_pages_no_one_and_a_proxys_404_does() {
    let (mut site, proxy) = start_behind_proxy(&[IDLE]).await;
    proxy.set_mode(ProxyMode::Status(401));
    let advice = "Pass its credentials or its CA with --prometheus.http.config.file";
    wait_for_check(&site.tocsin, 1, &["✗ Prometheus", "401", advice]).await;
    assert_never_silent(&site).await;

    site.prometheus.kill().await;
    proxy.set_mode(ProxyMode::Status(404));
    wait_for_pages(&site.sink, "/alertmanager", FIRED).await;
    assert_summary(&site, "is down");
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("a host name");
    assert_eq!(silent_alert(&site)["labels"]["tocsin_host"], host.trim());
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_401_pages_once_when_the_alerts_time_out() {
    let (mut site, proxy) = start_behind_proxy(&[IDLE, NOISY]).await;
    wait_for_resend(&site).await;
    proxy.set_mode(ProxyMode::Status(401));
    site.prometheus.kill().await;
    wait_for_pages(&site.sink, "/alertmanager", FIRED).await;
    // The timeout rule would have been first.
    assert_summary(&site, "is down");
    assert_eq!(site.tocsin.firing("alertname").await, ["RuleEngineSilent"]);
    assert_eq!(site.tocsin.metric("tocsin_rule_engine_silent_alerts", &[]).await, Some(1.0));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_external_url_without_a_host_is_protected_until_the_pushes_stop() {
    let mut site = new_site().await;
    let network = Proxy::to(site.tocsin.address()).await;
    let entries = [entry(&site.alertmanagers[0].address(), ""), entry(&network.address(), "")];
    let flags = [RESEND_DELAY, "--web.external-url=/prometheus/", "--web.route-prefix=/"];
    site.prometheus.launch("3.", &config(&entries, ""), &rules(&[IDLE, NOISY]), &flags).await;
    poll(&mut site, &[]).await;
    prove(&site.tocsin).await;
    wait_for_check(&site.tocsin, 0, &["✓ Prometheus     ready, and last pushed"]).await;

    network.set_mode(ProxyMode::Status(502));
    wait_for_pages(&site.sink, "/alertmanager", FIRED).await;
    assert_summary(&site, "has stopped sending alerts");
    wait_for_check(&site.tocsin, 1, &["Noisy is firing, but no push arrives"]).await;
    network.set_mode(ProxyMode::Pass);
    wait_for_pages(&site.sink, "/alertmanager", RESOLVED).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_prometheus_that_stores_no_samples_pages_also_across_a_restart() {
    let mut site = new_site().await;
    let scraping = format!(
        "{}scrape_configs: [{{job_name: a, static_configs: [{{targets: ['{}']}}]}}]",
        config(&entries(&site), ""),
        site.alertmanagers[0].address()
    );
    start_prometheus(&mut site, "3.", &scraping, &[IDLE]).await;
    let switch = Switch::start().await;
    poll(&mut site, &[&format!("--heartbeat.url={}", switch.url("a"))]).await;
    prove(&site.tocsin).await;
    switch.wait_for_beat().await;

    // Every write beyond a file's first byte fails, as on a disk that is read-only.
    shell(&format!("prlimit --pid {} --fsize=1:", site.prometheus.id())).await;
    wait_for_check(&site.tocsin, 1, &["✗ Prometheus     it stores no samples"]).await;
    switch.assert_stopped(SILENT_AFTER / 12).await;
    wait_for_pages(&site.sink, "/alertmanager", FIRED).await;
    assert_summary(&site, "stores no samples");
    site.tocsin.stop().await;
    site.tocsin.start().await;
    tokio::time::sleep(SILENT_AFTER / 4).await;
    assert_eq!(pages(&site.sink, "/alertmanager"), FIRED);

    shell(&format!("prlimit --pid {} --fsize=unlimited:", site.prometheus.id())).await;
    wait_for_pages(&site.sink, "/alertmanager", RESOLVED).await;
    wait_for_check(&site.tocsin, 0, &[]).await;
    switch.wait_for_beat().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_incident_of_a_removed_rule_ends_without_another_push() {
    let mut site = start(&[IDLE], &["--delivery.fallback-after=2s"]).await;
    wait_for_check(&site.tocsin, 1, &["✓ Alertmanagers"]).await;
    site.alertmanagers[0].kill().await;
    site.prometheus.set_rules(&rules(&[IDLE, DISK_FULL])).await;
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    site.prometheus.set_rules(&rules(&[IDLE])).await;
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull", "-DiskFull"]).await;
}

/// The rule still fires for another disk, so only the pushes show that the first alert has ended.
#[tokio::test]
#[ignore = "needs real peers"]
async fn an_incident_ends_after_prometheus_returns_under_another_name() {
    let mut site = start(&[IDLE], &["--delivery.fallback-after=2s"]).await;
    wait_for_check(&site.tocsin, 1, &["✓ Alertmanagers"]).await;
    site.alertmanagers[0].kill().await;
    site.prometheus.set_rules(&rules(&[DISK_FULL])).await;
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;

    site.prometheus.kill().await;
    let config = config(&entries(&site), "");
    let rules = rules(&[&DISK_FULL.replace("critical", "critical, disk: other")]);
    let flags = [RESEND_DELAY, "--web.external-url=http://recreated:9090"];
    site.prometheus.launch("3.", &config, &rules, &flags).await;

    eventually("the first alert is resolved", || async {
        let bodies = site.sink.bodies();
        let mut alerts = bodies.iter().filter_map(|body| body["alerts"].as_array()).flatten();
        let labels = serde_json::json!({ "alertname": "DiskFull", "severity": "critical" });
        alerts.any(|alert| alert["status"] == "resolved" && alert["labels"] == labels).then_some(())
    })
    .await;
}
