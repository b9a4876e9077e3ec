//! `--config.expand-env`: replaces `${NAME}` in a string, and keeps the values out of messages.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::secret::Secret;

/// Looks up an environment variable.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A shorter value is redacted only as a whole word, or a value such as `1` would garble a message.
const MIN_EMBEDDED_BYTES: usize = 8;
/// A message that shares this many characters with a value counts as quoting it.
const MIN_QUOTED_CHARS: usize = 4;

/// The process's environment, if `--config.expand-env` is set.
pub(super) fn from_process(expand_env: bool) -> Option<Lookup<'static>> {
    let lookup: Lookup<'static> = &|name| std::env::var(name).ok();
    expand_env.then_some(lookup)
}

/// The variables that a file has used, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Variables(BTreeMap<String, Secret>);

impl Variables {
    pub(super) fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Replaces each `${NAME}` or `${NAME:-default}` with its value, and each `$${NAME}` with
    /// `${NAME}`. Any other `$` is kept, so template variables and `${1}` survive. Fails with the
    /// names that are not set.
    pub(super) fn expand<'t>(
        &mut self,
        text: &'t str,
        lookup: Lookup<'_>,
    ) -> Result<String, Vec<&'t str>> {
        let mut pieces = text.split("${");
        let mut literal = pieces.next().unwrap_or_default();
        let (mut expanded, mut unset) = (String::new(), Vec::new());

        for piece in pieces {
            expanded.push_str(literal);
            literal = match Form::of(piece) {
                // The escape's first `$` has just been copied.
                Form::Variable { .. } | Form::Unsupported if literal.ends_with('$') => {
                    expanded.push('{');
                    piece
                }
                Form::Variable { name, default, rest } => {
                    let value = lookup(name);
                    // A Kubernetes Secret that was made with `echo` ends in a line break.
                    let value = value.as_deref().map(|value| value.trim_end_matches(['\r', '\n']));
                    match (value, default) {
                        (None | Some(""), Some(default)) => expanded.push_str(default),
                        (Some(value), _) => {
                            expanded.push_str(value);
                            self.0.insert(name.to_owned(), Secret::new(value));
                        }
                        (None, None) => unset.push(name),
                    }
                    rest
                }
                Form::Unsupported | Form::Text => {
                    expanded.push_str("${");
                    piece
                }
            };
        }

        if unset.is_empty() { Ok(expanded + literal) } else { Err(unset) }
    }

    /// Replaces each value in `message` with its `${NAME}`, also where it is quoted with escapes.
    #[must_use]
    pub fn redact(&self, message: &str) -> String {
        let mut variables: Vec<_> = self.0.iter().filter(|(_, value)| !value.is_empty()).collect();
        // One value may contain another.
        variables.sort_by_key(|(_, value)| Reverse(value.expose().len()));
        variables.into_iter().fold(message.to_owned(), |message, (name, value)| {
            let (name, quoted) = (format!("${{{name}}}"), format!("{:?}", value.expose()));
            let message = replace(&message, &quoted[1..quoted.len() - 1], &name);
            replace(&message, value.expose(), &name)
        })
    }
}

/// What follows a `${`, up to the next one.
enum Form<'t> {
    Variable {
        name: &'t str,
        default: Option<&'t str>,
        rest: &'t str,
    },
    /// Another of the shell's operators, or a default with a variable in it.
    Unsupported,
    Text,
}

impl<'t> Form<'t> {
    fn of(piece: &'t str) -> Self {
        let after = piece.trim_start_matches(|it: char| it.is_ascii_alphanumeric() || it == '_');
        let name = &piece[..piece.len() - after.len()];
        if !name.starts_with(|first: char| !first.is_ascii_digit()) {
            return Self::Text;
        }
        match after.split_once('}') {
            Some((operator, rest)) if operator.is_empty() || operator.starts_with(":-") => {
                Self::Variable { name, default: operator.get(2..), rest }
            }
            _ if after.starts_with([':', '-', '?', '=', '+']) => Self::Unsupported,
            _ => Self::Text,
        }
    }
}

/// Returns true if `text` has an unescaped form such as `${NAME:?}`.
pub(super) fn has_unsupported_form(text: &str) -> bool {
    let mut pairs = text.split("${").zip(text.split("${").skip(1));
    pairs.any(|(before, piece)| {
        !before.ends_with('$') && matches!(Form::of(piece), Form::Unsupported)
    })
}

fn replace(message: &str, value: &str, name: &str) -> String {
    let mut replaced = String::new();
    let mut copied = 0;
    for (start, _) in message.match_indices(value) {
        let end = start + value.len();
        let is_word = !message[..start].ends_with(char::is_alphanumeric)
            && !message[end..].starts_with(char::is_alphanumeric);
        if is_word || value.len() >= MIN_EMBEDDED_BYTES {
            replaced.extend([&message[copied..start], name]);
            copied = end;
        }
    }
    replaced + &message[copied..]
}

/// Returns true if `message` has a part of `value` in any case. A parser's error may quote one.
pub(super) fn quotes_part(message: &str, value: &str) -> bool {
    let message = message.to_lowercase();
    let value: Vec<char> = value.to_lowercase().chars().collect();
    value.windows(MIN_QUOTED_CHARS).any(|part| message.contains(&String::from_iter(part)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup(name: &str) -> Option<String> {
        let values = [
            ("A", "1"),
            ("LINE", " x\r\n"),
            ("EMPTY", ""),
            ("NESTED", "${A}$"),
            ("pass_2", "two\"words"),
        ];
        values.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
    }

    #[test]
    fn only_braced_names_are_expanded() {
        let expand = |text| Variables::default().expand(text, &lookup);
        for (text, expected) in [
            ("x${A}${A}y${EMPTY}", "x11y"),
            ("$${A} $${UNSET}", "${A} ${UNSET}"),
            ("${NESTED}${A}", "${A}$1"),
            ("${A:-x} ${EMPTY:-y} ${UNSET:-http://z}${UNSET:-}", "1 y http://z"),
            ("$${A:-x} $${A:?}", "${A:-x} ${A:?}"),
            ("${LINE}!", " x!"),
        ] {
            assert_eq!(expand(text).as_deref(), Ok(expected), "{text}");
        }
        for text in ["{{ $A := 1 }}", "$$A", "${1}", "$${1}", "${}", "${A", "é$"] {
            assert_eq!(expand(text).as_deref(), Ok(text));
            assert!(!has_unsupported_form(text), "{text}");
        }
        assert!(["${A-x}", "a${A:?}", "${B:-${A}}"].into_iter().all(has_unsupported_form));
        assert_eq!(expand("${B}${A}${C}"), Err(vec!["B", "C"]));
    }

    #[test]
    fn used_values_are_redacted() {
        let mut variables = Variables::default();
        variables.expand("${A}${EMPTY}${pass_2}", &lookup).unwrap();
        let redacted = variables.redact(r#"1 of 15: xtwo"words, "two\"words""#);
        assert_eq!(redacted, r#"${A} of 15: x${pass_2}, "${pass_2}""#);
    }
}
