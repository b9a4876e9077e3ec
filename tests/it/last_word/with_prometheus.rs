//! A real Prometheus sends tocsins and an Alertmanager an alert that fires all the time. The tocsins are away for
//! longer than it is valid, each in a way of its own, and come back: nobody says a word that the Alertmanager does not.

use std::time::Duration;

use tokio::time::sleep;

use super::{Server, a_while, alertmanager_yml, heard, listens_again, notifying};
use crate::harness::{Alertmanager, Prometheus};

/// Until `end`, in seconds since 1970.
fn rules(end: i64) -> String {
    format!(
        "groups:\n  - name: shop\n    rules:\n      - alert: Down\n        expr: vector(time()) < {end}\n        \
         labels: {{job: shop}}\n"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn tocsins_that_were_away_say_nothing() {
    let control = Server::start().await;
    let alertmanager = Alertmanager::start("0.33", &alertmanager_yml(&control)).await;
    let hooks = [Server::start().await, Server::start().await, Server::start().await];
    let mut tocsins = Vec::new();
    for hook in &hooks {
        tocsins.push(notifying(&alertmanager_yml(hook)).start().await);
    }
    let targets: Vec<String> = tocsins.iter().map(|tocsin| tocsin.address()).collect();
    // One that hangs must not hold up the others. An alert is valid for four times the interval.
    let yaml = format!(
        "global: {{evaluation_interval: 2s}}\nrule_files: [rules.yml]\nalerting:\n  alertmanagers:\n    - timeout: 500ms\n      \
         static_configs:\n        - targets: {targets:?}\n    - static_configs:\n        - targets: ['{}']\n",
        alertmanager.address()
    );
    let prometheus = Prometheus::start("3.", &yaml, &rules(i64::from(u32::MAX))).await;
    for hook in hooks.iter().chain([&control]) {
        assert_eq!(heard(hook, 1).await, ["Down firing"]);
    }
    // That they were heard is on disk when a later push is answered.
    for (tocsin, hook) in tocsins.iter().zip(&hooks) {
        a_while(tocsin, hook).await;
    }

    let [stopped, killed, suspended] = &mut tocsins[..] else { unreachable!("three") };
    assert_eq!(stopped.stop().await, Some(0));
    killed.kill().await;
    suspended.signal("STOP").await;
    sleep(Duration::from_secs(15)).await;
    stopped.start().await;
    killed.start().await;
    suspended.signal("CONT").await;
    listens_again(suspended).await;
    // Time for two evaluations.
    for (tocsin, hook) in tocsins.iter().zip(&hooks) {
        a_while(tocsin, hook).await;
    }
    for (hook, way) in hooks.iter().zip(["stopped", "killed", "suspended"]) {
        assert_eq!(hook.messages("/team"), ["Down firing"], "{way}");
    }
    prometheus.set_rules(&rules(jiff::Timestamp::now().as_second())).await;
    for hook in hooks.iter().chain([&control]) {
        assert_eq!(heard(hook, 2).await, ["Down firing", "Down resolved"]);
    }
}
