//! Finds matchers that are valid but do not mean what their author meant. The configuration, the
//! command line and the silence log all report them.

use std::collections::HashMap;
use std::fmt;

use super::encoding::{name_invisible, without_invisible};
use super::labels::is_legacy_label_name;
use super::matcher::MatchType;
use super::matcher_sets::SilenceMatcher;
use super::printable::truncate_for_display;

/// Straight, typographic and angle quotes.
const QUOTES: [char; 13] = ['"', '\'', '`', '´', '‘', '’', '‚', '“', '”', '„', '«', '»', '＂'];

/// A likely mistake. Displays as the problem followed by the fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MatcherMistake {
    pub kind: MistakeKind,
    problem: String,
    /// The matchers that were probably meant.
    fix: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MistakeKind {
    /// Quotes, invisible characters or punctuation became part of a name or value.
    Typo,
    /// A pattern has the wrong operator or syntax.
    Pattern,
    /// One label must equal two different values.
    Conflict,
}

impl fmt::Display for MatcherMistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (problem, fix) = (truncate_for_display(&self.problem), truncate_for_display(&self.fix));
        write!(f, "{problem}; write {fix}")
    }
}

impl MatcherMistake {
    /// Finds the mistakes in matchers that must all match.
    pub fn all(matchers: &[SilenceMatcher]) -> impl Iterator<Item = Self> {
        matchers.iter().filter_map(Self::of).chain(Self::conflict(matchers))
    }

    /// Finds the mistake in one matcher.
    #[must_use]
    pub fn of(matcher: &SilenceMatcher) -> Option<Self> {
        Self::typo(matcher).or_else(|| joined(matcher)).or_else(|| pattern(matcher))
    }

    /// Finds characters that were not meant to be part of the name or value.
    fn typo(matcher: &SilenceMatcher) -> Option<Self> {
        let SilenceMatcher { kind, name, value } = matcher;
        let problem =
            if let Some(found) = name.chars().chain(value.chars()).find_map(name_invisible) {
                format!("{matcher} contains {found}")
            } else if let Some(quote) = opening_quote(value).or_else(|| opening_quote(name)) {
                let code = u32::from(quote);
                format!(
                    "{matcher} compares the quotes too, because {quote} (U+{code:04X}) is text here"
                )
            } else if name.trim() != name.as_str() {
                format!("the label name in {matcher} starts or ends with a space")
            } else if !kind.is_regex() && value.starts_with('=') && !value.ends_with('=') {
                format!("{matcher} compares the second = too, because {kind}= is not an operator")
            } else {
                return None;
            };
        let meant =
            SilenceMatcher { kind: *kind, name: clean(name).into(), value: clean(value).into() };
        Some(Self { kind: MistakeKind::Typo, problem, fix: meant.to_string() })
    }

    /// Finds two `=` matchers that no label value satisfies together.
    #[must_use]
    pub fn conflict(matchers: &[SilenceMatcher]) -> Option<Self> {
        let mut seen = HashMap::new();
        let mut equalities = matchers.iter().filter(|matcher| matcher.kind == MatchType::Equal);
        let (first, second) = equalities.find_map(|matcher| {
            let first: &SilenceMatcher = seen.entry(&matcher.name).or_insert(matcher);
            (first.value != matcher.value).then_some((first, matcher))
        })?;
        let value = format!("{}|{}", escape(&first.value), escape(&second.value));
        Some(Self {
            kind: MistakeKind::Conflict,
            problem: format!("no alert matches both {first} and {second}"),
            fix: format!("{} to match either", as_regex(first, &value)),
        })
    }
}

fn opening_quote(text: &str) -> Option<char> {
    let mut characters = text.chars();
    let (first, last) = (characters.next()?, characters.next_back()?);
    let is_one_quotation = !characters.as_str().contains([first, last]);
    (QUOTES.contains(&first) && QUOTES.contains(&last) && is_one_quotation).then_some(first)
}

fn clean(text: &str) -> String {
    let visible = without_invisible(text);
    let text = visible.trim().trim_start_matches('=').trim_start();
    if opening_quote(text).is_some() { text.trim_matches(QUOTES) } else { text }.to_owned()
}

/// Finds `a=b,c=d` that was read as one matcher.
fn joined(matcher: &SilenceMatcher) -> Option<MatcherMistake> {
    let (value, rest) = matcher.value.split_once(',')?;
    let name = rest.split_once('=')?.0.trim().trim_end_matches('!');
    // A value such as `cn=a,ou=b` is a list in its own right.
    if value.contains('=') || !is_legacy_label_name(name) {
        return None;
    }
    let first = SilenceMatcher { value: value.into(), ..matcher.clone() };
    Some(MatcherMistake {
        kind: MistakeKind::Typo,
        problem: format!("{matcher} is one matcher with a comma in its value"),
        fix: format!("{first} and {} as separate matchers", rest.trim()),
    })
}

