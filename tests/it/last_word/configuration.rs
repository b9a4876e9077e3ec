//! The file is emptied, cut off or half written under a running tocsin: the old one notifies on.

use std::time::Duration;

use tokio::time::sleep;

use super::{Server, a_while, alertmanager_yml, fires, heard, push, resolved, routes_yml};
use crate::harness::{Tocsin, TocsinBuilder, eventually, full};

const SUCCESSFUL: &str = "alertmanager_config_last_reload_successful";

/// Writes over the file in place, as an editor or a copy over the network may.
fn write(tocsin: &Tocsin, text: &str) {
    std::fs::write(tocsin.directory().join("prometheus.yml"), text).expect("a file");
}

/// What is left of the file would be taken for a `prometheus.yml` that names nobody.
async fn is_refused(left: &str) {
    let hook = Server::start().await;
    let yaml = alertmanager_yml(&hook);
    let mut tocsin = TocsinBuilder::new(&yaml).start().await;
    push(&tocsin, &[fires("a", "Before", 3600.0)]).await;
    heard(&hook, 1).await;
    write(&tocsin, left);
    tocsin.wait_for_metric(SUCCESSFUL, 0.0).await;
    push(&tocsin, &[fires("b", "Meanwhile", 3600.0)]).await;
    assert_eq!(heard(&hook, 2).await[1..], ["Meanwhile firing"]);
    push(&tocsin, &[resolved("a", "Before")]).await;
    assert_eq!(heard(&hook, 3).await[2..], ["Before resolved"]);
    let (status, text) = tocsin.reload().await;
    assert_eq!(status, 500, "{text}");
    write(&tocsin, &yaml);
    tocsin.wait_for_metric(SUCCESSFUL, 1.0).await;
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team").len(), 3);

    write(&tocsin, left);
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.spawn();
    assert_ne!(tocsin.exit_code().await, Some(0), "nor does it start with {left:?}");
}

#[tokio::test]
async fn an_emptied_file_is_refused() {
    is_refused("").await;
}

#[tokio::test]
async fn a_file_cut_off_after_global_is_refused() {
    is_refused("global:\n  resolve_timeout: 5m\n").await;
}

/// A file that is written in two pieces is read when it is whole: the first piece alone would page the wrong people.
#[tokio::test]
async fn a_half_written_file_is_not_read() {
    let hook = Server::start().await;
    let yaml = routes_yml(&hook, "");
    let (route, receivers) = yaml.split_at(yaml.find("receivers:").expect("receivers"));
    let whole = format!("{receivers}{route}    - {{matchers: [job=shop], receiver: other}}\n");
    let tocsin = TocsinBuilder::new(&whole).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    eventually("the page", || async { (!hook.messages("/other").is_empty()).then_some(()) }).await;
    let cuts: Vec<usize> = whole.match_indices('\n').map(|(at, _)| at + 1).collect();
    // The last route is missing first of all.
    for &cut in cuts.iter().rev().skip(1).take(if full() { cuts.len() } else { 2 }) {
        write(&tocsin, &whole[..cut]);
        sleep(Duration::from_millis(if full() { 1500 } else { 1000 })).await;
        write(&tocsin, &whole);
        sleep(Duration::from_secs(1)).await;
    }
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), Vec::<String>::new());
    assert_eq!(hook.messages("/other"), ["Down firing"]);
    assert_eq!(tocsin.metric(SUCCESSFUL, &[]).await, Some(1.0));
}
