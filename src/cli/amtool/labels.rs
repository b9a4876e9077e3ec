//! Labels, matchers and annotations on the command line.

use anyhow::bail;

use crate::client::ApiLabelSet;
use crate::model::{MatchType, Matcher, MatcherMode};

/// Parses `name=value` arguments. `what` names them in the error.
pub(in crate::cli) fn pairs(
    texts: &[String],
    what: &str,
    mode: MatcherMode,
) -> anyhow::Result<ApiLabelSet> {
    let parsed = texts.iter().map(|text| mode.parse_one(text).map(|parsed| parsed.value));
    equalities(&parsed.collect::<Result<Vec<_>, _>>()?, what)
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
