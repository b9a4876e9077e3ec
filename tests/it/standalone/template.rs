//! Compares template output with golden files recorded from Go. See `tests/template_oracle`.

use std::{fmt::Write as _, sync::Arc};

use serde_json::Value;
use tocsin::template::{Alert, Data, Environment, Error, Kv, Template, TemplateSet, Time, Zone};

const DATA: &str = include_str!("../../fixtures/template/data.json");
const GENERATED: &str = include_str!("../../fixtures/template/generated.jsonl");
const DEFAULTS: &str = include_str!("../../fixtures/template/defaults.jsonl");

fn text(value: &Value, name: &str) -> String {
    value.get(name).and_then(Value::as_str).unwrap_or_default().to_owned()
}

fn kv(value: &Value, name: &str) -> Kv {
    let pairs = value.get(name).and_then(Value::as_object).unwrap();
    pairs.iter().map(|(name, value)| (name.as_str(), value.as_str().unwrap())).collect()
}

fn time(value: &Value, name: &str) -> Time {
    let text = text(value, name);
    let time = Time::parse_rfc3339(&text).unwrap();
    // The oracle's local zone is Berlin. Go uses it for any offset that matches Berlin's.
    let berlin = time.with_zone(local());
    let fits = !text.ends_with('Z') && berlin.format(b"-07:00") == time.format(b"-07:00");
    if fits { berlin } else { time }
}

fn local() -> Zone {
    Zone::local("Europe/Berlin", || jiff::tz::TimeZone::get("Europe/Berlin").unwrap())
}

fn alert(value: &Value) -> Alert {
    Alert {
        status: text(value, "status").into(),
        labels: kv(value, "labels"),
        annotations: kv(value, "annotations"),
        starts_at: time(value, "startsAt"),
        ends_at: time(value, "endsAt"),
        generator_url: text(value, "generatorURL").into(),
        fingerprint: text(value, "fingerprint").into(),
    }
}

fn data(value: &Value) -> Arc<Data> {
    let alerts = value.get("alerts").and_then(Value::as_array).unwrap();
    Arc::new(Data {
        receiver: text(value, "receiver").into(),
        status: text(value, "status").into(),
        alerts: alerts.iter().map(|value| Arc::new(alert(value))).collect(),
        notification_reason: text(value, "notification_reason").into(),
        group_labels: kv(value, "groupLabels"),
        common_labels: kv(value, "commonLabels"),
        common_annotations: kv(value, "commonAnnotations"),
        route_labels: kv(value, "routeLabels"),
        external_url: text(value, "externalURL").into(),
        route_labels_rendered: true,
        backup: None,
    })
}

fn datasets() -> Vec<Arc<Data>> {
    serde_json::from_str::<Vec<Value>>(DATA).unwrap().iter().map(data).collect()
}

fn environment() -> Environment {
    let now = Time::parse_rfc3339("2026-11-21T10:20:30.123456789Z").unwrap();
    Environment::new(now, local())
}

/// `defaults`, overridden by the case's files.
fn template_set(case: &Value, defaults: &TemplateSet) -> Result<TemplateSet, Error> {
    let mut set = defaults.clone();
    for (name, source) in case.get("files").and_then(Value::as_object).into_iter().flatten() {
        set.add(name, source.as_str().unwrap())?;
    }
    Ok(set)
}

fn render(
    case: &Value,
    defaults: &TemplateSet,
    datasets: &[Arc<Data>],
    environment: &Environment,
) -> Result<String, Error> {
    let set = template_set(case, defaults)?;
    let source = text(case, "text");
    let html = case.get("html").and_then(Value::as_bool).unwrap_or_default();
    let template = if html { set.html(&source)? } else { set.text(&source)? };
    let index =
        usize::try_from(case.get("data").and_then(Value::as_u64).unwrap_or_default()).unwrap();
    template.render(&datasets[index], environment)
}

