//! A YAML printer whose output Alertmanager's strict parser accepts.

use serde::Serialize;

use super::scalar::Scalar;
use super::serialize::{OutputNode, to_tree};
use crate::model::{quote, unicode::is_print};

#[cfg(test)]
pub fn to_yaml<T: Serialize + ?Sized>(value: &T) -> String {
    to_yaml_without(value, &[])
}

/// Prints a value as YAML, without these top-level keys. If serialization fails, returns a YAML
/// comment with the error.
pub(in crate::config) fn to_yaml_without<T: Serialize + ?Sized>(
    value: &T,
    keys: &[String],
) -> String {
    match to_tree(value) {
        Ok(mut tree) => {
            if let OutputNode::Map(pairs) = &mut tree {
                pairs.retain(|(key, _)| !keys.contains(key));
            }
            let mut text = String::new();
            push_value(&mut text, &tree, 0, true);
            text.remove(0);
            text + "\n"
        }
        Err(error) => format!("# cannot be printed: {error}\n"),
    }
}

/// Appends a value after a key's colon, or after a list dash if `after_dash` is set.
fn push_value(text: &mut String, value: &OutputNode, indent: usize, after_dash: bool) {
    let start = |text: &mut String, index: usize| {
        text.push(if after_dash && index == 0 { ' ' } else { '\n' });
        push_indent(text, if after_dash && index == 0 { 0 } else { indent });
    };

    match value {
        OutputNode::Map(pairs) if !pairs.is_empty() => {
            for (index, (key, value)) in pairs.iter().enumerate() {
                start(text, index);
                text.push_str(&inline(key));
                text.push(':');
                push_value(text, value, indent + 2, false);
            }
        }
        OutputNode::List(items) if !items.is_empty() => {
            for (index, item) in items.iter().enumerate() {
                start(text, index);
                text.push('-');
                push_value(text, item, indent + 2, true);
            }
        }
        OutputNode::Map(_) => text.push_str(" {}"),
        OutputNode::List(_) => text.push_str(" []"),
        OutputNode::Null => text.push_str(" null"),
        OutputNode::Plain(plain, _) => text.extend([" ", plain]),
        OutputNode::Text(value) if is_block(value) => push_block(text, value, indent),
        OutputNode::Text(value) => text.extend([" ", &inline(value)]),
        OutputNode::Always(value) | OutputNode::Source { value, .. } => {
            push_value(text, value, indent, after_dash)
        }
    }
}

fn push_indent(text: &mut String, indent: usize) {
    text.extend(std::iter::repeat_n(' ', indent));
}

/// Returns true for a multi-line string that needs no escaping.
fn is_block(text: &str) -> bool {
    text.trim_end().contains('\n')
        && !text.starts_with(char::is_whitespace)
        && text.chars().all(|character| character == '\n' || is_print(character))
}

fn push_block(text: &mut String, value: &str, indent: usize) {
    let body = value.trim_end_matches('\n');
    text.push_str(match value.len() - body.len() {
        0 => " |-",
        1 => " |",
        _ => " |+",
    });
    for line in value.strip_suffix('\n').unwrap_or(value).split('\n') {
        text.push('\n');
        push_indent(text, if line.is_empty() { 0 } else { indent });
        text.push_str(line);
    }
}

/// Formats a string on one line. Go's quoting is also valid YAML.
fn inline(text: &str) -> String {
    let is_harmless =
        |character: char| character.is_alphanumeric() || "_-./:@$+= ".contains(character);
    let scalar = Scalar { text: text.to_owned(), plain: true };
    let plain = text.starts_with(|first: char| first.is_alphabetic() || "/_$".contains(first))
        && text.chars().all(is_harmless)
        && !text.contains(": ")
        && !text.ends_with([':', ' '])
        && !scalar.is_null()
        && scalar.as_bool().is_none();
    if plain { text.to_owned() } else { quote(text) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn printed(text: &str) -> String {
        let yaml = to_yaml(&BTreeMap::from([("k", text)]));
        let root = super::super::parse(&yaml).unwrap_or_else(|error| panic!("{yaml}: {error:?}"));
        match &root.kind {
            super::super::NodeKind::Mapping(pairs) => match &pairs[0].1.kind {
                super::super::NodeKind::Scalar(scalar) => assert_eq!(scalar.text, text, "{yaml}"),
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
        yaml.strip_prefix("k: ").unwrap().trim_end_matches('\n').to_owned()
    }

    #[test]
    fn ambiguous_strings_are_quoted() {
        let cases = [
            ("plain text", "plain text"),
            ("https://x/?a=b", "\"https://x/?a=b\""),
            ("/etc/x.tmpl", "/etc/x.tmpl"),
            ("a:b", "a:b"),
            ("ü", "ü"),
        ];
        for (text, expected) in cases {
            assert_eq!(printed(text), expected, "{text}");
        }
        let others = [
            "",
            "yes",
            "y",
            "12",
            "-1",
            "1e3",
            "null",
            "~",
            "<<",
            "09:00",
            "2020-01-01",
            "a: b",
            "a:",
            "it's",
            "'q'",
            "- x",
            "-x",
            "{{ .X }}",
            "a #b",
            "<secret>",
            " lead",
            "trail ",
            "tab\there",
            "\u{7f}\u{85}\u{2028}",
            "🙂",
            "\\\"",
            ".inf",
            "*a",
            "&a",
            "!a",
            "@a",
            "`a`",
            "%a",
            "a\r\nb",
            "\na",
            "a\n",
            "\n",
        ];
        for text in others {
            assert!(printed(text).starts_with('"'), "{text}");
        }
    }

    #[test]
    fn multiline_strings_are_block_scalars() {
        assert_eq!(printed("a\nb"), "|-\n  a\n  b");
        assert_eq!(printed("a\n\n b\n"), "|\n  a\n\n   b");
        printed("a\nb\n\n");
    }

    #[test]
    fn collections_nest() {
        let value = serde_json::json!({
            "empty": {}, "list": ["a", {"k": 1, "l": [true, null]}, [1, 2], []], "zero": 0
        });
        let expected = "empty: {}\nlist:\n  - a\n  - k: 1\n    l:\n      - true\n      - null\n  - - 1\n    - 2\n  - []\nzero: 0\n";
        assert_eq!(to_yaml(&value), expected);
    }
}
