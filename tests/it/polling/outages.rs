//! What does and what does not raise `RuleEngineSilent`.

use super::relay::Relay;
use super::{DISK_FULL, IDLE, NOISY, SILENT_AFTER, Site, config, entry, rules, start_prometheus};
use crate::harness::{Prometheus, shell};
use crate::protection::heartbeat::Switch;
use crate::protection::{pages, prove, wait_for_check, wait_for_pages};

const FIRED: &[&str] = &["+RuleEngineSilent"];
const RESOLVED: &[&str] = &["+RuleEngineSilent", "-RuleEngineSilent"];

fn assert_summary(site: &Site, end: &str) {
    let alert = site.silent_alert();
    let summary = alert["annotations"]["summary"].as_str().expect("a summary");
    assert!(summary.ends_with(end), "{alert}");
}

/// tocsin polls Prometheus through the relay.
async fn start_behind_proxy(rules: &[&str]) -> (Site, Prometheus, Relay) {
    let mut site = Site::new().await;
    let prometheus = start_prometheus("3.", &config(&site.entries(), ""), rules, &[]).await;
    let proxy = Relay::start(prometheus.api().address()).await;
    site.poll(&proxy.address, &[]).await;
    wait_for_check(&site.tocsin, 1, &["✓ Alertmanagers"]).await;
    (site, prometheus, proxy)
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn no_rule_needs_to_fire_and_removing_the_last_one_pages_no_one() {
    let (site, prometheus) = Site::start(&[IDLE]).await;
    prove(&site.tocsin).await;
    wait_for_check(&site.tocsin, 0, &["! Prometheus", "has had no alert to push"]).await;
    prometheus.set_rules(&rules(&[IDLE, NOISY])).await;
    site.wait_for_resend().await;
    prometheus.set_rules(&rules(&[IDLE])).await;
    site.assert_never_silent().await;
    wait_for_check(&site.tocsin, 0, &["✓ Prometheus"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn removing_tocsin_from_the_list_pages_no_one_and_removing_the_list_does() {
    let (site, prometheus) = Site::start(&[IDLE, NOISY]).await;
    site.wait_for_resend().await;
    wait_for_check(&site.tocsin, 1, &["✓ Prometheus", "✓ Alertmanagers"]).await;
    prometheus.set_config(&config(&site.entries()[..1], "")).await;
    wait_for_check(&site.tocsin, 1, &["✗ Prometheus", "is not among its Alertmanagers"]).await;
    site.assert_never_silent().await;

    prometheus.set_config("rule_files: [rules.yml]").await;
    wait_for_pages(&site.sink, "/fallback", FIRED).await;
    assert_summary(&site, "has no Alertmanagers");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_firing_rule_that_starts_to_fail_pages_no_one() {
    let (site, prometheus) = Site::start(&[IDLE, NOISY]).await;
    site.wait_for_resend().await;
    // Both series get the same labels from the rule.
    let twice = r#"'vector(1) or label_replace(vector(1), "severity", "a", "", "")'"#;
    prometheus.set_rules(&rules(&[IDLE, &NOISY.replace("vector(1)", twice)])).await;
    site.assert_never_silent().await;
    let listed = prometheus.api().json("/api/v1/rules").await;
    let rule = &listed["data"]["groups"][0]["rules"][1];
    assert!(rule["state"] == "firing" && rule["health"] == "err", "{rule}");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_new_password_pages_no_one_and_a_proxys_404_does() {
    let (site, mut prometheus, proxy) = start_behind_proxy(&[IDLE]).await;
    proxy.respond(Some(401));
    let advice = "Pass its credentials or its CA with --prometheus.http.config.file";
    wait_for_check(&site.tocsin, 1, &["✗ Prometheus", "401", advice]).await;
    site.assert_never_silent().await;

    prometheus.kill().await;
    proxy.respond(Some(404));
    wait_for_pages(&site.sink, "/alertmanager", FIRED).await;
    assert_summary(&site, "is down");
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("a host name");
    assert_eq!(site.silent_alert()["labels"]["tocsin_host"], host.trim());
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_401_pages_once_when_the_alerts_time_out() {
    let (site, mut prometheus, proxy) = start_behind_proxy(&[IDLE, NOISY]).await;
    site.wait_for_resend().await;
    proxy.respond(Some(401));
    prometheus.kill().await;
    wait_for_pages(&site.sink, "/alertmanager", FIRED).await;
    // The timeout rule would have been first.
    assert_summary(&site, "is down");
    assert_eq!(site.tocsin.firing("alertname").await, ["RuleEngineSilent"]);
    assert_eq!(site.tocsin.metric("tocsin_rule_engine_silent_alerts", &[]).await, Some(1.0));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_external_url_without_a_host_is_protected_until_the_pushes_stop() {
    let mut site = Site::new().await;
    let network = Relay::start(site.tocsin.address()).await;
    let entries = [entry(&site.alertmanager.address(), ""), entry(&network.address, "")];
    let flags = ["--web.external-url=/prometheus/", "--web.route-prefix=/"];
    let prometheus = start_prometheus("3.", &config(&entries, ""), &[IDLE, NOISY], &flags).await;
    site.poll(&prometheus.api().address(), &[]).await;
    prove(&site.tocsin).await;
    wait_for_check(&site.tocsin, 0, &["✓ Prometheus     ready, and last pushed"]).await;

    network.respond(Some(502));
    wait_for_pages(&site.sink, "/alertmanager", FIRED).await;
    assert_summary(&site, "has stopped sending alerts");
    wait_for_check(&site.tocsin, 1, &["Noisy is firing, but no push arrives"]).await;
    network.respond(None);
    wait_for_pages(&site.sink, "/alertmanager", RESOLVED).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_prometheus_that_stores_no_samples_pages_also_across_a_restart() {
    let mut site = Site::new().await;
    let scraping = format!(
        "{}scrape_configs: [{{job_name: a, static_configs: [{{targets: ['{}']}}]}}]",
        config(&site.entries(), ""),
        site.alertmanager.address()
    );
    let prometheus = start_prometheus("3.", &scraping, &[IDLE], &[]).await;
    let switch = Switch::start().await;
    site.poll(&prometheus.api().address(), &[&format!("--heartbeat.url={}", switch.url("a"))])
        .await;
    prove(&site.tocsin).await;
    switch.wait_for_beat().await;

    // Every write beyond a file's first byte fails, as on a disk that is read-only.
    shell(&format!("prlimit --pid {} --fsize=1:", prometheus.id())).await;
    wait_for_check(&site.tocsin, 1, &["✗ Prometheus     it stores no samples"]).await;
    switch.assert_stopped(SILENT_AFTER / 12).await;
    wait_for_pages(&site.sink, "/alertmanager", FIRED).await;
    assert_summary(&site, "stores no samples");
    site.tocsin.stop().await;
    site.tocsin.start().await;
    tokio::time::sleep(SILENT_AFTER / 4).await;
    assert_eq!(pages(&site.sink, "/alertmanager"), FIRED);

    shell(&format!("prlimit --pid {} --fsize=unlimited:", prometheus.id())).await;
    wait_for_pages(&site.sink, "/alertmanager", RESOLVED).await;
    wait_for_check(&site.tocsin, 0, &[]).await;
    switch.wait_for_beat().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_incident_of_a_removed_rule_ends_without_another_push() {
    let mut site = Site::new().await;
    let prometheus = start_prometheus("3.", &config(&site.entries(), ""), &[IDLE], &[]).await;
    site.poll(&prometheus.api().address(), &["--delivery.fallback-after=2s"]).await;
    wait_for_check(&site.tocsin, 1, &["✓ Alertmanagers"]).await;
    site.alertmanager.kill().await;
    prometheus.set_rules(&rules(&[IDLE, DISK_FULL])).await;
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    prometheus.set_rules(&rules(&[IDLE])).await;
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull", "-DiskFull"]).await;
}
