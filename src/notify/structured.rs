//! Nested config values: the webhook's `payload`, PagerDuty's `details` and Jira's `fields`.
//!
//! Strings in them are templates whose output is parsed as YAML: `{{ .Alerts | toJson }}` becomes a
//! list and `{{ len .Alerts }}` a number. Output that is invalid YAML or a YAML string is kept
//! unchanged. So is output with anchors, because alert data is untrusted.

use serde_json::Value;

use super::attempt::Attempt;
use super::field::Field;
use super::notifier::Build;
use crate::config::yaml::reinterpret;

/// A JSON value whose strings are templates.
#[derive(Debug)]
pub(super) enum Structured {
    Text(Field),
    List(Vec<Self>),
    Map(Vec<(Field, Self)>),
    /// A number, a boolean or null.
    Plain(Value),
}

impl Structured {
    /// Parses the value at `key`. Object keys are templates too.
    pub(super) fn new(build: &mut Build<'_>, key: &str, value: &Value) -> Self {
        match value {
            Value::String(text) => Self::Text(build.text(key, text)),
            Value::Array(items) => {
                let items = items.iter().enumerate();
                Self::List(
                    items
                        .map(|(index, item)| Self::new(build, &format!("{key}[{index}]"), item))
                        .collect(),
                )
            }
            Value::Object(fields) => {
                let fields = fields.iter().map(|(name, value)| {
                    let path = format!("{key}.{name}");
                    (build.text(&path, name), Self::new(build, &path, value))
                });
                Self::Map(fields.collect())
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => Self::Plain(value.clone()),
        }
    }

    /// Renders the value. A failed template yields the plain-text message.
    pub(super) fn render(&self, attempt: &mut Attempt) -> Value {
        match self {
            Self::Text(field) => match attempt.try_render_content(field) {
                Some(text) => reinterpret(text),
                None => Value::String(attempt.plain_message()),
            },
            Self::List(items) => items.iter().map(|item| item.render(attempt)).collect(),
            Self::Map(fields) => {
                let fields = fields.iter().map(|(name, value)| {
                    let name =
                        attempt.try_render(name).unwrap_or_else(|| name.key.as_ref().to_owned());
                    (name, value.render(attempt))
                });
                Value::Object(fields.collect::<Vec<_>>().into_iter().collect())
            }
            Self::Plain(value) => value.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values were captured from Alertmanager 0.33.1, except where noted.
    #[test]
    fn rendered_strings_are_parsed_as_yaml() {
        for (text, json) in [
            ("plain", r#""plain""#),
            ("1e3", "1000"),
            ("1e30", "1e+30"),
            ("0x1F", "31"),
            ("yes", "true"),
            ("", "null"),
            ("~", "null"),
            ("2020-01-01", r#""2020-01-01""#),
            ("disk: full", r#"{"disk":"full"}"#),
            ("disk: full: yes", r#""disk: full: yes""#),
            ("- y", "[true]"),
            ("1: x", "{}"),
            ("a:\tb", r#"{"a":"b"}"#),
            ("<<: {a: 1}", r#"{"a":1}"#),
            ("*foo bar", r#""*foo bar""#),
            ("!foo bar", r#""!foo bar""#),
            ("%foo", r#""%foo""#),
            ("a\nb: c", r#""a\nb: c""#),
            (r#""abc" def"#, r#""\"abc\" def""#),
            ("--- a\n--- b", r#""--- a\n--- b""#),
            (r#"[{"a": "yes"}]"#, r#"[{"a":"yes"}]"#),
            // Alertmanager: ["FIRING:1"], {"a":"b"} and an error.
            ("[FIRING:1] HighCPU", r#""[FIRING:1] HighCPU""#),
            ("{a: b} c", r#""{a: b} c""#),
            (".inf", r#"".inf""#),
            // Alertmanager: "b" and [1,1].
            ("&a b", r#""\u0026a b""#),
            ("[&a 1, *a]", r#""[\u0026a 1, *a]""#),
        ] {
            let mut value = Vec::new();
            crate::model::push_json(&reinterpret(text.to_owned()), &mut value);
            assert_eq!(String::from_utf8(value).unwrap(), json, "{text}");
        }
    }
}
