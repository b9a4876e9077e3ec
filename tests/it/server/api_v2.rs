//! Compares the bodies, status codes and errors of API v2 with those of the real Alertmanager.

use std::collections::BTreeSet;

use regex::Regex;
use reqwest::Method;
use serde_json::{Value, json};

use crate::harness::{Alertmanager, Api, Release, TocsinBuilder, eventually};

const CONFIG: &str = "
route:
  receiver: default
  group_by: [alertname]
  group_wait: 0s
  routes:
    - {matchers: [team=a], receiver: team-a, continue: true}
    - {matchers: [team=~'a|b'], receiver: team-ab, mute_time_intervals: [always]}
inhibit_rules:
  - {source_matchers: [severity=critical], target_matchers: [severity=warning], equal: [cluster]}
receivers: [{name: default}, {name: team-a}, {name: team-ab}, {name: unused}]
time_intervals: [{name: always, time_intervals: [{}]}]
";

const UNKNOWN_ID: &str = "4b0bd0e3-4f6a-4c7e-8a3d-0d7f3c1c9a01";
const TIMES: &str = r#""startsAt":"2026-01-01T00:00:00Z","endsAt":"2100-01-01T00:00:00Z","createdBy":"me","comment":"c""#;
const MATCHER: &str = r#"{"name":"a","value":"b","isRegex":false}"#;

