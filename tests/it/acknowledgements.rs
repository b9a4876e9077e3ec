//! Acknowledgements: the link in notifications, `tocsin unack`, and who is recorded as the author.

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::harness::{Sink, Tocsin, TocsinBuilder, ago, eventually};

/// Groups by `alertname` and `cluster`. The team `db` has a receiver of its own.
fn alertmanager_yml(sink: &Sink) -> String {
    format!(
        "route:
  receiver: on call
  group_by: [alertname, cluster]
  group_wait: 0s
  group_interval: 1s
  repeat_interval: 1s
  routes: [{{receiver: db, matchers: [team=db]}}]
receivers:
  - name: db
  - name: on call
    webhook_configs:
      - url: http://{}/hook
        payload: {{link: '{{{{ template \"tocsin.ack_url\" . }}}}'}}
",
        sink.address()
    )
}

async fn push(tocsin: &Tocsin, label_sets: &[Value]) {
    let alert = |labels| json!({ "labels": labels, "startsAt": ago(5) });
    assert_eq!(tocsin.push(&label_sets.iter().map(alert).collect()).await, Ok(200));
}

/// The response for the link of a notification with these group labels.
async fn notified_group(tocsin: &Tocsin, filter: &str) -> Value {
    let query = [("notified-group", "true"), ("receiver", "on call"), ("filter", filter)];
    let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(query).finish();
    tocsin.json(&format!("/api/v1/acknowledgements?{query}")).await
}

#[tokio::test]
async fn the_link_names_the_receiver_and_the_group() {
    let sink = Sink::start().await;
    let builder = TocsinBuilder::new(&alertmanager_yml(&sink));
    let tocsin = builder.flag("--web.external-url=https://alerts.example.org").start().await;
    push(&tocsin, &[json!({ "alertname": "Down", "cluster": "a&b \"c\"" })]).await;
    let body = eventually("a notification", || async { sink.bodies().pop() }).await;
    assert_eq!(
        body["link"],
        "https://alerts.example.org/#/ack?receiver=on+call&label.alertname=Down\
         &label.cluster=a%26b+%22c%22"
    );
}

#[tokio::test]
async fn a_link_selects_only_the_alerts_of_its_group() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
    let down = |extra: Value| {
        let mut labels = json!({ "alertname": "Down" });
        labels.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        labels
    };
    let eu = ["a", "b"].map(|node| down(json!({ "cluster": "eu", "node": node })));
    push(&tocsin, &eu).await;
    push(&tocsin, &[down(json!({ "node": "c" }))]).await;

    let group = notified_group(&tocsin, "{alertname=\"Down\",cluster=\"eu\"}").await;
    assert_eq!(group["labelSets"], json!([{ "alertname": "Down", "cluster": "eu" }]), "{group}");
    let without_cluster = notified_group(&tocsin, "{alertname=\"Down\"}").await;
    assert_eq!(without_cluster["labelSets"], json!([{ "alertname": "Down", "node": "c" }]));

    // The common labels would also acknowledge another receiver's alert.
    push(&tocsin, &[down(json!({ "cluster": "eu", "node": "d", "team": "db" }))]).await;
    let marked = "{alertname=\"Down\",cluster=\"eu\",tocsin=\"fallback:other\"}";
    let group = notified_group(&tocsin, marked).await;
    assert_eq!(group["labelSets"], json!(eu), "{group}");
}

#[tokio::test]
async fn unack_removes_every_acknowledgement_and_repeats_resume() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
    push(&tocsin, &["a", "b"].map(|node| json!({ "alertname": "Down", "node": node }))).await;
    sink.wait_for_body(|_| true).await;
    let unack = async |selector: &str| {
        let output = tocsin.command(&["unack", selector]).await;
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let not_acknowledged = "tocsin: no alert that matches Down is acknowledged\n";
    assert_eq!(unack("Down").await, (Some(1), not_acknowledged.to_owned()));
    assert_eq!(unack("Up").await, (Some(1), "tocsin: no firing alert matches Up\n".to_owned()));

    tocsin.printed(&["ack", "Down", "--author=ana"]).await;
    tocsin.printed(&["ack", "node=a", "--author=ben"]).await;
    assert_eq!(tocsin.json("/api/v1/groups").await["counts"]["acknowledged"], 2);
    let removed = "Removed the acknowledgement by ana (2 alerts, 1 not matching node=a).\n\
                   Removed the acknowledgement by ben (1 alert).\nRepeat notifications resume.\n";
    assert_eq!(unack("node=a").await, (Some(0), removed.to_owned()));
    assert_eq!(tocsin.json("/api/v1/groups").await["counts"]["firing"], 2);
    let before = sink.bodies().len();
    eventually("repeats", || async { (sink.bodies().len() >= before + 2).then_some(()) }).await;
}

/// Creates a silence that claims to be by "claimed", and returns the recorded author.
async fn author(tocsin: &Tocsin, identify: impl Fn(RequestBuilder) -> RequestBuilder) -> Value {
    let silence = json!({
        "matchers": [{ "name": "a", "value": "b", "isRegex": false }],
        "startsAt": ago(0), "endsAt": ago(-600), "createdBy": "claimed", "comment": "",
    });
    let send = async |request| -> Value {
        identify(request).send().await.expect("a response").json().await.expect("JSON")
    };
    let created = send(tocsin.request(Method::POST, "/api/v2/silences").json(&silence)).await;
    let path = format!("/api/v2/silence/{}", created["silenceID"].as_str().expect("an ID"));
    send(tocsin.request(Method::GET, &path)).await["createdBy"].take()
}

#[tokio::test]
async fn the_author_comes_from_the_source_that_the_flag_names() {
    let sink = Sink::start().await;
    let header = |request: RequestBuilder| request.header("X-User", "ana");
    let basic_auth = |request: RequestBuilder| request.basic_auth("ben", Some("secret"));
    for (flag, expected) in [
        ("--web.page=full", ["claimed", "claimed"]),
        ("--web.user-from=header:X-User", ["ana", "claimed"]),
        ("--web.user-from=basic-auth", ["claimed", "ben"]),
    ] {
        let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).flag(flag).start().await;
        let authors = [author(&tocsin, header).await, author(&tocsin, basic_auth).await];
        assert_eq!(authors, expected, "{flag}");
    }
}

#[tokio::test]
async fn ack_prints_the_author_that_the_server_recorded() {
    let sink = Sink::start().await;
    let builder = TocsinBuilder::new(&alertmanager_yml(&sink));
    let tocsin = builder.flag("--web.user-from=basic-auth").start().await;
    push(&tocsin, &[json!({ "alertname": "Down" })]).await;
    let url = format!("--tocsin.url=http://ben:secret@{}", tocsin.address());
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tocsin"));
    let output = command.args(["ack", "Down", "--author=ana", &url]).output().await.unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.starts_with("1 alert acknowledged by ben "), "{output:?}");
}