/// Finds a regex or wildcard after `=`, and a wildcard after `=~`.
fn pattern(matcher: &SilenceMatcher) -> Option<MatcherMistake> {
    let value = matcher.value.as_str();
    let mistake = |problem: String, regex: &str| {
        let fix = as_regex(matcher, regex).to_string();
        Some(MatcherMistake { kind: MistakeKind::Pattern, problem, fix })
    };

    if matcher.kind.is_regex() {
        let prefix = value.strip_suffix('*').filter(|prefix| prefix.len() > 2)?;
        if !prefix.chars().all(|character| character.is_alphanumeric() || "_-".contains(character))
        {
            return None;
        }
        let problem = format!("in {matcher}, * only repeats the character before it");
        return mistake(problem, &format!("{prefix}.*"));
    }

    let is_word = |part: &str| !part.is_empty() && part.trim() == part;
    let is_regex = (value.contains('|') && value.split('|').all(is_word))
        || value.contains(".*")
        || value.contains(".+")
        || (value.starts_with('^') && value.ends_with('$'));
    let regex = if is_regex {
        value.to_owned()
    } else if value.starts_with('*') || value.ends_with('*') {
        value.split('*').map(escape).collect::<Vec<_>>().join(".*")
    } else {
        return None;
    };
    mistake(format!("{matcher} compares the text literally, not as a pattern"), &regex)
}

fn as_regex(matcher: &SilenceMatcher, regex: &str) -> SilenceMatcher {
    let kind = if matcher.kind.is_positive() { MatchType::Regex } else { MatchType::NotRegex };
    SilenceMatcher { kind, name: matcher.name.clone(), value: regex.into() }
}

/// Escapes text for a regex. A hyphen is special only in a character class.
fn escape(text: &str) -> String {
    regex_syntax::escape(text).replace(r"\-", "-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MatcherMode;

    fn mistakes(texts: &[&str]) -> Vec<String> {
        let parse = |text: &&str| (&MatcherMode::Fallback.parse_one(text).unwrap().value).into();
        let matchers: Vec<SilenceMatcher> = texts.iter().map(parse).collect();
        MatcherMistake::all(&matchers).map(|mistake| mistake.to_string()).collect()
    }

    #[test]
    fn each_mistake_is_named_and_its_fix_has_none() {
        for (texts, problem, fix) in [
            (&["env=“prod”"][..], "“ (U+201C)", r#"env="prod""#),
            (&["env='prod'"], "' (U+0027)", r#"env="prod""#),
            (&["env=~‘a|b’"], "(U+2018)", r#"env=~"a|b""#),
            (&["env=prod\u{200b}"], "a zero-width space (U+200B)", r#"env="prod""#),
            (&["\u{feff}env=prod"], "a byte-order mark", r#"env="prod""#),
            (&["env=\"eu\u{a0}west\""], "a no-break space", r#"env="eu west""#),
            (&[r#""env "="prod""#], "ends with a space", r#"env="prod""#),
            (&["env==prod"], "== is not an operator", r#"env="prod""#),
            (&["env=a|b"], "literally", r#"env=~"a|b""#),
            (&["env!=prod.*"], "literally", r#"env!~"prod.*""#),
            (&["env=*"], "literally", r#"env=~".*""#),
            (&["host=*.eu-1"], "literally", r#"host=~".*\\.eu-1""#),
            (&["job=~node*"], "only repeats", r#"job=~"node.*""#),
            (&["env=a", "job=x", "env=b.c"], "no alert matches", r#"env=~"a|b\\.c""#),
        ] {
            let found = mistakes(texts);
            assert_eq!(found.len(), 1, "{texts:?}: {found:?}");
            assert!(found[0].contains(problem), "{found:?}");
            assert!(found[0].contains(&format!("; write {fix}")), "{found:?}");
            assert_eq!(mistakes(&[fix]), [""; 0]);
        }
        let found = mistakes(&["team=db,env!=prod"]);
        assert!(found[0].ends_with(r#"team="db" and env!=prod as separate matchers"#), "{found:?}");
    }

    #[test]
    fn unusual_values_are_not_mistakes() {
        let texts = [
            "a=障害",
            "b=it's",
            r#"c="cn=a,ou=b""#,
            r#"d="A | B""#,
            "e=~[a-z]*",
            "f=👩\u{200d}🚒",
            "g\u{a0}=\u{a0}\"x\"",
            r#"h="'a' or 'b'""#,
            "i=",
            "i!=x",
            "a=障害",
        ];
        assert_eq!(mistakes(&texts), [""; 0]);
    }
}
