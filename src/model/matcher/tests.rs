use super::syntax::MatcherError;
use super::*;
use crate::model::LabelSet;

const CLASSIC: MatcherMode = MatcherMode::Classic;
const UTF8: MatcherMode = MatcherMode::Utf8Strict;
const FALLBACK: MatcherMode = MatcherMode::Fallback;

/// Formats the parsed list, or the error.
fn list(mode: MatcherMode, input: &str) -> String {
    match mode.parse_list(input) {
        Ok(parsed) => parsed.value.to_string(),
        Err(error) => format!("error: {error}"),
    }
}

#[test]
fn both_grammars_match_alertmanager() {
    // The input, and what amtool 0.33.1 prints for it in classic mode and in UTF-8 strict mode.
    let cases = [
        ("", "{}", "{}"),
        ("{ }", "{}", "{}"),
        ("env=prod", r#"{env="prod"}"#, r#"{env="prod"}"#),
        ("{env=prod,}", r#"{env="prod"}"#, r#"{env="prod"}"#),
        (
            r#"  env !~ "qa,dev" ,pod=~web-.+  "#,
            r#"{env!~"qa,dev",pod=~"web-.+"}"#,
            r#"{env!~"qa,dev",pod=~"web-.+"}"#,
        ),
        ("job:up=1", r#"{job:up="1"}"#, r#"{job:up="1"}"#),
        ("owner=", r#"{owner=""}"#, "error: end of input: expected label value"),
        (
            "title=disk is full",
            r#"{title="disk is full"}"#,
            "error: 11:13: unexpected is: expected a comma or close brace",
        ),
        (
            "query=up==0",
            r#"{query="up==0"}"#,
            "error: 8:9: unexpected =: expected a comma or close brace",
        ),
        ("env=~~qa", r#"{env=~"~qa"}"#, "error: 5:6: ~: invalid input: expected label value"),
        ("env=!qa", r#"{env="!qa"}"#, "error: 4:5: !: expected one of '=~': expected label value"),
        (
            "env!",
            "error: bad matcher format: env!",
            "error: 3:4: unexpected end of input, expected one of '=~': expected an operator such as '=', '!=', '=~' or '!~'",
        ),
        ("env='qa'", r#"{env="'qa'"}"#, "error: 4:5: ': invalid input: expected label value"),
        ("cmd=`id`", r#"{cmd="`id`"}"#, "error: 4:5: `: invalid input: expected label value"),
        (
            r"path=C:\new",
            r#"{path="C:\new"}"#,
            r"error: 7:8: \: invalid input: expected a comma or close brace",
        ),
        (r#"sep="\t""#, r#"{sep="\\t"}"#, "{sep=\"\t\"}"),
        (r#"grade="\x42""#, r#"{grade="\\x42"}"#, r#"{grade="B"}"#),
        (r#"port=~"\d{4}""#, r#"{port=~"\\d{4}"}"#, r#"error: 6:13: "\d{4}": invalid input"#),
        ("note=\"one\ntwo\"", r#"{note="one\ntwo"}"#, "error: 5:14: \"one\ntwo\": invalid input"),
        ("{env=qa", r#"{env="qa"}"#, "error: 0:7: end of input: expected close brace"),
        ("env=qa}", r#"{env="qa"}"#, "error: 0:7: }: expected opening brace"),
        ("{env=qa}}", r#"{env="qa}"}"#, "error: 8:9: }: expected end of input"),
        ("größe=xl", "error: bad matcher format: größe=xl", r#"{größe="xl"}"#),
        (r#""on call"=yes"#, r#"error: bad matcher format: "on call"=yes"#, r#"{"on call"="yes"}"#),
        ("k8s.pod=web", "error: bad matcher format: k8s.pod=web", r#"{k8s.pod="web"}"#),
        ("5xx=high", "error: bad matcher format: 5xx=high", r#"{5xx="high"}"#),
        (",env=qa", "error: bad matcher format: ", "error: 0:1: unexpected ,: expected label name"),
        (
            "env=qa,,",
            "error: bad matcher format: ",
            "error: 7:8: unexpected ,: expected a matcher or close brace after comma",
        ),
        ("{", "{}", "error: 0:1: end of input: expected close brace"),
        (
            "env",
            "error: bad matcher format: env",
            "error: end of input: expected an operator such as '=', '!=', '=~' or '!~'",
        ),
        (
            "env!qa",
            "error: bad matcher format: env!qa",
            "error: 3:4: !: expected one of '=~': expected an operator such as '=', '!=', '=~' or '!~'",
        ),
        (
            r#"env="qa"#,
            r#"error: matcher value contains unescaped double quote: "qa"#,
            r#"error: 4:7: "qa: missing end ": expected label value"#,
        ),
        (
            r#"size=19""#,
            r#"error: matcher value contains unescaped double quote: 19""#,
            r#"error: 7:8: ": missing end ": expected a comma or close brace"#,
        ),
        (
            r#"city="Zürich"west"#,
            r#"error: matcher value contains unescaped double quote: "Zürich"west"#,
            "error: 13:17: unexpected west: expected a comma or close brace",
        ),
        (r#"say="\"hi\" \\o/""#, r#"{say="\"hi\" \\o/"}"#, r#"{say="\"hi\" \\o/"}"#),
        (
            r"dir=tmp\",
            r#"{dir="tmp\\"}"#,
            r"error: 7:8: \: invalid input: expected a comma or close brace",
        ),
        (r#"raw="\xc3""#, r#"{raw="\\xc3"}"#, r#"error: 4:10: "\xc3": invalid input"#),
        (
            r#"pod=~"(web""#,
            "error: error parsing regexp: missing closing ): `^(?:(web)$`",
            "error: failed to create matcher: error parsing regexp: missing closing ): `^(?:(web)$`",
        ),
        ("env\u{a0}=qa\u{a0}", "error: bad matcher format: env\u{a0}=qa", r#"{env="qa"}"#),
        ("{env=qa} now", r#"{env="qa} now"}"#, "error: 9:12: now: expected end of input"),
    ];
    for (input, classic, utf8) in cases {
        assert_eq!(list(CLASSIC, input), classic, "classic: {input:?}");
        assert_eq!(list(UTF8, input), utf8, "UTF-8: {input:?}");
        let only_utf8 = classic.starts_with("error") && !utf8.starts_with("error");
        assert_eq!(
            list(FALLBACK, input),
            if only_utf8 { utf8 } else { classic },
            "fallback: {input:?}"
        );
    }
}

#[test]
fn classic_lists_split_at_unquoted_commas() {
    // The input, and how amtool 0.33.1 parses it in classic mode.
    for (input, expected) in [
        ("os=bsd,arch=arm", r#"{os="bsd",arch="arm"}"#),
        (r#"os="bsd,mac",arch=arm"#, r#"{os="bsd,mac",arch="arm"}"#),
        (r#"os="5\",x",arch=arm"#, r#"{os="5\",x",arch="arm"}"#),
        (r#"os="c:\\",arch=arm"#, r#"{os="c:\\",arch="arm"}"#),
        (r#"os="c:\\\",x",arch=arm"#, r#"{os="c:\\\",x",arch="arm"}"#),
        (r"os=c:\,arch=arm", r#"{os="c:\\",arch="arm"}"#),
        (r#"os=5\",arch=arm"#, r#"{os="5\"",arch="arm"}"#),
        (r#"os="x\,y",arch=arm"#, r#"{os="x\\,y",arch="arm"}"#),
        (r#"os="x\,""#, r#"{os="x\\,"}"#),
        (
            r#"os="x\,",arch=arm"#,
            r#"error: matcher value contains unescaped double quote: "x\,",arch=arm"#,
        ),
        (
            r#"os="bsd,arch=arm"#,
            r#"error: matcher value contains unescaped double quote: "bsd,arch=arm"#,
        ),
        ("os=bsd,  ", r#"{os="bsd"}"#),
        ("os=bsd, ,", "error: bad matcher format:  "),
        ("os=bsd,,arch=arm", "error: bad matcher format: "),
        ("{{os=bsd}}", "error: bad matcher format: {os=bsd}"),
    ] {
        assert_eq!(list(CLASSIC, input), expected, "{input}");
    }
}

#[test]
fn fallback_mode_warns_about_differences() {
    let notice = |input| FALLBACK.parse_list(input).unwrap().notice;
    assert_eq!(notice("env=prod"), None);
    assert_eq!(notice("größe=xl"), None);
    assert_eq!(notice(r#"sep="\t""#), Some(MatcherNotice::Disagreement));
    assert_eq!(
        notice(r#"title=disk is full,port=~"\d""#),
        Some(MatcherNotice::Incompatible {
            error: MatcherError("11:13: unexpected is: expected a comma or close brace".to_owned()),
            suggestion: r#"title="disk is full",port=~"\\d""#.to_owned(),
        })
    );
}

#[test]
fn single_matcher_allows_braces_only_in_classic_mode() {
    let one = |mode: MatcherMode, input: &str| match mode.parse_one(input) {
        Ok(parsed) => parsed.value.to_string(),
        Err(error) => format!("error: {error}"),
    };
    for mode in [UTF8, FALLBACK] {
        assert_eq!(one(mode, "{env=qa}"), "error: unexpected open or close brace: {env=qa}");
        assert_eq!(one(mode, "env=qa}"), "error: unexpected open or close brace: env=qa}");
        assert_eq!(one(mode, "env=qa,"), if mode == UTF8 { "env=\"qa\"" } else { "env=\"qa,\"" });
    }
    assert_eq!(one(CLASSIC, "{env=qa}"), "error: bad matcher format: {env=qa}");
    assert_eq!(one(CLASSIC, "env=qa}"), "env=\"qa}\"");
    assert_eq!(one(UTF8, ""), "error: no matchers");
    assert_eq!(one(UTF8, "a=b,c=d"), "error: expected 1 matcher, found 2");
    assert_eq!(one(FALLBACK, ""), "error: bad matcher format: ");
}

#[test]
fn formats_and_sorts_matchers() {
    let cases = [
        (MatchType::Equal, "env", "qa", r#"env="qa""#),
        (MatchType::NotRegex, "env", "a\\d\"\n\t", "env!~\"a\\\\d\\\"\\n\t\""),
        (MatchType::NotEqual, "env qa", "x\ty", r#""env qa"!="x\ty""#),
        (MatchType::Regex, "a.b", "", r#"a.b=~"""#),
        (MatchType::Equal, "\u{2003}", "é", "\"\\u2003\"=\"é\""),
    ];
    for (kind, name, value, text) in cases {
        let matcher = Matcher::new(kind, name, value).unwrap();
        assert_eq!(matcher.to_string(), text);
    }
    let mut matchers: Matchers = ["b=2", "a=~3", "a=2", "a!=2", "a!~2"]
        .iter()
        .map(|text| CLASSIC.parse_one(text).unwrap().value)
        .collect();
    matchers.sort();
    assert_eq!(matchers.to_string(), r#"{a="2",a!="2",a!~"2",a=~"3",b="2"}"#);
}

#[test]
fn missing_label_matches_like_an_empty_one() {
    let labels = LabelSet::from_iter([("job", "api"), ("empty", "")]);
    // Matcher, matches, passes as a filter.
    let cases = [
        ("job=api", true, true),
        ("job!=api", false, false),
        ("job=~a.*", true, true),
        ("job=~p", false, false),
        ("job!~p", true, true),
        ("job=", false, false),
        ("job!=", true, true),
        ("nope=", true, true),
        ("nope=~", true, true),
        ("nope=~.*", true, true),
        ("nope=~.+", false, false),
        ("nope!=", false, false),
        ("nope!=x", true, true),
        ("empty=", true, true),
        ("empty!=", false, true),
    ];
    for (text, matches, passes) in cases {
        let matchers = CLASSIC.parse_list(text).unwrap().value;
        assert_eq!(matchers.matches(&labels), matches, "{text}");
        assert_eq!(matchers.passes_filter(&labels), passes, "{text}");
    }
    assert!(Matchers::default().matches(&labels));
}

#[test]
fn mode_selects_valid_label_names() {
    for (name, classic, utf8) in
        [("a_1", true, true), ("1a", false, true), ("a.b", false, true), ("", false, false)]
    {
        assert_eq!(CLASSIC.is_label_name(name), classic, "{name}");
        assert_eq!(UTF8.is_label_name(name), utf8, "{name}");
        assert_eq!(FALLBACK.is_label_name(name), utf8, "{name}");
    }
}
