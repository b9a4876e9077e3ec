//! Replaces a value that the service would reject, so that one bad field cannot lose a page.

use super::Attempt;
use crate::notify::field::Field;
use crate::notify::limit::Limit;
use crate::notify::truncate;
use crate::notify::warning::WarningKind;

/// How much of an invalid value a warning quotes.
const MAX_QUOTED_CHARS: usize = 40;

impl Attempt {
    /// Records a repair. `what` continues a sentence that starts with the field's key.
    pub(in crate::notify) fn repaired(&mut self, field: &Field, what: &str) {
        self.warn(WarningKind::Repaired, format!("{} {what}", field.key));
    }

    /// Records that `value` was replaced, or omitted if `replacement` is empty.
    pub(in crate::notify) fn replaced(&mut self, field: &Field, value: &str, replacement: &str) {
        let [value, replacement] = [value, replacement]
            .map(|text| truncate::chars(&self.redact(text.to_owned()), MAX_QUOTED_CHARS));
        let outcome = match replacement.as_str() {
            "" => "omitted it".to_owned(),
            _ => format!("sent {replacement:?}"),
        };
        self.repaired(field, &format!("{value:?} is invalid; {outcome}"));
    }

    /// Renders a field that has a fixed set of values. Returns `default` if the output is empty, or
    /// is not in `valid` after `normalize`.
    pub(in crate::notify) fn render_choice(
        &mut self,
        field: &Field,
        normalize: fn(&str) -> String,
        valid: &[&'static str],
        default: &'static str,
    ) -> &'static str {
        let text = self.render(field);
        let normalized = normalize(&text);
        let choice = valid.iter().copied().find(|choice| *choice == normalized);
        if choice.is_none() && !normalized.is_empty() {
            self.replaced(field, &text, default);
        }
        choice.unwrap_or(default)
    }

    /// Renders a title and truncates it to `limit`.
    pub(in crate::notify) fn render_title_within(&mut self, field: &Field, limit: Limit) -> String {
        let text = self.render_title(field);
        self.truncate(field, text, limit)
    }

    /// Replaces blank `text` with the firing count and the group labels.
    pub(in crate::notify) fn or_headline(&mut self, field: &Field, text: String) -> String {
        if !text.trim().is_empty() {
            return text;
        }
        self.repaired(field, "is empty; sent the status and group labels");
        self.headline(field)
    }

    /// Replaces line breaks and other control characters with spaces.
    pub(in crate::notify) fn single_line(&mut self, field: &Field, text: String) -> String {
        if !text.contains(char::is_control) {
            return text;
        }
        self.repaired(field, "has line breaks or control characters; sent it as one line");
        text.replace(char::is_control, " ").trim().to_owned()
    }

    pub(in crate::notify) fn truncate(
        &mut self,
        field: &Field,
        text: String,
        limit: Limit,
    ) -> String {
        if limit.usage(&text) <= 1.0 {
            return text;
        }
        self.warn(WarningKind::Truncated, format!("{} was truncated to {limit}", field.key));
        limit.truncate(&text)
    }
}
