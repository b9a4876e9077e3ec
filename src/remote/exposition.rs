//! Parses the lines of Prometheus's text format, in which servers return their `/metrics`.

use std::collections::BTreeMap;

use crate::model::unquote;

pub(super) type Labels<'a> = BTreeMap<&'a str, String>;

/// Splits a line after the metric's name, so that a reader need not parse the other metrics.
pub(super) fn split_name(line: &str) -> (&str, &str) {
    line.split_at(line.find(['{', ' ']).unwrap_or(0))
}

/// Parses the labels and the value that follow a metric's name.
pub(super) fn parse_sample(text: &str) -> Option<(Labels<'_>, f64)> {
    let (mut pairs, rest) = match text.strip_prefix('{') {
        Some(inner) => inner.rsplit_once('}')?,
        None => ("", text),
    };
    let mut labels = BTreeMap::new();
    while let Some((name, quoted)) = pairs.split_once('=') {
        let (value, after) = quoted.split_at(quoted_length(quoted)?);
        labels.insert(name.trim_start_matches([',', ' ']), unquote(value)?);
        pairs = after;
    }
    // Go prints a million as `1e+06`.
    let value: f64 = rest.split_whitespace().next()?.parse().ok()?;
    if value.is_finite() && value >= 0.0 { Some((labels, value)) } else { None }
}

/// The length of the quoted string at the start of `text`.
fn quoted_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (offset, byte) in text.bytes().enumerate().skip(1) {
        if byte == b'"' && !is_escaped {
            return Some(offset + 1);
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    None
}
