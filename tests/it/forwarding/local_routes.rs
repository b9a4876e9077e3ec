//! Local routes beside forwarding, with default flags: silences, incident keys and resolves.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{
    Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr, notified, wait_for_pages,
};

const ROUTES: &str = "--config.file=routes.yml";
const ALWAYS: &str = "--delivery.local=always";

fn routes(pager: &Sink, path: &str) -> String {
    let url = format!("http://{}{path}", pager.address());
    json!({
        "route": {
            "receiver": "pager", "group_by": ["alertname"],
            "group_wait": "0s", "group_interval": "200ms",
        },
        "receivers": [{ "name": "pager", "webhook_configs": [{ "url": url }] }],
    })
    .to_string()
}

fn with_routes(builder: TocsinBuilder, pager: &Sink) -> TocsinBuilder {
    builder.file("routes.yml", routes(pager, "/local")).flag(ROUTES).flag(ALWAYS)
}

fn forwarding_to(alertmanager: &Sink) -> TocsinBuilder {
    TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
}

/// A standalone tocsin plays the Alertmanager, because it stores silences and notifies.
async fn alertmanager(pager: &Sink) -> Tocsin {
    TocsinBuilder::new(&routes(pager, "/upstream")).start().await
}

/// A rule engine's alert that ends in so many seconds.
fn alert(name: &str, seconds: i64) -> Value {
    json!({
        "labels": { "alertname": name, "env": "prod" },
        "startsAt": ago(600),
        "endsAt": ago(-seconds),
        "generatorURL": "http://db-1/graph?g0.expr=up",
    })
}

async fn push(tocsin: &Tocsin, name: &str, seconds: i64) {
    assert_eq!(tocsin.push(&json!([alert(name, seconds)])).await, Ok(200));
}

async fn silence(tocsin: &Tocsin, matchers: &[&str]) -> String {
    let output = tocsin.command(&[&["silence", "add", "-c", "Work"], matchers].concat()).await;
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8").trim().to_owned()
}

async fn wait_for_silences(tocsin: &Tocsin, count: usize) {
    eventually(&format!("{count} silences"), || async {
        (tocsin.json("/api/v2/silences").await.as_array()?.len() == count).then_some(())
    })
    .await;
}

/// The sorted alerts at `path`, once a later alert has been notified and resolved there.
async fn paged(tocsin: &Tocsin, pager: &Sink, path: &str) -> Vec<String> {
    let marker = format!("Marker{}", pager.count());
    for (seconds, sign) in [(240, '+'), (-1, '-')] {
        push(tocsin, &marker, seconds).await;
        let shown = format!("{sign}{marker}");
        let is_shown = || async { notified(pager, path).contains(&shown).then_some(()) };
        eventually(&shown, is_shown).await;
    }
    let mut all = notified(pager, path);
    all.retain(|alert| !alert.contains("Marker"));
    all.sort();
    all
}

