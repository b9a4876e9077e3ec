//! Less usual setups reach PROTECTED, or get the right advice and no false page.

use tokio::process::Command;

use super::relay::Relay;
use super::{DISK_FULL, IDLE, NOISY, Site, config, entry, rules, start_prometheus};
use crate::harness::{Alertmanager, Release, free_addr, program, spawn_logged};
use crate::protection::{pages, paging, prove, wait_for_check, wait_for_pages};

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alertmanager_behind_a_proxy_pages_only_if_prometheus_fails_too() {
    let mut site = Site::new().await;
    let proxy = Relay::start(site.alertmanager.address()).await;
    let proxied =
        entry(&free_addr().to_string(), &format!("proxy_url: 'http://{}'", proxy.address));
    let config = config(&[proxied, entry(&site.tocsin.address(), "")], "");
    let prometheus = start_prometheus("3.", &config, &[DISK_FULL], &[]).await;
    site.poll(&prometheus.api().address(), &["--delivery.fallback-after=1s"]).await;
    wait_for_pages(&site.sink, "/alertmanager", &["+DiskFull"]).await;
    let lines = ["✗ Alertmanagers  the fallback is off", "with its address, proxy and credentials"];
    wait_for_check(&site.tocsin, 1, &lines).await;
    site.wait_for_resend().await;
    assert_eq!(pages(&site.sink, "/fallback"), [""; 0]);

    proxy.respond(Some(502));
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    wait_for_check(&site.tocsin, 1, &["✗ Alertmanagers  only the fallback can page"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn dropequal_as_prometheus_2_prints_it_is_understood() {
    let mut site = Site::new().await;
    let relabeling = "alert_relabel_configs: \
                      [{action: dropequal, source_labels: [alertname], target_label: skip}]";
    let config = config(&site.entries(), relabeling);
    let prometheus = start_prometheus("2.42", &config, &[IDLE, NOISY], &[]).await;
    site.poll(&prometheus.api().address(), &[]).await;
    wait_for_check(&site.tocsin, 1, &["✓ Prometheus", "✓ Alertmanagers  1 of 1"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_entry_with_api_v1_is_read_through_v2_and_is_named_for_tocsin() {
    let mut site = Site::new().await;
    let cluster = [format!("--cluster.listen-address={}", free_addr())];
    let routes = paging(&site.sink, "/alertmanager");
    site.alertmanager = Alertmanager::start_with(Release::Oldest, &routes, &cluster).await;
    let v1 = |address: String| entry(&address, "api_version: v1");
    let entries = [v1(site.alertmanager.address()), v1(site.tocsin.address())];
    let prometheus = start_prometheus("2.", &config(&entries, ""), &[IDLE], &[]).await;
    site.poll(&prometheus.api().address(), &[]).await;
    let lines = ["✗ Prometheus", "api_version: v1", "✓ Alertmanagers", "✓ Confirmation"];
    wait_for_check(&site.tocsin, 1, &lines).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn vmalert_needs_a_file_and_then_passes_once_it_has_pushed() {
    let mut site = Site::new().await;
    let storage = start_prometheus("3.", "{}", &[IDLE], &[]).await;
    let address = free_addr().to_string();
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("rules.yml"), rules(&[IDLE, NOISY])).expect("the rules");
    let mut command = Command::new(program("victoria-metrics", "", "vmalert"));
    command.args([
        "-rule=rules.yml".to_owned(),
        "-evaluationInterval=1s".to_owned(),
        "-configCheckInterval=1s".to_owned(),
        format!("-datasource.url={}", storage.api().url("")),
        format!("-notifier.url={}", site.tocsin.url("")),
        format!("-httpListenAddr={address}"),
    ]);
    let mut vmalert = spawn_logged(&mut command, directory.path());
    site.poll(&address, &[]).await;
    let lines = ["✓ Prometheus", "does not list its Alertmanagers", "Pass a prometheus.yml"];
    wait_for_check(&site.tocsin, 1, &lines).await;

    site.tocsin.stop().await;
    let file = format!("alerting: {{alertmanagers: [{}]}}", site.entries()[0]);
    site.tocsin.set_file("forward.yml", &file);
    site.poll(&address, &["--config.file=forward.yml"]).await;
    prove(&site.tocsin).await;
    std::fs::write(directory.path().join("rules.yml"), rules(&[IDLE])).expect("the rules");
    wait_for_check(&site.tocsin, 0, &["has pushed nothing lately", "Watchdog"]).await;
    vmalert.kill().await.expect("a process to kill");
    wait_for_pages(&site.sink, "/alertmanager", &["+RuleEngineSilent"]).await;
    assert_eq!(
        site.silent_alert()["annotations"]["summary"],
        format!("Prometheus at http://{address} is down")
    );
}