/// Runs the cases of a file. Each must give Go's output, or fail if Go fails. Returns the number of
/// errors.
fn check(file: &str, min_cases: usize) -> usize {
    let datasets = datasets();
    let (environment, defaults) = (environment(), TemplateSet::with_defaults().unwrap());
    let (mut count, mut errors, mut report) = (0, 0, String::new());
    for line in file.lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        count += 1;
        let ours = render(&case, &defaults, &datasets, &environment);
        match (case.get("out").and_then(Value::as_str), ours) {
            (Some(expected), Ok(ours)) if expected == ours => {}
            (None, Err(error)) => {
                errors += 1;
                let same = text(&case, "error") == error.to_string();
                if !same && std::env::var_os("TEMPLATE_ERRORS").is_some() {
                    println!(
                        "{}\n  Go:   {}\n  ours: {error}",
                        text(&case, "text"),
                        text(&case, "error")
                    );
                }
            }
            (expected, ours) => {
                let expected = expected.map_or_else(
                    || format!("error {}", text(&case, "error")),
                    |text| format!("{text:?}"),
                );
                let ours =
                    ours.map_or_else(|error| format!("error {error}"), |text| format!("{text:?}"));
                writeln!(
                    report,
                    "{line_no}: {source}\n  Go:   {expected}\n  ours: {ours}",
                    line_no = count,
                    source = text(&case, "text")
                )
                .unwrap();
            }
        }
    }
    let failed = report.lines().filter(|line| line.starts_with("  ours: ")).count();
    assert!(
        report.is_empty(),
        "{failed} of {count} differ:\n{}",
        report.chars().take(12_000).collect::<String>()
    );
    assert!(count >= min_cases, "only {count} cases");
    errors
}

#[test]
#[ignore = "slow"]
fn generated_templates_render_as_in_go() {
    let errors = check(GENERATED, 1_000);
    assert!(errors * 5 <= 1_600, "too many cases only test for an error: {errors}");
}

