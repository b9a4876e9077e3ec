use std::sync::Arc;
use std::time::Duration;

use super::posted::{MAX_ALERTS, PostedAlert};
use super::*;
use crate::model::{Alert, LabelSet, MatcherMode, Silence, Timestamp};

/// Returns the status, code and message for a rejected body, or the number of accepted alerts.
fn outcome(body: &str) -> String {
    match decode_alerts(body.as_bytes()) {
        Ok(alerts) => format!("accepted {}", alerts.len()),
        Err(error) => {
            format!("{} {} {}", error.status, error.code, error.message)
        }
    }
}

fn decode_one(body: &str) -> PostedAlert {
    decode_alerts(body.as_bytes()).unwrap().remove(0)
}

fn time(text: &str) -> Timestamp {
    Timestamp::parse(text).unwrap()
}

fn alert() -> Alert {
    Alert {
        labels: LabelSet::from_iter([("severity", "page"), ("alertname", "x")]),
        annotations: LabelSet::from_iter([("summary", "a <b>")]),
        starts_at: time("2026-08-21T10:11:12.345678Z"),
        ends_at: time("2026-08-21T10:15:12.3459Z"),
        updated_at: time("2026-08-21T10:11:13Z"),
        generator_url: Arc::from("http://h:9090/graph?g0.expr=up+%3D%3D+0&g0.tab=1"),
        timeout: false,
    }
}

fn pushed(alert: &Alert) -> String {
    let mut json = Vec::new();
    push_alerts([alert], &mut json);
    String::from_utf8(json).unwrap()
}

#[test]
fn encoding_matches_prometheus() {
    assert_eq!(
        pushed(&alert()),
        r#"[{"annotations":{"summary":"a \u003cb\u003e"},"endsAt":"2026-08-21T10:15:12.345Z","startsAt":"2026-08-21T10:11:12.345Z","generatorURL":"http://h:9090/graph?g0.expr=up+%3D%3D+0\u0026g0.tab=1","labels":{"alertname":"x","severity":"page"}}]"#
    );
    let bare = Alert {
        annotations: LabelSet::default(),
        labels: LabelSet::default(),
        generator_url: Arc::from(""),
        timeout: true,
        ..alert()
    };
    assert_eq!(
        pushed(&bare),
        r#"[{"endsAt":"0001-01-01T00:00:00.000Z","startsAt":"2026-08-21T10:11:12.345Z","labels":{}}]"#
    );
}

#[test]
fn alert_round_trips() {
    let posted = decode_one(&pushed(&alert()));
    let read = posted
        .validate(alert().updated_at, Duration::from_secs(300), MatcherMode::Fallback)
        .unwrap();
    let truncated = Alert {
        starts_at: time("2026-08-21T10:11:12.345Z"),
        ends_at: time("2026-08-21T10:15:12.345Z"),
        ..alert()
    };
    assert_eq!(read, truncated);
}

