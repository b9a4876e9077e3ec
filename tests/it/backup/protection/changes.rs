//! Prometheus and its Alertmanagers restart, move and die.

use super::{
    RESEND_DELAY, flags, listed_site, paging, prometheus_yml, rules, start_alertmanager, start_site,
};
use crate::harness::{
    FALLBACK_AFTER, Prometheus, Reply, Tocsin, TocsinBuilder, eventually, free_addr, pages, prove,
    wait_for_check, wait_for_pages,
};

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
    let mut site = listed_site(&["--prometheus.poll-interval=15s"]).await;
    prove(&site.tocsin).await;
    site.prometheus.kill().await;
    wait_for_check(&site.tocsin, 1, &["✗ Prometheus"]).await;
    site.tocsin.stop().await;
    site.tocsin.start().await;
    wait_for_check(&site.tocsin, 1, &["✗ Prometheus", "✓ Alertmanagers  1 of 1"]).await;
    // Its list is empty for the first seconds.
    site.prometheus.start_again().await;
    wait_for_check(&site.tocsin, 0, &[]).await;
    let log = site.tocsin.log();
    let (_, since_protected) = log.split_once("msg=Protected").expect("a line");
    for line in ["The backup is active", "needs the backup"] {
        assert!(!since_protected.contains(line), "{log}");
    }
    assert_eq!([pages(&site.sink, "/fallback"), pages(&site.sink, "/alertmanager")], [[""; 0]; 2]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_dead_prometheus_pages_once_across_a_restart() {
    let flags = ["--prometheus.poll-interval=250ms", "--delivery.fallback-after=1m"];
    let mut site = listed_site(&flags).await;
    wait_for_check(&site.tocsin, 1, &["✓ Prometheus     ready"]).await;
    site.prometheus.kill().await;
    eventually("time has been counted", || async {
        let text = std::fs::read(site.tocsin.directory().join("data/prometheus.json")).ok()?;
        let state: serde_json::Value = serde_json::from_slice(&text).ok()?;
        (state["silentFor"]["secs"].as_u64()? >= 5).then_some(())
    })
    .await;
    site.tocsin.crash_and_restart().await;
    wait_for_pages(&site.sink, "/alertmanager", &["+RuleEngineSilent"]).await;
    let labels = &site.sink.bodies()[0]["commonLabels"];
    assert_eq!((labels["site"].as_str(), labels["replica"].as_str()), (Some("eu"), None));
    site.prometheus.start_again().await;
    wait_for_pages(&site.sink, "/alertmanager", &["+RuleEngineSilent", "-RuleEngineSilent"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn tocsin_follows_an_alertmanager_and_reports_a_second_cluster() {
    let mut site = listed_site(&["--delivery.fallback-after=30s"]).await;
    prove(&site.tocsin).await;
    site.prometheus.set_rules(&rules(true)).await;
    let gossip = free_addr();
    let moved =
        start_alertmanager(&site.sink, &[format!("--cluster.listen-address={gossip}")]).await;
    site.list(&[site.alertmanagers[0].address(), moved.address(), site.tocsin.address()]);
    wait_for_check(&site.tocsin, 1, &["✗ Alertmanagers", "separate clusters", "prometheus.yml"])
        .await;

    site.list(&[moved.address(), site.tocsin.address()]);
    site.alertmanagers[0].kill().await;
    wait_for_targets(&site.tocsin, &[moved.address()]).await;
    let mut peer = start_alertmanager(&site.sink, &[format!("--cluster.peer={gossip}")]).await;
    site.list(&[moved.address(), peer.address(), site.tocsin.address()]);
    wait_for_check(&site.tocsin, 0, &["✓ Alertmanagers  2 of 2", "✓ Confirmation   2 of 2"]).await;
    peer.stop().await;
    wait_for_check(&site.tocsin, 0, &["! Alertmanagers"]).await;
    peer.start_again().await;
    wait_for_check(&site.tocsin, 0, &["✓ Alertmanagers  2 of 2"]).await;
    assert!(!site.tocsin.log().contains("Confirmation: "), "{}", site.tocsin.log());
    assert_eq!(pages(&site.sink, "/fallback"), [""; 0]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_sidecars_of_a_pair_do_not_forward_to_each_other_and_page_once() {
    let site = start_site("3.", "").await;
    let gossip = [free_addr(), free_addr()];
    let cluster = |own: usize| {
        let listen = format!("--cluster.listen-address={}", gossip[own]);
        [listen, format!("--cluster.peer={}", gossip[1 - own])]
    };
    let config = prometheus_yml(&site, "");
    let replica =
        Prometheus::start_with("3.", &config, &rules(false), &[RESEND_DELAY.to_owned()]).await;
    let replicas = [&site.prometheus, &replica];
    let mut pair = Vec::new();
    for (own, prometheus) in replicas.iter().enumerate() {
        let [listen, peer] = cluster(own);
        let changed = [&listen, &peer, "--cluster.peer-timeout=5s"];
        let flags = flags(&prometheus.api().address(), &changed).into_iter();
        let builder = TocsinBuilder::new(&paging(&site.sink, "/fallback"));
        pair.push(flags.fold(builder, TocsinBuilder::flag).start().await);
    }
    site.list(&[site.alertmanagers[0].address(), pair[0].address(), pair[1].address()]);
    for tocsin in &pair {
        wait_for_check(tocsin, 1, &["✓ Prometheus     ready", "✓ Peers          2"]).await;
        wait_for_targets(tocsin, &[site.alertmanagers[0].address()]).await;
    }
    site.sink.set_reply_at("/alertmanager", Reply::Status(403));
    for prometheus in replicas {
        prometheus.set_rules(&rules(true)).await;
    }
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    tokio::time::sleep(FALLBACK_AFTER).await;
    assert_eq!(pages(&site.sink, "/fallback"), ["+DiskFull"]);
}
