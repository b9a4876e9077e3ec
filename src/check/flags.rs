//! Finds flags that are valid but do not mean what their author meant, as is done for files.
//!
//! Compose and Kubernetes keep quotes that a shell would remove. Such a command line still
//! starts, because a tocsin that does not start protects no page.

use super::verdict::Finding;
use crate::flags::Options;
use crate::model::{MatcherMistake, Matchers, SilenceMatcher};

const QUOTES: [char; 2] = ['\'', '"'];

/// Returns true if a flag shows that the user wants a backup. `--prometheus.url` and
/// `--delivery.pagers` do not, because a forwarder uses them too.
pub(super) fn expect_protection(options: &Options) -> bool {
    !options.backup.must_page.is_empty()
}

/// Without named pagers, any integration counts as one, so an alert that goes to chat would pass.
pub(super) fn must_page_without_pagers(options: &Options) -> Option<Finding> {
    (!options.backup.must_page.is_empty() && options.backup.pagers.is_none()).then(|| {
        Finding::failed(
            "--delivery.must-page needs --delivery.pagers",
            "Name the integrations that wake a person, and restart tocsin.",
        )
    })
}

/// Each mistake, with its flag and the fix.
pub(super) fn mistakes(options: &Options) -> Vec<String> {
    let mut found = Vec::new();
    for (flag, selectors) in [
        ("--delivery.must-page", &options.backup.must_page),
        ("--delivery.fallback-on", &options.backup.fallback_on),
        ("--alerts.timeout-grace-except", &options.alerts.timeout_grace_except),
    ] {
        let mistakes = selectors.iter().filter_map(selector_mistake);
        found.extend(mistakes.map(|mistake| format!("{flag}: {mistake}")));
    }
    found
}

fn selector_mistake(selector: &Matchers) -> Option<String> {
    let matchers: Vec<SilenceMatcher> = selector.iter().map(SilenceMatcher::from).collect();
    if let Some(mistake) = MatcherMistake::all(&matchers).next() {
        return Some(mistake.to_string());
    }
    let is_stray = |it: &&SilenceMatcher| it.name.contains(QUOTES) || has_stray_quote(&it.value);
    matchers.iter().find(is_stray).map(|matcher| stray_quotes_message(&matcher.to_string()))
}

/// Returns true for quotes around a value, and for a single one at either end.
fn has_stray_quote(value: &str) -> bool {
    let has_inner_quote = value.trim_matches(QUOTES).contains(QUOTES);
    (value.starts_with(QUOTES) || value.ends_with(QUOTES)) && !has_inner_quote
}

fn stray_quotes_message(value: &str) -> String {
    format!("{value} compares the quotes too, because no shell removed them; leave them out")
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;

    fn mistakes_of(flag: &str) -> Vec<String> {
        let command = Options::augment_args(clap::Command::new("tocsin"));
        let matches = command.try_get_matches_from(["tocsin", flag]).unwrap();
        mistakes(&Options::from_arg_matches(&matches).unwrap())
    }

    #[test]
    fn a_mistake_is_named_with_its_flag() {
        for (flag, problem) in [
            ("--delivery.fallback-on=Failing{severity='critical'}", r#"write severity="critical""#),
            ("--delivery.fallback-on='Failing'", r#"write alertname="Failing""#),
            ("--delivery.fallback-on=Failing'", "compares the quotes too"),
            ("--delivery.must-page=severity=critical'", "compares the quotes too"),
            ("--delivery.must-page=severity=critical|page", r#"write severity=~"critical|page""#),
            ("--delivery.must-page={severity=a,severity=b}", "no alert matches both"),
            ("--alerts.timeout-grace-except=“Watchdog”", "U+201C"),
        ] {
            let found = mistakes_of(flag);
            let name = flag.split('=').next().unwrap();
            assert_eq!(found.len(), 1, "{flag}: {found:?}");
            assert!(found[0].starts_with(name) && found[0].contains(problem), "{found:?}");
        }
    }

    #[test]
    fn usual_values_have_none() {
        for flag in [
            "--delivery.must-page=severity=critical",
            r#"--delivery.must-page=severity=~"critical|page""#,
            r#"--delivery.fallback-on=Failing{team="o'neill"}"#,
            "--alerts.timeout-grace-except=",
        ] {
            assert_eq!(mistakes_of(flag), [""; 0], "{flag}");
        }
    }
}
