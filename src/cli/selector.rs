//! Alert selectors on the command line: `DiskFull`, `team=db` or, as in PromQL,
//! `DiskFull{team="db"}`.

use crate::model::{
    Matcher, MatcherMistake, MatcherMode, Matchers, SilenceMatcher, printable_line,
};

/// Parses the arguments into one set of matchers, and warns about likely mistakes.
pub(super) fn selector(arguments: &[String]) -> anyhow::Result<Matchers> {
    selector_in(MatcherMode::default(), arguments)
}

/// Like [`selector`], for commands that have `--enable-feature`.
pub(super) fn selector_in(mode: MatcherMode, arguments: &[String]) -> anyhow::Result<Matchers> {
    let matchers = mode.parse_typed_arguments(arguments)?;
    warn_about_mistakes(&matchers);
    Ok(matchers.into())
}

/// The values of the API's `filter` parameter.
pub(super) fn filters(matchers: &Matchers) -> Vec<String> {
    matchers.iter().map(ToString::to_string).collect()
}

/// Prints a warning to stderr for each likely mistake.
pub(super) fn warn_about_mistakes(matchers: &[Matcher]) {
    let matchers: Vec<SilenceMatcher> = matchers.iter().map(Into::into).collect();
    for mistake in MatcherMistake::all(&matchers) {
        eprintln!("Warning: {}", printable_line(&mistake.to_string()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_matchers_and_promql_selectors_are_parsed() {
        let read = |arguments: &[&str]| {
            selector(&arguments.iter().map(ToString::to_string).collect::<Vec<_>>())
                .map(|matchers| matchers.to_string())
                .map_err(|error| format!("{error:#}"))
        };
        for (arguments, expected) in [
            (&["Disk full"][..], r#"{alertname="Disk full"}"#),
            (&["DiskFull", "team=db"], r#"{alertname="DiskFull",team="db"}"#),
            (
                &["DiskFull{team=\"db\", job!=\"x\"}"],
                r#"{alertname="DiskFull",team="db",job!="x"}"#,
            ),
            (&["Latency >= 5s"], r#"{alertname="Latency >= 5s"}"#),
            (&["Disk {sda} full"], r#"{alertname="Disk {sda} full"}"#),
            (&["DiskFull{}"], r#"{alertname="DiskFull"}"#),
            (&["{team=~\"d{2}b\"}"], r#"{team=~"d{2}b"}"#),
            (&["team=~d{2}b"], r#"{team=~"d{2}b"}"#),
        ] {
            assert_eq!(read(arguments).unwrap(), expected);
        }
        for (arguments, part) in [
            (&["a=~\"(\""][..], "regex"),
            (&["X{a=\"b\""], "closing brace"),
            (&["X", "Y"], "\"Y\" follows \"X\""),
        ] {
            let error = read(arguments).unwrap_err();
            assert!(error.contains(part) && error.contains("write DiskFull"), "{error}");
        }
    }
}
