//! Which silences reach the Alertmanagers, and which copies mute tocsin's own routes.

use std::collections::{BTreeMap, BTreeSet};

use reqwest::Method;
use serde_json::{Value, json};

use super::{active_silences, alertmanager_yml, backup, only_silence, push, silence};
use crate::harness::{
    self, Alertmanager, Api, MockServer, RecordedRequest, Release, Sink, Tocsin, TocsinBuilder,
    ago, eventually, free_addr, notified, ok, wait_for_pages,
};

fn routes(sink: &Sink, receiver: &str) -> String {
    let url = format!("http://{}/{receiver}", sink.address());
    json!({
        "route": {
            "receiver": receiver, "group_by": ["alertname"],
            "group_wait": "0s", "group_interval": "1s",
        },
        "receivers": [{ "name": receiver, "webhook_configs": [{ "url": url }] }],
    })
    .to_string()
}

/// A configuration with an entry for each address.
fn entries(addresses: &[String]) -> String {
    let entries = addresses.iter().map(|it| json!({ "static_configs": [{ "targets": [it] }] }));
    json!({ "alerting": { "alertmanagers": Vec::from_iter(entries) } }).to_string()
}

pub(super) fn with_local_routes(addresses: &[String], sink: &Sink) -> TocsinBuilder {
    TocsinBuilder::new(&entries(addresses))
        .file("routes.yml", routes(sink, "local"))
        .flag("--config.file=routes.yml")
        .flag("--delivery.local=always")
}

/// Two real Alertmanagers.
async fn cluster(sink: &Sink) -> Vec<Alertmanager> {
    let (gossip, config) = ([free_addr(), free_addr()], routes(sink, "pager"));
    let mut replicas = Vec::new();
    for address in gossip {
        let flags = [
            format!("--cluster.listen-address={address}"),
            format!("--cluster.peer={}", gossip[0]),
            "--cluster.peer-timeout=1s".to_owned(),
            "--cluster.settle-timeout=1s".to_owned(),
        ];
        replicas.push(Alertmanager::start_with(Release::Newest, &config, &flags).await);
    }
    replicas
}

pub(super) async fn post(to: &Api, silence: &Value) -> (u16, Value) {
    let response = to.request(Method::POST, "/api/v2/silences").json(silence).send().await;
    let response = response.expect("a response");
    (response.status().as_u16(), response.json().await.expect("JSON"))
}

async fn wait_for_silences(at: &Api, count: usize) -> Vec<Value> {
    let found = || async { Some(active_silences(at).await).filter(|all| all.len() == count) };
    eventually(&format!("{count} silences"), found).await
}

async fn is_silenced(at: &Api, name: &str) -> bool {
    at.json(&format!("/api/v2/alerts?active=false&filter=alertname={name}")).await != json!([])
}

#[tokio::test]
async fn one_clusters_silence_does_not_mute_the_page_for_another_that_is_down() {
    let sink = Sink::start().await;
    let other = TocsinBuilder::new(&routes(&sink, "other")).start().await;
    harness::silence(&other, "Down", false).await;
    let addresses = [free_addr().to_string(), other.address()];
    let local = with_local_routes(&addresses, &sink);
    let backup = backup(&[], "10s", &sink).file("prometheus.yml", entries(&addresses));
    for (builder, path) in [(local, "/local"), (backup, "/team")] {
        let tocsin = builder.start().await;
        only_silence(&[&tocsin]).await;
        push(&tocsin, "Down", 3600).await;
        wait_for_pages(&sink, path, &["+Down"]).await;
    }
}

