//! Webhook presets: request formats for services that have no Alertmanager integration.
//!
//! A preset supplies a default body, and the configured `payload` or `form` is merged into it. All
//! strings are templates. Unlike in a plain `payload`, their output is not parsed as YAML.

use std::fmt;
use std::ops::RangeInclusive;

use ::http::Method;
use serde_json::Value;
use url::Url;

use crate::config::Secret;
use crate::notify::attempt::Attempt;
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::response::ResponsePolicy;

/// The subject line of Alertmanager's default templates.
pub(super) const TITLE: &str = "{{ template \"__subject\" . }}";
/// One line per alert and one per annotation.
pub(super) const TEXT: &str = "{{ template \"_tocsin.preset.text\" . }}";
/// Like [`TEXT`] in Markdown, with a source link.
pub(super) const MARKDOWN: &str = "{{ template \"_tocsin.preset.markdown\" . }}";

/// A template that picks a string by the notification's status.
pub(super) fn by_status(firing: &str, resolved: &str) -> String {
    format!("{{{{ if eq .Status \"firing\" }}}}{firing}{{{{ else }}}}{resolved}{{{{ end }}}}")
}

/// Like [`by_status`], with a third string for what lists firing alerts but must not look like a
/// page: the announcement of an acknowledgement, or a resolve after an escalation has ended.
pub(super) fn by_urgency(firing: &str, quiet: &str, resolved: &str) -> String {
    let condition = "{{ if or .RouteLabels.acknowledged_count .RouteLabels.escalation_ended }}";
    by_status(&format!("{condition}{quiet}{{{{ else }}}}{firing}{{{{ end }}}}"), resolved)
}

/// The acknowledgement link in plain text.
pub(super) const TEXT_LINK: &str = "Acknowledge: {{ template \"tocsin.ack_url\" . }}";
/// The same in Markdown.
pub(super) const MARKDOWN_LINK: &str = "[Acknowledge]({{ template \"tocsin.ack_url\" . }})";

/// A template for the link that a tap on the notification opens.
pub(super) fn link() -> String {
    by_status("{{ template \"tocsin.ack_url\" . }}", "{{ template \"__alertmanagerURL\" . }}")
}

/// What a string in the body is for.
#[derive(Debug, Clone)]
pub(super) enum Role {
    Title(Limit, Markup),
    /// Lists the alerts.
    Message(Limit, Markup),
    /// Lists the alerts in HTML. It may be empty.
    Html,
    /// Sent as a number. Omitted if it is not in the range.
    Integer(RangeInclusive<i64>),
    /// Omitted in the last resort.
    Link,
}

/// A request under construction.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) url: Url,
    /// The JSON body, or null if the body is not JSON.
    pub(super) body: Value,
}

/// The request format of one service.
pub(super) trait Preset: fmt::Debug + Send + Sync {
    /// The default JSON body or form fields.
    fn body(&self) -> Value;

    /// The acknowledgement link that follows the default message, if the body has no field for one.
    fn message_link(&self) -> Option<&'static str> {
        None
    }

    fn method(&self) -> Method {
        Method::POST
    }

    fn is_form(&self) -> bool {
        false
    }

    /// The fields that the config must set.
    fn required(&self) -> &'static [&'static str] {
        &[]
    }

    /// The configured fields that the last resort keeps besides the required ones, because they
    /// decide who is notified and how.
    fn routing(&self, _given: &Value) -> &'static [&'static str] {
        &[]
    }

    /// The roles of strings, by JSON pointer.
    fn roles(&self) -> Vec<(&'static str, Role)>;

    /// The limit on the encoded request body.
    fn max_request_bytes(&self) -> usize {
        usize::MAX
    }

    /// Merges the configured `payload` into the default body.
    fn merge(&self, given: Value) -> Value {
        merged(self.body(), given)
    }

    /// Adds per-attempt parts, such as a signature.
    fn finish(&self, _attempt: &mut Attempt, _secret: Option<&Secret>, _draft: &mut Draft) {}

    fn policy(&self) -> ResponsePolicy {
        ResponsePolicy::default()
    }
}

/// Checks that the config sets every required field.
pub(super) fn check_required(
    preset: &dyn Preset,
    is_given: impl Fn(&str) -> bool,
) -> Result<(), String> {
    let key = if preset.is_form() { "form" } else { "payload" };
    let missing: Vec<&str> =
        preset.required().iter().copied().filter(|name| !is_given(name)).collect();
    match missing[..] {
        [] => Ok(()),
        _ => Err(format!("the preset requires {} in {key}", missing.join(" and "))),
    }
}

/// Merges `over` into `base`. Objects merge recursively, null keeps the base value, and anything
/// else replaces it.
pub(super) fn merged(base: Value, over: Value) -> Value {
    match (base, over) {
        (base, Value::Null) => base,
        (Value::Object(mut base), Value::Object(over)) => {
            for (name, value) in over {
                let nested = base.remove(&name).unwrap_or_default();
                base.insert(name, merged(nested, value));
            }
            Value::Object(base)
        }
        (_, over) => over,
    }
}

/// Sets a top-level field if the body is a JSON object.
pub(super) fn set(draft: &mut Draft, name: &str, value: impl Into<Value>) {
    if let Value::Object(fields) = &mut draft.body {
        fields.insert(name.to_owned(), value.into());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::notify::testing::{self, firing};

    #[test]
    fn objects_are_merged_recursively() {
        let base = json!({"a": {"b": 1, "c": [1, 2]}, "d": "x"});
        let over = json!({"a": {"c": [3], "e": null}, "d": {"f": 1}, "g": true});
        let expected = json!({"a": {"b": 1, "c": [3], "e": null}, "d": {"f": 1}, "g": true});
        assert_eq!(super::merged(base.clone(), over), expected);
        assert_eq!(super::merged(base.clone(), json!(null)), base);
        assert_eq!(super::merged(base, json!([1])), json!([1]));
    }

    #[tokio::test]
    async fn request_keys_override_the_preset() {
        let yaml = "webhook_configs: [{url: '$URL/x', preset: gotify, method: put, query: {token: t}, \
            headers: {X-A: '{{ .Status }}'}, content_type: text/x, body: 'hello'}]";
        let sent = testing::send(yaml, firing()).await;
        let seen = &sent.seen[0];
        assert_eq!((seen.method.as_str(), seen.uri.to_string().as_str()), ("PUT", "/x?token=t"));
        assert_eq!(
            (seen.header("x-a"), seen.header("content-type")),
            (Some("firing"), Some("text/x"))
        );
        assert_eq!(sent.body(), "hello");
        let yaml = "webhook_configs: [{url: '$URL/x', preset: gotify, form: {a: b}}]";
        assert_eq!(testing::send(yaml, firing()).await.body(), "a=b");
    }

    /// Unlike in a plain payload, a string that looks like YAML stays a string.
    #[tokio::test]
    async fn preset_strings_are_not_parsed_as_yaml() {
        let yaml = "webhook_configs: [{url: '$URL/x', preset: gotify, payload: {message: 'a: b'}}]";
        assert_eq!(testing::send(yaml, firing()).await.json()["message"], "a: b");
    }

    #[tokio::test]
    async fn a_template_that_fails_still_notifies() {
        let yaml =
            "webhook_configs: [{url: '$URL/x', preset: gotify, payload: {message: '{{ .Nope }}'}}]";
        let text =
            testing::send(yaml, firing()).await.json()["message"].as_str().unwrap().to_owned();
        assert!(
            text.starts_with("[FIRING:1] HighCPU\n") && text.contains("payload.message failed"),
            "{text}"
        );
    }
}
