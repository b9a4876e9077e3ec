//! `Retry-After` is honored, but capped at 30s.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::{
    alertmanager_yml, fires, mock_alertmanager, notifying, push, sent, wait_for_notifications,
};
use crate::harness::{Reply, Sink, TocsinBuilder, eventually};

/// The long interval ensures that only a retry within the same flush can deliver.
const ROUTE: &str = "route: {receiver: team, group_by: [job], group_wait: 0s, group_interval: 1h, repeat_interval: 4h}\n";

/// Responds to the first request for each path with `reply`, and accepts the rest.
fn once_at_each_path(server: &Sink, reply: Reply) {
    let counts = Mutex::new(BTreeMap::new());
    server.set_handler(move |request| {
        let mut counts = counts.lock().expect("an unpoisoned lock");
        let times: &mut usize = counts.entry(request.path.clone()).or_default();
        *times += 1;
        if *times == 1 { reply.clone() } else { Reply::Ok }
    });
}

#[tokio::test]
async fn every_integration_retries_after_a_429() {
    let services = Sink::start().await;
    once_at_each_path(&services, Reply::RetryAfter(429, 1));
    let url = format!("http://{}", services.address());
    let yaml = format!(
        "{ROUTE}receivers:\n  - name: team\n    \
         slack_configs: [{{api_url: '{url}/slack/slack-webhook', channel: '#team'}}]\n    \
         discord_configs: [{{webhook_url: '{url}/discord'}}]\n    \
         msteams_configs: [{{webhook_url: '{url}/msteams'}}]\n    \
         msteamsv2_configs: [{{webhook_url: '{url}/msteamsv2'}}]\n    \
         mattermost_configs: [{{webhook_url: '{url}/mattermost'}}]\n    \
         victorops_configs: [{{api_url: '{url}/victorops/', api_key: key, routing_key: team}}]\n    \
         webhook_configs: [{{url: '{url}/webhook'}}]\n"
    );
    let tocsin = notifying(&yaml).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    let wanted = ["discord", "mattermost", "msteams", "msteamsv2", "slack", "victorops", "webhook"];
    eventually("every service has the notification", || async {
        let accepted = services.deliveries();
        let mut paths: Vec<&str> =
            accepted.iter().filter_map(|request| request.path.split('/').nth(1)).collect();
        paths.sort_unstable();
        (paths == wanted).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

/// A maintenance page asks for a wait of one hour, but the receiver recovers at once.
#[tokio::test]
#[ignore = "long"]
async fn long_a_receiver_is_retried_within_half_a_minute() {
    let hook = Sink::start().await;
    once_at_each_path(&hook, Reply::RetryAfter(503, 3600));
    let yaml = alertmanager_yml(&hook).replace("group_interval: 1s", "group_interval: 5m");
    let tocsin = notifying(&yaml).start().await;
    let began = Instant::now();
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    assert!(began.elapsed() < Duration::from_secs(50), "{:?}", began.elapsed());
}

#[tokio::test]
#[ignore = "long"]
async fn long_an_alertmanager_is_retried_within_half_a_minute() {
    let alertmanager = mock_alertmanager().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    alertmanager.set_handler(|_| Reply::RetryAfter(503, 3600));
    let began = Instant::now();
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    eventually("a failed request", || async {
        let errors = tocsin.metric("prometheus_notifications_errors_total", &[]).await?;
        (errors >= 1.0).then_some(())
    })
    .await;
    alertmanager.set_handler(|_| Reply::Ok);
    eventually("the alert at the Alertmanager", || async {
        sent(&alertmanager).contains(&"Down firing".to_owned()).then_some(())
    })
    .await;
    assert!(began.elapsed() < Duration::from_secs(50), "{:?}", began.elapsed());
}