/// The Prometheus operator names each peer after its pod, in every installation of a chart.
#[tokio::test]
async fn two_clusters_whose_peers_have_the_same_name_stay_apart() {
    let cluster = async |address: &'static str, silences: Value| {
        let peers = json!([{ "name": "alertmanager-main-0", "address": address }]);
        let status = json!({ "uptime": ago(600), "cluster": { "peers": peers } });
        MockServer::start(move |request: &RecordedRequest| match request.uri.path() {
            "/api/v2/status" => ok(status.to_string()),
            "/api/v2/silences" => ok(silences.to_string()),
            _ => ok(""),
        })
        .await
    };
    let mut listed = silence(3600);
    (listed["id"], listed["updatedAt"]) = (json!("shop"), json!(ago(0)));
    listed["status"] = json!({ "state": "active" });

    let sink = Sink::start().await;
    let west = cluster("10.0.0.1:9094", json!([listed])).await;
    let east = cluster("10.1.0.1:9094", json!([])).await;
    // This entry is a replica of `west`. Once that is known, the statuses have been compared.
    let replica = cluster("10.0.0.1:9094", json!([])).await;
    let start = async |other: &MockServer| {
        let tocsin = with_local_routes(&[west.address(), other.address()], &sink).start().await;
        only_silence(&[&tocsin]).await;
        push(&tocsin, "Down", 3600).await;
        tocsin
    };
    let (apart, together) = (start(&east).await, start(&replica).await);
    let is_muted = || async { is_silenced(&together, "Down").await.then_some(()) };
    eventually("one cluster's silence is enough", is_muted).await;
    assert!(!is_silenced(&apart, "Down").await);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_dead_replica_in_an_entry_of_its_own_causes_no_page() {
    let sink = Sink::start().await;
    let mut replicas = cluster(&sink).await;
    let addresses = Vec::from_iter(replicas.iter().map(Alertmanager::address));
    let mut tocsin = with_local_routes(&addresses, &sink).start().await;
    // A status is read after the first poll, so it is known by the second.
    harness::silence(&replicas[0].api(), "First", false).await;
    wait_for_silences(&tocsin, 1).await;
    harness::silence(&replicas[0].api(), "Second", false).await;
    wait_for_silences(&tocsin, 2).await;

    replicas[1].kill().await;
    harness::silence(&replicas[0].api(), "Down", false).await;
    tocsin.stop().await;
    tocsin.start().await;
    wait_for_silences(&tocsin, 3).await;
    push(&tocsin, "Down", 3600).await;
    assert!(is_silenced(&tocsin, "Down").await);
}

#[tokio::test]
async fn a_silence_without_matchers_mutes_nothing_and_hides_no_other() {
    let listed = |id: &str| {
        let mut listed = silence(3600);
        (listed["id"], listed["updatedAt"]) = (json!(id), json!(ago(0)));
        listed["status"] = json!({ "state": "active" });
        listed
    };
    let mut listing = json!([listed("null"), listed("shop")]);
    listing[0]["matchers"] = Value::Null;
    let alertmanager = MockServer::start(move |_: &RecordedRequest| ok(listing.to_string())).await;
    let sink = Sink::start().await;
    let tocsin = with_local_routes(&[alertmanager.address()], &sink).start().await;
    wait_for_silences(&tocsin, 2).await;

    let alerts = ["shop", "bank"].map(|job| json!({ "labels": { "alertname": job, "job": job } }));
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    assert_eq!(
        [is_silenced(&tocsin, "shop").await, is_silenced(&tocsin, "bank").await],
        [true, false]
    );
}

#[tokio::test]
async fn a_silence_from_before_the_backup_stays_local_and_says_so() {
    let sink = Sink::start().await;
    let alertmanager = TocsinBuilder::new(&routes(&sink, "pager")).start().await;
    let mut tocsin = with_local_routes(&[alertmanager.address()], &sink).start().await;
    let id = harness::silence(&tocsin, "Old", false).await;
    let listed = tocsin.printed(&["silence", "query"]).await;
    assert!(listed.contains("(local routes only) maintenance"), "{listed}");

    tocsin.stop().await;
    tocsin.set_flags(&["--config.file=routes.yml", "--delivery.local=fallback"]);
    tocsin.start().await;
    assert_eq!(
        tocsin.printed(&["silence", "update", "--quiet", "--duration=2h", &id]).await.trim(),
        id
    );
    let output = tocsin.command(&["silence", "add", "New", "--comment=new"]).await;
    assert!(String::from_utf8_lossy(&output.stderr).contains("every sender's"), "{output:?}");
    assert_eq!(only_silence(&[&alertmanager]).await["comment"], "new");

    let old = tocsin.json(&format!("/api/v2/silence/{id}")).await;
    assert_eq!(old["note"], "tocsin's own routes only");
    push(&tocsin, "Old", 3600).await;
    wait_for_pages(&sink, "/pager", &["+Old"]).await;
    assert_eq!(tocsin.json("/api/v1/groups").await["counts"]["firing"], 1);
}

