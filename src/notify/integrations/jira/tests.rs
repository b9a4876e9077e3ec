//! The requests for each stage of an issue's life cycle.

use crate::model::{FailureReason, Notification};
use crate::net::testing::{MockResponse, RecordedRequest, ok};
use crate::notify::testing::{self, Sent, firing, resolved, with_long_text};

const MINIMAL_CONFIG: &str = "jira_configs: [{api_url: '$URL/rest/api/2', project: OPS, issue_type: Bug, description: 'on fire'}]";
/// A placeholder for the group key's hash.
const HASH: &str = "HASH";

/// A mock Jira with one issue in this status category, or with no issue.
fn jira(category: Option<&'static str>) -> impl Fn(&RecordedRequest) -> MockResponse + Send + Sync {
    move |seen| match (seen.method.as_str(), seen.uri.path().rsplit('/').next()) {
        ("POST", Some("search" | "jql")) => {
            let issue = category.map(|category| {
                format!(
                    r#"{{"key":"OPS-7","fields":{{"status":{{"statusCategory":{{"key":"{category}"}}}}}}}}"#
                )
            });
            ok(&format!(r#"{{"issues":[{}]}}"#, issue.unwrap_or_default()))
        }
        ("GET", Some("transitions")) => {
            ok(r#"{"transitions":[{"id":"11","name":"Close"},{"id":"21","name":"Back"}]}"#)
        }
        ("POST", Some("issue")) => (201, Vec::new(), r#"{"key":"OPS-7"}"#.to_owned()),
        _ => (204, Vec::new(), String::new()),
    }
}

async fn sent(yaml: &str, notification: Notification, category: Option<&'static str>) -> Sent {
    testing::send_with_handler(yaml, notification, jira(category)).await
}

/// The requests, one line each: method, path and body.
fn lines(sent: &Sent) -> Vec<String> {
    let hash = hash_of_the_group();
    let line = |seen: &RecordedRequest| {
        assert_eq!(seen.header("content-type"), Some("application/json"));
        assert_eq!(seen.header("accept-language"), Some("en"));
        let body = String::from_utf8(seen.body.to_vec()).unwrap();
        format!("{} {} {}", seen.method, seen.uri, body.replace(&hash, HASH).trim_end())
    };
    sent.seen.iter().map(line).collect()
}

fn hash_of_the_group() -> String {
    crate::notify::data::key_hash(&firing().group_key)
}

fn search(condition: &str) -> String {
    format!(
        r#"POST /rest/api/2/search {{"fields":["status"],"jql":"{condition}project=\"OPS\" and labels=\"ALERT{{{HASH}}}\" order by status ASC,resolutiondate DESC","maxResults":2}}"#
    )
}

const OPEN: &str = "statusCategory != Done and ";

#[tokio::test]
async fn a_firing_group_creates_an_issue() {
    let sent = sent(MINIMAL_CONFIG, firing(), None).await;
    let issue = format!(
        r#"POST /rest/api/2/issue {{"fields":{{"description":"on fire","issuetype":{{"name":"Bug"}},"labels":["ALERT{{{HASH}}}"],"priority":{{"name":"High"}},"project":{{"key":"OPS"}},"summary":"[FIRING:1] HighCPU (\u003ceu\u003e critical)"}}}}"#
    );
    assert_eq!(lines(&sent), [search(OPEN), issue]);
    assert_eq!(sent.result.unwrap().response_text(), r#"created: {"key":"OPS-7"}"#);
}

#[tokio::test]
async fn nothing_is_created_for_resolved_alerts() {
    let sent = sent(MINIMAL_CONFIG, resolved(), None).await;
    assert_eq!(lines(&sent), [search(OPEN)]);
    assert!(sent.result.is_ok());
}

const FULL: &str = r#"jira_configs:
- api_url: '$URL/rest/api/2/'
  project: '{{ "OPS" }}'
  issue_type: '{{ .Status }}'
  summary: {template: '{{ .GroupLabels.alertname }}', enable_update: false}
  description: {template: '', enable_update: true}
  priority: ''
  labels: [zebra, '{{ .CommonLabels.severity }}']
  reopen_transition: Back
  resolve_transition: Close
  wont_fix_resolution: "won't \"fix\""
  reopen_duration: 1h30m
  fields:
    customfield_1: {value: '{{ .Status }}'}
    customfield_2: ['{{ len .Alerts }}', 2]
    '{{ .Status }}': x
"#;

#[tokio::test]
async fn an_issue_is_updated_and_reopened() {
    let sent = sent(FULL, firing(), Some("done")).await;
    let condition = r#"(resolution is EMPTY or resolution != \"won't \\\"fix\\\"\") and (resolutiondate is EMPTY OR resolutiondate \u003e= -90m) and "#;
    let fields = format!(
        r#""customfield_1":{{"value":"firing"}},"customfield_2":[1,2],"issuetype":{{"name":"firing"}},"labels":["ALERT{{{HASH}}}","critical","zebra"],"project":{{"key":"OPS"}},"{{{{ .Status }}}}":"x""#
    );
    assert_eq!(
        lines(&sent),
        [
            search(condition),
            format!(r#"PUT /rest/api/2/issue/OPS-7 {{"fields":{{{fields}}}}}"#),
            "GET /rest/api/2/issue/OPS-7/transitions ".to_owned(),
            r#"POST /rest/api/2/issue/OPS-7/transitions {"transition":{"id":"21"}}"#.to_owned(),
        ]
    );
    assert!(sent.result.is_ok());
}

#[tokio::test]
async fn an_issue_is_resolved() {
    let sent = sent(FULL, resolved(), Some("new")).await;
    let lines = lines(&sent);
    assert!(lines[0].contains("statusCategory != Done and project"), "{}", lines[0]);
    assert_eq!(
        lines[2..],
        [
            "GET /rest/api/2/issue/OPS-7/transitions ",
            r#"POST /rest/api/2/issue/OPS-7/transitions {"transition":{"id":"11"}}"#
        ]
    );
    assert!(sent.result.is_ok());
}

#[tokio::test]
async fn no_transition_unless_needed_and_configured() {
    for (yaml, notification, category) in [
        (FULL, firing(), "new"),
        (FULL, resolved(), "done"),
        (MINIMAL_CONFIG, resolved(), "new"),
        (MINIMAL_CONFIG, firing(), "done"),
    ] {
        let sent = sent(yaml, notification, Some(category)).await;
        assert_eq!(sent.seen.len(), 2);
        assert!(sent.result.is_ok());
    }
}

#[tokio::test]
async fn a_transition_must_exist() {
    let yaml = FULL.replace("Close", "Nowhere");
    let failure = sent(&yaml, resolved(), Some("new")).await.result.unwrap_err();
    assert_eq!((failure.retry, failure.reason), (false, FailureReason::Other));
    assert_eq!(failure.error, "can't find transition Nowhere for issue OPS-7");
}

#[tokio::test]
async fn jira_cloud_uses_its_own_search_endpoint() {
    for (api, expected) in [
        ("api_type: cloud", "/rest/api/3/search/jql"),
        ("api_type: datacenter", "/rest/api/2/search"),
        ("api_type: auto", "/rest/api/2/search"),
    ] {
        let yaml = MINIMAL_CONFIG.replace("project:", &format!("{api}, project:"));
        let sent = sent(&yaml, firing(), None).await;
        assert_eq!(sent.seen[0].uri, expected);
        assert_eq!(sent.seen[1].uri, "/rest/api/2/issue");
    }
    let at =
        |api_url: &str| super::search_url(&url::Url::parse(api_url).unwrap(), "auto").to_string();
    assert_eq!(
        at("https://x.atlassian.net/rest/api/2"),
        "https://x.atlassian.net/rest/api/3/search/jql"
    );
    assert_eq!(at("https://jira.example/rest/api/3/"), "https://jira.example/rest/api/3/search");
}

#[tokio::test]
async fn api_v3_sends_the_description_as_a_document() {
    let yaml = r#"jira_configs:
- api_url: '$URL/rest/api/3'
  project: OPS
  issue_type: Bug
  priority: ''
  description: ' {"version": 1, "type": "doc", "content": [{"text": "<{{ .Status }}>", "b": " \" "}]} '
"#;
    let posted = sent(yaml, firing(), None).await;
    let body = String::from_utf8(posted.seen[1].body.to_vec()).unwrap();
    let document = r#""description":{"version": 1, "type": "doc", "content": [{"text": "<firing>", "b": " \" "}]},"#;
    assert!(body.contains(document), "{body}");
    let broken = yaml.replace(r#"{"version""#, r#"{oops "version""#);
    let posted = sent(&broken, firing(), None).await;
    assert!(String::from_utf8_lossy(&posted.seen[1].body).contains("codeBlock"));
    let warning = "description is not a valid JSON document; sent it as text";
    assert_eq!(posted.result.unwrap().warnings[0].text, warning);
    let yaml = yaml.replace(".Status", ".Nope");
    let body: serde_json::Value =
        serde_json::from_slice(&sent(&yaml, firing(), None).await.seen[1].body).unwrap();
    let text = body["fields"]["description"]["content"][0]["content"][0]["text"].as_str().unwrap();
    assert!(
        text.starts_with("[FIRING:1] HighCPU\n") && text.contains("description failed"),
        "{text}"
    );
}

#[tokio::test]
async fn long_text_is_truncated() {
    let yaml = "jira_configs: [{api_url: '$URL/rest/api/2', project: OPS, issue_type: Bug, \
        summary: '{{ .CommonAnnotations.text }}', description: '{{ .CommonAnnotations.text }}'}]";
    let sent = sent(yaml, with_long_text(40_000), None).await;
    let body: serde_json::Value = serde_json::from_slice(&sent.seen[1].body).unwrap();
    let text = |name: &str| body["fields"][name].as_str().unwrap().to_owned();
    assert_eq!(text("summary"), format!("{}…", "汉".repeat(254)));
    assert_eq!(text("description"), testing::shortened_text(32_766));
}

#[tokio::test]
async fn failing_templates_are_handled() {
    let yaml = "jira_configs: [{api_url: '$URL/rest/api/2', project: OPS, issue_type: Bug, \
        summary: '{{ .Nope }}', labels: ['{{ .Nope }}'], description: 'fine'}]";
    let posted = sent(yaml, firing(), None).await;
    let body: serde_json::Value = serde_json::from_slice(&posted.seen[1].body).unwrap();
    assert_eq!(body["fields"]["summary"], "[FIRING:1] HighCPU");
    assert_eq!(body["fields"]["labels"].as_array().unwrap().len(), 1);
    let text = body["fields"]["description"].as_str().unwrap();
    assert!(text.starts_with("fine\n\nThe template of summary failed: "), "{text}");
    let yaml = yaml.replace("project: OPS", "project: '{{ .Nope }}'");
    let posted = sent(&yaml, firing(), None).await;
    assert!(!posted.result.unwrap_err().retry && posted.seen.is_empty());
}

#[tokio::test]
async fn classifies_statuses_and_redacts_secrets() {
    testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
    let yaml = MINIMAL_CONFIG.replace(
        "project:",
        "http_config: {basic_auth: {username: u, password: hunter2}}, project:",
    );
    testing::assert_redacts(&yaml, &["hunter2", "dTpodW50ZXIy"]).await;
    // The search succeeds and the next request fails.
    let response = |seen: &RecordedRequest| match seen.uri.path() {
        "/rest/api/2/search" => ok(r#"{"issues":[]}"#),
        _ => (429, Vec::new(), "slow down".to_owned()),
    };
    let failure =
        testing::send_with_handler(MINIMAL_CONFIG, firing(), response).await.result.unwrap_err();
    assert_eq!((failure.retry, failure.reason), (true, FailureReason::RateLimited));
    assert_eq!(failure.error, "failed to create the issue: unexpected status code 429: slow down");
    let failure = testing::send_with_handler(MINIMAL_CONFIG, firing(), |_| ok("{}"))
        .await
        .result
        .unwrap_err();
    assert!(failure.retry && failure.error.contains("unexpected response"), "{failure:?}");
}

#[tokio::test]
async fn a_lagging_search_does_not_cause_a_second_issue() {
    let yaml = MINIMAL_CONFIG.replace("project:", "api_type: cloud, project:");
    let create = |status: u16| {
        move |seen: &RecordedRequest| match seen.uri.path() {
            "/rest/api/2/issue" => (status, Vec::new(), r#"{"id":"10007"}"#.to_owned()),
            _ => ok(r#"{"issues":[]}"#),
        }
    };
    let failure =
        testing::send_with_handler(&yaml, firing(), create(504)).await.result.unwrap_err();
    assert_eq!((failure.retry, failure.retry_after), (true, Some(super::INDEX_DELAY)));
    let created = testing::send_with_handler(&yaml, firing(), create(201)).await.result.unwrap();
    let later = Notification { receiver_data: created.receiver_data.map(Into::into), ..resolved() };
    assert_eq!(
        sent(&yaml, later, None).await.json()["reconcileIssues"],
        serde_json::json!([10007])
    );
}

#[tokio::test]
async fn a_new_issue_omits_the_fields_that_jira_names() {
    let yaml = MINIMAL_CONFIG.replace("project:", "fields: {team: a, squad: b}, project:");
    let response = |seen: &RecordedRequest| {
        if String::from_utf8_lossy(&seen.body).contains("squad") {
            return (400, Vec::new(), r#"{"errors":{"priority":"no","squad":"no"}}"#.to_owned());
        }
        jira(None)(seen)
    };
    let posted = testing::send_with_handler(&yaml, firing(), response).await;
    let body: serde_json::Value = serde_json::from_slice(&posted.seen[3].body).unwrap();
    let names: Vec<_> = body["fields"].as_object().unwrap().keys().collect();
    assert_eq!(names, ["description", "issuetype", "labels", "project", "summary", "team"]);
    assert!(posted.result.is_ok());
}

#[tokio::test]
async fn a_rejected_update_never_overwrites_the_text_with_the_minimal_one() {
    let priority = r#"{"errors":{"priority":"Field 'priority' cannot be set."}}"#;
    for (error, description, has_priority) in [(priority, Some("on fire"), false), ("", None, true)]
    {
        let rejection = std::sync::Mutex::new(Some((400, Vec::new(), error.to_owned())));
        let response = move |seen: &RecordedRequest| {
            let rejection = rejection.lock().unwrap().take_if(|_| seen.method == "PUT");
            rejection.unwrap_or_else(|| jira(Some("new"))(seen))
        };
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), response).await;
        let body: serde_json::Value = serde_json::from_slice(&sent.seen[3].body).unwrap();
        let fields = &body["fields"];
        assert_eq!(fields["description"].as_str(), description);
        assert_eq!(fields.get("summary").is_some(), description.is_some());
        assert_eq!(fields.get("priority").is_some(), has_priority);
        assert!(sent.result.is_ok());
    }
}

#[tokio::test]
async fn an_anonymous_search_does_not_count_as_a_resolve() {
    for (reason, expected) in [
        ("OK", Ok(())),
        ("AUTHENTICATED_FAILED", Err(FailureReason::AuthError)),
        ("OUT, AUTHENTICATION_DENIED", Err(FailureReason::AuthError)),
    ] {
        let response = move |_: &RecordedRequest| {
            (200, vec![("x-seraph-loginreason", reason.to_owned())], r#"{"issues":[]}"#.to_owned())
        };
        let result = testing::send_with_handler(MINIMAL_CONFIG, resolved(), response).await.result;
        assert_eq!(result.map(drop).map_err(|failure| failure.reason), expected, "{reason}");
    }
}

#[tokio::test]
async fn only_a_firing_is_unconfirmed_after_a_server_error() {
    for (notification, expected) in [(firing(), true), (resolved(), false)] {
        let outage = |_: &RecordedRequest| (504, Vec::new(), String::new());
        let sent = testing::send_with_handler(MINIMAL_CONFIG, notification, outage).await;
        let failure = sent.result.unwrap_err();
        assert_eq!((failure.retry, failure.unconfirmed), (true, expected));
    }
}
