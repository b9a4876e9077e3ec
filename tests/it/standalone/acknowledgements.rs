//! Acknowledgements: what they cover, the link in notifications, `tocsin unack`, and who is recorded as the author.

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
    let nodes = |group: &Value| {
        let alerts = group["alerts"].as_array().expect("alerts").iter();
        let mut nodes = Vec::from_iter(alerts.map(|alert| alert["labels"]["node"].clone()));
        nodes.sort_by_key(Value::to_string);
        nodes
    };
    let eu = ["a", "b"].map(|node| down(json!({ "cluster": "eu", "node": node })));
    push(&tocsin, &eu).await;
    push(&tocsin, &[down(json!({ "node": "c" }))]).await;

    let group = notified_group(&tocsin, "{alertname=\"Down\",cluster=\"eu\"}").await;
    assert_eq!(nodes(&group), ["a", "b"], "{group}");
    let without_cluster = notified_group(&tocsin, "{alertname=\"Down\"}").await;
    assert_eq!(nodes(&without_cluster), ["c"]);

    // Another receiver's alert has the group's labels too.
    push(&tocsin, &[down(json!({ "cluster": "eu", "node": "d", "team": "db" }))]).await;
    let marked = "{alertname=\"Down\",cluster=\"eu\",tocsin=\"fallback:other\"}";
    let group = notified_group(&tocsin, marked).await;
    assert_eq!(nodes(&group), ["a", "b"], "{group}");
}

/// Creates an acknowledgement or a silence by ana.
async fn create(tocsin: &Tocsin, matchers: &Value, is_acknowledgement: bool) {
    let silence = json!({
        "matchers": matchers, "startsAt": ago(0), "endsAt": ago(-600), "createdBy": "ana",
        "comment": "", "annotations": { "acknowledgement": is_acknowledgement.to_string() },
    });
    let response = tocsin.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert_eq!(response.expect("a response").status(), 200);
}

/// How many of the alerts that match `filter` an acknowledgement covers, even if they are muted.
async fn acknowledged(tocsin: &Tocsin, filter: &str) -> u64 {
    let found = tocsin.json(&format!("/api/v1/acknowledgements?filter={filter}")).await;
    let all = found["acknowledgements"].as_array().expect("a list");
    all.iter().filter_map(|one| one["alerts"].as_u64()).sum()
}

fn nodes(numbers: std::ops::Range<usize>) -> Vec<Value> {
    numbers.map(|node| json!({ "alertname": "Down", "node": node.to_string() })).collect()
}

#[tokio::test]
async fn a_link_or_a_row_does_not_cover_an_alert_with_more_labels() {
    let row = "row=%7B%22alertname%22:%22Down%22%7D&state=firing";
    let link = "notified-group=true&receiver=on+call&filter=alertname=Down";
    // Few alerts get an acknowledgement each, and many share one.
    for (query, count, silences) in [(row, 2, 2), (link, 2, 2), (row, 30, 1), (link, 30, 1)] {
        let sink = Sink::start().await;
        let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
        push(&tocsin, &nodes(0..count)).await;
        push(&tocsin, &[json!({ "alertname": "Down", "node": "0", "cluster": "eu" })]).await;
        let selected = tocsin.json(&format!("/api/v1/acknowledgements?{query}")).await;
        let sets = selected["toAcknowledge"]["matcherSets"].as_array().expect("a list");
        assert_eq!(sets.len(), silences, "{selected}");
        for matchers in sets {
            create(&tocsin, matchers, true).await;
        }
        assert_eq!(acknowledged(&tocsin, "alertname=Down").await, count as u64, "{selected}");
        assert_eq!(acknowledged(&tocsin, "cluster=eu").await, 0, "{selected}");
    }
}

#[tokio::test]
async fn ack_lists_what_it_covers_and_leaves_out_silenced_alerts() {
    for count in [3, 30] {
        let sink = Sink::start().await;
        let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
        push(&tocsin, &nodes(0..count)).await;
        create(&tocsin, &json!([{ "name": "node", "value": "0", "isRegex": false }]), false).await;
        let output = tocsin.command(&["ack", "node=0"]).await;
        let error = "tocsin: every alert that matches node=0 is silenced, inhibited or muted\n";
        assert_eq!((output.status.code(), &*output.stderr), (Some(1), error.as_bytes()));

        let printed = tocsin.printed(&["ack", "Down"]).await;
        assert!(printed.starts_with(&format!("{} alerts acknowledged", count - 1)), "{printed}");
        assert_eq!(printed.matches("\n  {alertname=\"Down\", node=").count(), 20.min(count - 1));
        assert_eq!(printed.contains("\n  and 9 more\n"), count == 30, "{printed}");
        assert!(printed.contains("Left out: 1 alert (silenced"), "{printed}");
        assert_eq!(acknowledged(&tocsin, "alertname=Down").await, count as u64 - 1);
        assert_eq!(acknowledged(&tocsin, "node=0").await, 0);
    }
}

#[tokio::test]
async fn ack_does_not_cover_an_older_alert_that_arrives_later() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
    push(&tocsin, &nodes(0..1)).await;
    tocsin.printed(&["ack", "Down"]).await;
    let late = json!([{ "labels": nodes(1..2)[0], "startsAt": ago(3600) }]);
    assert_eq!(tocsin.push(&late).await, Ok(200));
    assert_eq!(
        [acknowledged(&tocsin, "node=0").await, acknowledged(&tocsin, "node=1").await],
        [1, 0]
    );
}

#[tokio::test]
async fn what_one_response_cannot_cover_is_counted_and_comes_first_in_the_next() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
    // Too many others to keep out of a shared acknowledgement, and names too long to list.
    let long = |node| json!({ "alertname": "Down", "node": format!("{node}{}", "x".repeat(100)) });
    push(&tocsin, &Vec::from_iter((0..350).map(long))).await;
    let path =
        "/api/v1/acknowledgements?state=firing,acknowledged&filter=node=~\"(1?.?.|20.)x{100}\"";
    let cover = tocsin.json(path).await["toAcknowledge"].take();
    assert_eq!([&cover["alerts"], &cover["left"]], [200, 10]);
    create(&tocsin, &cover["matcherSets"][0], true).await;
    assert_eq!(tocsin.json(path).await["toAcknowledge"]["left"], 9);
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

    let both = json!([{ "name": "alertname", "value": "Down", "isRegex": false }]);
    create(&tocsin, &both, true).await;
    tocsin.printed(&["ack", "node=a", "--author=ben"]).await;
    assert_eq!(tocsin.json("/api/v1/groups").await["counts"]["acknowledged"], 2);
    let removed = "Removed the acknowledgement by ana (2 alerts, 1 not matching node=a).\n\
                   Removed the acknowledgement by ben (1 alert).\n\
                   The next flush notifies again, unless the acknowledgement was under 30s old.\n";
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