fn fixture(name: &str) -> String {
    let path = format!("{}/tests/fixtures/template/{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).unwrap()
}

/// Runs the cases that `record.py` wrote to a file. Output and error texts must both match Go's.
fn check_recorded(name: &str) {
    let samples: Vec<Value> = serde_json::from_str(&fixture("samples.json")).unwrap();
    let samples: Vec<Arc<Data>> = samples.iter().map(data).collect();
    let environment = environment();
    let cases = fixture(name);
    assert!(!cases.is_empty(), "{name} has no cases");
    let mut failures = Vec::new();
    for line in cases.lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let expected = |field: &str| case.get(field).and_then(Value::as_str);
        let actual = render(&case, &TemplateSet::empty(), &samples, &environment)
            .map_err(|error| error.to_string());
        let agrees = match (&actual, expected("error_prefix")) {
            (Ok(out), _) => expected("out") == Some(out.as_str()),
            (Err(error), Some(prefix)) => error.starts_with(prefix),
            (Err(error), None) => expected("error") == Some(error.as_str()),
        };
        if !agrees {
            failures.push(format!("{line}\n  actual: {actual:?}"));
        }
    }
    assert!(failures.is_empty(), "{} cases differ:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn typical_notifications_render_as_in_go() {
    check_recorded("notifications.jsonl");
}

#[test]
fn syntax_and_its_errors_match_go() {
    check_recorded("syntax.jsonl");
}

#[test]
fn functions_match_go() {
    check_recorded("functions.jsonl");
}

#[test]
fn printf_matches_go() {
    check_recorded("printf.jsonl");
}

#[test]
fn time_layouts_match_go() {
    check_recorded("times.jsonl");
}

#[test]
fn regexes_match_go() {
    check_recorded("regexes.jsonl");
}

#[test]
fn html_escaping_matches_go() {
    check_recorded("markup.jsonl");
}

#[test]
fn default_templates_match_alertmanager() {
    let errors = check(DEFAULTS, 400);
    assert_eq!(errors, 0);
}

fn run_text(source: &str) -> Result<String, Error> {
    TemplateSet::empty().text(source)?.render(&datasets()[4], &environment())
}

#[test]
#[ignore = "slow"]
fn hostile_templates_end_with_an_error() {
    let nested =
        |open: &str, close: &str| format!("{}1{}", open.repeat(20_000), close.repeat(20_000));
    let mut tight = environment();
    tight.limits.steps = 1_000_000;
    tight.limits.output = 2 << 20;
    for (source, expected) in [
        (
            r#"{{define "r"}}{{template "r" .}}{{end}}{{template "r" .}}"#.to_owned(),
            "maximum template depth",
        ),
        ("{{range 1000000000}}{{range 1000000000}}{{end}}{{end}}".to_owned(), "steps"),
        (
            "{{$x := printf `%900000d` 1}}{{range 9}}{{$x = print $x $x}}{{end}}".to_owned(),
            "longer than",
        ),
        ("{{$x := list}}{{range 100}}{{$x = list $x $x}}{{end}}".to_owned(), "nested more than"),
        ("{{$x := list 1}}{{range 40}}{{$x = list $x $x}}{{end}}{{$x}}".to_owned(), "longer than"),
        (
            "{{$x := list 1}}{{range 40}}{{$x = list $x $x}}{{end}}{{toJson $x}}".to_owned(),
            "longer than",
        ),
        (
            "{{$x := list 1}}{{range 40}}{{$x = list $x $x}}{{end}}{{printf `%d` $x}}".to_owned(),
            "longer than",
        ),
        ("{{$x := list}}{{range 1000000}}{{$x = append $x .}}{{end}}".to_owned(), "steps"),
        ("{{range 1000000}}{{printf `%1000000d` 1}}{{end}}".to_owned(), "longer than"),
        ("{{range 1000000}}{{$x := printf `%1000000d` 1}}{{end}}".to_owned(), "steps"),
        (
            "{{$x := printf `%900000d` 1}}{{range 9999}}{{$y := toDate `1` $x}}{{end}}".to_owned(),
            "steps",
        ),
        (
            "{{$x := list 1.5}}{{range 9}}{{$x = list $x $x}}{{end}}{{printf `%.999999g` $x}}"
                .to_owned(),
            "longer than",
        ),
        ("{{match `((((a{1000}){1000}){1000}){1000})` `a`}}".to_owned(), "error parsing regexp"),
        ("{{range 1000000}}{{match (printf `a%d` .) `a`}}{{end}}".to_owned(), "steps"),
        (
            "{{$x := stringSlice `a`}}{{range 100}}{{$x = (stringSlice ($x.Join `a`))}}{{end}}"
                .to_owned(),
            "Join",
        ),
        (format!("{{{{{}}}}}", nested("(", ")")), "max expression depth"),
        (nested("{{if 1}}", "{{end}}"), "max expression depth"),
        (nested("{{range .Alerts}}", "{{else}}x{{end}}"), "max expression depth"),
        (
            format!("{{{{if 1}}}}{}{{{{end}}}}", "{{else if 1}}".repeat(20_000)),
            "max expression depth",
        ),
    ] {
        let template = TemplateSet::empty().text(&source);
        let error = template
            .and_then(|template| template.render(&datasets()[4], &tight))
            .expect_err(&source)
            .to_string();
        assert!(
            error.contains(expected),
            "{}: {error}",
            source.chars().take(80).collect::<String>()
        );
    }
}

#[test]
fn hostile_html_ends_with_an_error() {
    let set = TemplateSet::empty();
    // Each body ends in another context than it starts in, so each is examined twice.
    let loops = format!("<script>{}{}", "{{range .Alerts}};".repeat(40), "a{{end}}".repeat(40));
    assert!(set.html(&loops).unwrap_err().to_string().contains("too large to be escaped"));
    let call = |n: usize| {
        format!(r#"{{{{define "t{n}"}}}}{{{{template "t{}"}}}}<a title='{{{{end}}}}"#, n + 1)
    };
    let calls: String = (0..60).map(call).collect();
    assert!(set.html(&(calls + r#"{{template "t0"}}"#)).is_err());
}

#[test]
fn nesting_up_to_the_limits_fits_the_stack() {
    let deep = format!("{}x{}", "{{if 1}}".repeat(99), "{{end}}".repeat(99));
    assert_eq!(run_text(&deep).as_deref(), Ok("x"));
    let parens = format!("{{{{{}1{}}}}}", "(".repeat(99), ")".repeat(99));
    assert_eq!(run_text(&parens).as_deref(), Ok("1"));
    let recursive = r#"{{define "r"}}{{if .}}{{template "r" (slice . 1)}}{{end}}{{end}}{{template "r" (printf "%60d" 1)}}ok"#;
    assert_eq!(run_text(recursive).as_deref(), Ok("ok"));
    TemplateSet::empty().html(&deep).unwrap();
}

#[test]
fn route_labels_at_every_nesting_limit_fit_the_stack() {
    let nest = |count: usize, open: &str, inner: &str, close: &str| {
        [open.repeat(count), inner.to_owned(), close.repeat(count)].concat()
    };
    let ask = |label: &str| nest(1, "{{", &nest(97, "print (", label, ")"), "}}");
    // The last label is parsed and escaped while the stack is at its deepest.
    let includes = (0..500).map(|n| {
        format!(
            r#"{{{{define "t{n}"}}}}{{{{if 1}}}}{{{{template "t{}"}}}}{{{{end}}}}{{{{end}}}}"#,
            n + 1
        )
    });
    let deepest = includes.collect::<String>() + r#"{{template "t0"}}"# + &ask("1");
    let labels = Kv::from_iter([("a", ask(r#"routeLabels "b""#)), ("b", deepest)]);
    let data = Arc::new(Data::clone(&datasets()[0]).with_templated_route_labels(labels));
    let template = TemplateSet::empty().html(&ask(r#"routeLabels "a""#)).unwrap();
    let error = template.render(&data, &environment()).unwrap_err().to_string();
    assert!(error.ends_with("template is nested too deeply to be escaped"), "{error}");
}

#[test]
fn huge_precisions_and_long_pipelines_are_rendered() {
    assert_eq!(run_text(r#"{{printf "%.70000f%.70000e" 1.5 1.5 | len}}"#).as_deref(), Ok("140008"));
    assert_eq!(run_text(&format!("{{{{1{}}}}}", "|print".repeat(50_000))).as_deref(), Ok("1"));
}

#[test]
fn add_duration_returns_unix_milliseconds_in_either_argument_order() {
    // The time is 1795256430123 ms after 1970.
    for (call, expected) in [
        (r#"addDuration now "-30m""#, "1795254630123"),
        (r#"addDuration "1h" now"#, "1795260030123"),
        (r#"now | addDuration "+1m0.5s" | printf "%d""#, "1795256490623"),
        (r#"addDuration now "0""#, "1795256430123"),
        ("addDuration now (since (now.Add -2e9))", "1795256432123"),
    ] {
        assert_eq!(run_text(&format!("{{{{{call}}}}}")).as_deref(), Ok(expected), "{call}");
    }
    for (call, expected) in [
        (r#"addDuration now "1d""#, r#"invalid duration "1d"; use the units"#),
        (r#"addDuration now "--1h""#, "invalid duration"),
        (r#"addDuration now """#, "invalid duration"),
        ("addDuration now 5", "expected a time and a duration"),
        (r#"addDuration "1h" "1h""#, "expected a time and a duration"),
    ] {
        let error = run_text(&format!("{{{{{call}}}}}")).unwrap_err().to_string();
        assert!(error.contains(expected), "{call}: {error}");
    }
}

#[test]
fn join_accepts_any_list() {
    for (call, expected) in [
        (r#"list "a" 1 2.5 (list true) | join ", ""#, "a, 1, 2.5, [true]"),
        (r#"join "," (append (list) "a" "b")"#, "a,b"),
        (r#"join "," list"#, ""),
    ] {
        assert_eq!(run_text(&format!("{{{{{call}}}}}")).as_deref(), Ok(expected), "{call}");
    }
    assert_eq!(run_text(r#"{{join "" (slice .Alerts 0 1)}}"#), run_text("{{index .Alerts 0}}"));
    assert!(run_text(r#"{{join "," .GroupLabels}}"#).is_err());
}

#[test]
fn route_labels_can_refer_to_each_other_without_cycles() {
    let set = TemplateSet::with_defaults().unwrap();
    let labels: Kv = [
        ("owner", "team-{{ .CommonLabels.job | toUpper }}"),
        ("page", r#"{{ routeLabels "owner" }}/{{ routeLabels "plain" }}{{ routeLabels "none" }}"#),
        ("plain", "p"),
        ("a", r#"{{ routeLabels "b" }}"#),
        ("b", r#"{{ routeLabels "a" }}"#),
        ("bad", "{{ nope }}"),
    ]
    .into_iter()
    .collect();
    let data = Data::new(
        "r.x",
        "unknown",
        "http://am",
        Kv::default(),
        Kv::default(),
        vec![firing("node")],
    )
    .with_templated_route_labels(labels);
    let data = Arc::new(data);
    let rendered = set.route_labels(&data, &environment());
    let label = |name: &str| {
        rendered[&tocsin::template::Text::from(name)].clone().map(|text| text.to_string())
    };
    assert_eq!(label("owner").as_deref(), Ok("team-NODE"));
    assert_eq!(label("page").as_deref(), Ok("team-NODE/p"));
    assert!(label("a").unwrap_err().contains("route label cycle detected: a -> b -> a"));
    assert!(label("bad").unwrap_err().contains(r#"function "nope" not defined"#));
    let asked =
        set.text(r#"{{ routeLabels "page" }} {{ .RouteLabels.plain }} {{ .Receiver }}"#).unwrap();
    assert_eq!(asked.render(&data, &environment()).as_deref(), Ok(r"team-NODE/p p r\.x"));
}

fn firing(job: &str) -> Alert {
    Alert {
        status: "firing".into(),
        labels: [("alertname", "HighCPU"), ("job", job), ("team", "<x>")].into_iter().collect(),
        annotations: [("summary", "a & b")].into_iter().collect(),
        starts_at: Time::parse_rfc3339("2026-08-01T10:20:30.123Z").unwrap(),
        ends_at: Time::ZERO,
        generator_url: "javascript:alert(1)".into(),
        fingerprint: "0123456789abcdef".into(),
    }
}

fn resolved(job: &str) -> Alert {
    let ends_at = Time::parse_rfc3339("2026-08-01T11:00:00Z").unwrap();
    Alert { status: "resolved".into(), ends_at, ..firing(job) }
}

fn render_email(alerts: Vec<Alert>) -> String {
    let group: Kv = [("alertname", "HighCPU"), ("zone", "<eu>")].into_iter().collect();
    let data =
        Data::new("team-x", "first notification", "http://am:9093", group, Kv::default(), alerts);
    let set = TemplateSet::with_defaults().unwrap();
    let template = set.html(r#"{{ template "email.default.html" . }}"#).unwrap();
    template.render(&Arc::new(data), &environment()).unwrap()
}

#[test]
fn the_default_email_shows_the_group_and_every_alert() {
    const RED: &str = "#b42318";
    const GREEN: &str = "#067647";
    let both = render_email(vec![firing("node"), resolved("db"), firing("web")]);
    let mut rest = both.as_str();
    for part in [
        "<!DOCTYPE html>",
        "width=device-width",
        "<title>[FIRING:2] HighCPU &lt;eu&gt; </title>",
        &format!("{RED}\">2 firing, 1 resolved</h1>"),
        "alertname=<b>HighCPU</b>",
        "zone=<b>&lt;eu&gt;</b>",
        r#"href="http://am:9093/#/alerts?receiver=team-x""#,
        "View in Alertmanager",
        ">Firing</h2>",
        RED,
        "<b>summary:</b> a &amp; b",
        "job=<b>node</b>",
        "team=<b>&lt;x&gt;</b>",
        r##"href="#ZgotmplZ""##,
        "job=<b>web</b>",
        ">Resolved</h2>",
        GREEN,
        "job=<b>db</b>",
        r#"Sent by <a href="http://am:9093""#,
    ] {
        let found = rest.split_once(part);
        rest = found.unwrap_or_else(|| panic!("{part} is missing or out of order in\n{both}")).1;
    }
    let done = render_email(vec![Alert { generator_url: "".into(), ..resolved("db") }]);
    assert!(done.contains(&format!("{GREEN}\">1 resolved</h1>")), "{done}");
    for absent in [RED, "Firing", "Source", "ZgotmplZ"] {
        assert!(!done.contains(absent), "{absent} is in\n{done}");
    }
}

#[test]
fn a_config_string_can_override_a_default_template() {
    let set = TemplateSet::with_defaults().unwrap();
    let render =
        |source: &str| set.text(source).unwrap().render(&datasets()[1], &environment()).unwrap();
    let own = r#"{{ define "__subject" }}mine{{ end }}{{ template "slack.default.title" . }}"#;
    assert_eq!(render(own), "mine");
    let blank = r#"{{ define "__alertmanager" }} {{/* nothing */}} {{ end }}{{ template "slack.default.username" . }}"#;
    assert_eq!(render(blank), "Alertmanager");
}

#[test]
fn the_ack_url_identifies_the_group_in_text_and_html() {
    let group = Kv::from_iter([("alertname", "High CPU"), ("zone", "a&b")]);
    let data = Data::new("team/x", "", "http://am:9093", group, Kv::default(), Vec::new());
    let (set, data) = (TemplateSet::with_defaults().unwrap(), Arc::new(data));
    let render = |template: Result<Template, Error>| template?.render(&data, &environment());
    let url = "http://am:9093/#/ack?receiver=team%2Fx&label.alertname=High+CPU&label.zone=a%26b";
    assert_eq!(render(set.text(r#"{{ template "tocsin.ack_url" . }}"#)).as_deref(), Ok(url));
    let link = render(set.html(r#"<a href="{{ template "tocsin.ack_url" . }}">"#));
    assert_eq!(link, Ok(format!(r#"<a href="{}">"#, url.replace('+', "&#43;"))));
}

#[test]
fn an_invalid_file_leaves_the_set_unchanged() {
    let mut set = TemplateSet::empty();
    set.add("good.tmpl", r#"{{ define "a" }}1{{ end }}"#).unwrap();
    let error = set.add("bad.tmpl", "{{ define \"a\" }}2{{ end }}\n{{ nope }}").unwrap_err();
    assert_eq!(error.to_string(), r#"template: bad.tmpl:2: function "nope" not defined"#);
    let text = set.text(r#"{{ template "a" }}"#).unwrap();
    assert_eq!(text.render(&datasets()[0], &environment()).as_deref(), Ok("1"));
    assert!(set.contains("good.tmpl") && !set.contains("bad.tmpl"));
}
