//! A service that asks to wait is listened to for seconds, not for ever.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::{Reply, Server, alertmanager_yml, fires, heard, notifying, push, sent};
use crate::harness::{TocsinBuilder, eventually};

/// Groups that wait long, so that only another attempt of the same flush can help.
const ROUTE: &str = "route: {receiver: team, group_by: [job], group_wait: 0s, group_interval: 1h, repeat_interval: 4h}\n";

/// Answers the first request at each path with this, and the others well.
fn once_at_each_path(server: &Server, reply: Reply) {
    let asked = Mutex::new(BTreeMap::new());
    server.answer(move |request| {
        let mut asked = asked.lock().expect("no poison");
        let times: &mut usize = asked.entry(request.path.clone()).or_default();
        *times += 1;
        if *times == 1 { reply } else { Reply::Ok }
    });
}

#[tokio::test]
async fn every_service_is_tried_again_when_it_was_asked_too_often() {
    let services = Server::start().await;
    once_at_each_path(&services, Reply::Status(429, 1));
    let url = format!("http://{}", services.address());
    let yaml = format!(
        "{ROUTE}receivers:\n  - name: team\n    \
         slack_configs: [{{api_url: '{url}/slack', channel: '#team'}}]\n    \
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
    eventually("all services have it", || async {
        let taken = services.taken();
        let mut paths: Vec<&str> =
            taken.iter().filter_map(|request| request.path.split('/').nth(1)).collect();
        paths.sort_unstable();
        (paths == wanted).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

/// A maintenance page says an hour, and the receiver is back at once.
#[tokio::test]
#[ignore = "long"]
async fn long_a_receiver_is_tried_again_within_half_a_minute() {
    let hook = Server::start().await;
    once_at_each_path(&hook, Reply::Status(503, 3600));
    let yaml = alertmanager_yml(&hook).replace("group_interval: 1s", "group_interval: 5m");
    let tocsin = notifying(&yaml).start().await;
    let began = Instant::now();
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard(&hook, 1).await;
    assert!(began.elapsed() < Duration::from_secs(50), "{:?}", began.elapsed());
}

#[tokio::test]
#[ignore = "long"]
async fn long_an_alertmanager_is_tried_again_within_half_a_minute() {
    let alertmanager = Server::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    alertmanager.answer(|_| Reply::Status(503, 3600));
    let began = Instant::now();
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    eventually("the refusal", || async {
        let errors = tocsin.metric("prometheus_notifications_errors_total", &[]).await?;
        (errors >= 1.0).then_some(())
    })
    .await;
    alertmanager.answer(|_| Reply::Ok);
    eventually("the alert at the Alertmanager", || async {
        sent(&alertmanager).contains(&"Down firing".to_owned()).then_some(())
    })
    .await;
    assert!(began.elapsed() < Duration::from_secs(50), "{:?}", began.elapsed());
}
