//! Helpers for the sentences and JSON of an explanation.

use std::time::Duration;

use serde_json::{Value, json};

use crate::history::{Firing, Rule};
use crate::model::{Timestamp, format_duration};

/// The text as a sentence.
pub(super) fn sentence(text: &impl ToString) -> String {
    let text = text.to_string();
    // Our name is written small everywhere.
    if text.starts_with("tocsin") { format!("{text}.") } else { format!("{}.", capitalised(&text)) }
}

pub(super) fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

/// Adds the rule that decided, with its place, as far as that is known.
pub(crate) fn add_rule(event: &mut Value, rule: &Rule) {
    if !rule.text.is_empty() {
        event["rule"] = json!(rule.text);
    }
    if rule.line > 0 {
        event["file"] = json!(rule.file);
        event["line"] = json!(rule.line);
    }
}

/// Returns the host and port of a URL, which is how an Alertmanager is displayed.
pub(crate) fn host(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split(['/', '?']).next().unwrap_or(rest)
}

/// Returns the URL of the web UI of the Alertmanager with this push URL.
pub(crate) fn ui_url(url: &str) -> &str {
    url.trim_end_matches("/api/v2/alerts")
}

/// What was found here, beside what others do.
pub(super) fn from_here(text: &str) -> String {
    format!("From here: {}", text.replacen("Nobody", "nobody", 1).replacen(" from here", "", 1))
}

/// For how long it had fired at `at`.
pub(super) fn fired_for(firing: &Firing, at: Timestamp) -> String {
    match at.since(firing.starts_at).as_secs() {
        seconds @ 0..600 => format!("{seconds} s"),
        seconds => format_duration(Duration::from_secs(seconds)),
    }
}

/// `a`, `a and b`, `a and 2 others`
pub(super) fn join_names(names: &[&str]) -> String {
    match names {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [one, two] => format!("{one} and {two}"),
        [one, others @ ..] => format!("{one} and {} others", others.len()),
    }
}
