//! Labels, matchers and annotations on the command line.

use std::ffi::OsString;

use anyhow::bail;

use crate::model::{ApiLabelSet, MatchType, Matcher, MatcherMode};

/// Parses `name=value` arguments. `what` names them in the error.
pub(in crate::cli) fn pairs(
    texts: &[String],
    what: &str,
    mode: MatcherMode,
) -> anyhow::Result<ApiLabelSet> {
    let parsed = texts.iter().map(|text| mode.parse_one(text).map(|parsed| parsed.value));
    equalities(&parsed.collect::<Result<Vec<_>, _>>()?, what)
}

/// Parses `--annotation` values. One that amtool would reject is split at its first `=`, and the
/// rest is kept as it is: scripts pass error messages, which can contain anything.
pub(in crate::cli) fn annotations(
    arguments: &[OsString],
    mode: MatcherMode,
) -> anyhow::Result<ApiLabelSet> {
    let parse = |text: String| pairs(&[text], "annotations", mode);
    let mut annotations = ApiLabelSet::new();
    for argument in arguments {
        let text = argument.to_string_lossy();
        match parse(text.to_string()) {
            Ok(pair) => annotations.extend(pair),
            Err(error) => {
                let Some((name, value)) = text.split_once('=') else { return Err(error) };
                let Ok(named) = parse(format!("{name}=\"\"")) else { return Err(error) };
                annotations.extend(named.into_keys().map(|name| (name, value.to_owned())));
            }
        }
    }
    Ok(annotations)
}

/// Converts `=` matchers to names and values. `what` names them in the error.
pub(in crate::cli) fn equalities(matchers: &[Matcher], what: &str) -> anyhow::Result<ApiLabelSet> {
    let mut pairs = ApiLabelSet::new();
    for matcher in matchers {
        if matcher.kind() != MatchType::Equal {
            bail!("{what} must be specified as key=value pairs");
        }
        pairs.insert(matcher.name().to_owned(), matcher.value().to_owned());
    }
    Ok(pairs)
}
