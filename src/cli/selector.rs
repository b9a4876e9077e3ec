//! Alert selectors on the command line: `DiskFull`, `team=db` or, as in PromQL,
//! `DiskFull{team="db"}`.

use anyhow::Context as _;

use crate::model::{Matcher, Matchers, parse_selector};

/// Parses the arguments into one set of matchers.
pub(super) fn selector(arguments: &[String]) -> anyhow::Result<Matchers> {
    let mut matchers: Vec<Matcher> = Vec::new();
    for (index, text) in arguments.iter().enumerate() {
        let read = parse_selector(text.trim(), index == 0);
        matchers.extend(read.with_context(|| {
            format!(
                "invalid alert selector {text:?}: write DiskFull, team=db or \
                 'DiskFull{{team=\"db\"}}'"
            )
        })?);
    }
    Ok(matchers.into_iter().collect())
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
            (&["DiskFull{}"], r#"{alertname="DiskFull"}"#),
            (&["{team=~\"d{2}b\"}"], r#"{team=~"d{2}b"}"#),
            (&["team=~d{2}b"], r#"{team=~"d{2}b"}"#),
        ] {
            assert_eq!(read(arguments).unwrap(), expected);
        }
        for (arguments, part) in [
            (&["a=~\"(\""][..], "regex"),
            (&["X{a=\"b\""], "closing brace"),
            (&["X", "Y"], "invalid alert selector \"Y\""),
        ] {
            let error = read(arguments).unwrap_err();
            assert!(error.contains(part) && error.contains("write DiskFull"), "{error}");
        }
    }
}
