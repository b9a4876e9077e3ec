//! The body of a preset: a JSON value whose strings are templates, each rendered by its role.

use serde_json::Value;

use super::preset::{Preset, Role, by_urgency};
use crate::notify::attempt::{Attempt, Part};
use crate::notify::field::Field;
use crate::notify::limit::Limit;
use crate::notify::markup::Escaped;
use crate::notify::notifier::Build;
use crate::notify::sms;
use crate::template::UiLinks;

/// A longer acknowledgement link would crowd the alerts out of a message.
const MAX_LINK_BYTES: usize = 800;

#[derive(Debug)]
pub(super) struct Payload {
    /// The preset's body with the configured `payload` merged in.
    configured: Templates,
    /// The preset's body with only the configured fields that say where it goes.
    last_resort: Templates,
}

impl Payload {
    /// `key` is the config key that `given` comes from.
    pub(super) fn new(preset: &dyn Preset, key: &str, given: Value, build: &mut Build<'_>) -> Self {
        let names = preset.required().iter().chain(preset.routing(&given));
        let kept = names.filter_map(|name| Some((*name, given.get(*name)?.clone()))).collect();
        // Config checks should report each field once, so only the configured ones are registered.
        let registered = build.fields.len();
        let last_resort = Templates::new(preset, key, kept, build);
        build.fields.truncate(registered);
        Self { configured: Templates::new(preset, key, given, build), last_resort }
    }

    pub(super) fn render(&self, attempt: &mut Attempt) -> Value {
        let templates = if attempt.is_last_resort() { &self.last_resort } else { &self.configured };
        let mut body = templates.body.clone();
        for slot in &templates.slots {
            match (slot.render(attempt), body.pointer_mut(&slot.pointer)) {
                (Some(value), Some(place)) => *place = value,
                _ => remove(&mut body, &slot.pointer),
            }
        }
        for (name, part) in &templates.optional {
            if let Value::Object(fields) = &mut body
                && fields.contains_key(name)
                && !attempt.includes(name, *part)
            {
                fields.remove(name);
            }
        }
        body
    }
}

#[derive(Debug)]
struct Templates {
    body: Value,
    /// The strings in `body`. Messages come last, because they report the others' template errors.
    slots: Vec<Slot>,
    /// The configured top-level fields that the message can do without.
    optional: Vec<(String, Part)>,
}

impl Templates {
    fn new(preset: &dyn Preset, key: &str, given: Value, build: &mut Build<'_>) -> Self {
        let optional = optional_fields(preset, &given);
        let (default, roles, mut body) = (preset.body(), preset.roles(), preset.merge(given));

        // A literal number is checked like a rendered one.
        for (pointer, _) in roles.iter().filter(|(_, role)| matches!(role, Role::Integer(_))) {
            if let Some(value) = body.pointer_mut(pointer).filter(|value| value.is_number()) {
                *value = value.to_string().into();
            }
        }

        let has_links = build.context.templates.ui_links() == UiLinks::Included;
        for (pointer, role) in &roles {
            let is_default = default.pointer(pointer) == body.pointer(pointer);
            if !has_links && is_default && matches!(role, Role::Link) {
                remove(&mut body, pointer);
            }
        }

        let mut slots = Vec::new();
        visit_strings(&body, key, "", &mut |key, pointer, source| {
            let mut role =
                roles.iter().find(|(known, _)| *known == pointer).map(|(_, role)| role.clone());
            let is_default = default.pointer(pointer).and_then(Value::as_str) == Some(source);
            if is_default && let Some(Role::Message(limit, _)) = &mut role {
                *limit = limit.for_default();
            }

            let mut link = None;
            if has_links
                && is_default
                && matches!(role, Some(Role::Message(..)))
                && let Some(source) = preset.message_link()
            {
                link =
                    Some(Field::text(&build.context.templates, key, &by_urgency(source, "", "")));
            }

            let field = parse(build, key, source, role.as_ref(), is_default);
            slots.push(Slot { pointer: pointer.to_owned(), field, role, link });
        });

        slots.sort_by_key(|slot| matches!(slot.role, Some(Role::Message(..))));
        Self { body, slots, optional }
    }
}

