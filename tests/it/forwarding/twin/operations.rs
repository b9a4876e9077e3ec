//! What happens to both twins. Each operation returns once the pager has all that it causes.

use serde_json::json;

use super::traffic::{Twin, start_alertmanager};
use crate::harness::{
    DEADLINE, Proxy, ProxyMode, Release, ago, eventually, eventually_within, shell, wait_for_check,
};

async fn wait_until_accepted(twin: &Twin, name: &str) {
    eventually_within(DEADLINE + twin.setup.timers.minute * 2, name, || async {
        let mut alerts = twin.site.alertmanagers[0].alerts().await.into_iter();
        alerts.find(|alert| alert["labels"]["alertname"] == name)
    })
    .await;
}

/// Prometheus and the only Alertmanager restart while an alert with `for: 5m` fires.
pub(super) async fn restart_both(twin: &mut Twin) {
    twin.fire("Page").await;
    twin.site.prometheus.kill().await;
    // Adding the `for` only here saves waiting for it twice.
    twin.site.prometheus.write_rules(&twin.rules_yml(&[("Page", 5)]));
    twin.wait_minutes(0.25).await;
    twin.site.alertmanagers[0].stop().await;
    twin.site.alertmanagers[0].start_again().await;
    twin.site.prometheus.start_again().await;
    twin.wait_minutes(5.0).await;
    wait_until_accepted(twin, "Page").await;
}

/// Stops the only Alertmanager, and returns once Prometheus has failed to send it a new alert.
async fn miss_a_firing(twin: &mut Twin, name: &'static str) {
    twin.site.alertmanagers[0].stop().await;
    twin.set_problem(name, true);
    if let Some(tocsin) = twin.tocsin() {
        eventually("the missed firing", || async {
            tocsin.get("/api/v2/alerts").await.filter(|it| it.contains(&format!("\"{name}\"")))
        })
        .await;
    }
}

/// An inhibited alert begins while the only Alertmanager is down, and then the host reboots.
///
/// Prometheus alone pages for it too, if it happens to resend it before its inhibitor. So it gets
/// the rule back only after it has resent the inhibitor.
pub(super) async fn reboot_with_an_inhibitor(twin: &mut Twin) {
    let rules = twin.rules_yml(&[("Page", 0), ("Inhibited", 0)]);
    twin.site.prometheus.set_rules(&rules).await;
    twin.fire("Page").await;
    twin.wait_minutes(1.0).await;
    miss_a_firing(twin, "Inhibited").await;
    twin.site.prometheus.kill().await;
    if let Some(tocsin) = twin.tocsin() {
        tocsin.stop().await;
    }
    twin.site.prometheus.write_rules(&twin.rules_yml(&[("Page", 0)]));
    twin.site.alertmanagers[0].start_again().await;
    if let Some(tocsin) = twin.tocsin() {
        tocsin.start().await;
    }
    twin.wait_minutes(1.0).await;
    twin.site.prometheus.start_again().await;
    wait_until_accepted(twin, "Page").await;
    twin.site.prometheus.set_rules(&rules).await;
    wait_until_accepted(twin, "Inhibited").await;
    twin.wait_minutes(1.0).await;
}

/// A rule is added and removed while the only Alertmanager is down.
pub(super) async fn remove_a_rule_in_an_outage(twin: &mut Twin) {
    twin.site.prometheus.set_rules(&twin.rules_yml(&[("Removed", 0)])).await;
    miss_a_firing(twin, "Removed").await;
    twin.site.prometheus.set_rules(&twin.rules_yml(&[])).await;
    twin.site.alertmanagers[0].start_again().await;
    twin.wait_minutes(3.0).await;
}

/// An alert begins while the only Alertmanager is down. Another Prometheus resends its inhibitor
/// before this one resends the alert.
pub(super) async fn restart_with_a_foreign_inhibitor(twin: &mut Twin) {
    twin.site.prometheus.set_rules(&twin.rules_yml(&[("Inhibited", 0)])).await;
    miss_a_firing(twin, "Inhibited").await;
    twin.site.prometheus.kill().await;
    twin.site.alertmanagers[0].start_again().await;
    twin.wait_minutes(1.0).await;
    let inhibitor = json!([{ "labels": { "alertname": "Page" }, "endsAt": ago(-3600) }]);
    assert_eq!(twin.site.alertmanagers[0].api().push(&inhibitor).await, Ok(200));
    twin.expect("Page", "+").await;
    twin.site.prometheus.start_again().await;
    wait_until_accepted(twin, "Inhibited").await;
    twin.wait_minutes(1.0).await;
}

/// A firing rule is deleted, and the Alertmanager is replaced without its volume.
pub(super) async fn delete_rule_and_volume(twin: &mut Twin) {
    twin.fire("Page").await;
    twin.site.prometheus.set_rules(&twin.rules_yml(&[])).await;
    twin.replace_alertmanager().await;
    for name in twin.traffic() {
        twin.expect(name, "++").await;
    }
    twin.wait_minutes(3.0).await;
}

/// Prometheus moves to another Alertmanager, and an alert fires after tocsin's next poll.
pub(super) async fn move_to_another_cluster(twin: &mut Twin) {
    let old_pager = std::mem::replace(&mut twin.pager, "/new-pager");
    let new = start_alertmanager(&twin.setup, &twin.site.sink, twin.pager).await;
    let _old = std::mem::replace(&mut twin.site.alertmanagers[0], new);
    twin.list(&twin.site.alertmanagers[0].address()).await;
    twin.fire("New").await;
    for name in twin.traffic() {
        twin.expect(name, "+").await;
        twin.expect_at(old_pager, name, "-").await;
    }
}

