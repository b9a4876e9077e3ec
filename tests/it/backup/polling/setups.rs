//! Less usual setups reach PROTECTED, or get the right advice and no false page.

use tokio::process::Command;

use super::{
    DISK_FULL, IDLE, NOISY, config, entries, entry, new_site, poll, rules, silent_alert,
    start_prometheus, wait_for_resend,
};
use crate::backup::protection::paging;
use crate::harness::{
    Proxy, ProxyMode, Release, Site, free_addr, pages, program, prove, spawn_logged,
    wait_for_check, wait_for_pages,
};

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alertmanager_behind_a_proxy_pages_only_if_prometheus_fails_too() {
    let mut site = new_site().await;
    let proxy = Proxy::to(site.alertmanagers[0].address()).await;
    let proxied =
        entry(&free_addr().to_string(), &format!("proxy_url: 'http://{}'", proxy.address()));
    let config = config(&[proxied, entry(&site.tocsin.address(), "")], "");
    start_prometheus(&mut site, "3.", &config, &[DISK_FULL]).await;
    poll(&mut site, &["--delivery.fallback-after=1s"]).await;
    wait_for_pages(&site.sink, "/alertmanager", &["+DiskFull"]).await;
    let lines =
        ["✗ Alertmanagers  the backup is not paged", "with its address, proxy and credentials"];
    wait_for_check(&site.tocsin, 1, &lines).await;
    wait_for_resend(&site).await;
    assert_eq!(pages(&site.sink, "/fallback"), [""; 0]);

    proxy.set_mode(ProxyMode::Status(502));
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    wait_for_check(&site.tocsin, 1, &["✗ Alertmanagers  only the backup can be paged"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn dropequal_as_prometheus_2_prints_it_is_understood() {
    let mut site = new_site().await;
    let relabeling = "alert_relabel_configs: \
                      [{action: dropequal, source_labels: [alertname], target_label: skip}]";
    let config = config(&entries(&site), relabeling);
    start_prometheus(&mut site, "2.42", &config, &[IDLE, NOISY]).await;
    poll(&mut site, &[]).await;
    wait_for_check(&site.tocsin, 1, &["✓ Prometheus     ready", "✓ Alertmanagers  1 of 1"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_entry_with_api_v1_is_read_through_v2_and_reaches_tocsin() {
    let mut site = Site::new().await;
    site.add_alertmanager(Release::Oldest, &paging(&site.sink, "/alertmanager"), &[]).await;
    let v1 = |address: String| entry(&address, "api_version: v1");
    let entries = [v1(site.alertmanagers[0].address()), v1(site.tocsin.address())];
    start_prometheus(&mut site, "2.", &config(&entries, ""), &[IDLE, NOISY]).await;
    poll(&mut site, &[]).await;
    let lines = ["✓ Prometheus     ready", "last pushed", "✓ Alertmanagers", "✓ Confirmation"];
    wait_for_check(&site.tocsin, 1, &lines).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn vmalert_needs_a_file_and_then_passes_once_it_has_pushed() {
    let mut site = new_site().await;
    start_prometheus(&mut site, "3.", "{}", &[IDLE]).await;
    let address = free_addr().to_string();
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("rules.yml"), rules(&[IDLE, NOISY])).expect("the rules");
    let mut command = Command::new(program("victoria-metrics", "", "vmalert"));
    command.args([
        "-rule=rules.yml".to_owned(),
        "-evaluationInterval=1s".to_owned(),
        "-configCheckInterval=1s".to_owned(),
        format!("-datasource.url={}", site.prometheus.api().url("")),
        format!("-notifier.url={}", site.tocsin.url("")),
        format!("-httpListenAddr={address}"),
    ]);
    let mut vmalert = spawn_logged(&mut command, directory.path());
    let url = format!("--prometheus.url=http://{address}");
    poll(&mut site, &[&url]).await;
    let lines =
        ["✓ Prometheus     ready", "cannot read the Alertmanagers", "Pass a prometheus.yml"];
    wait_for_check(&site.tocsin, 1, &lines).await;

    site.tocsin.stop().await;
    let file = format!("alerting: {{alertmanagers: [{}]}}", entries(&site)[0]);
    site.tocsin.set_file("forward.yml", &file);
    poll(&mut site, &[&url, "--config.file=forward.yml"]).await;
    prove(&site.tocsin).await;
    std::fs::write(directory.path().join("rules.yml"), rules(&[IDLE])).expect("the rules");
    wait_for_check(&site.tocsin, 0, &["has pushed nothing lately", "Watchdog"]).await;
    vmalert.kill().await.expect("a process to kill");
    wait_for_pages(&site.sink, "/alertmanager", &["+RuleEngineSilent"]).await;
    assert_eq!(
        silent_alert(&site)["annotations"]["summary"],
        format!("Prometheus at http://{address} is down")
    );
}