/// Bodies of `POST /api/v2/silences`, each with the expected response.
fn silences() -> Vec<(String, &'static str)> {
    let with_matchers = |matchers: &str| format!("{{\"matchers\":{matchers},{TIMES}}}");
    let during = |starts_at: &str, ends_at: &str| {
        format!(
            "{{\"matchers\":[{MATCHER}],\"startsAt\":\"{starts_at}\",\"endsAt\":\"{ends_at}\",\"createdBy\":\"\",\"comment\":\"\"}}"
        )
    };
    vec![
        (String::new(), r#"422 {"code":602,"message":"silence in body is required"}"#),
        ("null".to_owned(), r#"422 {"code":602,"message":"comment in body is required"}"#),
        (format!("{{{TIMES}}}"), r#"422 {"code":602,"message":"matchers in body is required"}"#),
        (
            with_matchers("[]"),
            r#"422 {"code":612,"message":"matchers in body should have at least 1 items"}"#,
        ),
        (with_matchers("null"), r#"422 {"code":602,"message":"matchers in body is required"}"#),
        (
            with_matchers("[{}]"),
            r#"422 {"code":602,"message":"matchers.0.isRegex in body is required"}"#,
        ),
        (
            with_matchers(&format!(r#"[{MATCHER},{{"isRegex":true,"value":"x"}}]"#)),
            r#"422 {"code":602,"message":"matchers.1.name in body is required"}"#,
        ),
        (
            with_matchers(r#"[{"name":"","value":"b","isRegex":false}]"#),
            r#"400 "invalid silence: invalid label matcher 0 in set 0: invalid label name \"\"""#,
        ),
        (
            with_matchers(r#"[{"name":"a","value":"","isRegex":false}]"#),
            r#"400 "invalid silence: matcher set 0: at least one matcher must not match the empty string""#,
        ),
        (
            with_matchers(r#"[{"name":"a","value":"[","isRegex":true}]"#),
            r#"400 "invalid silence: invalid label matcher 0 in set 0: invalid regular expression \"[\": error parsing regexp: missing closing ]: `[`""#,
        ),
        (
            with_matchers(r#"[{"name":"a","value":"x(","isRegex":true,"isEqual":false}]"#),
            r#"400 "invalid silence: invalid label matcher 0 in set 0: invalid regular expression \"x(\": error parsing regexp: missing closing ): `x(`""#,
        ),
        (
            during("2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"),
            r#"400 "Failed to create silence: end time can't be in the past""#,
        ),
        (
            during("2100-01-01T00:00:00Z", "2100-01-01T00:00:00Z"),
            r#"400 "Failed to create silence: start time must be before end time""#,
        ),
        (
            format!("{{\"id\":\"foo\",\"matchers\":[{MATCHER}],{TIMES}}}"),
            r#"404 "silence not found""#,
        ),
        (
            with_matchers(r#"[{"name":"team","value":"<b>","isRegex":false,"unknown":[]}]"#) + "{",
            r#"200 {"silenceID":"ID"}"#,
        ),
        (during("0001-01-01T00:00:00Z", "2101-01-01T00:00:00Z"), r#"200 {"silenceID":"ID"}"#),
        (during("", "2102-01-01T00:00:00Z"), r#"200 {"silenceID":"ID"}"#),
    ]
}

/// Requests without a body, each with the expected response.
fn requests() -> Vec<(Method, String, &'static str)> {
    let silence = |id: &str| format!("/api/v2/silence/{id}");
    let get = |path: &str, response| (Method::GET, path.to_owned(), response);
    vec![
        get(
            &silence("foo"),
            r#"422 {"code":601,"message":"silenceID in path must be of type uuid: \"foo\""}"#,
        ),
        (
            Method::DELETE,
            silence("foo"),
            r#"422 {"code":601,"message":"silenceID in path must be of type uuid: \"foo\""}"#,
        ),
        get(&silence(UNKNOWN_ID), "404 "),
        (Method::DELETE, silence(UNKNOWN_ID), "404 "),
        get(&silence(""), r#"404 {"code":404,"message":"path /api/v2/silence/ was not found"}"#),
        get("/api/v2/", r#"404 {"code":404,"message":"path /api/v2/ was not found"}"#),
        (
            Method::POST,
            "/api/v2/receivers".to_owned(),
            r#"405 {"code":405,"message":"method POST is not allowed, but [GET] are"}"#,
        ),
        (
            Method::OPTIONS,
            "/api/v2/status".to_owned(),
            r#"405 {"code":405,"message":"method OPTIONS is not allowed, but [GET] are"}"#,
        ),
        (Method::POST, "/-/healthy".to_owned(), "405 Method Not Allowed\n"),
        get("/api/v2/alerts?filter=nope", r#"400 "bad matcher format: nope""#),
        get("/api/v2/alerts?filter=", r#"400 "bad matcher format: ""#),
        get(
            "/api/v2/silences?filter=x%3D1&filter=%7B",
            r#"400 "unexpected open or close brace: {""#,
        ),
        get(
            "/api/v2/alerts?receiver=%5B",
            r#"400 "failed to parse receiver param: error parsing regexp: missing closing ]: `[)$`""#,
        ),
        get("/api/v2/alerts/groups?filter=nope", r#"400 "bad matcher format: nope""#),
        get(
            "/api/v2/alerts/groups?receiver=%5B",
            r#"400 "failed to parse receiver param: error parsing regexp: missing closing ]: `[)$`""#,
        ),
        get(
            "/api/v2/receivers?receiver_matchers=nope",
            r#"400 "failed to parse receiver_matchers param: bad matcher format: nope""#,
        ),
        get(
            "/api/v2/receivers",
            r#"200 [{"labels":{"name":"default"},"name":"default"},{"labels":{"name":"team-a"},"name":"team-a"},{"labels":{"name":"team-ab"},"name":"team-ab"},{"labels":{"name":"unused"},"name":"unused"}]"#,
        ),
        get(
            "/api/v2/receivers?receiver_matchers=name%3D~%22team.*%22&receiver_matchers=name!=team-a",
            r#"200 [{"labels":{"name":"team-ab"},"name":"team-ab"}]"#,
        ),
    ]
}

/// Returns the status and the body, with IDs and current times normalized.
async fn send(api: &Api, method: Method, path: &str, body: Option<&str>) -> String {
    let mut request = api.request(method, path);
    if let Some(body) = body {
        request = request.header("Content-Type", "application/json").body(body.to_owned());
    }
    let response = request.send().await.expect("a response");
    let status = response.status().as_u16();
    let text = response.text().await.expect("a body");
    let id = Regex::new("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}").expect("a pattern");
    let today = Regex::new(r"20[012]\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z").expect("a pattern");
    let text = today.replace_all(&text, "TODAY").into_owned();
    format!("{status} {}", id.replace_all(&text, "ID"))
}

async fn assert_responses(who: &str, api: &Api) {
    for (body, expected) in silences() {
        let response = send(api, Method::POST, "/api/v2/silences", Some(&body)).await;
        assert_eq!(response.trim_end_matches('\n'), expected, "{who}: {body}");
    }
    for (method, path, expected) in requests() {
        let response = send(api, method.clone(), &path, None).await;
        assert_eq!(
            response.trim_end_matches('\n'),
            expected.trim_end_matches('\n'),
            "{who}: {method} {path}"
        );
    }
}

#[tokio::test]
async fn error_responses_match_alertmanager() {
    let tocsin = TocsinBuilder::new(CONFIG).start().await;
    assert_responses("tocsin", &tocsin).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_real_alertmanager_gives_the_expected_responses() {
    let real = Alertmanager::start(Release::Newest, CONFIG).await;
    assert_responses("Alertmanager", &Api::new(real.port())).await;
}

#[tokio::test]
async fn cached_gzip_lists_are_never_stale() {
    let tocsin = TocsinBuilder::new(CONFIG).start().await;
    let decompressed = async |path: &str| {
        let response =
            tocsin.request(Method::GET, path).header("accept-encoding", "gzip").send().await;
        let compressed = response.expect("a response").bytes().await.expect("a body");
        std::io::read_to_string(flate2::read::GzDecoder::new(&compressed[..])).ok()
    };
    let assert_matches_plain = async |after: &str| {
        let paths =
            ["/api/v2/alerts", "/api/v2/alerts/groups", "/api/v2/alerts?receiver_matchers=tier=1"];
        for path in paths.iter().chain(&paths) {
            assert_eq!(decompressed(path).await, tocsin.get(path).await, "{path} after {after}");
        }
    };
    assert_matches_plain("startup").await;
    for summary in ["new", "repeated"] {
        let alerts = json!([{ "labels": { "a": "b" }, "annotations": { "summary": summary } }]);
        assert_eq!(tocsin.push(&alerts).await, Ok(200));
        assert_matches_plain(summary).await;
    }
    let silence = format!("{{\"matchers\":[{MATCHER}],{TIMES}}}");
    assert!(
        send(&tocsin, Method::POST, "/api/v2/silences", Some(&silence)).await.starts_with("200")
    );
    assert_matches_plain("a silence").await;
    tocsin.set_config(&CONFIG.replace("{name: default}", "{name: default, labels: {tier: '1'}}"));
    assert_eq!(tocsin.reload().await.0, 200);
    assert_matches_plain("a reload").await;
}

/// Pushes alerts in every state: silenced, inhibited, muted, in two groups, and resolved.
async fn fill(api: &Api) {
    let alert = |labels: Value, starts_at: &str, ends_at: &str| json!({ "labels": labels, "startsAt": starts_at, "endsAt": ends_at });
    let (then, later) = ("2040-01-01T00:00:00Z", "2041-01-01T00:00:00Z");
    let began = "2001-01-01T00:00:00Z";
    let alerts = json!([
        alert(json!({ "alertname": "plain", "instance": "<i>", "job": "b" }), began, then),
        alert(json!({ "alertname": "plain", "instance": "2", "job": "a" }), began, later),
        { "labels": { "alertname": "plain" }, "annotations": { "summary": "&" }, "startsAt": began, "endsAt": then,
          "generatorURL": "http://x/<y>" },
        alert(json!({ "alertname": "silenced", "team": "b" }), began, then),
        alert(json!({ "alertname": "two", "team": "a" }), began, then),
        alert(json!({ "alertname": "source", "severity": "critical", "cluster": "1" }), began, then),
        alert(json!({ "alertname": "target", "severity": "warning", "cluster": "1" }), began, then),
        alert(json!({ "alertname": "other", "severity": "warning", "cluster": "2" }), began, then),
        alert(json!({ "alertname": "ended" }), began, "2002-01-01T00:00:00Z"),
    ]);
    let silence = json!({ "matchers": [{ "name": "alertname", "value": "silen.*", "isRegex": true }],
        "startsAt": "2026-01-01T00:00:00Z", "endsAt": "2100-01-01T00:00:00Z", "createdBy": "<me>", "comment": "" });
    let silence = silence.to_string();
    assert!(send(api, Method::POST, "/api/v2/silences", Some(&silence)).await.starts_with("200 "));
    assert_eq!(api.push(&alerts).await, Ok(200));
    eventually("the muted route's group has been flushed", || async {
        let groups = api.json("/api/v2/alerts/groups?muted=false&receiver=team-ab").await;
        groups.as_array().is_some_and(Vec::is_empty).then_some(())
    })
    .await;
}

/// Runs every list query, and returns each with its response. `routeLabels` is removed, because
/// Alertmanager 0.33 lacks it.
async fn query_all(api: &Api) -> Vec<(String, String)> {
    let mut results = Vec::new();
    let switches = ["active", "silenced", "inhibited", "unprocessed", "muted"];
    let mut queries = vec![String::new(), "active=no&silenced=NO&inhibited=f".to_owned()];
    queries.extend(
        switches.iter().flat_map(|name| [format!("{name}=false"), format!("{name}=ON&{name}=")]),
    );
    let filters = [
        "filter=alertname%3Dplain&filter=job!~%22%22",
        "filter=team%3D%22%22",
        "filter=team!%3D%22%22",
        "receiver=team-.*",
        "receiver=team",
        "receiver=",
        "receiver_matchers=name%3Dteam-a",
    ];
    queries.extend(filters.map(str::to_owned));
    for path in ["/api/v2/alerts", "/api/v2/alerts/groups"] {
        for query in &queries {
            let response = send(api, Method::GET, &format!("{path}?{query}"), None).await;
            results.push((format!("{path}?{query}"), response.replace(",\"routeLabels\":{}", "")));
        }
    }
    results.push(("silences".to_owned(), send(api, Method::GET, "/api/v2/silences", None).await));
    results
}

#[tokio::test]
async fn queries_filter_alerts_by_state() {
    let tocsin = TocsinBuilder::new(CONFIG).start().await;
    fill(&tocsin).await;
    let ours = query_all(&tocsin).await;
    let names = |response: &str| -> BTreeSet<String> {
        let list: Value = serde_json::from_str(&response[4..]).expect("JSON");
        let names = list.as_array().expect("a list").iter();
        names
            .map(|alert| alert["labels"]["alertname"].as_str().unwrap_or_default().to_owned())
            .collect()
    };
    let all = ["other", "plain", "silenced", "source", "target", "two"].map(str::to_owned);
    assert_eq!(names(&ours[0].1), BTreeSet::from(all));
    assert!(names(&ours[1].1).is_empty());
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn query_results_match_alertmanager() {
    let tocsin = TocsinBuilder::new(CONFIG).start().await;
    let real = Alertmanager::start(Release::Newest, CONFIG).await;
    let api = Api::new(real.port());
    fill(&tocsin).await;
    fill(&api).await;
    for ((query, ours), (_, theirs)) in
        query_all(&tocsin).await.into_iter().zip(query_all(&api).await)
    {
        assert_eq!(ours, theirs, "{query}");
    }
}

#[tokio::test]
async fn silences_are_listed_by_state_and_updated_or_replaced() {
    let tocsin = TocsinBuilder::new(CONFIG).start().await;
    let post = async |silence: Value| {
        let response = tocsin.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
        let response: Value = response.expect("a response").json().await.expect("JSON");
        response["silenceID"].as_str().unwrap_or_else(|| panic!("{response}")).to_owned()
    };
    let silence = |comment: &str, starts_at: &str, ends_at: &str| {
        json!({ "matchers": [{ "name": "a", "value": comment, "isRegex": false }], "startsAt": starts_at,
            "endsAt": ends_at, "createdBy": "me", "comment": comment })
    };
    let now = "2026-01-01T00:00:00Z";
    let late = post(silence("late", now, "2091-01-01T00:00:00Z")).await;
    post(silence("early", now, "2090-01-01T00:00:00Z")).await;
    post(silence("pending-late", "2081-01-01T00:00:00Z", "2091-01-01T00:00:00Z")).await;
    post(silence("pending", "2080-01-01T00:00:00Z", "2092-01-01T00:00:00Z")).await;
    for comment in ["ended-first", "ended"] {
        let id = post(silence(comment, now, "2093-01-01T00:00:00Z")).await;
        let response =
            tocsin.request(Method::DELETE, &format!("/api/v2/silence/{id}")).send().await;
        assert_eq!(response.expect("a response").status(), 200);
    }
    let listed = async |query: &str| {
        let list = tocsin.json(&format!("/api/v2/silences?{query}")).await;
        let list = list.as_array().expect("a list").clone();
        list.iter()
            .map(|silence| silence["comment"].as_str().expect("a comment").to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        listed("").await,
        ["early", "late", "pending", "pending-late", "ended", "ended-first"]
    );
    assert_eq!(listed("active=false&expired=false").await, ["pending", "pending-late"]);
    assert_eq!(listed("active=false&expired=false&pending=false").await, Vec::<String>::new());
    assert_eq!(listed("filter=a%3Dlate").await, ["late"]);
    assert_eq!(listed("filter=a%3D~late").await, Vec::<String>::new());

    let mut known = tocsin.json(&format!("/api/v2/silence/{late}")).await;
    known["comment"] = json!("changed");
    assert_eq!(post(known.clone()).await, late, "the comment is updated in place");
    known["matchers"][0]["value"] = json!("other");
    let new_id = post(known).await;
    assert_ne!(new_id, late, "changed matchers create a new silence");
    let old = tocsin.json(&format!("/api/v2/silence/{late}")).await;
    assert_eq!((&old["status"]["state"], &old["comment"]), (&json!("expired"), &json!("changed")));
}

#[tokio::test]
async fn route_labels_are_rendered_and_silences_survive_a_kill() {
    let config = "route: {receiver: x, group_by: [alertname], labels: {who: '{{ .GroupLabels.alertname }}'}}\nreceivers: [{name: x}]\n";
    let mut tocsin = TocsinBuilder::new(config).start().await;
    assert_eq!(tocsin.push(&json!([{ "labels": { "alertname": "Down" } }])).await, Ok(200));
    let groups = tocsin.json("/api/v2/alerts/groups").await;
    assert_eq!(groups[0]["routeLabels"], json!({ "who": "Down" }), "{groups}");
    let body = format!("{{\"matchers\":[{MATCHER}],{TIMES}}}");
    assert!(send(&tocsin, Method::POST, "/api/v2/silences", Some(&body)).await.starts_with("200 "));
    let before = tocsin.json("/api/v2/silences").await;
    tocsin.kill().await;
    tocsin.start().await;
    assert_eq!(tocsin.json("/api/v2/silences").await, before);
}

#[tokio::test]
async fn route_prefix_cors_and_http_metrics_work() {
    let mut tocsin = TocsinBuilder::new(CONFIG).flag("--web.route-prefix=/am").build();
    tocsin.spawn();
    let document = eventually("the OpenAPI document under the prefix", || async {
        let text = tocsin.get("/am/api/v2/swagger.json").await?;
        serde_json::from_str::<Value>(&text).ok()
    })
    .await;
    assert_eq!(document["basePath"], "/am/api/v2/");
    let root = tocsin.get("/am/").await.expect("a response");
    assert_eq!(root.lines().count(), 1);
    for word in ["amtool", "karma", "/api/v2"] {
        assert!(root.contains(word), "{root}");
    }
    let preflight = |method: &'static str| {
        tocsin
            .request(Method::OPTIONS, "/am/api/v2/silences")
            .header("Origin", "http://page")
            .header("Access-Control-Request-Method", method)
            .send()
    };
    for method in ["POST", "DELETE"] {
        let rejected = preflight(method).await.expect("a response");
        assert_eq!(rejected.status(), 204);
        assert!(!rejected.headers().contains_key("access-control-allow-origin"), "{method}");
    }
    drop(tocsin.get("/am/api/v2/silence/foo").await);
    for (metric, labels) in [
        (
            "alertmanager_http_request_duration_seconds_count",
            "handler=\"/api/v2/silence/{silenceID}\"",
        ),
        ("alertmanager_http_response_size_bytes_count", "handler=\"/\""),
        ("alertmanager_http_requests_in_flight", "method=\"get\""),
        ("alertmanager_http_concurrency_limit_exceeded_total", "method=\"get\""),
        ("alertmanager_alerts_received_total", "status=\"firing\",version=\"v2\""),
        ("alertmanager_alerts_invalid_total", "version=\"v2\""),
    ] {
        let exposition = tocsin.get("/am/metrics").await.expect("a response");
        let is_exported =
            exposition.lines().any(|line| line.starts_with(metric) && line.contains(labels));
        assert!(is_exported, "{metric}{{{labels}}} in\n{exposition}");
    }
}

#[tokio::test]
async fn muted_by_is_computed_at_request_time() {
    let config = "\
route: {receiver: team, group_wait: 1h, routes: [{mute_time_intervals: [always]}]}
receivers: [{name: team}]
time_intervals: [{name: always, time_intervals: [{times: [{start_time: '00:00', end_time: '24:00'}]}]}]
";
    let tocsin = TocsinBuilder::new(config).start().await;
    let alert = json!([{ "labels": { "alertname": "NotFlushedYet" } }]);
    assert_eq!(tocsin.push(&alert).await, Ok(200));
    let groups = tocsin.json("/api/v2/alerts/groups").await;
    assert_eq!(groups[0]["alerts"][0]["status"]["mutedBy"], json!(["always"]));
    assert_eq!(tocsin.json("/api/v2/alerts/groups?muted=false").await, json!([]));
}
