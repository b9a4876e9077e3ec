//! The value of `--delivery.pagers`.

use std::fmt;

use super::alertmanager::KINDS;
use super::suggest::nearest;
use crate::model::Regex;

/// The characters that mean something in a regex or in the list.
const SPECIAL: &str = r#"\.+*?()|[]{}^$,'" "#;

/// Integration types, and `RECEIVER/INTEGRATION` pairs, which match literally or as a regex.
#[derive(Debug, Clone)]
pub struct PagerList {
    /// Matches the `RECEIVER/INTEGRATION` of every item.
    pub regex: Regex,
    /// Each as written, and compiled.
    items: Vec<(String, Regex)>,
}

impl PagerList {
    /// Joins the lists of a repeated flag. `None` if there are none.
    pub(crate) fn join(lists: &[Self]) -> Result<Option<Self>, String> {
        let mut items = Vec::<(String, Regex)>::new();
        for item in lists.iter().flat_map(|list| &list.items) {
            if items.iter().all(|(text, _)| *text != item.0) {
                items.push(item.clone());
            }
        }
        (!lists.is_empty()).then(|| Self::of(items)).transpose()
    }

    fn of(items: Vec<(String, Regex)>) -> Result<Self, String> {
        let patterns = Vec::from_iter(items.iter().map(|(_, regex)| regex.source()));
        Ok(Self { regex: compile(&patterns.join("|"))?, items })
    }

    pub(crate) fn contains(&self, receiver: &str, kind: &str) -> bool {
        self.regex.is_match(&format!("{receiver}/{kind}"))
    }

    /// The items that match none of these pairs of a receiver and a type.
    pub(crate) fn unmatched(&self, pairs: &[(&str, &str)]) -> Vec<String> {
        let pairs =
            Vec::from_iter(pairs.iter().map(|(receiver, kind)| format!("{receiver}/{kind}")));
        let items =
            self.items.iter().filter(|(_, regex)| !pairs.iter().any(|it| regex.is_match(it)));
        items.map(|(text, _)| text.clone()).collect()
    }

    /// How to write this pair in a list.
    pub(crate) fn item_for(receiver: &str, kind: &str) -> String {
        let pair = format!("{receiver}/{kind}");
        let stays_whole = items(&format!("{pair},")) == [pair.trim(), ""];
        if stays_whole && pattern(&pair).is_ok() { pair } else { format!("({})", escape(&pair)) }
    }

    /// How to write this type in a list. A newer Alertmanager may have types that tocsin lacks.
    pub(crate) fn item_for_type(kind: &str) -> String {
        if is_type(kind) { kind.to_owned() } else { format!(".*/{}", escape(kind)) }
    }
}

impl std::str::FromStr for PagerList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut compiled = Vec::new();
        for item in items(text).into_iter().map(str::trim) {
            compiled.push((item.to_owned(), compile(&pattern(item)?)?));
        }
        Self::of(compiled)
    }
}

impl fmt::Display for PagerList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.items.iter().map(|(text, _)| text.as_str())).join(","))
    }
}

fn compile(pattern: &str) -> Result<Regex, String> {
    Regex::matcher(pattern).map_err(|error| error.to_string())
}

fn is_type(name: &str) -> bool {
    KINDS.iter().any(|kind| kind.name == name)
}

fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if SPECIAL.contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// Splits at the commas that are not part of a regex, as that in `a{1,2}` is.
fn items(text: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let mut is_escaped = false;
    let is_separator = |character: char| {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            ',' => return depth == 0,
            _ => {}
        }
        false
    };
    text.split(is_separator).collect()
}

fn pattern(item: &str) -> Result<String, String> {
    let is_quote = |character: char| matches!(character, '\'' | '"');
    if item.starts_with(is_quote) || item.ends_with(is_quote) {
        return Err(format!("the quotes in {item} are part of the value; remove them"));
    }

    if let Some((_, kind)) = item.rsplit_once('/') {
        return match Regex::matcher(item) {
            Ok(regex) if regex.is_match(item) => Ok(format!("(?:{item})")),
            Ok(_) => Ok(format!("(?:{item})|{}", escape(item))),
            Err(_) if is_type(kind) => Ok(escape(item)),
            Err(error) => Err(error.to_string()),
        };
    }
    if is_type(item) {
        return Ok(format!("(?s:.*)/{item}"));
    }

    let kinds = || KINDS.iter().map(|kind| kind.name);
    let help = match nearest(item.trim_end_matches("_configs"), kinds()) {
        Some(kind) => format!("did you mean {kind}?"),
        None if item.is_empty() => "write a type such as pagerduty".to_owned(),
        None => format!(
            "write one of {}, or {item}/.* for a receiver of that name",
            Vec::from_iter(kinds()).join(", ")
        ),
    };
    Err(format!("{item:?} is not an integration type; {help}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_is_a_type_or_a_regex_with_a_slash() {
        let list: PagerList = "pagerduty, db[0-9]{1,2}/.*,ops/slack".parse().unwrap();
        let pairs = ["a/b/pagerduty", "db12/email", "ops/slack", "db/email", "dev/slack"];
        assert_eq!(pairs.map(|pair| list.regex.is_match(pair)), [true, true, true, false, false]);
    }

    #[test]
    fn a_suggested_pair_matches_its_receiver_in_a_list() {
        for name in ["Phones (EU)", "C++", "a, b", "1) db (", " x", "'q'", "ns/db/$page", r"a\b"] {
            let item = PagerList::item_for(name, "webhook");
            let list: PagerList = format!("{item},slack").parse().unwrap();
            assert!(list.contains(name, "webhook") && !list.contains("other", "webhook"), "{item}");
            assert_eq!(list.unmatched(&[(name, "webhook")]), ["slack"]);
        }
    }

    #[test]
    fn each_mistake_says_what_to_write() {
        for (text, help) in [
            ("pagerdutty", "did you mean pagerduty?"),
            ("PagerDuty", "did you mean pagerduty?"),
            ("slack_configs", "did you mean slack?"),
            ("oncall", "oncall/.* for a receiver"),
            ("pagerduty,", "write a type"),
            ("'.*/pagerduty'", "the quotes"),
            ("(a/b", "error parsing regexp"),
        ] {
            let error = text.parse::<PagerList>().unwrap_err();
            assert!(error.contains(help), "{text}: {error}");
        }
    }
}
