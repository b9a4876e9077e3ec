//! Plain text that stands in for a failed template, an empty field or a rejected message.

use std::fmt::Write as _;

use url::form_urlencoded;

use super::field::TemplateError;
use super::ranking::Ranker;
use super::truncate;
use crate::template::{self, Alert, Data, Kv};

/// Further alerts are only counted.
const MAX_ALERTS: usize = 20;
/// The limit for each label or annotation value.
const MAX_VALUE_CHARS: usize = 300;
const MAX_ERROR_CHARS: usize = 500;
/// The limit for the headline, which must fit into every service's title.
const MAX_HEADLINE_CHARS: usize = 99;

/// `[FIRING:3]` or `[RESOLVED]`, as in the default title.
pub(super) fn status(data: &Data) -> String {
    let firing = data.alerts.iter().filter(|alert| is_firing(alert)).count();
    if firing > 0 { format!("[FIRING:{firing}]") } else { "[RESOLVED]".to_owned() }
}

/// One short line with the firing count and the group label values, or the first alert's name if
/// there are none.
pub(super) fn headline(data: &Data) -> String {
    let first = data.alerts.first().filter(|_| data.group_labels.is_empty());
    let name = first.and_then(|alert| alert.labels.get(b"alertname"));
    let mut line = status(data);
    for value in data.group_labels.pairs().map(|(_, value)| value).chain(name) {
        line.push(' ');
        line.push_str(&value.lossy());
    }
    one_line(&line, MAX_HEADLINE_CHARS)
}

/// The headline, the first alert's labels and a link.
pub(super) fn minimal(data: &Data, omitted: usize) -> String {
    let first = data.alerts.first().map(|alert| pairs(&alert.labels)).unwrap_or_default();
    let mut lines = vec![headline(data), one_line(&first, MAX_VALUE_CHARS)];
    if omitted > 0 {
        lines.push(more(data, omitted));
    }
    match &data.backup {
        Some(backup) => lines.extend(backup.link.iter().map(ToString::to_string)),
        None if omitted == 0 => lines.push(alerts_link(data)),
        None => {}
    }
    lines.join("\n")
}

/// The notice for alerts that a message leaves out. A backup's message has its link elsewhere.
pub(super) fn more(data: &Data, omitted: usize) -> String {
    match data.backup {
        Some(_) => format!("and {omitted} more"),
        None => format!("and {omitted} more: {}", alerts_link(data)),
    }
}

/// Lists the alerts and the template errors.
pub(super) fn message(data: &Data, ranker: &Ranker, template_errors: &[TemplateError]) -> String {
    let mut text = headline(data);
    text.push('\n');
    let mut alerts: Vec<_> = data.alerts.iter().collect();
    if alerts.len() > MAX_ALERTS {
        alerts.sort_by_cached_key(|alert| ranker.rank(alert));
    }
    for alert in alerts.into_iter().take(MAX_ALERTS) {
        push_alert(&mut text, alert);
    }
    let more = data.alerts.len().saturating_sub(MAX_ALERTS);
    if more > 0 {
        push_line(&mut text, format_args!("\nand {more} more"));
    }
    text.push('\n');
    text.push_str(&self::template_errors(template_errors));
    text
}

/// One line per template error.
pub(super) fn template_errors(template_errors: &[TemplateError]) -> String {
    let mut text = String::new();
    for TemplateError { field, error } in template_errors {
        let error = truncate::chars(error, MAX_ERROR_CHARS);
        push_line(&mut text, format_args!("The template of {field} failed: {error}"));
    }
    text
}

pub(super) fn escape_html(text: &str) -> String {
    String::from_utf8_lossy(&template::escape_html(text.as_bytes())).into_owned()
}

/// The receiver's alerts in the web UI.
pub(super) fn alerts_link(data: &Data) -> String {
    let receiver: String = form_urlencoded::byte_serialize(&data.receiver).collect();
    format!("{}/#/alerts?receiver={receiver}", data.external_url)
}

fn one_line(text: &str, max_chars: usize) -> String {
    truncate::chars(text, max_chars).replace(char::is_control, " ")
}

fn push_alert(text: &mut String, alert: &Alert) {
    push_line(text, format_args!("\n{}: {}", alert.status, pairs(&alert.labels)));
    for (name, value) in alert.annotations.pairs() {
        push_line(
            text,
            format_args!("  {name}: {}", truncate::chars(&value.lossy(), MAX_VALUE_CHARS)),
        );
    }
    if !alert.generator_url.is_empty() {
        push_line(text, format_args!("  {}", alert.generator_url));
    }
}

fn pairs(labels: &Kv) -> String {
    let shown = labels.pairs().map(|(name, value)| {
        let value = truncate::chars(&value.lossy(), MAX_VALUE_CHARS);
        format!("{name}={value}")
    });
    shown.collect::<Vec<_>>().join(", ")
}

fn push_line(text: &mut String, line: std::fmt::Arguments<'_>) {
    // Writing to a `String` cannot fail.
    writeln!(text, "{line}").ok();
}

fn is_firing(alert: &Alert) -> bool {
    alert.status.as_ref() == b"firing"
}