#[tokio::test]
async fn alertmanagers_silences_mute_both_paths_and_tocsins_stay_local() {
    let pager = Sink::start().await;
    let alertmanager = alertmanager(&pager).await;
    let copy = silence(&alertmanager, &["SilencedInAlertmanager"]).await;
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address()]);
    let mut tocsin = with_routes(builder, &pager).start().await;
    silence(&tocsin, &["SilencedInTocsin"]).await;
    wait_for_silences(&tocsin, 2).await;

    push(&tocsin, "SilencedInAlertmanager", 240).await;
    push(&tocsin, "SilencedInTocsin", 240).await;
    assert_eq!(paged(&tocsin, &pager, "/local").await, [""; 0]);
    assert_eq!(paged(&tocsin, &pager, "/upstream").await, ["+SilencedInTocsin"]);

    // Expiring the copy would leave Alertmanager muted.
    let output = tocsin.command(&["silence", "expire", &copy]).await;
    assert!(String::from_utf8_lossy(&output.stderr).contains("expire it there"), "{output:?}");

    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.set_flags(&[ROUTES, ALWAYS, "--silences.copy=false"]);
    tocsin.start().await;
    push(&tocsin, "SilencedInAlertmanager", 240).await;
    push(&tocsin, "SilencedInTocsin", 240).await;
    pager.wait_for_body(|it| it["groupLabels"]["alertname"] == "SilencedInAlertmanager").await;
    assert_eq!(paged(&tocsin, &pager, "/local").await, ["+SilencedInAlertmanager"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_copy_that_alertmanager_has_lost_is_deleted_and_a_local_silence_is_kept() {
    let pager = Sink::start().await;
    let (old, new) = (alertmanager(&pager).await, alertmanager(&pager).await);
    silence(&old, &["Lost"]).await;
    let tocsin = with_routes(TocsinBuilder::forwarding_to(&[old.address()]), &pager).start().await;
    let local = silence(&tocsin, &["Local"]).await;
    wait_for_silences(&tocsin, 2).await;

    tocsin.set_targets(&[new.address()]);
    wait_for_silences(&tocsin, 1).await;
    assert_eq!(tocsin.json("/api/v2/silences").await[0]["id"], local);
}

#[tokio::test]
async fn a_silence_matches_the_labels_that_its_entry_is_sent() {
    let pager = Sink::start().await;
    let alertmanager = alertmanager(&pager).await;
    silence(&alertmanager, &["Renamed", "env=production"]).await;
    silence(&alertmanager, &["Original", "env=prod"]).await;
    silence(&alertmanager, &["Dropped"]).await;
    // With more silences than these, tocsin looks them up in an index.
    for number in 0..16 {
        silence(&alertmanager, &[&format!("Other{number}")]).await;
    }
    let config = json!({ "alerting": { "alertmanagers": [{
        "static_configs": [{ "targets": [alertmanager.address()] }],
        "alert_relabel_configs": [
            { "source_labels": ["alertname"], "regex": "Dropped", "action": "drop" },
            { "target_label": "env", "replacement": "production" },
        ],
    }] } });
    let tocsin = with_routes(TocsinBuilder::new(&config.to_string()), &pager).start().await;
    wait_for_silences(&tocsin, 19).await;

    for name in ["Renamed", "Original", "Dropped"] {
        push(&tocsin, name, 240).await;
    }
    assert_eq!(paged(&tocsin, &pager, "/local").await, ["+Dropped", "+Original"]);
}

#[tokio::test]
async fn an_alert_that_ends_while_silenced_is_resolved() {
    let (alertmanager, pager) = (Sink::start().await, Sink::start().await);
    let tocsin = with_routes(forwarding_to(&alertmanager), &pager).start().await;
    push(&tocsin, "DiskFull", 240).await;
    wait_for_pages(&pager, "/local", &["+DiskFull"]).await;

    silence(&tocsin, &["DiskFull"]).await;
    push(&tocsin, "DiskFull", -1).await;
    wait_for_pages(&pager, "/local", &["+DiskFull", "-DiskFull"]).await;
}

#[tokio::test]
async fn a_rule_engine_that_pauses_resolves_nothing_on_either_path() {
    let pager = Sink::start().await;
    let alertmanager = alertmanager(&pager).await;
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address()]);
    let tocsin = with_routes(builder, &pager).start().await;
    assert_eq!(tocsin.push_over_socket(&json!([alert("DiskFull", 5)])).await, 200);

    tokio::time::sleep(Duration::from_secs(5)).await;
    for path in ["/local", "/upstream"] {
        assert_eq!(paged(&tocsin, &pager, path).await, ["+DiskFull"], "{path}");
    }
    // It must end before the first push does, or it would pass for a delayed resend.
    assert_eq!(tocsin.push_over_socket(&json!([alert("DiskFull", -300)])).await, 200);
    for path in ["/local", "/upstream"] {
        let is_resolved =
            || async { notified(&pager, path).iter().position(|it| it == "-DiskFull") };
        eventually("the explicit resolve", is_resolved).await;
    }
}

/// The notification of a new alert with this name.
async fn page(tocsin: &Tocsin, pager: &Sink, name: &str) -> Value {
    let before = pager.count();
    push(tocsin, name, 240).await;
    eventually("a page", || async { pager.bodies().get(before).cloned() }).await
}

#[tokio::test]
async fn each_host_has_its_own_incident_with_alertmanagers_labels() {
    let (alertmanager, pager) = (Sink::start().await, Sink::start().await);
    let mut keys = vec![json!(r#"{}:{alertname="DiskFull"}"#)];
    for _host in 0..2 {
        let mut tocsin = with_routes(forwarding_to(&alertmanager), &pager).start().await;
        let firing = page(&tocsin, &pager, "DiskFull").await;
        assert_eq!(firing["groupLabels"], json!({ "alertname": "DiskFull" }));
        assert!(!keys.contains(&firing["groupKey"]), "{firing}");
        keys.push(firing["groupKey"].clone());

        tocsin.crash_and_restart().await;
        push(&tocsin, "DiskFull", -1).await;
        let is_resolve = |it: &Value| it["status"] == "resolved";
        pager.wait_for_body(|it| is_resolve(it) && it["groupKey"] == firing["groupKey"]).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn peers_share_the_name_of_the_oldest_and_other_clusters_do_not() {
    let (alertmanager, pager) = (Sink::start().await, Sink::start().await);
    let peer = |address| {
        with_routes(forwarding_to(&alertmanager), &pager)
            .flag(format!("--cluster.listen-address={address}"))
            .flag("--cluster.label=monitoring/main")
            .flag("--cluster.peer-timeout=100ms")
    };
    let name = async |tocsin: &Tocsin, alert: &str| {
        let page = page(tocsin, &pager, alert).await;
        page["groupKey"].as_str().expect("a key").replace(alert, "")
    };
    let address = free_addr();
    let mut first = peer(address).start().await;
    let own = name(&first, "First").await;

    let mut second = peer(free_addr()).flag(format!("--cluster.peer={address}")).start().await;
    assert_eq!(name(&second, "Second").await, own);
    let unrelated = peer(free_addr()).start().await;
    assert_ne!(name(&unrelated, "Unrelated").await, own);

    first.kill().await;
    assert_eq!(second.stop().await, Some(0));
    second.start().await;
    assert_eq!(name(&second, "Alone").await, own);
}
