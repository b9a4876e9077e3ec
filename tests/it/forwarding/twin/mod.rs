//! The twin test: adding tocsin does not change whom Alertmanager pages.
//!
//! Each operation runs at two sites of real programs, with the same seeded traffic. One has the
//! guide's sidecar and the shipped rules. The pagers of both must receive the same, and the backup
//! nothing.

mod long_vmalert;
mod operations;
mod setup;
mod traffic;

use std::time::Duration;

use serde_json::json;

use self::operations::{
    block_tocsin, change_backup, delete_rule_and_volume, kill_prometheus, move_to_another_cluster,
    partition_a_replica, reboot_with_an_inhibitor, remove_a_rule_in_an_outage, restart_both,
    restart_with_a_foreign_inhibitor, roll_everything, suspend_tocsin,
};
use self::setup::{Setup, Timers};
use self::traffic::Twin;
use crate::harness::{ago, in_own_network, shell};

/// Returns the differences between the two sites.
async fn differences(setup: Setup, operation: impl AsyncFn(&mut Twin)) -> Vec<String> {
    let run = async |has_tocsin| {
        let mut twin = Twin::start(setup, has_tocsin).await;
        twin.change_traffic().await;
        operation(&mut twin).await;
        twin.change_traffic().await;
        twin
    };
    let (plain, with_tocsin) = tokio::join!(Box::pin(run(false)), Box::pin(run(true)));
    let (expected, mut received) = (plain.notifications(), with_tocsin.notifications());
    println!("without tocsin: {expected:?} after {:.1?}", plain.waits);
    println!("with tocsin: {received:?} after {:.1?}", with_tocsin.waits);
    received.retain(|(_, alert), _| Some(alert.as_str()) != setup.failure_alert);
    let mut differences = Vec::new();
    if received != expected {
        println!("{}", with_tocsin.site.tocsin.log());
        differences.push(format!("{received:?} instead of {expected:?}"));
    }
    for ((what, usual), (_, wait)) in plain.waits.iter().zip(&with_tocsin.waits) {
        // A resolve also waits for its group's next flush.
        let flush = if what.ends_with('-') { setup.timers.group_interval } else { Duration::ZERO };
        if setup.compares_delays && *wait > *usual + setup.timers.resend() + flush {
            differences.push(format!("{what} took {wait:?} instead of {usual:?}"));
        }
    }
    differences
}

async fn assert_harmless(setup: Setup, operation: impl AsyncFn(&mut Twin)) {
    assert_eq!(differences(setup, operation).await, [""; 0]);
}

/// They run together, because they mostly wait.
async fn assert_upgrades_harmless(setup: Setup) {
    let found = tokio::join!(
        differences(setup, restart_both),
        differences(setup, delete_rule_and_volume),
        differences(setup, move_to_another_cluster),
        differences(setup, roll_everything),
    );
    assert!(found == Default::default(), "{found:#?}");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn restarts_moves_and_upgrades_change_no_page() {
    assert_upgrades_harmless(Setup { compares_delays: false, ..Setup::USUAL }).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_reboot_pages_for_no_inhibited_alert() {
    // The grace keeps the missed firing valid, however long the restarts take.
    let setup = Setup { traffic: &[], has_grace: true, compares_delays: false, ..Setup::USUAL };
    assert_harmless(setup, reboot_with_an_inhibitor).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_partition_repeats_no_page() {
    let body = async {
        // The rules that block ports must come before the one for local addresses.
        shell("ip rule add pref 100 lookup local; ip rule del pref 0").await;
        let setup = Setup { traffic: &[], compares_delays: false, ..Setup::USUAL };
        assert_harmless(setup, partition_a_replica).await;
    };
    in_own_network(module_path!(), "a_partition_repeats_no_page", Box::pin(body)).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_restart_pages_for_no_missed_firing() {
    let setup = Setup { timers: Timers::SLOW, traffic: &[], ..Setup::USUAL };
    let found = tokio::join!(
        differences(setup, remove_a_rule_in_an_outage),
        differences(setup, restart_with_a_foreign_inhibitor),
    );
    assert!(found == Default::default(), "{found:#?}");
}

#[tokio::test]
#[ignore = "long"]
async fn long_restarts_moves_and_upgrades_delay_no_page() {
    assert_upgrades_harmless(Setup { timers: Timers::SLOW, seed: 2, ..Setup::USUAL }).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_restart_with_default_timers() {
    assert_harmless(Setup { timers: Timers::DEFAULT, ..Setup::USUAL }, restart_both).await;
}

async fn assert_suspension_harmless(timers: Timers) {
    let setup = Setup { timers, warnings: 1000, failure_alert: Some("TocsinDown"), ..Setup::USUAL };
    tokio::join!(
        assert_harmless(Setup { prometheus: "2.", ..setup }, suspend_tocsin),
        assert_harmless(setup, suspend_tocsin),
    );
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_suspended_tocsin() {
    assert_suspension_harmless(Timers::SLOW).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_suspended_tocsin_with_default_timers() {
    assert_suspension_harmless(Timers::DEFAULT).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_dead_prometheus() {
    let setup = Setup { traffic: &[], failure_alert: Some("RuleEngineSilent"), ..Setup::USUAL };
    tokio::join!(
        assert_harmless(setup, kill_prometheus),
        assert_harmless(Setup { has_grace: true, ..setup }, kill_prometheus),
    );
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_rotated_key_and_a_renamed_backup() {
    assert_harmless(Setup::USUAL, change_backup).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_lockout() {
    let setup = Setup { failure_alert: Some("ProtectionLost"), ..Setup::USUAL };
    assert_harmless(setup, block_tocsin).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_the_backup_is_told_when_relabeling_ends_all_forwarding() {
    let mut twin = Twin::start(Setup::USUAL, true).await;
    let config = twin.prometheus_yml(&twin.site.alertmanagers[0].address());
    let mut config: serde_json::Value = serde_json::from_str(&config).expect("JSON");
    config["alerting"]["alertmanagers"][0]["alert_relabel_configs"] =
        json!([{ "action": "labeldrop", "regex": "replica" }]);
    twin.site.prometheus.set_config(&config.to_string()).await;
    twin.expect_at("/backup", "ProtectionLost", "+").await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_script_still_reaches_a_restarted_alertmanager_and_the_backup() {
    let push = async |twin: &Twin, name: &str| {
        let labels = json!({ "alertname": name, "severity": "critical" });
        let alerts = json!([{ "labels": labels, "endsAt": ago(-3600) }]);
        assert_eq!(twin.site.tocsin.push(&alerts).await, Ok(200));
    };
    let mut twin = Twin::start(Setup::USUAL, true).await;
    push(&twin, "Script").await;
    twin.fire("Page").await;
    twin.expect("Script", "+").await;
    twin.replace_alertmanager().await;
    twin.expect("Script", "++").await;

    twin.site.prometheus.kill().await;
    twin.site.alertmanagers[0].kill().await;
    push(&twin, "Outage").await;
    twin.expect_at("/backup", "Outage", "+").await;
}
