//! Real Alertmanagers that die, are cut off or cannot deliver.

use std::time::Duration;

use serde_json::json;

use super::{
    AFTER, BACKUP, Pager, REGULAR, alertmanager_yml, fire, let_groups_flush, push, resolve,
};
use super::{HOUR, alerts, sidecar, unnamed_sidecar};
use crate::harness::{
    Alertmanager, Api, Proxy, ProxyMode, Release, Reply, Sink, TocsinBuilder, eventually,
};

/// Runs `steps` while resending `A` as a rule engine does, with a validity of 10s.
async fn while_a_fires(tocsin: &Api, steps: impl Future<Output = ()>) {
    while_resending(async || push(tocsin, &["A"], 10).await, steps).await;
}

async fn while_resending(push: impl AsyncFn(), steps: impl Future<Output = ()>) {
    let resend = async {
        loop {
            push().await;
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    tokio::select! {
        () = steps => {}
        () = resend => {}
    }
}

async fn wait_until_accepted(alertmanager: &Alertmanager) {
    eventually("the Alertmanager has the alert", || async { alertmanager.alerts().await.pop() })
        .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_paged_alert_gets_a_second_incident_and_one_reminder_when_the_alertmanager_dies() {
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager);
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let tocsin = sidecar(&alertmanager.address(), &config, AFTER).start().await;
    while_a_fires(&tocsin, async {
        pager.wait_for_open(&[(REGULAR, "A")]).await;
        alertmanager.kill().await;
        pager.wait_for(BACKUP, 2).await;
        let_groups_flush(&tocsin).await;
    })
    .await;
    resolve(&tocsin, &["A"]).await;
    pager.wait_for_open(&[(REGULAR, "A")]).await;
    assert_eq!(pager.history(BACKUP), ["+A", "+A", "-A"]);
    assert_eq!(pager.history(REGULAR), ["+A"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_false_resolve_of_a_cut_off_alertmanager_leaves_the_backup_incident_open() {
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager);
    let alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let link = Proxy::to(alertmanager.address()).await;
    let tocsin = sidecar(&link.address(), &config, AFTER).start().await;
    while_a_fires(&tocsin, async {
        pager.wait_for_open(&[(REGULAR, "A")]).await;
        link.set_mode(ProxyMode::Hang);
        pager.wait_for_open(&[(BACKUP, "A")]).await;
        pager.wait_for(BACKUP, 2).await;
        let last = pager.notifications().pop().expect("the reminder");
        assert_eq!((last.key.as_str(), last.alerts.as_str()), (BACKUP, "+A"));
        link.set_mode(ProxyMode::Pass);
        pager.wait_for_open(&[(REGULAR, "A"), (BACKUP, "A")]).await;
        // `endsAt` has whole seconds. An end within the outage would wait for other senders.
        tokio::time::sleep(Duration::from_secs(1)).await;
    })
    .await;
    resolve(&tocsin, &["A"]).await;
    pager.wait_for_open(&[]).await;
    assert_eq!(pager.history(REGULAR), ["+A", "-A", "+A", "-A"]);
    assert_eq!(pager.history(BACKUP), ["+A", "+A", "-A"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn only_the_alertmanager_resolves_its_own_incident() {
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager);
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let tocsin = sidecar(&alertmanager.address(), &config, AFTER).start().await;
    // Without a rule's link they would be events, whose resolves are held for 2m30s.
    let from_rule = |names: &[&str], ends_in: i64| {
        let mut all = alerts(names, ends_in);
        for alert in all.as_array_mut().expect("alerts") {
            alert["generatorURL"] = json!("http://prometheus/graph?g0.expr=up");
        }
        all
    };
    // The second notification shows that the Alertmanager has logged the first.
    for (name, incident) in [("A", "A"), ("B", "A B")] {
        assert_eq!(tocsin.push(&from_rule(&[name], HOUR)).await, Ok(200));
        pager.wait_for_open(&[(REGULAR, incident)]).await;
    }
    alertmanager.stop().await;
    pager.wait_for_open(&[(REGULAR, "A B"), (BACKUP, "A B")]).await;
    let resolves = from_rule(&["A", "B"], 0);
    // A rule engine repeats its resolves. Those from before the restart would wait for other senders.
    while_resending(async || assert_eq!(tocsin.push(&resolves).await, Ok(200)), async {
        pager.wait_for_open(&[(REGULAR, "A B")]).await;
        alertmanager.start_again().await;
        pager.wait_for_open(&[]).await;
    })
    .await;
    assert_eq!(pager.history(BACKUP), ["+A +B", "-A -B"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_backup_stops_repeating_when_the_alertmanager_returns() {
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager).replace("repeat_interval: 1h", "repeat_interval: 1s");
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    alertmanager.stop().await;
    let tocsin = sidecar(&alertmanager.address(), &config, AFTER).start().await;
    fire(&tocsin, &["A"]).await;
    assert_eq!(pager.wait_for(BACKUP, 3).await[..3], ["+A"; 3]);

    alertmanager.start_again().await;
    tocsin.wait_for_metric("tocsin_fallback_stranded_alerts", 0.0).await;
    let_groups_flush(&tocsin).await;
    let before = pager.history(BACKUP).len();
    pager.wait_for(REGULAR, pager.history(REGULAR).len() + 3).await;
    resolve(&tocsin, &["A"]).await;
    pager.wait_for_open(&[]).await;
    assert_eq!(pager.history(BACKUP)[before..], ["-A"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_site_resolves_only_its_own_incident_in_a_shared_group() {
    const OTHER_SITE: &str = r#"{}:{job="shop", tocsin="fallback:b"}"#;
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager);
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let site_a = sidecar(&alertmanager.address(), &config, AFTER).start().await;
    let site_b = unnamed_sidecar(&alertmanager.address(), &config, AFTER);
    let site_b = site_b.flag("--delivery.fallback-name=b").start().await;
    fire(&site_a, &["A"]).await;
    fire(&site_b, &["B"]).await;
    pager.wait_for_open(&[(REGULAR, "A B")]).await;

    alertmanager.kill().await;
    pager.wait_for_open(&[(REGULAR, "A B"), (BACKUP, "A"), (OTHER_SITE, "B")]).await;
    let paged = pager.history(REGULAR);
    resolve(&site_a, &["A"]).await;
    pager.wait_for_open(&[(REGULAR, "A B"), (OTHER_SITE, "B")]).await;
    let_groups_flush(&site_b).await;
    assert_eq!(pager.history(REGULAR), paged);
    assert_eq!(pager.history(BACKUP), ["+A", "-A"]);
    assert_eq!(pager.history(OTHER_SITE), ["+B"]);
}

/// The first Alertmanager accepts `A` and dies within its `group_wait`. The second keeps
/// responding.
#[tokio::test]
#[ignore = "needs real peers"]
async fn only_the_alerts_of_the_dead_entry_are_notified() {
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager);
    let mut dying =
        Alertmanager::start(Release::Newest, &config.replace("group_wait: 0s", "group_wait: 1h"))
            .await;
    let healthy = Alertmanager::start(Release::Newest, &config).await;
    let entries = [(&dying, "A"), (&healthy, "B")].map(|(alertmanager, name)| {
        json!({
            "static_configs": [{ "targets": [alertmanager.address()] }],
            "alert_relabel_configs": [{ "action": "keep", "source_labels": ["alertname"], "regex": name }],
        })
    });
    let tocsin = TocsinBuilder::new(&format!("alerting:\n  alertmanagers: {}\n", json!(entries)))
        .file("alertmanager.yml", &config)
        .flag("--config.file=alertmanager.yml")
        .flag(format!("--delivery.fallback-after={AFTER}"))
        .flag("--delivery.fallback-name=a")
        .flag("--log.level=debug")
        .start()
        .await;
    // Without `startsAt`, the Alertmanager waits for the whole `group_wait`.
    let labels = json!({ "alertname": "A", "job": "shop" });
    assert_eq!(tocsin.push(&json!([{ "labels": labels }])).await, Ok(200));
    fire(&tocsin, &["B", "DroppedByBoth"]).await;
    wait_until_accepted(&dying).await;
    dying.kill().await;
    pager.wait_for_open(&[(REGULAR, "B"), (BACKUP, "A")]).await;
    let_groups_flush(&tocsin).await;
    assert_eq!(pager.history(BACKUP), ["+A"]);
    assert_eq!(pager.history(REGULAR), ["+B"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_fallback_on_alert_strands_what_the_alertmanager_cannot_deliver() {
    const TRIGGER: &str = "AlertmanagerClusterFailedToSendAlerts";
    let (pager, broken) = (Pager::start().await, Sink::start().await);
    broken.set_reply(Reply::Status(503));
    let config = alertmanager_yml(&pager);
    let broken_config = config.replace(&pager.url(), &format!("http://{}/", broken.address()));
    let alertmanager = Alertmanager::start(Release::Newest, &broken_config).await;
    let tocsin = sidecar(&alertmanager.address(), &config, "1h");
    let tocsin = tocsin.flag(format!("--delivery.fallback-on={TRIGGER}")).start().await;
    fire(&tocsin, &["A"]).await;
    broken.wait_for_body(|body| body["status"] == "firing").await;
    let_groups_flush(&tocsin).await;
    assert_eq!(pager.notifications().len(), 0);

    fire(&tocsin, &[TRIGGER]).await;
    pager.wait_for_open(&[(BACKUP, &format!("A {TRIGGER}"))]).await;
    tocsin.wait_for_log(&["needs the backup", "matches --delivery.fallback-on"]).await;
    resolve(&tocsin, &[TRIGGER]).await;
    pager.wait_for_open(&[(BACKUP, "A")]).await;
    tocsin.wait_for_metric("tocsin_fallback_stranded_alerts", 0.0).await;
    resolve(&tocsin, &["A"]).await;
    pager.wait_for_open(&[]).await;
    assert_eq!(pager.history(BACKUP), [&format!("+A +{TRIGGER}"), &format!("+A -{TRIGGER}"), "-A"]);
    tocsin.assert_balance().await;
}

/// Nothing is pushed meanwhile, and the new process accepts probes just as the old one did.
#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alertmanager_that_restarts_between_pushes_receives_the_firing_alerts_again() {
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager);
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let tocsin = sidecar(&alertmanager.address(), &config, "1h").start().await;
    fire(&tocsin, &["A"]).await;
    wait_until_accepted(&alertmanager).await;
    let_groups_flush(&tocsin).await;
    alertmanager.kill().await;
    alertmanager.start_again().await;
    wait_until_accepted(&alertmanager).await;
}
