//! Pages that Alertmanager loses without a failing request.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::{
    ALERT_DEADLINE, Receivers, fire, push, resolve, wait_for_read_after, wait_for_readiness,
};
use crate::harness::{Alertmanager, Api, Release, Sink, ago, cluster_flags, eventually, silence};

/// The annotation `fallback_reason` of the backup's first notification of an alert.
pub(super) fn reason(sink: &Sink, name: &str) -> String {
    let mut requests = sink.received().into_iter();
    let page =
        requests.find(|it| it.path == "/fallback" && it.body["commonLabels"]["alertname"] == name);
    let alert = &page.expect("a page").body["alerts"][0];
    alert["annotations"]["fallback_reason"].as_str().expect("a reason").to_owned()
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_must_page_alert_without_a_route_to_a_pager_is_paged() {
    let receivers = Receivers::start().await;
    let at = receivers.0.address();
    let config = format!(
        "route:
  receiver: nobody
  group_by: [alertname]
  group_wait: 0s
  group_interval: 1s
  routes:
  - {{match: {{alertname: Paged}}, receiver: pager}}
  - {{match: {{alertname: Chat}}, receiver: chat}}
  - {{match: {{alertname: Discarded}}, receiver: nobody}}
inhibit_rules:
- {{source_match: {{alertname: Paged}}, target_match: {{alertname: Inhibited}}}}
receivers:
- {{name: nobody}}
- {{name: pager, webhook_configs: [{{url: 'http://{at}/pager'}}]}}
- {{name: chat, webhook_configs: [{{url: 'http://{at}/chat'}}]}}
"
    );
    let alertmanager =
        Alertmanager::start_with(Release::Newest, &config, &cluster_flags(&[])).await;
    silence(&Api::new(alertmanager.port()), "Silenced", false).await;
    let tocsin = receivers.backup(&[alertmanager.address()]);
    let tocsin = tocsin.flag("--delivery.pagers=pager/.*");
    let tocsin = tocsin.flag("--delivery.must-page=alertname!=\"Minor\"").start().await;
    fire(&tocsin, &["Paged", "Chat", "Unrouted", "Discarded", "Silenced", "Inhibited", "Minor"])
        .await;
    receivers.wait_for_backup(&["+Chat", "+Unrouted"]).await;
    wait_for_read_after(&tocsin, Duration::from_secs(1)).await;
    wait_for_readiness(&tocsin, &["1 confirmed, 0 waiting, 4 muted, 0 overdue", "2 misrouted"])
        .await;
    assert_eq!(receivers.notified("/fallback"), ["+Chat", "+Unrouted"]);
    assert_eq!(
        reason(&receivers.0, "Chat"),
        "Alertmanager routed this alert only to chat (webhook)"
    );
    assert_eq!(tocsin.metric("tocsin_confirmation_alerts", &["misrouted"]).await, Some(2.0));
    for (command, text) in [
        (&["explain", "Chat"][..], "routed this alert only to chat"),
        (&["history", "--failed"], "misrouted at Alertmanager"),
        (&["report"], "routed this alert only to chat"),
    ] {
        let printed = tocsin.printed(command).await;
        assert!(printed.contains(text), "{printed}");
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_new_firing_is_paged_although_the_log_lists_the_previous_one() {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(Release::Newest, &[]).await;
    let api = Api::new(alertmanager.port());
    let tocsin = receivers.backup(&[alertmanager.address()]).start().await;
    // The other alert keeps the group's log entry as it is.
    let alert = |id: &str, ends_at| json!([{ "labels": { "alertname": "Again", "id": id }, "startsAt": ago(1), "endsAt": ago(ends_at) }]);
    for id in ["again", "other"] {
        assert_eq!(tocsin.push(&alert(id, -3600)).await, Ok(200));
    }
    wait_for_readiness(&tocsin, &["2 confirmed"]).await;
    let silence = silence(&api, "Again", false).await;
    assert_eq!(tocsin.push(&alert("again", 0)).await, Ok(200));
    wait_for_read_after(&tocsin, ALERT_DEADLINE + Duration::from_secs(1)).await;
    assert_eq!(tocsin.push(&alert("again", -3600)).await, Ok(200));
    wait_for_readiness(&tocsin, &["1 muted"]).await;
    let expiry = api.request(reqwest::Method::DELETE, &format!("/api/v2/silence/{silence}"));
    assert_eq!(expiry.send().await.expect("a response").status(), 200);
    receivers.wait_for_backup(&["+Again"]).await;
    assert_eq!(reason(&receivers.0, "Again"), "Alertmanager has not notified works (webhook)");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_flapping_alert_is_paged_while_its_receiver_fails() {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(Release::Newest, &[]).await;
    let tocsin = receivers.backup(&[alertmanager.address()]).start().await;
    eventually("a page", || async {
        fire(&tocsin, &["Broken"]).await;
        sleep(ALERT_DEADLINE / 2).await;
        resolve(&tocsin, &["Broken"]).await;
        sleep(Duration::from_secs(1)).await;
        receivers.notified("/fallback").contains(&"+Broken".to_owned()).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alert_that_only_another_replica_resolves_is_not_paged_in_its_grace() {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(Release::Newest, &[]).await;
    let tocsin = receivers.backup(&[alertmanager.address()]);
    let tocsin = tocsin.flag("--alerts.timeout-grace=15m").start().await;
    push(&tocsin, &["Delivered", "Broken"], &ago(-4)).await;
    wait_for_readiness(&tocsin, &["1 confirmed, 1 waiting"]).await;
    resolve(&Api::new(alertmanager.port()), &["Delivered", "Broken"]).await;
    wait_for_readiness(&tocsin, &["0 confirmed, 2 waiting"]).await;
    wait_for_read_after(&tocsin, ALERT_DEADLINE + Duration::from_secs(2)).await;
    wait_for_readiness(&tocsin, &["2 waiting, 0 muted, 0 overdue"]).await;
    assert_eq!(receivers.notified("/fallback"), [""; 0]);
}