/// Parses a string of the body. `is_default` tells the preset's own from a configured one.
fn parse(
    build: &mut Build<'_>,
    key: &str,
    source: &str,
    role: Option<&Role>,
    is_default: bool,
) -> Field {
    let mut templates = &build.context.templates;
    let mut escaped = Escaped::Nothing;
    if is_default {
        templates = templates.backup_defaults(source).unwrap_or(templates);
        escaped = Escaped::Everything;
    }
    let field = match role {
        Some(Role::Html) => Field::html(templates, key, source),
        Some(Role::Title(_, markup) | Role::Message(_, markup)) => {
            Field::text(templates, key, source).with_markup(*markup, escaped)
        }
        _ => Field::text(templates, key, source),
    };
    build.keep(field)
}

/// The top-level fields of `given` that are not required and hold no title or message.
fn optional_fields(preset: &dyn Preset, given: &Value) -> Vec<(String, Part)> {
    let (roles, routing) = (preset.roles(), preset.routing(given));
    let texts =
        roles.iter().filter(|(_, role)| matches!(role, Role::Title(..) | Role::Message(..)));
    let mut needed: Vec<_> = texts.filter_map(|(pointer, _)| pointer.split('/').nth(1)).collect();
    needed.extend(preset.required());
    let names = given.as_object().into_iter().flat_map(|fields| fields.keys());
    let part = |name: &str| if routing.contains(&name) { Part::Routing } else { Part::Decoration };
    names
        .filter(|name| !needed.contains(&name.as_str()))
        .map(|name| (name.clone(), part(name)))
        .collect()
}

#[derive(Debug)]
struct Slot {
    pointer: String,
    field: Field,
    role: Option<Role>,
    /// Follows a message. It is rendered on its own, because escaped labels would select no alert.
    link: Option<Field>,
}

impl Slot {
    /// Returns `None` to omit the field.
    fn render(&self, attempt: &mut Attempt) -> Option<Value> {
        let field = &self.field;
        let text = match &self.role {
            Some(Role::Title(limit, _)) => attempt.render_title_within(field, *limit),
            Some(Role::Message(limit, _)) if field.is_empty() => {
                attempt.render_optional_body(field, *limit)
            }
            Some(Role::Message(limit, _)) => self.render_message(attempt, *limit),
            Some(Role::Html | Role::Link) if attempt.is_last_resort() => return None,
            Some(Role::Html) => attempt.render_optional_body(field, Limit::None),
            Some(Role::Link) => attempt.render_optional(field),
            Some(Role::Integer(valid)) => {
                let text = attempt.render(field);
                let number = text.trim().parse().ok().filter(|number| valid.contains(number));
                if number.is_none() && !text.trim().is_empty() {
                    attempt.replaced(field, &text, "");
                }
                return number.map(|number: i64| number.into());
            }
            None => attempt.try_render_content(field).unwrap_or_else(|| attempt.plain_message()),
        };
        Some(text.into())
    }

    fn render_message(&self, attempt: &mut Attempt, limit: Limit) -> String {
        let link = self.link.as_ref().filter(|_| !attempt.is_last_resort());
        let link = link.map(|link| attempt.render(link)).unwrap_or_default();
        let text = attempt.render_body(&self.field, limit);
        let max_link =
            if limit == Limit::ShortSms { sms::capacity(&text) / 2 } else { MAX_LINK_BYTES };
        if link.is_empty() || link.len() > max_link {
            return text;
        }
        let text = format!("{}\n\n{link}", text.trim_end());
        attempt.limit_text(&text, limit);
        text
    }
}

/// Calls `visit` with the config key, the JSON pointer and the text of each string in `value`.
fn visit_strings(value: &Value, key: &str, pointer: &str, visit: &mut dyn FnMut(&str, &str, &str)) {
    match value {
        Value::String(text) => visit(key, pointer, text),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                visit_strings(
                    item,
                    &format!("{key}[{index}]"),
                    &format!("{pointer}/{index}"),
                    visit,
                );
            }
        }
        Value::Object(fields) => {
            for (name, value) in fields {
                let token = name.replace('~', "~0").replace('/', "~1");
                visit_strings(
                    value,
                    &format!("{key}.{name}"),
                    &format!("{pointer}/{token}"),
                    visit,
                );
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn remove(body: &mut Value, pointer: &str) {
    if let Some((parent, name)) = pointer.rsplit_once('/')
        && let Some(Value::Object(fields)) = body.pointer_mut(parent)
    {
        fields.remove(name);
    }
}
