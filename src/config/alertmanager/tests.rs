use std::path::Path;

use super::*;
use crate::config::ConfigError;
use crate::config::tests::{cases, error_report};
use crate::model::MatcherMode;

fn parse_as(text: &str, mode: MatcherMode) -> Result<AlertmanagerFile, ConfigError> {
    AlertmanagerFile::parse(Path::new("/etc/alertmanager/alertmanager.yml"), text, mode)
}

fn parse(text: &str) -> Result<AlertmanagerFile, ConfigError> {
    parse_as(text, MatcherMode::Fallback)
}

fn read(text: &str) -> AlertmanagerFile {
    parse(text).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

#[test]
fn every_key_is_parsed_and_printed() {
    let file = read(include_str!("testdata/whole.yml"));
    let printed = file.to_yaml();
    insta::assert_snapshot!("whole", printed);
    assert!(!format!("{file:?} {printed}").contains("hunter2"));
}

#[test]
fn invalid_files_report_errors() {
    let cases = cases(include_str!("testdata/bad.txt"));
    let errors = error_report(&cases, |text| parse(text).expect_err(text));
    insta::assert_snapshot!("bad", errors);
}

#[test]
fn an_unexpanded_variable_is_one_error_with_a_hint() {
    for (global, integration, key) in [
        ("slack_api_url: $HOOK", "slack_configs: [{}, {}]", "global.slack_api_url"),
        ("smtp_from: a, smtp_smarthost: '${RELAY}'", "email_configs: [{to: b}]", "smtp_smarthost"),
        ("pagerduty_url: $(url)", "pagerduty_configs: [{routing_key: k}]", "pagerduty_url"),
        ("mattermost_webhook_url: '${url}'", "mattermost_configs: [{}]", "webhook_url"),
        ("telegram_bot_token: t", "telegram_configs: [{chat_id: '-${CHAT}'}]", "chat_id"),
    ] {
        let text = format!(
            "global: {{{global}}}\nroute: {{receiver: a}}\nreceivers: [{{name: a, {integration}}}]"
        );
        let error = parse(&text).unwrap_err();
        let [only] = error.diagnostics() else { panic!("{error}") };
        assert!(only.path.ends_with(key), "{error}");
        assert!(only.to_string().contains("environment variables are not expanded"), "{error}");
    }
}

const ONE_RECEIVER: &str = "receivers: [{name: a}]\n";

/// Parses a config with one receiver and returns its integrations.
fn integrations(global: &str, receiver: &str) -> Vec<IntegrationConfig> {
    let text = format!(
        "global: {{{global}}}\nroute: {{receiver: a}}\nreceivers: [{{name: a, {receiver}}}]"
    );
    read(&text).receivers.remove(0).integrations
}

#[test]
fn kafka_outputs_load_with_a_warning() {
    let kafka = "event_recorder: {kafka_outputs: [{brokers: ['kafka:9092'], topic: alerts}]}";
    let file = read(&format!("{kafka}\nroute: {{receiver: a}}\n{ONE_RECEIVER}"));
    let notices: Vec<_> = file.remarks.warnings.iter().map(ToString::to_string).collect();
    assert!(
        matches!(&notices[..], [notice] if notice.contains("kafka_outputs: ignored")),
        "{notices:?}"
    );
}

#[test]
fn matcher_mode_selects_the_grammar() {
    let text = |matchers: &str| {
        format!("route: {{receiver: a, routes: [{{matchers: [{matchers}]}}]}}\n{ONE_RECEIVER}")
    };
    let parsed = |matchers: &str, mode| {
        parse_as(&text(matchers), mode).map(|file| {
            let notices: Vec<_> = file.remarks.warnings.iter().map(ToString::to_string).collect();
            (file.route.routes[0].matchers.to_string(), notices.join("\n"))
        })
    };
    let quiet = |matchers: &str| (matchers.to_owned(), String::new());
    assert_eq!(parsed("'a = b'", MatcherMode::Fallback).unwrap(), quiet(r#"{a="b"}"#));
    assert_eq!(parsed("'a🙂=b'", MatcherMode::Fallback).unwrap(), quiet(r#"{a🙂="b"}"#));
    assert!(parsed("'a🙂=b'", MatcherMode::Classic).is_err());
    assert!(parsed("'a=b c'", MatcherMode::Utf8Strict).is_err());
    let (matchers, notice) = parsed("'a=b c'", MatcherMode::Fallback).unwrap();
    assert_eq!(matchers, r#"{a="b c"}"#);
    assert!(notice.starts_with("/etc/alertmanager/alertmanager.yml:1:43: "), "{notice}");
    assert!(notice.contains(r#"write "a=\"b c\"" instead"#), "{notice}");
    let (matchers, notice) = parsed(r#"'a="\t"'"#, MatcherMode::Fallback).unwrap();
    assert_eq!(matchers, r#"{a="\\t"}"#);
    assert!(notice.contains("has a different meaning"), "{notice}");

    let group_by = format!("route: {{receiver: a, group_by: ['a b']}}\n{ONE_RECEIVER}");
    assert!(parse_as(&group_by, MatcherMode::Utf8Strict).is_ok());
    assert!(parse_as(&group_by, MatcherMode::Classic).is_err());
}

#[test]
fn deprecated_and_current_matchers_are_sorted_together() {
    let route = "{match: {b: x}, match_re: {a: y|z}, matchers: [c!=w]}";
    let file = read(&format!("route: {{receiver: a, routes: [{route}]}}\n{ONE_RECEIVER}"));
    assert_eq!(file.route.routes[0].matchers.to_string(), r#"{a=~"^(?:y|z)$",b="x",c!="w"}"#);
}

#[test]
fn only_some_relative_paths_are_resolved() {
    let http = "http_config: {tls_config: {ca_file: ca}}";
    let mail = "smtp_tls_config: {ca_file: ca}, smtp_smarthost: 'h:1', smtp_from: a";
    let receiver = "webhook_configs: [{url_file: u, http_config: {basic_auth: {password_file: p}}}], \
                    slack_configs: [{app_token_file: t}], email_configs: [{to: b}], \
                    incidentio_configs: [{url_file: u, http_config: {authorization: {credentials_file: c}}}], \
                    exec_configs: [{command: [bin/page, bin/x]}, {command: [page]}]";
    let shown = format!("{:?}", integrations(&format!("{http}, {mail}"), receiver));
    for joined in ["p", "t", "c", "bin/page"] {
        assert!(shown.contains(&format!("\"/etc/alertmanager/{joined}\"")), "{joined}: {shown}");
    }
    for unjoined in ["File(\"u\")", "\"ca\"", "\"bin/x\"", "[\"page\"]"] {
        assert!(shown.contains(unjoined), "{unjoined}: {shown}");
    }
}

#[test]
fn integration_settings_override_global_ones() {
    let inherited = |global: &str, receiver: &str| {
        let integrations = integrations(global, receiver);
        crate::config::yaml::to_yaml(&integrations[0].settings)
    };
    let key =
        |yaml: &str, key: &str| yaml.lines().any(|line| line.starts_with(&format!("{key}: ")));
    let own = inherited("opsgenie_api_key: x", "opsgenie_configs: [{api_key_file: f}]");
    assert!(key(&own, "api_key_file") && !key(&own, "api_key"), "{own}");
    let own = inherited(
        "rocketchat_token_file: f, rocketchat_token_id: i",
        "rocketchat_configs: [{token: x}]",
    );
    assert!(key(&own, "token") && !key(&own, "token_file"), "{own}");
    let own = inherited("slack_app_token: x", "slack_configs: [{api_url_file: f}]");
    assert!(key(&own, "api_url_file") && !key(&own, "app_token"), "{own}");
    let inherits = inherited("slack_app_token: x", "slack_configs: [{channel: c}]");
    assert!(key(&inherits, "app_token"), "{inherits}");
    let authorized = "slack_configs: [{http_config: {authorization: {credentials: y}}}]";
    let workaround =
        inherited("slack_api_url: 'https://slack.com/api/chat.postMessage'", authorized);
    assert!(!key(&workaround, "app_token"), "{workaround}");
}

#[test]
fn integrations_are_indexed_per_kind_in_build_order() {
    let receiver = "exec_configs: [{command: [x]}], discord_configs: [{webhook_url: 'http://x'}], \
                    webhook_configs: [{url: 'http://x/'}, {url: 'http://x/'}], slack_configs: [{api_url: 'http://x'}]";
    let built = integrations("", receiver);
    let built: Vec<_> = built.iter().map(|one| (one.kind, one.index, one.send_resolved)).collect();
    let expected = [
        ("webhook", 0, true),
        ("webhook", 1, true),
        ("slack", 0, false),
        ("discord", 0, true),
        ("exec", 0, true),
    ];
    assert_eq!(built, expected);
}

#[test]
fn extensions_are_parsed_and_printed_as_comments() {
    let webhook = "{url: 'http://x/', preset: feishu, secret: hunter2, method: put, query: {token: hunter2}, \
                   headers: {X-Key: hunter2}, form: {Body: '{{ .Status }}'}, content_type: text/x}";
    let receiver = format!(
        "{{name: a, webhook_configs: [{{url: 'http://x/'}}, {webhook}], hipchat_configs: [{{room_id: 1}}]}}"
    );
    let text = format!(
        "global: {{hipchat_auth_token: hunter2}}\nroute: {{receiver: a}}\nreceivers: [{receiver}]"
    );
    let file = read(&text);
    let [plain, extended, hipchat] = &file.receivers[0].integrations[..] else {
        panic!("{file:?}")
    };
    let Integration::Webhook(webhook) = &plain.settings else { panic!("{plain:?}") };
    assert_eq!(webhook.request, WebhookRequest::default());
    let Integration::Webhook(webhook) = &extended.settings else { panic!("{extended:?}") };
    let request = &webhook.request;
    assert_eq!(request.method.as_deref(), Some("PUT"));
    assert_eq!(request.preset, Some(WebhookPreset::Feishu));
    assert_eq!(request.headers["X-Key"].expose(), "hunter2");
    assert!(matches!(&hipchat.settings, Integration::HipChat(_)));
    let printed = file.to_yaml();
    let comments: Vec<_> = printed.lines().filter(|line| line.starts_with('#')).collect();
    let expected = [
        "# receiver \"a\": webhook_configs[1] has preset, method, query, headers, form, content_type, secret",
        "# receiver \"a\": hipchat_configs[0] is a tocsin extension",
    ];
    assert_eq!(comments, expected);
    assert!(!format!("{file:?}{printed}").contains("hunter2"));
    assert!(file.is_routed("a") && !file.is_routed("b"));
}

#[test]
fn a_location_may_be_empty_or_local() {
    let location = |name: &str| {
        let interval =
            format!("time_intervals: [{{name: t, time_intervals: [{{location: {name}}}]}}]");
        read(&format!("route: {{receiver: a}}\n{ONE_RECEIVER}{interval}")).time_intervals[0]
            .intervals[0]
            .clone()
    };
    assert_eq!(location("''").location.as_deref(), Some("UTC"));
    assert_eq!(location("Local").location.as_deref(), Some("Local"));
    assert_eq!(location("").location, None);
}

#[test]
fn a_weekday_range_may_wrap_around() {
    let interval = "time_intervals: [{name: t, time_intervals: [{weekdays: ['friday:monday']}]}]";
    let file = read(&format!("route: {{receiver: a}}\n{ONE_RECEIVER}{interval}"));
    let interval = &file.time_intervals[0].intervals[0];
    // 2026-12-14 is a Monday.
    let days = (14..=20).filter(|day| interval.contains(jiff::civil::date(2026, 12, *day).into()));
    assert_eq!(days.collect::<Vec<_>>(), [14, 18, 19, 20]);
    assert!(file.to_yaml().contains("friday:monday"));
}

#[test]
fn errors_name_invisible_characters() {
    let clean = "route:\n  receiver: a\n  routes:\n    - receiver: a\n      matchers:\n        - a=b\n\
                 receivers:\n  - name: a\n";
    for (text, expected) in [
        (clean.replace("  ", "\u{a0}\u{a0}"), "yml:2:1: invalid YAML because of a no-break space"),
        (clean.replace("- name: a", "- name:\u{a0}a"), "column 10 has a no-break space (U+00A0)"),
        (clean.replace("routes", "routes\u{200b}"), "column 9 has a zero-width space (U+200B)"),
    ] {
        let error = parse(&text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let unrelated = parse(&format!("{clean}x: |\n  \u{a0}text\ny: [")).unwrap_err().to_string();
    assert!(!unrelated.contains("no-break"), "{unrelated}");
}

#[test]
fn untrusted_config_has_a_regex_budget() {
    let file = |matchers: &str| {
        let routes = vec![format!("{{{matchers}}}"); 100].join(", ");
        format!("route: {{receiver: a, routes: [{routes}]}}\nreceivers: [{{name: a}}]\n")
    };
    let read = Outline::parse;
    let usual =
        file(r#"matchers: ['cluster=~"eu.*"', 'team=~"a|b"'], match_re: {host: 'db-[0-9]+'}"#);
    assert!(read(&usual).is_ok());
    for expensive in [r#"matchers: ['a=~"\\pL{20}"']"#, r"match_re: {a: '\pL{20}'}"] {
        let error = read(&file(expensive)).unwrap_err().to_string();
        assert!(error.contains("expression too large"), "{error}");
    }
}
