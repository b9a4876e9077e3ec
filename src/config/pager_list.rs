//! The value of `--delivery.pagers`.

use super::alertmanager::KINDS;
use super::suggest::nearest;
use crate::model::Regex;

/// Integration types, and regexes for `RECEIVER/INTEGRATION`.
#[derive(Debug, Clone)]
pub struct PagerList {
    /// Matches the `RECEIVER/INTEGRATION` of every item.
    pub regex: Regex,
}

impl std::str::FromStr for PagerList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let items = items(text).into_iter().map(|item| pattern(item.trim()));
        let patterns = items.collect::<Result<Vec<_>, _>>()?;
        let regex = Regex::matcher(&patterns.join("|")).map_err(|error| error.to_string())?;
        Ok(Self { regex })
    }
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
    if item.contains('/') {
        Regex::matcher(item).map_err(|error| error.to_string())?;
        return Ok(format!("(?:{item})"));
    }
    let kinds = || KINDS.iter().map(|kind| kind.name);
    if kinds().any(|kind| kind == item) {
        return Ok(format!("(?s:.*)/{item}"));
    }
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
