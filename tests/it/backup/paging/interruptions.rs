//! Reloads and suspensions in the middle of a notification.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::{HOUR, Pager, REGULAR, alertmanager_yml, alerts, fire, silence};
use crate::harness::{Reply, Sink, TocsinBuilder, eventually, free_addr};

#[tokio::test]
async fn a_reload_with_a_corrected_url_does_not_send_what_was_silenced_meanwhile() {
    let (pager, broken) = (Pager::start().await, Sink::start().await);
    broken.set_reply(Reply::Status(503));
    // The first flush is still being retried at the reload.
    let corrected = alertmanager_yml(&pager).replace("group_interval: 1s", "group_interval: 1h");
    let wrong = corrected.replace(&pager.url(), &format!("http://{}/", broken.address()));
    let tocsin = TocsinBuilder::new(&wrong).flag("--no-config.auto-reload").start().await;
    fire(&tocsin, &["Silenced", "Wanted"]).await;
    broken
        .wait_for_body(|body| body["alerts"].as_array().is_some_and(|alerts| alerts.len() == 2))
        .await;
    silence(&tocsin, "Silenced").await;
    tocsin.set_config(&corrected);
    assert_eq!(tocsin.reload().await.0, 200);
    assert_eq!(pager.wait_for(REGULAR, 1).await, ["+Wanted"]);
}

/// After a clock gap a peer waits 5s for the cluster's state, which is longer than any of its runs.
#[tokio::test]
#[ignore = "long"]
async fn long_suspensions_with_3s_between_them_do_not_stop_a_peer_from_notifying() {
    let pager = Pager::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&pager))
        .flag(format!("--cluster.listen-address={}", free_addr()))
        .flag("--cluster.settle-timeout=1s")
        .start()
        .await;
    fire(&tocsin, &["A"]).await;
    pager.wait_for_open(&[(REGULAR, "A")]).await;
    for _ in 0..8 {
        tocsin.signal("STOP").await;
        sleep(Duration::from_secs(12)).await;
        tocsin.signal("CONT").await;
        let next_suspension = Instant::now() + Duration::from_secs(3);
        // For a second after a gap, tocsin rejects pushes that may have waited in a socket.
        let push =
            || async { (tocsin.push(&alerts(&["A", "B"], HOUR)).await == Ok(200)).then_some(()) };
        eventually("the push is accepted", push).await;
        sleep_until(next_suspension).await;
        if pager.history(REGULAR).len() > 1 {
            break;
        }
    }
    assert_eq!(pager.history(REGULAR), ["+A", "+A +B"]);
    assert!(tocsin.log().contains("component=clock"), "no gap was noticed:\n{}", tocsin.log());
}
