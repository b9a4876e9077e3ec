//! A real Prometheus sends a firing alert to an Alertmanager and three tocsins. These are stopped,
//! killed or suspended for longer than the alert is valid. Afterwards they must notify exactly as
//! the Alertmanager does.

use std::time::Duration;

use tokio::time::sleep;

use super::{
    alertmanager_yml, let_groups_flush, notifying, wait_for_notifications, wait_until_accepting,
};
use crate::harness::{Alertmanager, Prometheus, Release, Sink};

/// A rule that fires until the Unix time `end`.
fn rules(end: i64) -> String {
    format!(
        "groups:\n  - name: shop\n    rules:\n      - alert: Down\n        expr: vector(time()) < {end}\n        \
         labels: {{job: shop}}\n"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn downtime_causes_no_extra_notifications() {
    let control = Sink::start().await;
    let alertmanager = Alertmanager::start(Release::Newest, &alertmanager_yml(&control)).await;
    let hooks = [Sink::start().await, Sink::start().await, Sink::start().await];
    let mut tocsins = Vec::new();
    for hook in &hooks {
        tocsins.push(notifying(&alertmanager_yml(hook)).start().await);
    }
    let targets: Vec<String> = tocsins.iter().map(|tocsin| tocsin.address()).collect();
    // The short timeout keeps a suspended tocsin from delaying the others. An alert is valid for
    // four evaluation intervals.
    let yaml = format!(
        "global: {{evaluation_interval: 2s}}\nrule_files: [rules.yml]\nalerting:\n  alertmanagers:\n    - timeout: 500ms\n      \
         static_configs:\n        - targets: {targets:?}\n    - static_configs:\n        - targets: ['{}']\n",
        alertmanager.address()
    );
    let prometheus = Prometheus::start("3.", &yaml, &rules(i64::from(u32::MAX))).await;
    for hook in hooks.iter().chain([&control]) {
        assert_eq!(wait_for_notifications(hook, 1).await, ["Down firing"]);
    }
    // Once a later push is accepted, the notification's outcome is on disk.
    for (tocsin, hook) in tocsins.iter().zip(&hooks) {
        let_groups_flush(tocsin, hook).await;
    }

    let [stopped, killed, suspended] = &mut tocsins[..] else { unreachable!("three") };
    assert_eq!(stopped.stop().await, Some(0));
    killed.kill().await;
    suspended.signal("STOP").await;
    sleep(Duration::from_secs(15)).await;
    stopped.start().await;
    killed.start().await;
    suspended.signal("CONT").await;
    wait_until_accepting(suspended).await;
    // Time for two evaluations.
    for (tocsin, hook) in tocsins.iter().zip(&hooks) {
        let_groups_flush(tocsin, hook).await;
    }
    for (hook, way) in hooks.iter().zip(["stopped", "killed", "suspended"]) {
        assert_eq!(hook.messages("/team"), ["Down firing"], "{way}");
    }
    prometheus.set_rules(&rules(jiff::Timestamp::now().as_second())).await;
    for hook in hooks.iter().chain([&control]) {
        assert_eq!(wait_for_notifications(hook, 2).await, ["Down firing", "Down resolved"]);
    }
}
