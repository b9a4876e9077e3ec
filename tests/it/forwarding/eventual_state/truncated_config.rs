//! The config file is emptied, truncated or half written while tocsin runs. The old config stays in
//! effect.

use std::time::Duration;

use tokio::time::sleep;

use super::{
    alertmanager_yml, fires, let_groups_flush, push, resolved, routes_yml, wait_for_notifications,
};
use crate::harness::{Sink, Tocsin, TocsinBuilder, eventually, full};

const SUCCESSFUL: &str = "alertmanager_config_last_reload_successful";

/// Overwrites the file in place, as an editor or a network copy may.
fn write(tocsin: &Tocsin, text: &str) {
    std::fs::write(tocsin.directory().join("prometheus.yml"), text).expect("a file");
}

/// `remainder` would otherwise be valid as a `prometheus.yml` without Alertmanagers.
async fn assert_rejected(remainder: &str) {
    let hook = Sink::start().await;
    let yaml = alertmanager_yml(&hook);
    let mut tocsin = TocsinBuilder::new(&yaml).start().await;
    push(&tocsin, &[fires("a", "Before", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    write(&tocsin, remainder);
    tocsin.wait_for_metric(SUCCESSFUL, 0.0).await;
    push(&tocsin, &[fires("b", "Meanwhile", 3600.0)]).await;
    assert_eq!(wait_for_notifications(&hook, 2).await[1..], ["Meanwhile firing"]);
    push(&tocsin, &[resolved("a", "Before")]).await;
    assert_eq!(wait_for_notifications(&hook, 3).await[2..], ["Before resolved"]);
    let (status, text) = tocsin.reload().await;
    assert_eq!(status, 500, "{text}");
    write(&tocsin, &yaml);
    tocsin.wait_for_metric(SUCCESSFUL, 1.0).await;
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team").len(), 3);

    write(&tocsin, remainder);
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.spawn();
    assert_ne!(tocsin.exit_code().await, Some(0), "startup must also fail with {remainder:?}");
}

#[tokio::test]
async fn an_emptied_file_is_rejected() {
    assert_rejected("").await;
}

#[tokio::test]
async fn a_file_truncated_after_global_is_rejected() {
    assert_rejected("global:\n  resolve_timeout: 5m\n").await;
}

/// A file that is written in two parts is loaded only when it is complete. The first part alone
/// would page the wrong receiver.
#[tokio::test]
async fn a_half_written_file_is_not_read() {
    let hook = Sink::start().await;
    let yaml = routes_yml(&hook, "");
    let (route, receivers) = yaml.split_at(yaml.find("receivers:").expect("receivers"));
    let whole = format!("{receivers}{route}    - {{matchers: [job=shop], receiver: other}}\n");
    let tocsin = TocsinBuilder::new(&whole).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    eventually("the page", || async { (!hook.messages("/other").is_empty()).then_some(()) }).await;
    let cuts: Vec<usize> = whole.match_indices('\n').map(|(at, _)| at + 1).collect();
    // The first cut removes only the last route.
    for &cut in cuts.iter().rev().skip(1).take(if full() { cuts.len() } else { 2 }) {
        write(&tocsin, &whole[..cut]);
        sleep(Duration::from_millis(if full() { 1500 } else { 1000 })).await;
        write(&tocsin, &whole);
        sleep(Duration::from_secs(1)).await;
    }
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), Vec::<String>::new());
    assert_eq!(hook.messages("/other"), ["Down firing"]);
    assert_eq!(tocsin.metric(SUCCESSFUL, &[]).await, Some(1.0));
}
