//! Changes made in tocsin to Alertmanager's silences: accepted, rejected, and local. Where a test
//! needs no real Alertmanager, a standalone tocsin plays it.

use reqwest::Method;
use serde_json::{Value, json};

use super::origins::{post, with_local_routes};
use super::{active_silences, alertmanager_yml, backup, only_silence, silence};
use crate::harness::{
    Alertmanager, Api, MockServer, RecordedRequest, Release, Sink, Tocsin, TocsinBuilder, ago,
    eventually, ok,
};

const LIMIT: &str = "--silences.max-silences=1";

fn changed(silence: &Value, field: &str, value: Value) -> Value {
    let mut changed = silence.clone();
    changed[field] = value;
    changed
}

fn for_another_job(silence: &Value) -> Value {
    changed(silence, "matchers", json!([{ "name": "job", "value": "bank", "isRegex": false }]))
}

fn id(silence: &Value) -> &str {
    silence["id"].as_str().expect("an ID")
}

fn stderr(output: &std::process::Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Waits until both sides have only this silence, with this end. Returns tocsin's version.
async fn agree_on(tocsin: &Tocsin, upstream: &Api, expected: &Value) -> Value {
    eventually("both sides have the silence", || async {
        let (ours, theirs) = (only_silence(&[tocsin]).await, only_silence(&[upstream]).await);
        let is_it = |it: &Value| ["id", "endsAt"].iter().all(|name| it[name] == expected[name]);
        (is_it(&ours) && is_it(&theirs)).then_some(ours)
    })
    .await
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn at_its_limit_alertmanager_extends_a_silence_in_place_and_keeps_one_it_cannot_replace() {
    let (sink, flags) =
        (Sink::start().await, [LIMIT, "--cluster.listen-address="].map(String::from));
    let mut alertmanager =
        Alertmanager::start_with(Release::Newest, &alertmanager_yml(&sink), &flags).await;
    let upstream = alertmanager.api();
    post(&upstream, &silence(600)).await;
    // It writes its silences to disk only now.
    alertmanager.stop().await;
    alertmanager.start_again().await;
    let tocsin = backup(&[alertmanager.address()], "10s", &sink).start().await;

    let extended = changed(&only_silence(&[&tocsin]).await, "endsAt", json!(ago(-7200)));
    assert_eq!(post(&tocsin, &extended).await.0, 200);
    agree_on(&tocsin, &upstream, &extended).await;

    alertmanager.kill().await;
    alertmanager.start_again().await;
    agree_on(&tocsin, &upstream, &extended).await;

    let (status, error) = post(&tocsin, &for_another_job(&extended)).await;
    assert_eq!(status, 400);
    assert!(error.to_string().contains("maximum number of silences"), "{error}");
    agree_on(&tocsin, &upstream, &extended).await;
}

#[tokio::test]
async fn an_edit_that_is_rejected_after_an_outage_leaves_the_old_silence_and_the_reason() {
    let sink = Sink::start().await;
    let mut alertmanager = TocsinBuilder::new(&alertmanager_yml(&sink)).flag(LIMIT).start().await;
    post(&alertmanager, &silence(600)).await;
    let mut tocsin = backup(&[alertmanager.address()], "10s", &sink).start().await;
    let old = only_silence(&[&tocsin]).await;

    alertmanager.stop().await;
    let (_, edit) = post(&tocsin, &for_another_job(&old)).await;
    assert!(edit["warning"].to_string().contains("waiting for its handover"), "{edit}");
    tocsin.kill().await;
    alertmanager.start().await;
    tocsin.start().await;
    // An edit makes tocsin poll sooner.
    let (_, new) = post(&tocsin, &changed(&silence(600), "comment", json!("new"))).await;

    let expected = [(&old["id"], "rejected a change"), (&new["silenceID"], "rejected by")];
    eventually("each has Alertmanager's reason", || async {
        let active = active_silences(&tocsin).await;
        let has_reason = |(id, words): &(&Value, &str)| {
            let note = active.iter().find(|it| it["id"] == **id).map(|it| it["note"].to_string());
            note.is_some_and(|note| note.contains(words) && note.contains("maximum number"))
        };
        (active.len() == 2 && expected.iter().all(has_reason)).then_some(())
    })
    .await;
    assert_eq!(only_silence(&[&alertmanager]).await["updatedAt"], old["updatedAt"]);
}

#[tokio::test]
async fn a_rejected_expiry_leaves_the_silence() {
    const ID: &str = "5d1c7b0e-2f43-4a86-9b57-3e8a6c0d9f12";
    let mut listed = changed(&silence(3600), "id", json!(ID));
    (listed["updatedAt"], listed["status"]) = (json!(ago(0)), json!({ "state": "active" }));
    let proxy = MockServer::start(move |request: &RecordedRequest| match request.uri.path() {
        _ if request.method == Method::DELETE => (403, Vec::new(), "read-only".to_owned()),
        "/api/v2/silences" => ok(json!([listed]).to_string()),
        path if path.ends_with(ID) => ok(listed.to_string()),
        _ => ok(""),
    })
    .await;
    let sink = Sink::start().await;
    let builder = backup(&[proxy.address()], "10s", &sink)
        .file("local.yml", alertmanager_yml(&sink).replace("team", "local"));
    let tocsin = builder.flag("--delivery.local-routes=local.yml").start().await;
    only_silence(&[&tocsin]).await;

    let output = tocsin.command(&["silence", "expire", ID]).await;
    assert!(!output.status.success() && stderr(&output).contains("read-only"), "{output:?}");
    assert_eq!(only_silence(&[&tocsin]).await["id"], ID);
}

#[tokio::test]
async fn with_only_local_routes_a_change_to_a_copy_lasts_until_alertmanager_returns() {
    let sink = Sink::start().await;
    let mut alertmanager = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
    post(&alertmanager, &silence(600)).await;
    post(&alertmanager, &for_another_job(&silence(900))).await;
    let theirs = active_silences(&alertmanager).await;
    let mut tocsin = with_local_routes(&[alertmanager.address()], &sink).start().await;
    let agree = async |tocsin: &Tocsin| {
        let is_same = || async { (active_silences(tocsin).await == theirs).then_some(()) };
        eventually("tocsin has Alertmanager's silences", is_same).await;
    };
    agree(&tocsin).await;

    // A startup polls at once.
    alertmanager.stop().await;
    tocsin.crash_and_restart().await;
    tocsin.wait_for_log(&["Cannot read the Alertmanager's silences"]).await;
    let expire = ["silence", "expire", id(&theirs[0])];
    let extend = ["silence", "update", "--duration=2h", id(&theirs[1])];
    for command in [&expire[..], &extend] {
        let output = tocsin.command(command).await;
        assert!(stderr(&output).contains("only to tocsin's local routes"), "{output:?}");
    }
    tocsin.crash_and_restart().await;
    let expired = tocsin.json(&format!("/api/v2/silence/{}", id(&theirs[0]))).await;
    for silence in [expired, only_silence(&[&tocsin]).await] {
        assert!(
            silence["note"].to_string().contains("until Alertmanager can be read"),
            "{silence}"
        );
    }

    alertmanager.start().await;
    tocsin.crash_and_restart().await;
    agree(&tocsin).await;
}
