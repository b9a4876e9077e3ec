//! What happens to both twins. Each operation returns once the pager has all that it causes.

use super::firewall::Firewall;
use super::site::{Site, start_alertmanager};
use crate::harness::{DEADLINE, eventually, eventually_within};
use crate::protection::wait_for_check;

async fn wait_until_accepted(site: &Site, name: &str) {
    eventually_within(DEADLINE + site.setup.timers.minute * 2, name, || async {
        let mut alerts = site.alertmanager.alerts().await.into_iter();
        alerts.find(|alert| alert["labels"]["alertname"] == name)
    })
    .await;
}

/// Prometheus and the only Alertmanager restart while an alert with `for: 5m` fires.
pub(super) async fn restart_both(site: &mut Site) {
    site.fire("Page").await;
    site.prometheus.kill().await;
    // Adding the `for` only here saves waiting for it twice.
    site.prometheus.write_rules(&site.rules_yml(&[("Page", 5)]));
    site.wait_minutes(0.25).await;
    site.alertmanager.stop().await;
    site.alertmanager.start_again().await;
    site.prometheus.start_again().await;
    site.wait_minutes(5.0).await;
    wait_until_accepted(site, "Page").await;
}

/// An inhibited alert begins while the only Alertmanager is down.
///
/// Prometheus alone pages for it too, if it happens to resend it before its inhibitor. So
/// Prometheus restarts as well, and gets the rule back only after it has resent the inhibitor.
pub(super) async fn restart_with_an_inhibitor(site: &mut Site) {
    let rules = site.rules_yml(&[("Page", 0), ("Inhibited", 0)]);
    site.prometheus.set_rules(&rules).await;
    site.fire("Page").await;
    site.wait_minutes(1.0).await;
    site.alertmanager.stop().await;
    site.set_problem("Inhibited", true);
    if let Some(tocsin) = &site.tocsin {
        eventually("the missed firing", || async {
            tocsin.get("/api/v2/alerts").await.filter(|alerts| alerts.contains("\"Inhibited\""))
        })
        .await;
    }
    site.prometheus.kill().await;
    site.prometheus.write_rules(&site.rules_yml(&[("Page", 0)]));
    site.alertmanager.start_again().await;
    site.wait_minutes(1.0).await;
    site.prometheus.start_again().await;
    wait_until_accepted(site, "Page").await;
    if site.tocsin.is_some() {
        wait_until_accepted(site, "Inhibited").await;
    }
    site.prometheus.set_rules(&rules).await;
    wait_until_accepted(site, "Inhibited").await;
    site.wait_minutes(1.0).await;
}

/// A firing rule is deleted, and the Alertmanager is replaced without its volume.
pub(super) async fn delete_rule_and_volume(site: &mut Site) {
    site.fire("Page").await;
    site.prometheus.set_rules(&site.rules_yml(&[])).await;
    site.replace_alertmanager().await;
    for name in site.traffic() {
        site.expect(name, "++").await;
    }
    site.wait_minutes(3.0).await;
}

/// Prometheus moves to another Alertmanager, and an alert fires after tocsin's next poll.
pub(super) async fn move_to_another_cluster(site: &mut Site) {
    let old_pager = std::mem::replace(&mut site.pager, "/new-pager");
    let new = start_alertmanager(&site.setup, &site.sink, site.pager).await;
    let _old = std::mem::replace(&mut site.alertmanager, new);
    site.list(&site.alertmanager.address()).await;
    site.fire("New").await;
    for name in site.traffic() {
        site.expect(name, "+").await;
        site.expect_at(old_pager, name, "-").await;
    }
}

/// Everything restarts while an alert waits for its first flush. The Alertmanager gets another
/// address, and Prometheus needs 3m30s to start.
pub(super) async fn roll_everything(site: &mut Site) {
    site.set_problem("Waiting", true);
    wait_until_accepted(site, "Waiting").await;
    site.prometheus.kill().await;
    if let Some(tocsin) = &mut site.tocsin {
        tocsin.stop().await;
    }
    site.alertmanager.stop().await;
    site.alertmanager.change_port();
    site.alertmanager.start_again().await;
    if let Some(tocsin) = &mut site.tocsin {
        tocsin.start().await;
    }
    site.wait_minutes(3.5).await;
    site.prometheus.write_config(&site.prometheus_yml(&site.alertmanager.address()));
    site.prometheus.start_again().await;
    site.expect("Waiting", "+").await;
}

/// tocsin is suspended for longer than alerts are valid.
pub(super) async fn suspend_tocsin(site: &mut Site) {
    if let Some(tocsin) = &site.tocsin {
        tocsin.signal("STOP").await;
    }
    site.wait_minutes(10.0).await;
    site.fire("New").await;
    if let Some(tocsin) = &site.tocsin {
        tocsin.signal("CONT").await;
    }
    site.wait_minutes(3.0).await;
}

/// Prometheus dies while only a dead man's switch fires.
pub(super) async fn kill_prometheus(site: &mut Site) {
    site.fire("DeadMansSwitch").await;
    site.wait_minutes(2.0).await;
    site.prometheus.kill().await;
    site.expect("DeadMansSwitch", "-").await;
    site.wait_minutes(15.0).await;
}

/// The backup's key is rotated, and later its receiver is renamed.
pub(super) async fn change_backup(site: &mut Site) {
    for receiver in ["backup", "renamed"] {
        if let Some(tocsin) = &site.tocsin {
            tocsin.set_config(&site.setup.fallback_yml(site.sink.address(), receiver, "second"));
            assert_eq!(tocsin.reload().await.0, 200);
        }
        site.wait_minutes(18.0).await;
    }
}

/// Only tocsin is blocked from the Alertmanager, until after `ProtectionLost` and a restart.
pub(super) async fn block_tocsin(site: &mut Site) {
    let firewall = Firewall::before(site.alertmanager.address()).await;
    site.list(&firewall.address).await;
    site.fire("Page").await;
    firewall.is_closed.send_replace(true);
    site.wait_minutes(3.0).await;
    site.fire("New").await;
    site.wait_minutes(15.0).await;
    if let Some(tocsin) = &mut site.tocsin {
        wait_for_check(tocsin, 1, &["only tocsin is locked out"]).await;
        tocsin.wait_for_metric("tocsin_locked_out", 1.0).await;
        tocsin.wait_for_log(&["Only tocsin is locked out"]).await;
        tocsin.kill().await;
        tocsin.start().await;
    }
    site.wait_minutes(3.0).await;
    firewall.is_closed.send_replace(false);
    site.wait_minutes(3.0).await;
    assert!(site.notifications().keys().all(|(path, _)| path != "/backup"));
    site.list(&site.alertmanager.address()).await;
}
