//! Pages that Alertmanager loses without a failing request.

use std::time::Duration;

use super::{Receivers, cluster_flags, fire, silence, wait_for_read_after, wait_for_readiness};
use crate::harness::{Alertmanager, Api, Release};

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
    let tocsin = receivers.fallback(&[alertmanager.address()]);
    let tocsin = tocsin.flag("--delivery.confirm-only=pager/.*");
    let tocsin = tocsin.flag("--delivery.must-page=alertname!=\"Minor\"").start().await;
    fire(&tocsin, &["Paged", "Chat", "Unrouted", "Discarded", "Silenced", "Inhibited", "Minor"])
        .await;
    receivers.wait_for_fallback(&["+Chat", "+Unrouted"]).await;
    wait_for_read_after(&tocsin, Duration::from_secs(1)).await;
    wait_for_readiness(&tocsin, &["1 confirmed, 0 waiting, 4 muted, 0 overdue", "2 misrouted"])
        .await;
    assert_eq!(receivers.notified("/fallback"), ["+Chat", "+Unrouted"]);
    assert_eq!(tocsin.metric("tocsin_confirmation_alerts", &["misrouted"]).await, Some(2.0));
    for (command, text) in [
        (&["explain", "Chat"][..], "no route to a pager"),
        (&["history", "--failed"], "misrouted at Alertmanager"),
        (&["report"], "misrouted"),
    ] {
        let printed = tocsin.printed(command).await;
        assert!(printed.contains(text), "{printed}");
    }
}
