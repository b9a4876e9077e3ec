//! Matchers in a config file: `matchers` lists and the deprecated `match` and `match_re` maps.

use std::collections::BTreeMap;

use crate::config::warning::WarningCode;
use crate::config::yaml::{Decode, Fields, Value};
use crate::model::{
    MatchType, Matcher, MatcherMistake, MatcherMode, MatcherNotice, Matchers, MistakeKind, Regex,
    SilenceMatcher, is_legacy_label_name,
};

/// The matchers from all three keys. Each key's own value is kept for printing the config.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ConfiguredMatchers {
    /// From `match`, `source_match` or `target_match`.
    pub(super) equal: BTreeMap<String, String>,
    /// From `match_re` or its source and target variants, without anchors.
    pub(super) regex: BTreeMap<String, String>,
    /// From `matchers` or its source and target variants, sorted.
    pub(super) list: Vec<String>,
    /// The matchers from all three keys, sorted.
    pub(super) all: Matchers,
}

impl ConfiguredMatchers {
    /// Decodes the three keys named by `equal`, `regex` and `list`.
    pub(super) fn decode(
        fields: &mut Fields<'_>,
        [equal, regex, list]: [&'static str; 3],
        mode: MatcherMode,
    ) -> Self {
        let mut matchers = Self::default();
        let mut all = Vec::new();
        for (name, value) in fields.entries(equal) {
            check_name(name, &value);
            let text = String::decode(&value);
            let matcher = text.as_ref().map(|text| Matcher::new(MatchType::Equal, name, text));
            if let (Some(text), Some(Ok(matcher))) = (text, matcher) {
                report(&value, MatcherMistake::of(&(&matcher).into()));
                matchers.equal.insert(name.to_owned(), text);
                all.push(matcher);
            }
        }

        for (name, value) in fields.entries(regex) {
            check_name(name, &value);
            if let Some((text, matcher)) = decode_regex(name, &value) {
                let written = SilenceMatcher { value: text.as_str().into(), ..(&matcher).into() };
                report(&value, MatcherMistake::of(&written));
                matchers.regex.insert(name.to_owned(), text);
                all.push(matcher);
            }
        }

        let listed = decode_matchers(fields, list, mode);
        matchers.list = listed.iter().map(ToString::to_string).collect();
        all.extend(listed);

        matchers.all = Matchers::from(all);
        matchers.all.sort();
        let all: Vec<SilenceMatcher> = matchers.all.iter().map(Into::into).collect();
        report(fields.value(), MatcherMistake::conflict(&all));
        matchers
    }
}

/// Decodes a list like `matchers`, and sorts it.
pub(in crate::config) fn decode_matchers(
    fields: &mut Fields<'_>,
    key: &'static str,
    mode: MatcherMode,
) -> Matchers {
    let items = fields.items(key);
    let mut matchers: Vec<Matcher> =
        items.iter().filter_map(|item| decode_list(item, mode)).flatten().collect();
    matchers.sort();
    Matchers::from(matchers)
}

fn report(value: &Value<'_>, mistake: Option<MatcherMistake>) {
    let Some(mistake) = mistake else { return };
    let code = match mistake.kind {
        MistakeKind::Typo => WarningCode::MatcherTypo,
        MistakeKind::Pattern => WarningCode::MatcherPattern,
        MistakeKind::Conflict => WarningCode::ConflictingMatchers,
    };
    value.warn(code, mistake);
}

fn check_name(name: &str, value: &Value<'_>) {
    if !is_legacy_label_name(name) {
        value.key_error(format!("invalid label name {name:?}"));
    }
}

/// Decodes a `match_re` value.
fn decode_regex(name: &str, value: &Value<'_>) -> Option<(String, Matcher)> {
    if value.is_null() {
        value.error(format!("invalid regexp value for {name:?}"));
        return None;
    }
    let text = String::decode(value)?;
    compile_regex(name, &text, value).map(|matcher| (text, matcher))
}

/// Compiles the `text` of a `match_re` value. As in Alertmanager, the matcher includes the anchors,
/// which are visible in route keys.
pub(super) fn compile_regex(name: &str, text: &str, value: &Value<'_>) -> Option<Matcher> {
    let compiled = match value.budget() {
        Some(mut budget) => Regex::untrusted_matcher(text, &mut budget),
        None => Regex::matcher(text),
    };
    if let Err(error) = compiled {
        value.error(error.to_string());
        return None;
    }
    let matcher = Matcher::new(MatchType::Regex, name, &format!("^(?:{text})$"));
    matcher.map_err(|error| value.error(error.to_string())).ok()
}

/// Decodes an element of `matchers`, which may contain several matchers.
fn decode_list(item: &Value<'_>, mode: MatcherMode) -> Option<Matchers> {
    let text = String::decode(item)?;
    let parsed = match item.budget() {
        Some(mut budget) => mode.parse_list_within(&text, &mut budget),
        None => mode.parse_list(&text),
    };
    let parsed = parsed.map_err(|error| item.error(error.to_string())).ok()?;

    let mistakes: Vec<_> =
        parsed.value.iter().filter_map(|matcher| MatcherMistake::of(&matcher.into())).collect();
    let ambiguity = match parsed.notice {
        // The suggestion would preserve the mistake.
        _ if !mistakes.is_empty() => None,
        Some(MatcherNotice::Incompatible { error, suggestion }) => Some(format!(
            "{text:?} is invalid in the UTF-8 matcher syntax ({error}); write {suggestion:?} instead"
        )),
        Some(MatcherNotice::Disagreement) if !parsed.value.is_empty() => Some(format!(
            "{text:?} has a different meaning in the UTF-8 matcher syntax; using the classic \
             syntax, so write {}",
            parsed.value
        )),
        _ => None,
    };

    ambiguity.into_iter().for_each(|message| item.warn(WarningCode::AmbiguousMatcher, message));
    mistakes.into_iter().for_each(|mistake| report(item, Some(mistake)));
    Some(parsed.value)
}
