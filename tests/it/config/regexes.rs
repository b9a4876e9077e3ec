//! A Go regex means the same in a route, a matcher, a relabeling rule and a template. The expected
//! values are also checked against the real amtool and promtool.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tocsin::model::{
    LabelSet, MatchType, Matcher, NameValidation, Regex, RelabelAction, RelabelConfig, quote,
    relabel,
};

use crate::harness::{Release, program};

/// A regex, an input, and the first capture group if the regex matches the whole input.
const EXPRESSIONS: [(&str, &str, Option<&str>); 45] = [
    ("web(1|2)", "web1", Some("1")),
    ("(eb)", "web1", None),
    (r"(\d+)", "٣", None),
    (r"(\w)", "é", None),
    (r"(\s)", "\u{a0}", None),
    (r"(\D\W\S)", "٣éx", Some("٣éx")),
    (r"(?i)(\w)", "ſ", Some("ſ")),
    (r"(?i)k(.)", "\u{212a}x", Some("x")),
    ("(?i)(straße)", "STRAẞE", Some("STRAẞE")),
    ("(?i:(a))b", "Ab", Some("A")),
    ("(a(?i)b|c)d", "cD", None),
    ("(?P<a>x)|(?P<b>y)", "y", Some("")),
    (r"(\p{^L}+)", "1-2", Some("1-2")),
    (r"(\pN+)", "٣4", Some("٣4")),
    (r"(\p{Greek}+)\P{Greek}", "αβa", Some("αβ")),
    ("([[:alpha:]]+)[[:^digit:]]", "ab-", Some("ab")),
    ("(a{02})", "a{02}", Some("a{02}")),
    ("(a{,5})", "a{,5}", Some("a{,5}")),
    ("a{2,3}(a*)", "aaaa", Some("a")),
    ("([a&&b]+)", "a&b", Some("a&b")),
    ("([[a]+)", "[a[", Some("[a[")),
    ("([]a]+)", "]a", Some("]a")),
    ("([^]a])", "b", Some("b")),
    ("([~~]+)", "~", Some("~")),
    ("([a-]+)", "a-", Some("a-")),
    (r"([\d-z]+)", "1-z", Some("1-z")),
    (r"([\x{D800}-\x{E000}])", "\u{e000}", Some("\u{e000}")),
    (r"\Qa.b*\E(.)", "a.b*c", Some("c")),
    (r"\101\x42(\x{43})", "ABC", Some("C")),
    (r"(\a|\f|\t|\v)", "\t", Some("\t")),
    (r"(\_\<\-)", "_<-", Some("_<-")),
    ("(a*?)(a*)", "aaa", Some("")),
    ("(?U)(a*)(a*)", "aaa", Some("")),
    ("(?U)(a*?)(a*)", "aaa", Some("aaa")),
    ("(?:(a)|b)*", "ab", Some("a")),
    ("(a|ab)(c|bcd)(d*)", "abcd", Some("a")),
    ("(?m)^(a)$", "a", Some("a")),
    ("(?s)(.+)", "a\nb", Some("a\nb")),
    ("([^a]+)", "b\nb", Some("b\nb")),
    (r"a\b(.)\bb", "aéb", Some("é")),
    (r"(é\B.)", "éé", Some("éé")),
    (" #(x)", " #x", Some("x")),
    ("^(a|b)$", "b", Some("b")),
    (r"(.)\z", "b\n", None),
    ("(?i)([^k])", "\u{212a}", None),
];

/// Regexes that are rejected everywhere.
const INVALID: [&str; 12] = [
    "a**",
    "(a{500}){3}",
    "a{1001}",
    "a{3,2}",
    r"\p{Alphabetic}",
    "(?=a)",
    "(?x)a",
    r"(a)\1",
    r"a\Z",
    "[z-a]",
    "[[:word:]",
    "(?P<n",
];

fn replaced(first_group: Option<&str>) -> Option<String> {
    first_group.map(|group| format!("<{group}>"))
}

/// Runs `program`, and returns its stdout if it succeeds.
fn run(program: &Path, arguments: &[&str]) -> Option<String> {
    let directory = tempfile::tempdir().expect("a directory");
    let output = Command::new(program)
        .args(arguments)
        .env("HOME", directory.path())
        .output()
        .expect("a running process");
    output.status.success().then(|| String::from_utf8(output.stdout).expect("UTF-8"))
}

/// Which of the expressions a route matches, by the receivers that `amtool config routes test`
/// prints.
fn routes(amtool: &Path, expressions: &[(&str, &str)]) -> Option<Vec<bool>> {
    let name = |number: usize| format!("r{number}");
    let names = std::iter::once("none".to_owned()).chain((0..expressions.len()).map(name));
    let route = |(number, (expression, _)): (usize, &(&str, &str))| {
        let matcher = format!("c{number}=~{}", quote(expression));
        json!({"receiver": name(number), "continue": true, "matchers": [matcher]})
    };
    let config = json!({
        "route": {"receiver": "none", "routes": expressions.iter().enumerate().map(route).collect::<Vec<_>>()},
        "receivers": names.map(|name| json!({"name": name})).collect::<Vec<_>>(),
    });
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), config.to_string()).expect("the configuration");
    let file = format!("--config.file={}", file.path().display());
    let labels: Vec<String> = expressions
        .iter()
        .enumerate()
        .map(|(number, (_, text))| format!("c{number}={}", argument(text)))
        .collect();
    let mut arguments = vec!["config", "routes", "test", &file];
    arguments.extend(labels.iter().map(String::as_str));
    let printed = run(amtool, &arguments)?;
    let receivers: Vec<&str> = printed.trim().split(',').collect();
    Some((0..expressions.len()).map(|number| receivers.contains(&name(number).as_str())).collect())
}

