//! Finds the silences that were probably meant for an alert, but do not apply.

use std::sync::Arc;
use std::time::Duration;

use crate::model::{LabelSet, MatchType, Matcher, Silence, SilenceMatcher, Timestamp};

/// How long before a firing the end of a matching silence is worth a mention.
const EXPIRY_LOOKBACK: Duration = Duration::from_hours(2);
/// The same for its start after the firing, as with a wrong time zone.
const START_LOOKAHEAD: Duration = Duration::from_hours(14);
const MAX_NEAR_MISSES: usize = 3;
/// Limits the cost of comparing long values.
const MAX_COMPARED_CHARS: usize = 64;

#[derive(Debug)]
pub(crate) struct NearMiss {
    pub(crate) silence: Arc<Silence>,
    /// The one matcher that fails. `None` if the silence matches, but at another time.
    pub(crate) matcher: Option<SilenceMatcher>,
    /// True if it may be about another alert: the matcher's value does not resemble the label's.
    is_distant: bool,
}

/// Adds the near misses among `silences` for a firing between two times, and keeps the closest.
pub(super) fn add<'a>(
    found: &mut Vec<NearMiss>,
    silences: impl Iterator<Item = &'a Arc<Silence>>,
    labels: &LabelSet,
    (began, end): (Timestamp, Timestamp),
) {
    let candidates = silences.filter(|silence| {
        !silence.is_acknowledgement()
            && silence.starts_at < silence.ends_at
            && silence.starts_at.min(silence.updated_at) <= end
            && silence.starts_at <= end + START_LOOKAHEAD
            && silence.ends_at + EXPIRY_LOOKBACK > began
    });

    for silence in candidates {
        let miss = match failing_matcher(silence, labels) {
            Some(None) if silence.ends_at <= began || silence.starts_at > end => {
                Some((None, false))
            }
            Some(Some((matcher, is_distant)))
                if silence.ends_at > began && silence.starts_at <= end =>
            {
                Some((Some(matcher), is_distant))
            }
            _ => None,
        };

        let is_new = found.iter().all(|known| known.silence.id != silence.id);
        if let Some((matcher, is_distant)) = miss.filter(|_| is_new) {
            found.push(NearMiss { silence: Arc::clone(silence), matcher, is_distant });
            found.sort_by_key(|miss| (miss.is_distant, std::cmp::Reverse(miss.silence.starts_at)));
            found.truncate(MAX_NEAR_MISSES);
        }
    }
}

/// Returns true if the silence matches the alert.
pub(super) fn matches(silence: &Silence, labels: &LabelSet) -> bool {
    matches!(failing_matcher(silence, labels), Some(None))
}

/// Returns `Some(None)` if the silence matches. Otherwise returns its one failing matcher and
/// [`NearMiss::is_distant`], or `None` if it is about something else.
fn failing_matcher(silence: &Silence, labels: &LabelSet) -> Option<Option<(SilenceMatcher, bool)>> {
    let value = |name: &str| labels.get(name).unwrap_or_default();
    let fails = |matcher: &&SilenceMatcher| {
        matcher.kind == MatchType::Equal && matcher.value != value(&matcher.name)
    };
    // Most silences are ruled out without compiling their regexes.
    if silence.matcher_sets.iter().all(|set| set.iter().filter(fails).count() > 1) {
        return None;
    }
    let sets = silence.matcher_sets.compiled().sets.iter().flatten().filter(|set| !set.is_empty());
    let results = sets.filter_map(|set| {
        let mut failing = set.iter().filter(|matcher| !matcher.matches(labels));
        let Some(matcher) = failing.next() else { return Some(None) };
        let is_distant = !resembles(matcher, value(matcher.name()));
        let names_alert = matcher.name() != "alertname"
            && set.iter().any(|other| other.name() == "alertname" && other.kind().is_positive());
        (failing.next().is_none() && (!is_distant || names_alert))
            .then(|| Some((matcher.into(), is_distant)))
    });
    results.min_by_key(|result| result.as_ref().map(|(_, is_distant)| *is_distant))
}

fn resembles(matcher: &Matcher, value: &str) -> bool {
    matcher.kind().is_positive() && is_similar(matcher.value(), value)
}

/// Returns true if one string looks like a slip for the other: it differs in case, lacks an end such
/// as a port, or has a typo in its letters. Another number names another thing.
pub(super) fn is_similar(one: &str, other: &str) -> bool {
    let fold = |text: &str| -> String {
        text.chars().take(MAX_COMPARED_CHARS).flat_map(char::to_lowercase).collect()
    };
    let (mut short, mut long) = (fold(one), fold(other));
    if short.len() > long.len() {
        std::mem::swap(&mut short, &mut long);
    }
    let is_digit = |letter: char| letter.is_ascii_digit();
    let digits = |text: &str| text.replace(|letter| !is_digit(letter), "");
    let is_part = long.split_once(&short).is_some_and(|(_, rest)| !rest.starts_with(is_digit));
    let is_typo = || {
        digits(&short) == digits(&long)
            && strsim::osa_distance(&short, &long) <= (short.chars().count() / 5).min(2)
    };
    (is_part && short.len() >= 3) || is_typo()
}
