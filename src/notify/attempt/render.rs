//! Renders a field according to its role in the message.
//!
//! | Role | Method | In an oversized message | In the last resort |
//! |---|---|---|---|
//! | destination | `render_required` | unchanged | unchanged |
//! | setting | `render` | unchanged | unchanged |
//! | routing | `render_routing` | fewer alerts if long | omitted if long |
//! | call to people | `render_call` | fewer alerts if long | only its mentions if long |
//! | title | `render_title` | keeps the full count | headline |
//! | body | `render_body` | fewer alerts, and a notice | mentions and minimal text |
//! | decoration | `render_optional` | fewer alerts if long | omitted |

use std::sync::Arc;

use super::excerpt::Reduction;
use super::mention::Mentions;
use super::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::{Field, TemplateError};
use crate::notify::limit::Limit;
use crate::notify::markup::Escaped;
use crate::notify::{plain, truncate};
use crate::template::Data;

/// Output up to this length cannot be a list of alerts. It is always rendered from the whole group,
/// so that the counts in it are right.
const SHORT_TEXT: usize = 256;

/// The alerts that a field is rendered from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Alerts {
    All,
    /// Those that fit into the message.
    Shown,
}

impl Attempt {
    /// Renders a field that the request cannot do without, such as a channel. A template error is a
    /// permanent failure.
    pub(in crate::notify) fn render_required(&self, field: &Field) -> Result<String, Failure> {
        let rendered = field.render(self.data(), &self.environment);
        rendered.map_err(|error| Failure::permanent(format!("{}: {error}", field.key)))
    }

    /// Renders a setting. Returns an empty string if the template fails.
    pub(in crate::notify) fn render(&mut self, field: &Field) -> String {
        self.try_render(field).unwrap_or_default()
    }

    /// Renders a setting. If the template fails, records the error and returns `None`.
    pub(in crate::notify) fn try_render(&mut self, field: &Field) -> Option<String> {
        self.render_from(field, Alerts::All)
    }

    /// Renders decoration. Returns an empty string if the template fails or the field is omitted.
    pub(in crate::notify) fn render_optional(&mut self, field: &Field) -> String {
        if self.is_last_resort() {
            return String::new();
        }
        let text = self.try_render_content(field);
        let is_kept =
            |text: &String| !text.is_empty() && self.includes(field.name(), Part::Decoration);
        text.filter(is_kept).unwrap_or_default()
    }

    /// Renders a field by which the service may route. Returns an empty string if the template
    /// fails or the field is omitted.
    pub(in crate::notify) fn render_routing(&mut self, field: &Field) -> String {
        let text = self.try_render_content(field);
        text.filter(|text| self.keeps_routing(field.name(), text)).unwrap_or_default()
    }

    /// Like [`Self::render_routing`], for text that mentions people. The mentions always stay.
    pub(in crate::notify) fn render_call(&mut self, field: &Field) -> String {
        let text = self.try_render_content(field).unwrap_or_default();
        if self.keeps_routing(field.name(), &text) {
            return text;
        }
        let mut mentions = Mentions::default();
        mentions.add_from(&text);
        mentions.line()
    }

    /// Returns true if the message should have `text` in the routing field `name`.
    pub(in crate::notify) fn keeps_routing(&mut self, name: &str, text: &str) -> bool {
        text.is_empty() || (self.has_room_for(text) && self.includes(name, Part::Routing))
    }

    /// Returns false in the last resort if `text` is too long to be something to route by.
    pub(in crate::notify) fn has_room_for(&self, text: &str) -> bool {
        !self.is_last_resort() || text.len() <= SHORT_TEXT
    }

    /// Notes the mentions in a part of the full message. The minimal message starts with them.
    pub(in crate::notify) fn keep_mentions(&mut self, text: &str) {
        self.mentions.add_from(text);
    }

    /// Like [`Self::try_render`], but long output shrinks with the message.
    pub(in crate::notify) fn try_render_content(&mut self, field: &Field) -> Option<String> {
        if self.excerpt.is_some() && self.long_fields.contains(&field.key) {
            let text = self.render_from(field, Alerts::Shown)?;
            return Some(cut(text, self.max_text_chars().map(|max| max.max(SHORT_TEXT))));
        }
        let text = self.try_render(field)?;
        if text.len() > SHORT_TEXT {
            self.long_fields.push(Arc::clone(&field.key));
        }
        Some(text)
    }

    /// Renders a title. If the template fails, returns the firing count and the group labels.
    pub(in crate::notify) fn render_title(&mut self, field: &Field) -> String {
        let text = if self.is_last_resort() { None } else { self.try_render(field) };
        let text = text.unwrap_or_else(|| self.headline(field));
        // A huge label must not use up the room for the body.
        let is_tight = !matches!(self.reduction(), None | Some(Reduction::Alerts(_)));
        cut(text, is_tight.then_some(SHORT_TEXT))
    }

    /// Renders a body that has no size limit. If its template fails, returns the plain-text
    /// message. Errors of other fields are appended, so call this after rendering them.
    pub(in crate::notify) fn render_message(&mut self, field: &Field) -> String {
        if self.is_last_resort() {
            return self.minimal_message(field);
        }
        let text = self.try_render(field);
        match text.and_then(|text| self.with_template_errors(field, text)) {
            Some(text) => text,
            None => escape_html_for(field, self.plain_text(field, Alerts::All)),
        }
    }

