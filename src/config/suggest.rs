//! "Did you mean" suggestions for misspelled keys.

/// Returns the candidate closest to `word`, ignoring case, if the edit distance is at most a third
/// of the word's length (1 to 4 edits).
pub(crate) fn nearest<'a>(
    word: &str,
    candidates: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let max_edits = (word.chars().count() / 3).clamp(1, 4);
    let distances = candidates.into_iter().map(|candidate| (distance(word, candidate), candidate));
    distances
        .filter(|(distance, _)| *distance <= max_edits)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, near)| near)
}

/// Compares at most 64 characters, which bounds the cost for a huge key.
fn distance(left: &str, right: &str) -> usize {
    let fold = |text: &str| text.chars().take(64).flat_map(char::to_lowercase).collect::<String>();
    strsim::osa_distance(&fold(left), &fold(right))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_the_closest_key() {
        let keys = ["timeout", "scheme", "path_prefix", "alert_relabel_configs", "relabel_configs"];
        assert_eq!(nearest("tmeout", keys), Some("timeout"));
        assert_eq!(nearest("Scheme", keys), Some("scheme"));
        assert_eq!(nearest("shceme", keys), Some("scheme"));
        assert_eq!(nearest("alert_relable_configs", keys), Some("alert_relabel_configs"));
        assert_eq!(nearest("bogus", keys), None);
        assert_eq!(nearest("", keys), None);
    }
}
