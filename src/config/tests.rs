//! Tests for `prometheus.yml`, and helpers that the config tests share.

use std::fmt::Write as _;
use std::path::Path;

use super::{AlertmanagerFile, ConfigError, PrometheusConfig, SdConfig};
use crate::model::{LabelSet, MatcherMode};
use crate::seeds;

/// Splits a fixture into cases. Each starts with a line `=== name`.
pub(super) fn cases(fixture: &'static str) -> Vec<(&'static str, &'static str)> {
    let cases = fixture.split("=== ").skip(1);
    cases.map(|case| case.split_once('\n').expect("a case has a name line")).collect()
}

/// Collects each case's errors without the file name, and asserts that none leaks the fixture
/// secret.
pub(super) fn error_report(
    cases: &[(&'static str, &'static str)],
    error: impl Fn(&str) -> ConfigError,
) -> String {
    let mut errors = String::new();
    for (name, text) in cases {
        let error = error(text);
        let rendered = format!("{error} {error:?} {}", error.render(false));
        assert!(!rendered.contains("hunter2"), "{name}: {rendered}");
        assert!(error.diagnostics().iter().all(|diagnostic| diagnostic.position.line() > 0));
        writeln!(errors, "=== {name}").unwrap();
        for line in error.to_string().lines() {
            writeln!(errors, "{}", line.split_once(".yml:").map_or(line, |(_, rest)| rest))
                .unwrap();
        }
    }
    errors
}

fn no_variables(_name: &str) -> Option<String> {
    None
}

fn parse(text: &str) -> Result<PrometheusConfig, ConfigError> {
    PrometheusConfig::parse(Path::new("/etc/prometheus/prometheus.yml"), text, &no_variables)
}

#[test]
fn invalid_files_report_errors() {
    let cases = cases(include_str!("testdata/prometheus-bad.txt"));
    let errors = error_report(&cases, |text| parse(text).expect_err(text));
    insta::assert_snapshot!("prometheus_bad", errors);
}

#[test]
fn an_empty_file_has_all_defaults() {
    assert_eq!(parse("").unwrap(), PrometheusConfig::default());
    assert_eq!(
        parse("global:\nalerting:\nscrape_configs:\n").unwrap(),
        PrometheusConfig::default()
    );
}

#[test]
fn complete_prometheus_config_loads() {
    let config = parse(include_str!("testdata/prometheus-whole.yml")).unwrap();
    insta::assert_debug_snapshot!("prometheus_whole", config);
}

/// The expected labels are from Prometheus 3.5.3's `/api/v1/status/config`.
#[test]
fn external_labels_expand_environment_variables() {
    let text = "
global:
  external_labels:
    site: ${SITE}
    shard: eu-$SHARD.b
    price: $$9
    literal: $${SITE}
    rack: 0042
    spare: ${SPARE}
";
    let environment = |name: &str| match name {
        "SITE" => Some("ams".to_owned()),
        "SHARD" => Some("7".to_owned()),
        _ => None,
    };
    let config = PrometheusConfig::parse(Path::new("p.yml"), text, &environment).unwrap();
    let expected = [
        ("literal", "${SITE}"),
        ("price", "$9"),
        ("rack", "0042"),
        ("shard", "eu-7.b"),
        ("site", "ams"),
        ("spare", ""),
    ];
    assert_eq!(config.external_labels, LabelSet::from_iter(expected));
}

#[test]
fn null_static_configs_are_legal() {
    let config = parse("alerting:\n  alertmanagers:\n    - static_configs:\n").unwrap();
    assert_eq!(config.alerting.alertmanagers[0].service_discovery, []);
}

#[test]
fn url_target_is_allowed_with_relabeling() {
    let text = "alerting: {alertmanagers: [{static_configs: [{targets: ['a/b']}], \
                relabel_configs: [{target_label: __address__, replacement: a}]}]}";
    assert!(parse(text).is_ok());
}

#[test]
fn hash_covers_secrets_but_not_positions() {
    let hash = |entry: &str| {
        let text = format!("alerting: {{alertmanagers: [{entry}]}}");
        parse(&text).unwrap().alerting.alertmanagers.last().unwrap().hash()
    };
    let one = hash("{basic_auth: {password: a}}");
    assert_eq!(one, hash("{scheme: https}, {basic_auth: {password: a}, timeout: 10s}"));
    assert_ne!(one, hash("{basic_auth: {password: b}}"));
    assert_ne!(one, hash("{basic_auth: {password_file: a}}"));
    assert_ne!(hash("{}"), hash("{path_prefix: /x}"));
    let rule =
        |rule: &str| hash(&format!("{{alert_relabel_configs: [{{{rule}, target_label: x}}]}}"));
    assert_ne!(rule("regex: a"), rule("regex: b"));
    assert_eq!(rule("separator: ;"), rule("action: replace"));
}

#[test]
fn relative_paths_resolve_against_the_config_directory() {
    let text = "alerting: {alertmanagers: [{file_sd_configs: [{files: [am/*.yml, /abs.json]}]}]}";
    let files = |path: &str| {
        let config = PrometheusConfig::parse(Path::new(path), text, &no_variables).unwrap();
        match &config.alerting.alertmanagers[0].service_discovery[..] {
            [SdConfig::File(config)] => config.files.clone(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(files("/etc/prometheus.yml"), [Path::new("/etc/am/*.yml"), Path::new("/abs.json")]);
    assert_eq!(files("prometheus.yml"), [Path::new("am/*.yml"), Path::new("/abs.json")]);
}

#[test]
fn a_missing_file_is_named() {
    let error = super::error::read_file(Path::new("/nonexistent/p.yml")).unwrap_err();
    assert!(error.to_string().starts_with("/nonexistent/p.yml: No such file"), "{error}");
}

#[test]
fn mutated_files_load_or_report_a_position() {
    let fixtures = [
        include_str!("testdata/prometheus-whole.yml"),
        include_str!("testdata/prometheus-bad.txt"),
        include_str!("testdata/http-bad.txt"),
        include_str!("testdata/web-whole.yml"),
        include_str!("alertmanager/testdata/whole.yml"),
        include_str!("alertmanager/testdata/bad.txt"),
    ];
    let special: Vec<char> = "&*<>{}[]:,-?!|%@`'\"# \n\t\0é~1".chars().collect();
    let mut random = fastrand::Rng::with_seed(7);
    for _ in 0..seeds::count(300) {
        let mut text: Vec<char> = fixtures[random.usize(..fixtures.len())].chars().collect();
        for _ in 0..random.usize(1..12) {
            let index = random.usize(..text.len());
            match random.u8(..4) {
                0 => _ = text.remove(index),
                1 => text.insert(index, random.choice(special.clone()).unwrap()),
                2 => text.truncate(index.max(40)),
                _ => {
                    let end = text.len().min(index + random.usize(1..60));
                    let piece = text[index..end].to_vec();
                    let target = random.usize(..text.len());
                    text.splice(target..target, piece);
                }
            }
        }
        let text: String = text.into_iter().collect();
        let web = super::WebConfig::parse(Path::new("w.yml"), &text).err();
        let alertmanager =
            AlertmanagerFile::parse(Path::new("a.yml"), &text, MatcherMode::default());
        for error in [parse(&text).err(), web, alertmanager.err()] {
            let Some(error) = error else { continue };
            assert!(!error.diagnostics().is_empty(), "{text}");
            assert!(!error.render(false).is_empty());
        }
    }
}