#[test]
fn decodes_as_leniently_as_go() {
    let posted = decode_one(
        r#" [ {"Labels": {"a": "\u0032", "b": null, "c": "", "d": "\ud83d\ude42x\/"}, "x": [{"y": [1.5e3, -0, true, {}]}],
        "annotations": {"n": null, "e": ""}, "StartsAt": "2026-08-21T10:00:00+02:00",
        "endsAt": "0001-01-01T00:00:00Z", "generatorURL": "/x"} ] trailing"#,
    );
    assert_eq!(posted.labels, LabelSet::from_iter([("a", "2"), ("d", "🙂x/")]));
    assert_eq!(posted.annotations, LabelSet::from_iter([("e", ""), ("n", "")]));
    assert_eq!(posted.starts_at, Some(time("2026-08-21T08:00:00Z")));
    assert_eq!(posted.ends_at, None);
    assert_eq!(&*posted.generator_url, "/x");

    let broken = b"[{\"labels\":{\"a\":\"x\xff\",\"b\":\"\\udc80\\ud83d\\ude42\\\\ud800\\uD800\",\"c\":\"\xc3\xa9\"}}]";
    let posted = decode_alerts(broken).unwrap().remove(0);
    let labels = [("a", "x\u{fffd}"), ("b", "\u{fffd}🙂\\ud800\u{fffd}"), ("c", "é")];
    assert_eq!(posted.labels, LabelSet::from_iter(labels));
    assert!(outcome(r#"[{"labels":{"a":"\ud800"#).starts_with("400 400 "));
    assert!(outcome(r#"[{"labels":{"a":"\ud800é\"#).starts_with("400 400 "));
    assert_eq!(outcome("[]"), "accepted 0");
    assert_eq!(outcome("null"), "accepted 0");
    assert_eq!(outcome(r#"[{"labels":{}}]"#), "accepted 1");
}

#[test]
fn a_repeated_field_means_what_it_does_in_go() {
    let posted = decode_one(
        r#"[{"labels":{"gone":"1"},"labels":null,"LABELS":{"a":"1","b":"1"},"labelſ":{"b":"","c":"1"},
        "endsAt":"2030-01-01","endsat":"2031-01-01","ENDSAT":null,"generatorURL":"x","generatorUrl":"/x"}]"#,
    );
    assert_eq!(posted.labels, LabelSet::from_iter([("a", "1"), ("c", "1")]));
    assert_eq!((posted.ends_at, &*posted.generator_url), (Some(time("2031-01-01")), "/x"));

    let body = r#"{"matchers":[{"name":"a","value":"1","isRegex":true,"isEqual":false},{}],
        "Matchers":[{"NAME":"b"}],"annotations":{"k":null},"Annotations":{"l":"v"},"ID":"x","id":null,
        "startsat":"2030-01-01","endsat":"2031-01-01","createdby":"me","comment":null,"Comment":"c"}"#;
    let silence = decode_silence(body.as_bytes()).unwrap();
    let matchers: Vec<String> = silence.matcher_sets[0].iter().map(ToString::to_string).collect();
    assert_eq!(matchers, [r#"b!~"1""#]);
    assert_eq!((&*silence.id, &*silence.comment), ("x", "c"));
    assert_eq!(Vec::from_iter(silence.annotations.values()), ["", "v"]);
}

#[test]
fn each_invalid_byte_is_replaced_so_that_fingerprints_match_alertmanager() {
    let posted = decode_alerts(b"[{\"labels\":{\"a\":\"\xf0\x9f\x99x\"}}]").unwrap().remove(0);
    assert_eq!(posted.labels.get("a"), Some("\u{fffd}\u{fffd}\u{fffd}x"));
}

#[test]
fn malformed_bodies_get_alertmanager_error_codes() {
    let because =
        |why: &str| format!("400 400 parsing alerts body from \"\" failed, because {why}");
    let cases = [
        ("", "422 602 alerts in body is required".to_owned()),
        (" \n", "422 602 alerts in body is required".to_owned()),
        ("[null]", "422 602 0 in body is required".to_owned()),
        (
            r#"{"alerts":[]}"#,
            because(
                "the object has no \"labels\", expected a JSON array of alerts at line 1 column 13",
            ),
        ),
        ("[{\"a", because("EOF while parsing a string at line 1 column 4")),
        (
            r#"[{"labels":{"a":1}}]"#,
            because(
                "\"labels\": \"a\": invalid type: integer `1`, expected a string at line 1 column 17",
            ),
        ),
        (
            r#"[{"endsAt":"yesterday"}]"#,
            because(
                "\"endsAt\": \"yesterday\" is not a time: expected RFC 3339, such as 2006-01-02T15:04:05.000Z at line 1 column 23",
            ),
        ),
    ];
    for (body, expected) in cases {
        assert_eq!(outcome(body), expected, "{body}");
    }
    let deep = format!("[{}", "{\"x\":".repeat(100_000));
    assert!(outcome(&deep).starts_with("400 "), "{}", outcome(&deep));
    assert_eq!(
        String::from_utf8(decode_alerts(b"").unwrap_err().to_json()).unwrap(),
        r#"{"code":602,"message":"alerts in body is required"}"#
    );
}

#[test]
fn too_many_bare_objects_reject_the_whole_push() {
    let body = format!(r#"{{"labels":{{}}}}{}"#, "{}".repeat(MAX_ALERTS));
    assert_eq!(decode_alerts(body.as_bytes()).unwrap_err().status, 413);
}

#[test]
fn silence_round_trips() {
    let body = r#"{"matchers":[{"name":"z","value":"<1>","isRegex":false},
        {"name":"a","value":"1","isRegex":true,"isEqual":false,"more":[{}]}],"annotations":{"k":"v"},
        "id":"","startsAt":"2026-01-01T00:00:00Z","endsAt":"2026-01-02T00:00:00Z","createdBy":"me","comment":""}{"#;
    let silence = decode_silence(body.as_bytes()).unwrap();
    let shown = GettableSilence::new(&silence, time("2026-01-02T00:00:00Z"));
    let mut json = Vec::new();
    push_json(&shown, &mut json);
    assert_eq!(
        String::from_utf8(json).unwrap(),
        concat!(
            r#"{"id":"","status":{"state":"expired"},"updatedAt":"0001-01-01T00:00:00.000Z","annotations":{"k":"v"},"#,
            r#""comment":"","createdBy":"me","endsAt":"2026-01-02T00:00:00.000Z","matchers":[{"isEqual":true,"isRegex":false,"#,
            r#""name":"z","value":"\u003c1\u003e"},{"isEqual":false,"isRegex":true,"name":"a","value":"1"}],"#,
            r#""startsAt":"2026-01-01T00:00:00.000Z"}"#
        )
    );
    assert_eq!(Silence::from(shown), silence);
}

#[test]
fn validation_matches_alertmanager() {
    let now = time("2026-08-21T10:00:00Z");
    let accept = |body: &str, mode| {
        let posted = decode_one(body);
        posted.validate(now, Duration::from_secs(300), mode).map_err(|error| error.to_string())
    };
    let fallback = |body| accept(body, MatcherMode::Fallback);

    let open = fallback(r#"[{"labels":{"a":"b"}}]"#).unwrap();
    assert_eq!(
        (open.starts_at, open.ends_at, open.timeout),
        (now, time("2026-08-21T10:05:00Z"), true)
    );
    let ended = fallback(r#"[{"labels":{"a":"b"},"endsAt":"2026-08-21T09:00:00Z"}]"#).unwrap();
    assert_eq!(
        (ended.starts_at, ended.ends_at, ended.timeout),
        (ended.ends_at, ended.ends_at, false)
    );
    assert!(
        !decode_one(r#"[{"labels":{"a":"b"},"endsAt":"2026-08-21T09:00:00Z"}]"#).is_firing_at(now)
    );
    assert!(fallback(r#"[{"labels":{"a.b":"c"},"annotations":{"d.e":""}}]"#).is_ok());

    let cases = [
        (
            MatcherMode::Fallback,
            r#"[{"labels":{"a":"b"},"startsAt":"2026-08-21T10:00:01Z","endsAt":"2026-08-21T10:00:00Z"}]"#,
            "start time must be before end time",
        ),
        (MatcherMode::Fallback, r#"[{"labels":{"a":""}}]"#, "at least one label pair required"),
        (MatcherMode::Fallback, r#"[{"labels":{"":"b"}}]"#, "invalid label set: invalid name \"\""),
        (
            MatcherMode::Classic,
            r#"[{"labels":{"a.b":"c"}}]"#,
            "invalid label set: invalid name \"a.b\"",
        ),
        (
            MatcherMode::Classic,
            r#"[{"labels":{"a":"c"},"annotations":{"a-b":"c"}}]"#,
            "invalid annotations: invalid name \"a-b\"",
        ),
    ];
    for (mode, body, expected) in cases {
        assert_eq!(accept(body, mode), Err(expected.to_owned()), "{body}");
    }
}

#[test]
fn rejects_oversized_objects_and_lists() {
    let many = |element| vec![element; 100_001].join(",");
    let fields = outcome(&format!(r#"[{{"labels":{{{}}}}}]"#, many(r#""":"""#)));
    assert!(fields.contains("an object has more than 100000 fields"), "{fields}");
    let repeated = outcome(&format!("[{{{}}}]", many(r#""labels":{"":""}"#)));
    assert!(repeated.contains("an object has more than 100000 fields"), "{repeated}");
    let silence = format!(r#"{{"comment":"","matchers":[{}]}}"#, many("{}"));
    let elements = decode_silence(silence.as_bytes()).unwrap_err().message;
    assert!(elements.contains("a list has more than 100000 elements"), "{elements}");
}

#[test]
fn label_fast_path_matches_general_encoder() {
    let letters = ('\0'..='\u{80}').chain(['€', '\u{2028}', '\u{2029}']);
    let sets = letters
        .map(|letter| LabelSet::from_iter([("a", "x".repeat(200)), ("b", letter.to_string())]));
    for labels in sets.chain([LabelSet::default()]) {
        let (mut fast, mut general) = (Vec::new(), Vec::new());
        push_labels(&labels, &mut fast);
        push_json(&labels, &mut general);
        assert_eq!(fast, general, "{labels:?}");
    }
}
