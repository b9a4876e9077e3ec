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
    /// Replaces each `${NAME}` with its value, and each `$${NAME}` with `${NAME}`. Any other `$` is
    /// kept, so template variables and `${1}` survive. Fails with the names that are not set.
    pub(super) fn expand<'t>(
        &mut self,
        text: &'t str,
        lookup: Lookup<'_>,
    ) -> Result<String, Vec<&'t str>> {
        let mut pieces = text.split("${");
        let mut literal = pieces.next().unwrap_or_default();
        let (mut expanded, mut unset) = (String::new(), Vec::new());
        for piece in pieces {
            let variable = piece.split_once('}').filter(|(name, _)| is_name(name));
            expanded.push_str(literal);
            literal = match variable {
                // The escape's first `$` has just been copied.
                Some(_) if literal.ends_with('$') => {
                    expanded.push('{');
                    piece
                }
                Some((name, rest)) => {
                    match lookup(name) {
                        Some(value) => {
                            expanded.push_str(&value);
                            self.0.insert(name.to_owned(), Secret::new(&value));
                        }
                        None => unset.push(name),
                    }
                    rest
                }
                None => {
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

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| !first.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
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
        let values = [("A", "1"), ("EMPTY", ""), ("NESTED", "${A}$"), ("pass_2", "two\"words")];
        values.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
    }

    #[test]
    fn only_braced_names_are_expanded() {
        let expand = |text| Variables::default().expand(text, &lookup);
        for (text, expected) in [
            ("x${A}${A}y${EMPTY}", "x11y"),
            ("$${A} $${UNSET}", "${A} ${UNSET}"),
            ("${NESTED}${A}", "${A}$1"),
        ] {
            assert_eq!(expand(text).as_deref(), Ok(expected), "{text}");
        }
        for text in ["{{ $A := 1 }}", "$$A", "${1}", "$${1}", "${}", "${A", "${A:-x}", "é$"] {
            assert_eq!(expand(text).as_deref(), Ok(text));
        }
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