/// A standalone tocsin plays the Alertmanager, and ignores the password.
#[tokio::test]
async fn an_anonymous_client_changes_nothing_at_an_entry_with_credentials() {
    let (sink, open) = (Sink::start().await, free_addr());
    let guarded = TocsinBuilder::new(&routes(&sink, "guarded")).start().await;
    let unguarded = TocsinBuilder::new(&routes(&sink, "unguarded")).start().await;
    let theirs = harness::silence(&guarded, "Theirs", false).await;
    let config = json!({ "alerting": { "alertmanagers": [
        {
            "static_configs": [{ "targets": [guarded.address()] }],
            "basic_auth": { "username": "tocsin", "password": "secret" },
        },
        { "static_configs": [{ "targets": [unguarded.address()] }] },
    ] } });
    let builder = backup(&[], "10s", &sink).file("prometheus.yml", config.to_string());
    let tocsin = builder.flag(format!("--web.listen-address=:{}", open.port())).start().await;
    let anonymous = Api::new(open.port());
    let mut copy = only_silence(&[&tocsin]).await;

    copy["endsAt"] = json!(ago(-7200));
    let (status, error) = post(&anonymous, &copy).await;
    assert_eq!(status, 403);
    assert!(error.as_str().is_some_and(|text| text.contains("--web.config.file")), "{error}");

    let (status, created) = post(&anonymous, &silence(3600)).await;
    assert_eq!(status, 200);
    assert!(
        created["warning"].as_str().is_some_and(|it| it.contains("--web.config.file")),
        "{created}"
    );
    only_silence(&[&unguarded]).await;

    // The loopback port identifies its users. This handover follows the anonymous one.
    let ours = harness::silence(&tocsin, "Ours", false).await;
    let expiry = anonymous.request(Method::DELETE, &format!("/api/v2/silence/{ours}")).send().await;
    assert_eq!(expiry.expect("a response").status(), 403);
    let listed = wait_for_silences(&guarded, 2).await;
    let names = Vec::from_iter(listed.iter().map(|it| &it["matchers"][0]["value"]));
    assert_eq!((names, &listed[0]["id"]), (vec![&json!("Theirs"), &json!("Ours")], &json!(theirs)));

    let path = format!("/api/v2/silence/{}", created["silenceID"].as_str().expect("an ID"));
    assert!(
        tocsin.json(&path).await["note"].as_str().is_some_and(|it| it.contains("without a login"))
    );
    let expiry = anonymous.request(Method::DELETE, &path).send().await;
    assert_eq!(expiry.expect("a response").status(), 200);
}

