use smol_str::SmolStr;

use super::*;
use crate::model::{LabelSet, Regex, unquote};

/// Parses `{a="x", b="y"}`.
fn label_set(text: &str) -> LabelSet {
    let inner = text.strip_prefix('{').and_then(|text| text.strip_suffix('}')).unwrap();
    inner
        .split(", ")
        .map(|label| label.split_once('=').unwrap())
        .map(|(name, value)| (name, unquote(value).unwrap()))
        .collect()
}

/// Parses `key=value key=value`.
fn config(text: &str) -> RelabelConfig {
    let mut config = RelabelConfig::default();
    for (key, value) in text.split(' ').filter_map(|field| field.split_once('=')) {
        match key {
            "source_labels" => {
                config.source_labels = Some(value.split(',').map(SmolStr::new).collect())
            }
            "separator" => config.separator = value.to_owned(),
            "regex" => config.regex = Some(Regex::relabel(value).unwrap()),
            "modulus" => config.modulus = value.parse().unwrap(),
            "target_label" => config.target_label = value.to_owned(),
            "replacement" => config.replacement = value.to_owned(),
            "action" => config.action = Some(value.parse().unwrap()),
            other => panic!("no such key: {other}"),
        }
    }
    config
}

#[test]
fn results_match_prometheus() {
    let mut cases = 0;
    let mut labels = LabelSet::default();
    let mut rules = Vec::new();
    for (number, line) in include_str!("cases.txt").lines().enumerate() {
        let location = format!("cases.txt:{}", number + 1);
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "labels" => {
                labels = label_set(rest);
                rules.clear();
            }
            "rule" => rules.push(config(rest).compile(NameValidation::Utf8).expect(&location)),
            "is" => {
                assert_eq!(
                    relabel(&rules, &labels),
                    Relabelled::Kept(label_set(rest)),
                    "{location}"
                )
            }
            "drop" => {
                let rule = rest.parse().unwrap();
                assert_eq!(relabel(&rules, &labels), Relabelled::Dropped { rule }, "{location}");
            }
            _ => assert!(word.is_empty() || word == "#", "{location}"),
        }
        cases += usize::from(matches!(word, "is" | "drop"));
    }
    assert_eq!(cases, 31);
}

/// Prometheus 3.5.3 (UTF-8 names) and promtool 2.42 (legacy names) reject the same rules.
#[test]
fn validation_matches_prometheus() {
    use NameValidation::{Legacy, Utf8};
    let cases = [
        (Utf8, "source_labels=zone", "replace needs target_label"),
        (Utf8, "action=uppercase source_labels=zone", "uppercase needs target_label"),
        (Utf8, "action=dropequal source_labels=zone", "dropequal needs target_label"),
        (Utf8, "action=hashmod target_label=shard", "hashmod needs a modulus above 0"),
        (Utf8, "action=hashmod modulus=8", "hashmod needs target_label"),
        (Utf8, "action=UpperCase target_label=k8s.zone", ""),
        (Utf8, "target_label=9-$1", ""),
        (
            Utf8,
            "action=labelmap replacement=",
            r#""" is invalid 'replacement' for labelmap action"#,
        ),
        (
            Utf8,
            "action=lowercase target_label=env replacement=prod",
            "'replacement' can not be set for lowercase action",
        ),
        (
            Utf8,
            "action=keepequal target_label=leader regex=(.*)",
            "keepequal accepts only source_labels and target_label",
        ),
        (
            Utf8,
            "action=dropequal target_label=leader separator=/",
            "dropequal accepts only source_labels and target_label",
        ),
        (Utf8, "action=dropequal target_label=leader separator=;", ""),
        (Utf8, "action=labeldrop source_labels=pod", "labeldrop accepts only regex"),
        (Utf8, "action=labelkeep target_label=pod", "labelkeep accepts only regex"),
        (Utf8, "action=labelkeep modulus=4", "labelkeep accepts only regex"),
        (Utf8, "action=labeldrop regex=pod separator=;", ""),
        (Utf8, "action=keep", ""),
        (
            Legacy,
            "action=hashmod modulus=8 target_label=k8s.shard",
            r#""k8s.shard" is invalid 'target_label' for hashmod action"#,
        ),
        (Legacy, "action=labelmap", ""),
        (Legacy, "action=labelmap replacement=note_${1}", ""),
        (
            Legacy,
            "action=labelmap replacement=note.$1",
            r#""note.$1" is invalid 'replacement' for labelmap action"#,
        ),
        (Legacy, "target_label=zone9", ""),
        (Legacy, "target_label=9zone", r#""9zone" is invalid 'target_label' for replace action"#),
        (
            Legacy,
            "target_label=k8s.zone",
            r#""k8s.zone" is invalid 'target_label' for replace action"#,
        ),
        (Legacy, "target_label=$area", ""),
        (Legacy, "target_label=oncall_${1}_$2", ""),
        (Legacy, "target_label=${area}9", ""),
        (Legacy, "target_label=9$1", r#""9$1" is invalid 'target_label' for replace action"#),
        (Legacy, "target_label=on-$1", r#""on-$1" is invalid 'target_label' for replace action"#),
        (Legacy, "target_label=cost$", r#""cost$" is invalid 'target_label' for replace action"#),
        (
            Legacy,
            "target_label=zone_${}",
            r#""zone_${}" is invalid 'target_label' for replace action"#,
        ),
        (
            Legacy,
            "target_label=zone_${1",
            r#""zone_${1" is invalid 'target_label' for replace action"#,
        ),
        (
            Legacy,
            "target_label=zone_${a.b}",
            r#""zone_${a.b}" is invalid 'target_label' for replace action"#,
        ),
    ];
    for (names, text, expected) in cases {
        let error = config(text).compile(names).err().map(|error| error.to_string());
        assert_eq!(error.unwrap_or_default(), expected, "{text}");
    }
    let null = RelabelConfig { action: None, ..RelabelConfig::default() };
    assert_eq!(null.compile(Utf8).err(), Some(RelabelError::NoAction));
    let unknown = "Rename".parse::<RelabelAction>().map_err(|error| error.to_string());
    assert_eq!(unknown, Err("unknown relabel action \"Rename\"".to_owned()));
}

#[test]
fn legacy_scheme_skips_invalid_target_names() {
    let rules = [config("source_labels=a regex=(.*) target_label=$1 replacement=x")]
        .map(|config| config.compile(NameValidation::Legacy).unwrap());
    let labels = LabelSet::from_iter([("a", "b.c")]);
    assert_eq!(relabel(&rules, &labels), Relabelled::Kept(labels));
}