/// Quotes `text` for both matcher grammars. The classic grammar has no other escapes.
fn argument(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"))
}

/// The result of each regex in a template, according to `amtool template render`.
fn templates(amtool: &Path, expressions: &[(&str, &str)]) -> Option<Vec<Option<String>>> {
    let call = |(expression, text): &(&str, &str)| {
        let anchored = quote(format!("^(?:{expression})$"));
        let text = quote(text);
        format!(
            "{{{{ if match {anchored} {text} }}}}{{{{ reReplaceAll {anchored} \"<$1>\" {text} }}}}{{{{ end }}}}"
        )
    };
    let text = expressions.iter().map(call).collect::<Vec<_>>().join("\u{1}");
    let text = format!("--template.text={text}");
    let printed = run(amtool, &["template", "render", "--template.glob=/none", &text])?;
    Some(
        printed
            .trim_end_matches('\n')
            .split('\u{1}')
            .map(|part| (!part.is_empty()).then(|| part.to_owned()))
            .collect(),
    )
}

fn assert_routes_and_templates(amtool: &Path) {
    let expressions = EXPRESSIONS.map(|(expression, text, _)| (expression, text));
    let found = EXPRESSIONS.map(|(.., group)| replaced(group));
    let matched = EXPRESSIONS.map(|(.., group)| group.is_some());
    assert_same(&routes(amtool, &expressions).expect("a valid configuration"), &matched, "route");
    assert_same(&templates(amtool, &expressions).expect("a valid template"), &found, "template");
    for invalid in INVALID {
        assert_eq!(
            routes(amtool, &[(invalid, "a")]),
            None,
            "{invalid} in a route of {}",
            amtool.display()
        );
        let rendered = templates(amtool, &[(invalid, "a")]);
        assert_eq!(rendered, None, "{invalid} in a template of {}", amtool.display());
    }
}

#[test]
#[ignore = "needs real peers"]
fn amtool_interprets_regexes_the_same() {
    assert_routes_and_templates(&Release::Newest.amtool());
}

#[test]
fn a_regex_means_the_same_everywhere() {
    assert_routes_and_templates(Path::new(env!("CARGO_BIN_EXE_tocsin")));
    let expressions = EXPRESSIONS.map(|(expression, text, _)| (expression, text));
    let found = EXPRESSIONS.map(|(.., group)| replaced(group));
    let matched = EXPRESSIONS.map(|(.., group)| group.is_some());
    let matcher = |(expression, text): (&str, &str)| {
        Matcher::new(MatchType::Regex, "a", expression).expect("an expression").matches_value(text)
    };
    assert_same(&expressions.map(matcher), &matched, "matcher");
    assert_same(
        &expressions.map(|(expression, text)| relabelled(expression, text)),
        &found,
        "relabelling",
    );
    for invalid in INVALID {
        assert!(Matcher::new(MatchType::Regex, "a", invalid).is_err(), "{invalid} in a matcher");
        assert!(Regex::relabel(invalid).is_err(), "{invalid} in a relabelling rule");
    }
}

fn assert_same<T: PartialEq + std::fmt::Debug>(found: &[T], expected: &[T], context: &str) {
    assert_eq!(found.len(), expected.len(), "{context}");
    for ((found, expected), (expression, text, _)) in found.iter().zip(expected).zip(EXPRESSIONS) {
        assert_eq!(found, expected, "{expression} on {text:?} in a {context}");
    }
}

fn relabelled(expression: &str, text: &str) -> Option<String> {
    let rule = RelabelConfig {
        source_labels: Some(vec!["from".into()]),
        regex: Some(Regex::relabel(expression).expect("an expression")),
        target_label: "to".to_owned(),
        replacement: "<$1>".to_owned(),
        action: Some(RelabelAction::Replace),
        ..RelabelConfig::default()
    };
    let rule = rule.compile(NameValidation::Utf8).expect("a rule");
    let labels = relabel(&[rule], &LabelSet::from_iter([("from", text)]))
        .kept()
        .expect("the labels are kept");
    labels.get("to").map(str::to_owned)
}

#[test]
#[ignore = "needs real peers"]
fn prometheus_relabels_the_same() {
    let promtool = program("prometheus", "2.", "promtool");
    let labels: serde_json::Map<String, Value> = EXPRESSIONS
        .iter()
        .enumerate()
        .map(|(number, (_, text, _))| (format!("c{number}"), json!(text)))
        .collect();
    let rule = |(number, (expression, ..)): (usize, &(&str, &str, Option<&str>))| {
        json!({"source_labels": [format!("c{number}")], "regex": expression, "replacement": "<$1>",
            "target_label": format!("r{number}")})
    };
    let config = json!({"scrape_configs": [{
        "job_name": "job",
        "static_configs": [{"targets": ["a:1"], "labels": labels}],
        "relabel_configs": EXPRESSIONS.iter().enumerate().map(rule).collect::<Vec<_>>(),
    }]});
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), config.to_string()).expect("the configuration");
    let path = file.path().display().to_string();
    let printed =
        run(&promtool, &["check", "service-discovery", &path, "job"]).expect("promtool's output");
    let targets: Value = serde_json::from_str(&printed).expect("JSON");
    for (number, (expression, text, group)) in EXPRESSIONS.iter().enumerate() {
        let found = targets[0]["labels"][format!("r{number}")].as_str().map(str::to_owned);
        assert_eq!(found, replaced(*group), "{expression} on {text:?}");
    }
}