/// Makes a silence in tocsin, and waits until the Alertmanager's copy has taken over.
async fn hand_over(tocsin: &Tocsin, alertmanager: &Alertmanager) -> String {
    let id = harness::silence(tocsin, "Down", false).await;
    only_silence(&[tocsin, &alertmanager.api()]).await;
    id
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_handed_over_silence_survives_a_crash_of_alertmanager_and_of_tocsin() {
    let sink = Sink::start().await;
    let mut alertmanager = Alertmanager::start(Release::Newest, &alertmanager_yml(&sink)).await;
    let mut tocsin = backup(&[alertmanager.address()], "10s", &sink).start().await;
    let id = hand_over(&tocsin, &alertmanager).await;
    push(&tocsin, "Down", 3600).await;

    for crashes_too in [false, true] {
        alertmanager.kill().await;
        if crashes_too {
            tocsin.crash_and_restart().await;
        }
        alertmanager.start_again().await;
        push(&tocsin, "Down", 3600).await;
        only_silence(&[&tocsin, &alertmanager.api()]).await;
    }
    assert_eq!(notified(&sink, "/team"), [""; 0]);

    // Its first ID still names it.
    assert!(tocsin.command(&["silence", "expire", &id]).await.status.success());
    wait_for_silences(&alertmanager.api(), 0).await;
}

/// The sorted alerts that `path` was notified of as firing, once every group has been flushed. The
/// alert `Trigger` sends all others to the backup, until it has resolved.
async fn paged(tocsin: &Tocsin, sink: &Sink, paths: [&str; 3]) -> [Vec<String>; 3] {
    for (ends_in, sign) in [(3600, "+Trigger"), (-1, "-Trigger")] {
        let count = |path| notified(sink, path).iter().filter(|it| *it == sign).count();
        let before = paths.map(count);
        push(tocsin, "Trigger", ends_in).await;
        let is_sent = || async {
            paths.map(count).iter().zip(before).all(|(now, then)| *now > then).then_some(())
        };
        eventually(sign, is_sent).await;
    }
    paths.map(|path| {
        let firing = notified(sink, path).into_iter().filter(|it| it.starts_with('+'));
        Vec::from_iter(BTreeSet::from_iter(firing.filter(|it| it != "+Trigger")))
    })
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn with_both_roots_one_silence_from_either_side_mutes_all_three_paths() {
    // Where each silence is made, and where it is expired.
    const ALL: [&str; 4] = ["+TheirsHere", "+TheirsThere", "+TocsinsHere", "+TocsinsThere"];
    let run = async |copies: bool| {
        let sink = Sink::start().await;
        let replicas = cluster(&sink).await;
        let (addresses, upstream) =
            (Vec::from_iter(replicas.iter().map(Alertmanager::address)), replicas[0].api());
        let tocsin = backup(&addresses, "10s", &sink)
            .file("alertmanager.yml", routes(&sink, "backup"))
            .file("routes.yml", routes(&sink, "local"))
            .flag("--delivery.local-routes=routes.yml")
            .flag("--delivery.fallback-on=alertname=Trigger")
            .flag(format!("--silences.copy={copies}"))
            .start()
            .await;
        let names = ALL.map(|name| &name[1..]);
        for name in names {
            harness::silence(
                if name.starts_with("Theirs") { &upstream } else { &tocsin },
                name,
                false,
            )
            .await;
        }
        let ids = async |at: &Api| {
            let all = active_silences(at).await;
            BTreeMap::from_iter(
                all.iter().map(|it| (it["matchers"][0]["value"].to_string(), it["id"].clone())),
            )
        };
        let agreed = eventually("the Alertmanagers' copies have taken over", || async {
            let (ours, theirs) = (ids(&tocsin).await, ids(&replicas[1].api()).await);
            let is_done = active_silences(&tocsin).await.len() == 4 && ours.len() == 4;
            (is_done && ours == theirs).then_some(ours)
        })
        .await;

        for name in names {
            push(&tocsin, name, 3600).await;
        }
        let paths = ["/pager", "/local", "/backup"];
        let hidden = if copies { &[] } else { &ALL[..2] };
        assert_eq!(paged(&tocsin, &sink, paths).await, [&[], hidden, &[]]);

        for (name, id) in agreed {
            let at: &Api = if name.contains("There") { &upstream } else { &tocsin };
            let path = format!("/api/v2/silence/{}", id.as_str().expect("an ID"));
            assert_eq!(
                at.request(Method::DELETE, &path).send().await.expect("a response").status(),
                200
            );
        }
        for at in [&upstream, &replicas[1].api(), &tocsin] {
            wait_for_silences(at, 0).await;
        }
        let is_all = || async { (paged(&tocsin, &sink, paths).await == [ALL; 3]).then_some(()) };
        eventually("every path has every alert", is_all).await;
    };
    tokio::join!(run(true), run(false));
}
