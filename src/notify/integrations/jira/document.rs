//! Descriptions in the Atlassian Document Format, which API v3 requires.

use serde_json::{Deserializer, Value, json};

/// Returns the document that `text` starts with, if any. Text after it, such as a template error or
/// "and N more", becomes its last block.
pub(super) fn parse(text: &str) -> Option<String> {
    let mut values = Deserializer::from_str(text).into_iter::<Value>();
    let mut document = values.next()?.ok().filter(Value::is_object)?;
    let rest = text.get(values.byte_offset()..)?.trim();
    if rest.is_empty() {
        return Some(text.to_owned());
    }
    document.get_mut("content")?.as_array_mut()?.push(block(rest));
    Some(document.to_string())
}

/// A document that shows `text` as it is.
pub(super) fn of_text(text: &str) -> String {
    json!({"type": "doc", "version": 1, "content": [block(text)]}).to_string()
}

fn block(text: &str) -> Value {
    json!({"type": "codeBlock", "content": [{"type": "text", "text": text}]})
}
