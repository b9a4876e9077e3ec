//! Prometheus and its Alertmanagers restart, move and die.

use super::{
    FALLBACK_AFTER, Site, pages, prove, rules, start_alertmanager, start_prometheus,
    wait_for_check, wait_for_pages,
};
use crate::harness::{Reply, Tocsin, eventually, free_addr};

async fn wait_for_targets(tocsin: &Tocsin, addresses: &[String]) {
    eventually("the Alertmanagers", || async {
        let list = tocsin.json("/api/v1/alertmanagers").await;
        let active = list["data"]["activeAlertmanagers"].as_array()?.iter();
        let urls = addresses.iter().map(|address| format!("http://{address}/api/v2/alerts"));
        active.filter_map(|it| it["url"].as_str()).eq(urls).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_list_outlives_prometheus_and_its_restart_pages_no_one() {
    let mut site = Site::start("3.", "").await;
    let mut tocsin = site.listed_tocsin(&["--prometheus.poll-interval=15s"]).await;
    prove(&tocsin).await;
    site.prometheus.kill().await;
    wait_for_check(&tocsin, 1, &["✗ Prometheus"]).await;
    tocsin.stop().await;
    tocsin.start().await;
    wait_for_check(&tocsin, 1, &["✗ Prometheus", "✓ Alertmanagers  1 of 1"]).await;
    // Its list is empty for the first seconds.
    site.prometheus.start_again().await;
    wait_for_check(&tocsin, 0, &[]).await;
    let log = tocsin.log();
    let (_, since_protected) = log.split_once("msg=Protected").expect("a line");
    assert!(!since_protected.contains("Fallback started"), "{log}");
    assert_eq!([pages(&site.sink, "/fallback"), pages(&site.sink, "/alertmanager")], [[""; 0]; 2]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_dead_prometheus_pages_once_across_a_restart() {
    let mut site = Site::start("3.", "").await;
    let flags = ["--prometheus.poll-interval=250ms", "--delivery.fallback-after=1m"];
    let mut tocsin = site.listed_tocsin(&flags).await;
    wait_for_check(&tocsin, 1, &["✓ Prometheus"]).await;
    site.prometheus.kill().await;
    eventually("time has been counted", || async {
        let text = std::fs::read(tocsin.directory().join("data/prometheus.json")).ok()?;
        let state: serde_json::Value = serde_json::from_slice(&text).ok()?;
        (state["silentFor"]["secs"].as_u64()? >= 5).then_some(())
    })
    .await;
    tocsin.kill().await;
    tocsin.start().await;
    wait_for_pages(&site.sink, "/alertmanager", &["+RuleEngineSilent"]).await;
    let labels = &site.sink.bodies()[0]["commonLabels"];
    assert_eq!((labels["site"].as_str(), labels["replica"].as_str()), (Some("eu"), None));
    site.prometheus.start_again().await;
    wait_for_pages(&site.sink, "/alertmanager", &["+RuleEngineSilent", "-RuleEngineSilent"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn tocsin_follows_an_alertmanager_and_reports_a_second_cluster() {
    let mut site = Site::start("3.", "").await;
    let tocsin = site.listed_tocsin(&["--delivery.fallback-after=30s"]).await;
    prove(&tocsin).await;
    site.prometheus.set_rules(&rules(true)).await;
    let gossip = free_addr();
    let moved =
        start_alertmanager(&site.sink, &[format!("--cluster.listen-address={gossip}")]).await;
    site.list(&[site.alertmanager.address(), moved.address(), tocsin.address()]);
    wait_for_check(&tocsin, 1, &["✗ Alertmanagers", "separate clusters", "prometheus.yml"]).await;

    site.list(&[moved.address(), tocsin.address()]);
    site.alertmanager.kill().await;
    wait_for_targets(&tocsin, &[moved.address()]).await;
    let mut peer = start_alertmanager(&site.sink, &[format!("--cluster.peer={gossip}")]).await;
    site.list(&[moved.address(), peer.address(), tocsin.address()]);
    wait_for_check(&tocsin, 0, &["✓ Alertmanagers  2 of 2", "✓ Confirmation   2 of 2"]).await;
    peer.stop().await;
    wait_for_check(&tocsin, 0, &["! Alertmanagers"]).await;
    peer.start_again().await;
    wait_for_check(&tocsin, 0, &["✓ Alertmanagers  2 of 2"]).await;
    assert!(!tocsin.log().contains("Confirmation: "), "{}", tocsin.log());
    assert_eq!(pages(&site.sink, "/fallback"), [""; 0]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_sidecars_of_a_pair_do_not_forward_to_each_other_and_page_once() {
    let site = Site::start("3.", "").await;
    let gossip = [free_addr(), free_addr()];
    let cluster = |own: usize| {
        let listen = format!("--cluster.listen-address={}", gossip[own]);
        [listen, format!("--cluster.peer={}", gossip[1 - own])]
    };
    let replica = start_prometheus("3.", &site.directory, "").await;
    let replicas = [&site.prometheus, &replica];
    let mut pair = Vec::new();
    for (own, prometheus) in replicas.iter().enumerate() {
        let url = format!("--prometheus.url={}", prometheus.api().url(""));
        let [listen, peer] = cluster(own);
        let mut tocsin = site.tocsin(&[&url, &listen, &peer, "--cluster.peer-timeout=5s"]);
        tocsin.start().await;
        pair.push(tocsin);
    }
    site.list(&[site.alertmanager.address(), pair[0].address(), pair[1].address()]);
    for tocsin in &pair {
        wait_for_check(tocsin, 1, &["✓ Prometheus", "✓ Peers          2"]).await;
        wait_for_targets(tocsin, &[site.alertmanager.address()]).await;
    }
    site.sink.set_reply_at("/alertmanager", Reply::Status(403));
    for prometheus in replicas {
        prometheus.set_rules(&rules(true)).await;
    }
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    tokio::time::sleep(FALLBACK_AFTER).await;
    assert_eq!(pages(&site.sink, "/fallback"), ["+DiskFull"]);
}
