//! The tocsin binary in a cluster with a real Alertmanager: deduplication, silences and restarts.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::alertmanager::{Alertmanager, configuration, eventually};
use super::sink::Sink;
use super::{FLAGS, GROUP_WAIT, PEER_TIMEOUT, measured, run, scenarios};
use crate::harness::{Api, Package, Tocsin, TocsinBuilder, ago, free_addr};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn tocsin_and_alertmanagers_page_once() {
    run(scenarios![
        tocsin_is_first_and_the_alertmanager_stays_silent,
        the_alertmanager_is_first_and_tocsin_stays_silent,
        tocsin_notifies_when_the_first_is_killed,
        the_alertmanager_notifies_when_tocsin_is_killed,
        an_alertmanagers_silence_applies_in_tocsin,
        negative_matchers_apply_on_both_peers,
        shared_state_survives_a_restart,
        notifications_wait_until_the_cluster_settles,
    ])
    .await;
}

/// Starts a tocsin called `name` that joins `peers`.
async fn tocsin(
    name: &str,
    sink: &Sink,
    peers: &[SocketAddr],
    flags: &[&str],
) -> (Tocsin, SocketAddr) {
    let addr = free_addr();
    let mut builder = TocsinBuilder::new(&configuration(Some(sink.addr)))
        .flag(format!("--cluster.listen-address={addr}"))
        .flag(format!("--cluster.peer-name={name}"));
    for flag in flags {
        builder = builder.flag(*flag);
    }
    for peer in peers {
        builder = builder.flag(format!("--cluster.peer={peer}"));
    }
    (builder.start().await, addr)
}

async fn wait_for_peers(tocsin: &Tocsin, count: usize) {
    eventually(&format!("tocsin sees {count} peers"), || async {
        let status = tocsin.json("/api/v2/status").await;
        (status["cluster"]["peers"].as_array()?.len() == count).then_some(())
    })
    .await;
}

async fn pair(package: &Package, name: &str) -> (Tocsin, Alertmanager, Sink) {
    let sink = Sink::start().await;
    let (ours, addr) = tocsin(name, &sink, &[], &FLAGS).await;
    let theirs = Alertmanager::start(package, &FLAGS, &[addr], Some(sink.addr)).await;
    wait_for_peers(&ours, 2).await;
    eventually("two peers", || async { (theirs.members().await.len() == 2).then_some(()) }).await;
    (ours, theirs, sink)
}

fn alert(name: &str) -> Value {
    json!([{ "labels": { "alertname": name, "instance": "h1" }, "startsAt": ago(0) }])
}

async fn fire(ours: &Tocsin, theirs: &Alertmanager, name: &str) -> Instant {
    let fired = Instant::now();
    assert_eq!(ours.push(&alert(name)).await, Ok(200));
    theirs.alert(name).await;
    fired
}

fn is_ours(ours: &Tocsin, by: &str) -> bool {
    let address = ours.address();
    let port = address.rsplit(':').next().expect("a port");
    by.ends_with(&format!(":{port}"))
}

/// Waits until every peer has had its turn, and asserts that exactly one notified. Returns the time
/// and the sender.
async fn one_page(sink: &Sink, name: &str, fired: Instant) -> (Instant, String) {
    eventually("a page", || async { sink.pages(name).pop() }).await;
    tokio::time::sleep_until(fired + GROUP_WAIT + PEER_TIMEOUT * 2 + Duration::from_secs(1)).await;
    let pages = sink.pages(name);
    assert_eq!(pages.len(), 1, "{pages:?}");
    pages[0].clone()
}

async fn tocsin_is_first_and_the_alertmanager_stays_silent(package: Package) {
    let (ours, theirs, sink) = pair(&package, "0-ours").await;
    let fired = fire(&ours, &theirs, "Ours").await;
    let (at, by) = one_page(&sink, "Ours", fired).await;
    measured("tocsin is first and pages", &package, at - fired);
    assert!(is_ours(&ours, &by), "{by}");
    assert_eq!(ours.metric("alertmanager_peer_position", &[]).await, Some(0.0));
    assert_eq!(ours.metric("alertmanager_cluster_members", &[]).await, Some(2.0));
    ours.assert_balance().await;
}

async fn the_alertmanager_is_first_and_tocsin_stays_silent(package: Package) {
    let (ours, theirs, sink) = pair(&package, "~ours").await;
    let fired = fire(&ours, &theirs, "Theirs").await;
    let (_, by) = one_page(&sink, "Theirs", fired).await;
    assert!(!is_ours(&ours, &by), "{by}");
    assert_eq!(ours.metric("alertmanager_peer_position", &[]).await, Some(1.0));
    ours.assert_balance().await;
}

async fn tocsin_notifies_when_the_first_is_killed(package: Package) {
    let (ours, mut theirs, sink) = pair(&package, "~ours").await;
    let fired = fire(&ours, &theirs, "Killed").await;
    theirs.kill();
    let (at, by) = one_page(&sink, "Killed", fired).await;
    measured("an Alertmanager is killed and tocsin pages", &package, at - fired);
    assert!(is_ours(&ours, &by) && at - fired >= PEER_TIMEOUT, "{by} after {:?}", at - fired);
}

