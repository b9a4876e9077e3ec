//! Each warning code has a mistake that causes it, and a correction that causes no warning.

use std::collections::HashSet;

use tocsin::config::WarningCode;
use tokio::process::Command;

const HOOK: &str = "webhook_configs: [{url: 'http://x/'}]";
const STATIC: &str = "static_configs: [{targets: ['x:1'], labels: {zone: eu}}, {targets: ['y:1']}]";
const EMAIL: &str = "smarthost: 'x:25', from: a@x, to: b@x";

/// The files next to every configuration.
const FILES: [(&str, &[u8]); 10] = [
    ("key", b"s3cret\n"),
    ("empty", b"\n"),
    ("pasted", "s3cret\u{200b}".as_bytes()),
    ("legacy", b"s3cr\xe9t"),
    ("one.tmpl", b"{{ define `list` }}{{ range .Alerts }}x{{ end }}{{ end }}"),
    ("two.tmpl", b"\n{{ define `list` }}y{{ end }}"),
    ("field.tmpl", b"{{ define `job` }}\n\n{{ .Labels.job }}{{ end }}"),
    ("legacy.tmpl", b"\nSt\xf6rung"),
    ("good.json", br#"[{"targets": ["x:1"]}]"#),
    ("url.json", br#"[{"targets": ["x:1", "http://y:1"]}]"#),
];

/// A code, a configuration with `<<mistake>><<correction>>`, and parts of the warning.
type Case = (&'static str, String, &'static [&'static str]);

/// The child routes start on line 4.
fn routes(routes: &[&str]) -> String {
    let routes: String = routes.iter().flat_map(|route| ["    - ", route, "\n"]).collect();
    format!(
        "route:\n  receiver: a\n  routes:\n{routes}receivers: [{{name: a, {HOOK}}}]\n\
         time_intervals: [{{name: t, time_intervals: []}}]\n"
    )
}

/// The integrations are on line 3, and the other top-level keys on line 4.
fn receiver(integrations: &str, other: &str) -> String {
    format!("route: {{receiver: a}}\nreceivers:\n  - {{name: a, {integrations}}}\n{other}\n")
}

/// The items of the interval start on line 7.
fn interval(items: &[&str]) -> String {
    let items: String = items.iter().flat_map(|item| ["      ", item, "\n"]).collect();
    receiver(HOOK, &format!("time_intervals:\n  - name: t\n    time_intervals:\n{items}"))
}

fn inhibition(target: &str, equal: &str) -> String {
    let rule = format!("source_matchers: [a=b], target_matchers: [{target}], equal: [{equal}]");
    receiver(HOOK, &format!("inhibit_rules: [{{{rule}}}]"))
}

fn integration(kind: &str, settings: &str, other: &str) -> String {
    receiver(&format!("{kind}_configs: [{{{settings}}}]"), other)
}

fn slack(text: &str, templates: &str) -> String {
    let settings = format!("api_url: 'http://x/', text: '{text}'");
    integration("slack", &settings, &format!("templates: [{templates}]"))
}

fn key_file(name: &str) -> String {
    integration("pagerduty", &format!("routing_key_file: {name}"), "")
}

/// The rules are on line 4.
fn target_rules(discovery: &str, rules: &str) -> String {
    format!("alerting:\n  alertmanagers:\n    - {discovery}\n      {rules}\n")
}

/// The rule is on line 4.
fn alert_rule(rule: &str) -> String {
    target_rules(STATIC, &format!("alert_relabel_configs: [{{{rule}}}]"))
}

fn targets(name: &str) -> String {
    format!("alerting:\n  alertmanagers:\n    - file_sd_configs: [{{files: [{name}]}}]\n")
}

#[rustfmt::skip]
fn route_cases() -> Vec<Case> {
    vec![
        ("ambiguous-matcher", routes(&[r#"matchers: ['a=<<b c>><<"b c">>']"#]), &["a.yml:4:"]),
        ("matcher-typo", routes(&[r#"matchers: [a=<<“b”>><<"b">>]"#]), &["a.yml:4:18: route.routes[0].matchers[0]: ", "U+201C", r#"write a="b""#]),
        ("matcher-typo", routes(&[r#"matchers: [a=<<'b'>><<"b">>]"#]), &[r#"write a="b""#]),
        ("matcher-typo", routes(&["matchers: [a=b<<\u{200b}>><<>>]"]), &["zero-width space"]),
        ("matcher-typo", routes(&["match_re: {a: <<‘b|c’>><<b|c>>}"]), &[r#"write a=~"b|c""#]),
        ("matcher-pattern", routes(&[r#"matchers: ['a<<=>><<=~>>"b|c"']"#]), &["a.yml:4:", r#"write a=~"b|c""#]),
        ("matcher-pattern", routes(&["<<match: {a: '*'}>><<match_re: {a: '.*'}>>"]), &[r#"write a=~".*""#]),
        ("conflicting-matchers", routes(&["matchers: [<<a=b, a=c>><<a=~b|c>>]"]), &["a.yml:4:", r#"write a=~"b|c""#]),
        ("unreachable-route", routes(&["{matchers: [a=b]<<>><<, continue: true>>}", "match: {a: b}"]), &["a.yml:5:", "line 4 has the same matchers"]),
        ("unreachable-route", routes(&["{<<>><<matchers: [c=d]>>}", "matchers: [a=b]"]), &["a.yml:5:", "line 4 has no matchers"]),
        ("unreachable-route", routes(&["{matchers: [a=b], routes: [{matchers: [<<a>><<x>>=c]}]}", "matchers: [a=c]"]), &["a.yml:4:", r#"a parent route needs a="b""#]),
        ("interval-not-inherited", routes(&["{mute_time_intervals: [t], routes: [{<<>><<mute_time_intervals: [t]>>}]}"]), &["a.yml:4:", "mute_time_intervals on line 4"]),
        ("interval-not-inherited", routes(&["{active_time_intervals: [t], routes: [{<<>><<active_time_intervals: []>>}]}"]), &["active_time_intervals: []"]),
        ("short-repeat", routes(&["{repeat_interval: 1m<<>><<, group_interval: 1m>>, routes: [{}]}"]), &["a.yml:4:", "repeat every 5m"]),
        ("invalid-value", receiver(HOOK, "time_intervals: [{name: t, time_intervals: [{months: ['11:<<13>><<12>>']}]}]"), &["a.yml:4:", "1 to 12"]),
        ("invalid-value", interval(&["- weekdays: [<<>><<monday>>]"]), &["a.yml:7:", "matches no time"]),
        ("interval-always-matches", interval(&["- times: [{start_time: '04:00', end_time: '05:00'}]", "<<->><< >> location: UTC"]), &["a.yml:8:", "time_intervals[1]: ", "matches all the time", "without the dash"]),
        ("interval-always-matches", interval(&["- weekdays: [sunday]", "<<->><<>>"]), &["time_intervals[1]: ", "remove the item"]),
        ("interval-always-matches", interval(&["- {<<location: UTC>><<>>}"]), &["a.yml:7:", "write {}"]),
        ("interval-gap", interval(&["- times:", "  - {start_time: '20:00', end_time: '<<23:59>><<24:00>>'}", "  - {start_time: '00:00', end_time: '06:00'}"]), &["a.yml:8:", "one-minute gap at 23:59; write 24:00"]),
        ("interval-gap", interval(&["- times: [{start_time: '08:00', end_time: '<<11:59>><<12:00>>'}]", "- times: [{start_time: '12:00', end_time: '23:59'}]"]), &["a.yml:7:", "write 12:00"]),
        ("label-name-typo", inhibition("a=c", "<<'job, node'>><<job, node>>"), &["a.yml:4:", "equal[0]: ", "comma; write [job, node]"]),
        ("label-name-typo", routes(&["group_by: [<<'job,node'>><<job, service.name>>]"]), &["a.yml:4:", "comma; write [job, node]"]),
        ("label-name-typo", routes(&["group_by:\n      - job\n      <<  >><<>>- node"]), &["a.yml:5:", "write [job, node]"]),
        ("label-name-typo", routes(&["group_by: [<<‘job’>><<'job'>>]"]), &["punctuation"]),
        ("label-name-typo", routes(&["group_by: [job<<\u{200b}>><<>>]"]), &["zero-width space"]),
        ("label-name-typo", alert_rule("action: keep, source_labels: [job<<>><<,>> node]"), &["source_labels[0]: ", "write [job, node]"]),
        ("label-name-typo", routes(&["{labels: {team:<<>><< >>db}}"]), &["a.yml:4:", "write `team: db`"]),
        ("label-name-typo", receiver(&format!("{HOOK}, labels: {{team<<=>><<: >>db}}"), ""), &["write `team: db`"]),
        ("label-name-typo", target_rules("static_configs: [{targets: ['a:1'], labels: {zone:<<>><< >>eu}}]", ""), &["write `zone: eu`"]),
        ("label-name-typo", target_rules(STATIC, "") + "\nglobal: {external_labels: {env:<<>><< >>prod}}", &["write `env: prod`"]),
        ("label-name-typo", "expected_alerts: [{name: a, matchers: [b=c], within: 1h, labels: {source:<<>><< >>cron}}]".to_owned(), &["a.yml:1:", "write `source: cron`"]),
        ("interval-ended", routes(&["{active_time_intervals: [t]}"]).replace("[]", "[{years: ['2001']}, {years: [<<'2002'>><<'2002:2999'>>]}]"), &["a.yml:4:", "all dates of t have passed"]),
        ("shadowed-route", routes(&["{matchers: [a=~b]<<>><<, continue: true>>}", "matchers: [c=d, a=~b]"]), &["a.yml:5:", "line 4"]),
        ("late-repeat", routes(&["{repeat_interval: <<12m>><<15m>>, routes: [{}]}"]), &["a.yml:4:", "repeat every 15m"]),
        ("unused-receiver", receiver(HOOK, &format!("  - {{name: b<<, {HOOK}>><<>>}}")), &["a.yml:4:", "\"b\""]),
        ("broad-inhibition", receiver(HOOK, "inhibit_rules: [{source_matchers: [a=b], target_matchers: [a=c]<<>><<, equal: [x]>>}]"), &["a.yml:4:", "add equal"]),
        ("broad-inhibition", receiver(HOOK, "inhibit_rules: [{source_matchers: [a=b], target_matchers: [alertname<<!>><<>>=c]}]"), &["a.yml:4:"]),
        ("broad-inhibition", inhibition("alertname=~<<>><<Kafka>>.+", ""), &["a.yml:4:"]),
    ]
}

#[rustfmt::skip]
fn receiver_cases() -> Vec<Case> {
    let proxy = "global: {http_config: {proxy_url: 'http://p'}}";
    let tls = "global: {http_config: {tls_config: {server_name: x}}}";
    let email = |settings: &str, other| integration("email", &format!("{EMAIL}{settings}"), other);
    vec![
        ("no-delivery", receiver(&format!("<<>><<{HOOK}>>"), ""), &["not delivered anywhere"]),
        ("target-relabeling", target_rules(STATIC, "<<>><<alert_>>relabel_configs: [{action: keep, source_labels: [team], regex: db}]"), &["a.yml:4:", "every static target is dropped", "use alert_relabel_configs"]),
        ("target-relabeling", target_rules(STATIC, "relabel_configs: [{action: drop, source_labels: [<<team>><<zone>>], regex: eu}]"), &["a.yml:4:", "no target has the label \"team\""]),
        ("target-relabeling", target_rules(STATIC, "relabel_configs: [{action: drop, source_labels: [__address__], regex: '<<.>><<x>>:1'}]"), &["every static target"]),
        ("target-relabeling", target_rules("dns_sd_configs: [{names: [x]}]", "relabel_configs: [{target_label: <<a>><<b>>, replacement: c}, {action: keep, source_labels: [b]}]"), &["relabel_configs[1]: no target has"]),
        ("broken-integration", integration("webhook", "url: 'http://x:<<99999>><<9>>/'", ""), &["a.yml:3:", "every notification will fail"]),
        ("invalid-value", integration("pagerduty", "routing_key: k, severity: <<high>><<critical>>", ""), &["a.yml:3:", "\"high\"", "critical, error"]),
        ("invalid-value", integration("opsgenie", "api_key: k, priority: <<warning>><<'{{ .CommonLabels.p }}'>>", ""), &["P1, P2"]),
        ("invalid-value", integration("pushover", "token: t, user_key: u, priority: <<3>><<-1>>", ""), &["-2, -1"]),
        ("invalid-value", integration("victorops", "api_key: k, routing_key: r, message_type: <<PAGE>><<INFO>>", ""), &["INFO"]),
        ("invalid-value", integration("mattermost", "webhook_url: 'http://x/', priority: {priority: <<high>><<Urgent>>}", ""), &["urgent"]),
        ("invalid-value", integration("webhook", "url: 'http://x/t', preset: ntfy, payload: {priority: <<8>><<5>>}", ""), &["1 to 5"]),
        ("invalid-address", integration("email", "smarthost: 'x:25', from: <<Pager Bot>><<a@x>>, to: b@x", ""), &["a.yml:3:", "from: every email will fail"]),
        ("invalid-address", integration("email", "smarthost: 'x:25', from: 'a@x<<, c@x>><<>>', to: '{{ .Receiver }}'", ""), &["2 addresses"]),
        ("invalid-address", integration("email", "smarthost: 'x:25', from: a@x, to: 'b@x<<;>><<,>> c@x'", ""), &["to: every email will fail"]),
        ("copy-header", email(", headers: {cc: 'C <<<c>><<b>>@x>'}", ""), &["a.yml:3:", "headers.cc: adds no recipients"]),
        ("copy-header", email(", headers: {<<Bcc>><<To>>: b@x}", ""), &["every recipient can read it"]),
        ("setting-not-inherited", integration("webhook", "url: 'http://x/', http_config: {<<>><<proxy_url: 'http://p'>>}", proxy), &["a.yml:3:", "its proxy"]),
        ("setting-not-inherited", integration("webhook", "url: 'http://x/', http_config: {<<>><<proxy_from_environment: false>>}", proxy), &["its proxy"]),
        ("setting-not-inherited", integration("webhook", "url: 'http://x/', http_config: {<<>><<tls_config: {}>>}", tls), &["its tls_config"]),
        ("setting-not-inherited", email("<<>><<, tls_config: {server_name: x}>>", tls), &["a.yml:3:", "smtp_tls_config"]),
        ("no-effect", integration("pagerduty", "<<service>><<routing>>_key: k, severity: info", ""), &["a.yml:3:", "severity: has no effect"]),
        ("no-effect", receiver(HOOK, "<<tracing: {endpoint: x, tls_config: {ca_file: none}}>><<>>"), &["a.yml:4:", "tracing"]),
        ("retired-service", integration("msteams<<>><<v2>>", "webhook_url: 'http://x/'", ""), &["a.yml:3:", "msteamsv2_configs"]),
        ("unexpanded-variable", integration("pagerduty", "<<routing_key: '${KEY}'>><<routing_key_file: key>>", ""), &["a.yml:3:", "_file"]),
    ]
}

#[rustfmt::skip]
fn forwarding_cases() -> Vec<Case> {
    let label = |value: &str| format!("global: {{external_labels: {{a: '{value}'}}}}\n{}", target_rules(STATIC, ""));
    vec![
        ("no-targets", format!("alerting:\n  alertmanagers:\n    - scheme: https\n    <<->><< >> {STATIC}"), &["a.yml:3:", "remove the dash"]),
        ("no-targets", target_rules("static_configs: [{targets: [<<>><<'x:1'>>]}]", ""), &["a.yml:3:"]),
        ("invalid-target", targets("<<url>><<good>>.json"), &["a.yml:3:", "url.json: \"http://y:1\" is not a valid hostname"]),
        ("invalid-target", target_rules("static_configs: [{targets: ['<<${HOST}>><<x>>:1']}]", ""), &["a.yml:3:", "\"${HOST}:1\" is not a valid address"]),
        ("invalid-target", target_rules("static_configs: [{targets: ['[fe80::1<<%lo>><<>>]:1']}]", ""), &["without a zone"]),
        ("drops-everything", alert_rule("source_labels: [muted], action: drop<<>><<, regex: .+>>"), &["a.yml:4:", "add regex"]),
        ("drops-everything", alert_rule("action: labeldrop<<>><<, regex: replica>>"), &["labeldrop"]),
        ("unexpanded-variable", alert_rule("target_label: a, replacement: '${SITE}$1$$x'<<>><<, regex: \"(?P\\x3cSITE\\x3e.*)\">>"), &["a.yml:4:", "no group SITE", "--config.expand-env"]),
        ("unexpanded-variable", alert_rule("target_label: a, replacement: '<<$(SITE)>><<eu>>'"), &["write ${NAME}"]),
        ("unexpanded-variable", label("$<<(POD)>><<{POD}>>"), &["a.yml:1:", "write ${NAME}"]),
        ("unexpanded-variable", label("${POD<<:-a>><<>>}"), &["a.yml:1:", "default"]),
        ("cluster-port", target_rules("static_configs: [{targets: ['x:<<9094>><<9093>>']}]", ""), &["a.yml:3:", "cluster port"]),
    ]
}

#[rustfmt::skip]
fn file_cases() -> Vec<Case> {
    vec![
        ("ignored-document", receiver(HOOK, "<<--- # joined>><<>>\ninhibit_rules: []"), &["a.yml:5:", "remove the ---"]),
        ("invalid-template", slack("{{ template `<<none>><<list>>` . }}", "one.tmpl"), &["a.yml:3:", "none"]),
        ("invalid-template", slack("{{ template `list` . }}", "'<<mail/>><<o>>*.tmpl'"), &["\"list\" not defined; ", "mail/*.tmpl matches no file"]),
        ("duplicate-template", slack("x", "one.tmpl<<, two.tmpl>><<>>"), &["two.tmpl:2:", "one.tmpl:1"]),
        ("template-without-data", slack("{{ template `list` <<>><<.>> }}", "one.tmpl"), &["a.yml:3:", "text: template \"list\""]),
        ("unknown-template-field", slack("{{ .<<>><<Common>>Annotations.summary }}", ""), &["a.yml:3:", ".CommonAnnotations"]),
        ("unknown-template-field", slack("{{ template `job` <<.>><<index .Alerts 0>> }}", "field.tmpl"), &["field.tmpl:3:"]),
        ("missing-file", key_file("<<none>><<key>>"), &["a.yml:3:", "routing_key_file: none: No such file", "working directory"]),
        ("missing-file", slack("x", "none<<>><<*>>.tmpl"), &["a.yml:4:", "none.tmpl"]),
        ("missing-file", targets("<<none>><<good>>.json"), &["a.yml:3:", "none.json"]),
        ("missing-file", targets("'g*.<<yml>><<json>>'"), &["a.yml:3:", "g*.yml matches no file"]),
        ("invalid-file", key_file("<<empty>><<key>>"), &["a.yml:3:", "is empty"]),
        ("invalid-file", key_file("<<pasted>><<key>>"), &["zero-width space"]),
        ("invalid-file", key_file("<<legacy>><<key>>"), &["save the file as UTF-8"]),
        ("invalid-file", slack("x", "<<l>><<o>>*.tmpl"), &["a.yml:4:", "legacy.tmpl: line 2 is not valid UTF-8"]),
    ]
}

/// The rule is on line 1 of `t.yml`. Only the rule uses the receiver `b`.
fn escalation_cases() -> Vec<Case> {
    let config = |rule: &str| {
        format!(
            "route: {{receiver: a}}\nreceivers: [{{name: a, pagerduty_configs: [{{routing_key: k}}]}}, \
             {{name: b, {HOOK}}}]\n---\nescalations: [{{to: b, after: 5m, {rule}}}]\n"
        )
    };
    vec![
        (
            "unknown-receiver",
            config("when: undelivered, from: [a<<, gone>><<>>]"),
            &["t.yml:1:", "gone"],
        ),
        (
            "external-acknowledgement",
            config("from: [a], when: <<unacknowledged>><<undelivered>>"),
            &["t.yml:1:", "pagerduty"],
        ),
        (
            "external-acknowledgement",
            config("from: [a], when: <<unacknowledged>><<undelivered>>").replace(
                "pagerduty_configs: [{routing_key:",
                "pushover_configs: [{token: t, user_key:",
            ),
            &["t.yml:1:", "pushover"],
        ),
        (
            "ignored-document",
            config("from: [a], when: undelivered") + "<<--- # joined>><<>>\nexpected_alerts: []",
            &["t.yml:3:"],
        ),
        (
            "interval-ended",
            "time_intervals: [{name: old, time_intervals: [{years: ['2001']}]}, \
             {name: new, time_intervals: [{years: ['2999']}]}]\n"
                .to_owned()
                + &config(
                    "from: [a], when: undelivered, active_time_intervals: [old<<>><<, new>>]",
                ),
            &["t.yml:1:", "this rule will never notify again"],
        ),
        (
            "short-within",
            config("from: [a], when: undelivered")
                + "expected_alerts: [{name: w, matchers: [a=b], within: <<90s>><<2m>>}]",
            &["t.yml:2:", "write `within: 5m`"],
        ),
    ]
}

/// Runs `check-config` on `a.yml`, and on the `t.yml` that may follow after `---`. Returns the exit
/// code and the warnings.
async fn check(config: &str, flags: &[&str]) -> (Option<i32>, Vec<String>) {
    let directory = tempfile::tempdir().expect("a directory");
    let parts: Vec<_> =
        ["a.yml", "t.yml"].into_iter().zip(config.split("\n---\n").map(str::as_bytes)).collect();
    for (name, bytes) in FILES.into_iter().chain(parts.iter().copied()) {
        std::fs::write(directory.path().join(name), bytes).expect("a file");
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    command.arg("check-config").args(parts.iter().map(|(name, _)| name));
    command.args(flags).current_dir(&directory).kill_on_drop(true);
    let output = command.output().await.expect("the binary");
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    assert!(!text.contains("FAILED") && !text.contains("s3cr"), "{config}\n{text}");
    let warnings = text.lines().filter_map(|line| line.strip_prefix(" - warning: "));
    (output.status.code(), warnings.map(str::to_owned).collect())
}

async fn assert_cases(cases: Vec<Case>) {
    let choice = regex::Regex::new("<<([^<>]*)>><<([^<>]*)>>").expect("a regex");
    for (code, config, parts) in cases {
        let (status, warnings) = check(&choice.replace(&config, "$1"), &["--lint"]).await;
        let [warning] = &warnings[..] else { panic!("{config}\n{warnings:#?}") };
        assert_eq!(status, Some(1), "{config}");
        assert!(warning.ends_with(&format!(" [{code}]")), "{config}\n{warning}");
        assert!(parts.iter().all(|part| warning.contains(part)), "{parts:?}\n{warning}");
        let corrected = check(&choice.replace(&config, "$2"), &["--lint"]).await;
        assert_eq!(corrected, (Some(0), Vec::new()), "{config}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn route_mistakes_warn_until_corrected() {
    assert_cases(route_cases()).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn receiver_mistakes_warn_until_corrected() {
    assert_cases(receiver_cases()).await;
}

#[tokio::test]
async fn forwarding_mistakes_warn_until_corrected() {
    assert_cases(forwarding_cases()).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn template_and_file_mistakes_warn_until_corrected() {
    assert_cases(file_cases()).await;
}

#[tokio::test]
async fn escalation_mistakes_warn_until_corrected() {
    assert_cases(escalation_cases()).await;
}

#[tokio::test]
async fn kubernetes_discovery_can_be_checked_outside_a_cluster() {
    let config = target_rules("kubernetes_sd_configs: [{role: endpointslice}]", "");
    let checked = check(&config, &["--lint", "--lint-ignore=missing-file"]).await;
    assert_eq!(checked, (Some(0), Vec::new()));
}

#[test]
fn every_code_is_tested() {
    let cases =
        [route_cases(), receiver_cases(), forwarding_cases(), file_cases(), escalation_cases()]
            .concat();
    let tested: HashSet<&str> = cases.iter().map(|(code, ..)| *code).collect();
    for name in WarningCode::ALL.iter().map(|code| code.name()) {
        assert!(tested.contains(name), "{name} has no case");
    }
}

#[tokio::test]
async fn only_lint_fails_on_warnings_and_codes_can_be_ignored() {
    let config = routes(&["{matchers: [a=b|c], repeat_interval: 12m}"]);
    for (flags, status, count) in [
        (&[][..], 0, 1),
        (&["--lint"], 1, 2),
        (&["--lint", "--lint-ignore=late-repeat"], 1, 1),
        (&["--lint", "--lint-ignore=late-repeat,matcher-pattern"], 0, 0),
        (&["--lint-ignore=matcher-pattern"], 0, 0),
        (&["--lint", "--lint-ignore=late-repaet"], 2, 0),
    ] {
        let (found, warnings) = check(&config, flags).await;
        assert_eq!((found, warnings.len()), (Some(status), count), "{flags:?}: {warnings:#?}");
    }
}
