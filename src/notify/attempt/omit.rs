//! Omits the fields that a service names when it rejects a message.

use super::Attempt;
use crate::notify::warning::WarningKind;

/// What is lost with a field that a message can do without.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::notify) enum Part {
    /// Only looks. Omitted if an error has its name as a word, and in the last resort.
    Decoration,
    /// May decide who is notified, and how. Omitted only if an error quotes its name.
    Routing,
}

/// A field of the message that can be omitted.
#[derive(Debug)]
pub(super) struct Optional {
    name: String,
    part: Part,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Sent,
    Omitted,
    /// The name was in the error even without the field, so the field is not the cause.
    Restored,
}

impl Attempt {
    /// Returns true if the message should have the field that the service calls `name`. Call it
    /// only for a field that has a value.
    pub(in crate::notify) fn includes(&mut self, name: &str, part: Part) -> bool {
        if part == Part::Decoration && self.is_last_resort() {
            return false;
        }
        if let Some(known) = self.optional.iter().find(|known| known.name == name) {
            return known.state != State::Omitted;
        }
        self.optional.push(Optional { name: name.to_owned(), part, state: State::Sent });
        true
    }

    /// Returns the decoration `items`, or none of them if the field `name` is omitted.
    pub(in crate::notify) fn optional<'a, T>(&mut self, name: &str, items: &'a [T]) -> &'a [T] {
        if !items.is_empty() && self.includes(name, Part::Decoration) { items } else { &[] }
    }

    /// Omits the fields that `error` names from the next message. Returns false if there are none.
    /// Decoration goes first, in case the error quotes the whole request.
    pub(in crate::notify) fn omit_named(&mut self, error: &str) -> bool {
        let (lower, is_minimal) = (error.to_lowercase(), self.is_last_resort());
        let mut suspects = Vec::new();
        for field in self.optional.iter_mut().filter(|field| field.is_named_in(&lower)) {
            match field.state {
                State::Sent if is_minimal && field.part == Part::Decoration => {}
                State::Sent => suspects.push(field),
                State::Omitted | State::Restored => field.state = State::Restored,
            }
        }
        let Some(part) = suspects.iter().map(|field| field.part).min() else { return false };
        let mut names = Vec::new();
        for field in suspects.into_iter().filter(|field| field.part == part) {
            field.state = State::Omitted;
            names.push(field.name.clone());
        }
        let warning = format!("tried without {} after a rejection: {error}", names.join(", "));
        self.warn(WarningKind::Repaired, warning);
        true
    }
}

impl Optional {
    /// `error` is in lower case.
    fn is_named_in(&self, error: &str) -> bool {
        let name = self.name.to_lowercase();
        let stem = match self.part {
            Part::Decoration => name.strip_suffix('s').unwrap_or(&name),
            Part::Routing => name.as_str(),
        };
        let continues = |text: &str| text.starts_with(|c: char| c.is_alphanumeric() || c == '_');
        error.match_indices(stem).any(|(at, _)| {
            let (before, after) = (&error[..at], &error[at + stem.len()..]);
            match self.part {
                Part::Decoration => {
                    !before.ends_with(char::is_alphanumeric)
                        && !continues(after.strip_prefix('s').unwrap_or(after))
                }
                // `payload.group`, `"group"` or `'tags[0]'`, but not `"group is too large"`.
                Part::Routing => {
                    (before.ends_with('.') && !continues(after))
                        || (before.ends_with(['"', '\'', '`'])
                            && after.starts_with(['"', '\'', '`', '\\', '[', '.']))
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routing_fields_need_more_than_a_word() {
        for (name, error, as_decoration, as_routing) in [
            ("images", "image source must use https", true, false),
            ("images", "'images[0].src' is invalid", true, true),
            ("actions", "invalid_actions", true, false),
            ("group", "payload.group is too long", true, true),
            ("Reply-To", r#"bad header \"reply-to\""#, true, true),
            ("content", r#"{"message":"content is blocked"}"#, true, false),
            ("client", "'client_url' is invalid", false, false),
            ("class", "'subclass' and 'classic'", false, false),
        ] {
            let is_named = [Part::Decoration, Part::Routing].map(|part| {
                Optional { name: name.to_owned(), part, state: State::Sent }.is_named_in(error)
            });
            assert_eq!(is_named, [as_decoration, as_routing], "{name}: {error}");
        }
    }
}