    /// Like [`Self::render_message`], with the alerts that [`Self::fit`] finds room for. A blank
    /// body is replaced with the plain-text message.
    pub(in crate::notify) fn render_body(&mut self, field: &Field, limit: Limit) -> String {
        self.render_body_beside(field, limit, &[])
    }

    /// Like [`Self::render_body`], but the body may be blank if one of `others` is not.
    pub(in crate::notify) fn render_body_beside(
        &mut self,
        field: &Field,
        limit: Limit,
        others: &[&str],
    ) -> String {
        self.body(field, limit, others.iter().all(|text| text.trim().is_empty()))
    }

    /// Like [`Self::render_body`], but the body may be blank.
    pub(in crate::notify) fn render_optional_body(
        &mut self,
        field: &Field,
        limit: Limit,
    ) -> String {
        self.body(field, limit, false)
    }

    /// "and N more" with a link, if the message leaves out alerts.
    pub(in crate::notify) fn omission_notice(&self) -> Option<String> {
        let omitted = self.excerpt.as_ref().map_or(0, |_| self.truncated_alerts());
        (omitted > 0).then(|| plain::more(self.data(), omitted))
    }

    /// A plain-text list of the alerts and the template errors.
    pub(in crate::notify) fn plain_message(&self) -> String {
        self.with_full_count(plain::message(self.shown_data(), &self.ranker, &self.template_errors))
    }

    /// The firing count and the group labels, escaped for `field`.
    pub(super) fn headline(&mut self, field: &Field) -> String {
        let data = self.whole.escaped(field.markup, Escaped::Everything);
        escape_html_for(field, plain::headline(&data))
    }

    fn body(&mut self, field: &Field, limit: Limit, is_required: bool) -> String {
        if self.is_last_resort() {
            return limit.truncate(&limit.compact(self.minimal_message(field)));
        }

        let max_chars = self.max_text_chars();
        let mut text = self.render_from(field, Alerts::Shown);
        if text.take_if(|text| is_required && text.trim().is_empty()).is_some() {
            self.repaired(field, "is empty; sent a plain-text list of the alerts");
        }

        // Cutting HTML could leave a tag open, so the plain text is cut instead.
        let text = text.filter(|_| !(field.is_html && max_chars.is_some()));
        let mut text = match text.and_then(|text| self.with_template_errors(field, text)) {
            Some(text) => cut(text, max_chars),
            None => escape_html_for(field, cut(self.plain_text(field, Alerts::Shown), max_chars)),
        };

        if let Some(notice) = self.omission_notice().filter(|_| !text.is_empty()) {
            let notice = escape_html_for(field, field.markup.escape(&notice).unwrap_or(notice));
            text = format!("{}\n\n{notice}", text.trim_end());
        }

        // Optional HTML repeats a text body, but without neutralizing the mentions in labels.
        if is_required || !field.is_html {
            self.keep_mentions(&text);
        }

        let text = limit.compact(text);
        self.limit_text(&text, limit);
        text
    }

    fn render_from(&mut self, field: &Field, alerts: Alerts) -> Option<String> {
        let data = self.data_for(field, field.escaped, alerts);
        match field.render(&data, &self.environment) {
            Ok(text) if alerts == Alerts::Shown => Some(self.with_full_count(text)),
            Ok(text) => Some(text),
            Err(error) => {
                let error =
                    TemplateError { field: Arc::clone(&field.key), error: error.to_string() };
                if !self.template_errors.contains(&error) {
                    self.template_errors.push(error);
                }
                None
            }
        }
    }

    fn data_for(&mut self, field: &Field, escaped: Escaped, alerts: Alerts) -> Arc<Data> {
        let view = match &mut self.excerpt {
            Some(excerpt) if alerts == Alerts::Shown => &mut excerpt.view,
            _ => &mut self.whole,
        };
        view.escaped(field.markup, escaped)
    }

    /// Appends the template errors. Returns `None` if the text would show nothing else.
    fn with_template_errors(&self, field: &Field, text: String) -> Option<String> {
        if self.template_errors.is_empty() {
            return Some(text);
        }
        let errors = escape_html_for(field, plain::template_errors(&self.template_errors));
        (!text.trim().is_empty()).then(|| format!("{text}\n\n{errors}"))
    }

    fn plain_text(&mut self, field: &Field, alerts: Alerts) -> String {
        let data = self.data_for(field, Escaped::Everything, alerts);
        self.with_full_count(plain::message(&data, &self.ranker, &self.template_errors))
    }

    fn minimal_message(&mut self, field: &Field) -> String {
        let data = self.data_for(field, Escaped::Everything, Alerts::Shown);
        let text = self.with_full_count(plain::minimal(&data, self.truncated_alerts()));
        let mentions = self.mentions.line();
        escape_html_for(
            field,
            if mentions.is_empty() { text } else { format!("{mentions} {text}") },
        )
    }

    /// Corrects the count in a title that is part of a body with fewer alerts.
    fn with_full_count(&self, text: String) -> String {
        let Some(excerpt) = &self.excerpt else { return text };
        text.replacen(&plain::status(&excerpt.view.data), &plain::status(self.data()), 1)
    }

    fn max_text_chars(&self) -> Option<usize> {
        match self.reduction() {
            Some(Reduction::Text(chars)) => Some(chars),
            _ => None,
        }
    }
}

fn cut(text: String, max_chars: Option<usize>) -> String {
    match max_chars {
        Some(max) if text.len() > max => truncate::chars(&text, max),
        _ => text,
    }
}

fn escape_html_for(field: &Field, text: String) -> String {
    if field.is_html { plain::escape_html(&text) } else { text }
}
