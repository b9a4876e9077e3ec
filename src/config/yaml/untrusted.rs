//! Interprets untrusted strings, such as rendered templates, as YAML.

use std::sync::Arc;

use granit_parser::Event;
use serde_json::{Map, Value};

use super::node::{Builder, Location, Node, NodeKind, SyntaxError, events, scan_error};

/// Parses `text` as YAML 1.1, or returns it as a string if that fails. The whole text must be
/// valid. Alertmanager parses only a prefix, which turns `[FIRING:1] HighCPU` into the list
/// `["FIRING:1"]`. Quotes around the whole text mark it as a string, and are removed.
pub fn reinterpret(text: String) -> Value {
    match parse_whole(&text).map(|root| value(&root)) {
        Ok(Value::String(inner)) if is_quoted(&text) => Value::String(inner),
        Err(_) | Ok(Value::String(_)) => Value::String(text),
        Ok(parsed) => parsed,
    }
}

fn is_quoted(text: &str) -> bool {
    let text = text.trim();
    ['"', '\''].into_iter().any(|quote| text.starts_with(quote) && text.ends_with(quote))
}

fn value(node: &Node) -> Value {
    match &node.kind {
        NodeKind::Scalar(scalar) => scalar.to_json(),
        NodeKind::Sequence(items) => items.iter().map(|item| value(item)).collect(),
        NodeKind::Mapping(_) => Value::Object(object_of(node)),
    }
}

/// Converts a mapping to a JSON object. Entries with non-string keys are dropped.
fn object_of(node: &Node) -> Map<String, Value> {
    let NodeKind::Mapping(pairs) = &node.kind else { return Map::new() };
    let mut object = Map::new();
    for (key, entry) in pairs {
        let NodeKind::Scalar(key) = &key.kind else { continue };
        if key.plain && key.text == "<<" {
            match &entry.kind {
                NodeKind::Sequence(sources) => {
                    object.extend(sources.iter().rev().flat_map(|source| object_of(source)));
                }
                _ => object.extend(object_of(entry)),
            }
        } else if let Value::String(key) = key.to_json() {
            object.insert(key, value(entry));
        }
    }
    object
}

/// Parses exactly one document. Anchors are rejected, because they can expand a short input to
/// gigabytes.
fn parse_whole(text: &str) -> Result<Arc<Node>, SyntaxError> {
    let mut builder = Builder::default();
    let mut root = None;
    for event in events(text) {
        let (event, span) = event.map_err(|error| scan_error(&error))?;
        let error = match &event {
            Event::DocumentStart { .. } if root.is_some() => Some("another document follows"),
            Event::Scalar { anchor_id: 1.., .. }
            | Event::SequenceStart { anchor_id: 1.., .. }
            | Event::MappingStart { anchor_id: 1.., .. } => Some("an anchor"),
            _ => None,
        };
        if let Some(error) = error {
            return Err(Location::of(span).error(error.to_owned()));
        }
        root = builder.event(event, span)?.or(root);
    }
    Ok(root.unwrap_or_else(|| Arc::new(Node::null())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_keep_a_string_from_being_converted() {
        for (text, string) in
            [("\"15129\"", "15129"), ("'yes'\n", "yes"), ("\"a\" # b", "\"a\" # b")]
        {
            assert_eq!(reinterpret(text.to_owned()), string);
        }
        assert_eq!(reinterpret("15129".to_owned()), 15129);
    }

    #[test]
    fn one_document_without_anchors_is_read() {
        assert!(parse_whole("[1, {a: b}]").is_ok() && parse_whole("").is_ok());
        for text in ["&a 1", "[&a [1], *a]", "{a: &a {}}", "--- a\n--- b", "a\n...\nb"] {
            assert!(parse_whole(text).is_err(), "{text}");
        }
    }
}