async fn the_alertmanager_notifies_when_tocsin_is_killed(package: Package) {
    let (mut ours, theirs, sink) = pair(&package, "0-ours").await;
    let fired = fire(&ours, &theirs, "Killed").await;
    ours.kill().await;
    let (at, by) = one_page(&sink, "Killed", fired).await;
    measured("tocsin is killed and an Alertmanager pages", &package, at - fired);
    assert!(!is_ours(&ours, &by) && at - fired >= PEER_TIMEOUT, "{by} after {:?}", at - fired);
}

async fn wait_for_silence(ours: &Api) {
    eventually("one active silence", || async {
        let active = ours.metric("alertmanager_silences", &["state=\"active\""]).await;
        (active == Some(1.0)).then_some(())
    })
    .await;
}

/// The silence still applies after the Alertmanager that created it is gone.
async fn an_alertmanagers_silence_applies_in_tocsin(package: Package) {
    let (ours, mut theirs, sink) = pair(&package, "0-ours").await;
    let made = Instant::now();
    // This silences the alert `Foo`.
    theirs.silence("made there").await;
    wait_for_silence(&ours).await;
    measured("a silence from Alertmanager applies in tocsin", &package, made.elapsed());
    theirs.kill();
    let fired = Instant::now();
    for name in ["Foo", "Loud"] {
        assert_eq!(ours.push(&alert(name)).await, Ok(200));
    }
    one_page(&sink, "Loud", fired).await;
    assert_eq!(sink.pages("Foo").len(), 0);
    ours.assert_balance().await;
}

/// Silences everything except `Loud` at the first peer, and asserts that only `Loud` is notified.
async fn silence_all_but_loud(apis: &[&Api], sink: &Sink) {
    let silence = json!({
        "matchers": [{"name": "alertname", "value": "Loud", "isRegex": false, "isEqual": false}],
        "startsAt": ago(0), "endsAt": ago(-3600), "createdBy": "test", "comment": "all but one",
    });
    let response =
        apis[0].request(reqwest::Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert_eq!(response.expect("a response").status(), 200);
    for peer in apis {
        wait_for_silence(peer).await;
    }
    let fired = Instant::now();
    for peer in apis {
        for name in ["Quiet", "Loud"] {
            assert_eq!(peer.push(&alert(name)).await, Ok(200));
        }
    }
    one_page(sink, "Loud", fired).await;
    assert_eq!(sink.pages("Quiet").len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silence_with_negative_matchers_applies_on_both_tocsins() {
    let sink = Sink::start().await;
    let (first, addr) = tocsin("0-first", &sink, &[], &FLAGS).await;
    let (second, _) = tocsin("1-second", &sink, &[addr], &FLAGS).await;
    wait_for_peers(&first, 2).await;
    silence_all_but_loud(&[&first, &second], &sink).await;
}

async fn negative_matchers_apply_on_both_peers(package: Package) {
    let (ours, theirs, sink) = pair(&package, "0-ours").await;
    silence_all_but_loud(&[&Api::new(theirs.web.port()), &ours], &sink).await;
}

/// tocsin restores silences and the notification log from disk, and passes them to a new peer.
async fn shared_state_survives_a_restart(package: Package) {
    let (mut ours, mut theirs, sink) = pair(&package, "0-ours").await;
    let id = theirs.silence("shared").await;
    wait_for_silence(&ours).await;
    let fired = fire(&ours, &theirs, "Notified").await;
    one_page(&sink, "Notified", fired).await;
    theirs.kill();
    assert_eq!(ours.stop().await, Some(0));
    ours.start().await;
    wait_for_silence(&ours).await;
    // A new Alertmanager with no data, whose only peer is tocsin.
    let addr = ours.json("/api/v2/status").await["cluster"]["peers"][0]["address"]
        .as_str()
        .map(str::to_owned);
    let addr = addr.and_then(|addr| addr.parse().ok()).expect("our address");
    let newcomer = Alertmanager::start(&package, &FLAGS, &[addr], Some(sink.addr)).await;
    eventually("the silence at the newcomer", || newcomer.get_silence(&id)).await;
    newcomer.alert("Notified").await;
    tokio::time::sleep(GROUP_WAIT + PEER_TIMEOUT + Duration::from_secs(2)).await;
    assert_eq!(sink.pages("Notified").len(), 1, "the notification log was synced too");
}

/// With the default flags, notifications wait until the set of peers is stable.
async fn notifications_wait_until_the_cluster_settles(package: Package) {
    let sink = Sink::start().await;
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let started = Instant::now();
    let (ours, _) = tocsin("0-ours", &sink, &[theirs.gossip], &[]).await;
    ours.push(&alert("Early")).await.expect("accepted");
    let (at, _) = eventually("the page", || async { sink.pages("Early").pop() }).await;
    measured("the cluster settles and tocsin pages", &package, at - started);
    assert!(at - started > Duration::from_secs(8), "{:?}", at - started);
    assert_eq!(ours.json("/api/v2/status").await["cluster"]["status"], "ready");
}