/// Everything restarts while an alert waits for its first flush. The Alertmanager gets another
/// address, and Prometheus needs 3m30s to start.
pub(super) async fn roll_everything(twin: &mut Twin) {
    twin.set_problem("Waiting", true);
    wait_until_accepted(twin, "Waiting").await;
    twin.site.prometheus.kill().await;
    if let Some(tocsin) = twin.tocsin() {
        tocsin.stop().await;
    }
    twin.site.alertmanagers[0].stop().await;
    twin.site.alertmanagers[0].change_port();
    twin.site.alertmanagers[0].start_again().await;
    if let Some(tocsin) = twin.tocsin() {
        tocsin.start().await;
    }
    twin.wait_minutes(3.5).await;
    twin.site.prometheus.write_config(&twin.prometheus_yml(&twin.site.alertmanagers[0].address()));
    twin.site.prometheus.start_again().await;
    twin.expect("Waiting", "+").await;

    // After Prometheus's restart, each alert is a new firing. If one resolved before the flush of
    // tocsin's copy, tocsin would deliver it late, and the pager would get a duplicate.
    twin.wait_until_discovered().await;
    twin.wait_minutes(2.0).await;
}

/// tocsin is suspended for longer than alerts are valid.
pub(super) async fn suspend_tocsin(twin: &mut Twin) {
    if let Some(tocsin) = twin.tocsin() {
        tocsin.signal("STOP").await;
    }
    twin.wait_minutes(10.0).await;
    twin.fire("New").await;
    if let Some(tocsin) = twin.tocsin() {
        tocsin.signal("CONT").await;
    }
    twin.wait_minutes(3.0).await;
}

/// Prometheus dies while only a dead man's switch fires.
pub(super) async fn kill_prometheus(twin: &mut Twin) {
    twin.fire("DeadMansSwitch").await;
    twin.wait_minutes(2.0).await;
    twin.site.prometheus.kill().await;
    twin.expect("DeadMansSwitch", "-").await;
    twin.wait_minutes(15.0).await;
}

/// The backup's key is rotated, and later its receiver is renamed.
pub(super) async fn change_backup(twin: &mut Twin) {
    for receiver in ["backup", "renamed"] {
        let config = twin.setup.fallback_yml(twin.site.sink.address(), receiver, "second");
        if let Some(tocsin) = twin.tocsin() {
            tocsin.set_config(&config);
            assert_eq!(tocsin.reload().await.0, 200);
        }
        twin.wait_minutes(18.0).await;
    }
}

/// Only tocsin is blocked from the Alertmanager, until after `ProtectionLost` and a restart.
pub(super) async fn block_tocsin(twin: &mut Twin) {
    let firewall = Proxy::to(twin.site.alertmanagers[0].address()).await;
    twin.list(&firewall.address()).await;
    twin.fire("Page").await;
    firewall.set_mode(ProxyMode::PassOnlyPrometheus);
    twin.wait_minutes(3.0).await;
    twin.fire("New").await;
    twin.wait_minutes(15.0).await;
    if let Some(tocsin) = twin.tocsin() {
        wait_for_check(tocsin, 1, &["only tocsin is locked out"]).await;
        tocsin.wait_for_metric("tocsin_locked_out", 1.0).await;
        tocsin.wait_for_log(&["Only tocsin is locked out"]).await;
        tocsin.crash_and_restart().await;
    }
    twin.wait_minutes(3.0).await;
    firewall.set_mode(ProxyMode::Pass);
    twin.wait_minutes(3.0).await;
    assert!(twin.notifications().keys().all(|(path, _)| path != "/backup"));
    twin.list(&twin.site.alertmanagers[0].address()).await;
}

async fn wait_for_members(twin: &Twin, count: f64) {
    eventually_within(DEADLINE * 2, "the replica's peers", || async {
        let members = twin.site.alertmanagers[1].metric("alertmanager_cluster_members", &[]).await;
        members.filter(|members| (members - count).abs() < 0.5)
    })
    .await;
}

/// Blocks or unblocks the cluster's ports. The test must have its own network.
async fn route_gossip(twin: &Twin, action: &str) {
    for one in &twin.site.alertmanagers {
        let (_, port) = one.cluster_address().and_then(|it| it.split_once(':')).expect("a port");
        shell(&format!("ip rule {action} pref 5 dport {port} unreachable")).await;
    }
}

/// A second replica is cut off while an alert begins.
///
/// Its cluster returns before its API. In the other order, Prometheus alone repeats the page too, if
/// it happens to resend the alert in between.
pub(super) async fn partition_a_replica(twin: &mut Twin) {
    let config = twin.setup.alertmanager_yml(twin.site.sink.address(), twin.pager);
    let flags = ["--cluster.reconnect-interval=1s"];
    twin.site.add_alertmanager(Release::Newest, &config, &flags).await;
    wait_for_members(twin, 2.0).await;

    let firewall = Proxy::to(twin.site.alertmanagers[1].address()).await;
    twin.list_pair(&firewall.address()).await;
    twin.wait_minutes(2.0).await;

    firewall.set_mode(ProxyMode::Close);
    route_gossip(twin, "add").await;
    wait_for_members(twin, 1.0).await;
    twin.fire("New").await;

    route_gossip(twin, "del").await;
    wait_for_members(twin, 2.0).await;

    firewall.set_mode(ProxyMode::Pass);
    eventually("the alert at the replica", || async {
        twin.site.alertmanagers[1]
            .alerts()
            .await
            .into_iter()
            .find(|it| it["labels"]["alertname"] == "New")
    })
    .await;
    twin.wait_minutes(1.0).await;
}
