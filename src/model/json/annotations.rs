//! Shortens oversized annotations, because rejecting their alert would lose a page.

use std::borrow::Cow;

use super::posted::MAX_FIELD_BYTES;

/// The packed form adds up to this much for the lengths of a name and its value.
const OVERHEAD_BYTES: usize = 8;
/// With hundreds of annotations, equal shares would leave none of them readable.
const MIN_SHARE_BYTES: usize = 256;

type Annotation<'a> = (Cow<'a, str>, Cow<'a, str>);

/// Keeps the short annotations whole, and divides the rest of the limit among the long ones. If
/// there are too many for that, the longest are dropped.
pub(super) fn truncate_annotations(annotations: &mut Vec<Annotation<'_>>) {
    if annotations.iter().map(size).sum::<usize>() <= MAX_FIELD_BYTES {
        return;
    }

    annotations.sort_by_key(size);
    let count = annotations.len();
    let mut budget = MAX_FIELD_BYTES;
    for (index, mut annotation) in std::mem::take(annotations).into_iter().enumerate() {
        let share = (budget / (count - index)).max(MIN_SHARE_BYTES).min(budget);
        if size(&annotation) > share {
            let (name, value) = &mut annotation;
            let max_bytes = share.saturating_sub(name.len() + OVERHEAD_BYTES);
            let Some(shortened) = cut_middle(value, max_bytes) else { continue };
            *value = shortened.into();
        }

        budget -= size(&annotation);
        annotations.push(annotation);
    }
}

fn size((name, value): &Annotation<'_>) -> usize {
    name.len() + value.len() + OVERHEAD_BYTES
}

/// Keeps both ends of a text that exceeds `max_bytes`, because a log ends with its error. Returns
/// `None` if not even the mark fits.
fn cut_middle(text: &str, max_bytes: usize) -> Option<String> {
    let mark = |bytes: usize| format!("… (cut by tocsin: {bytes} bytes) …");
    let half = max_bytes.checked_sub(mark(text.len()).len())? / 2;

    let start = text.floor_char_boundary(half);
    let end = text.ceil_char_boundary(text.len() - half);
    Some([&text[..start], &mark(end - start), &text[end..]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_annotations_share_the_limit_and_keep_both_ends() {
        let log = |count| format!("started {} disk full", "€".repeat(count)).into();
        let summary = ("summary".into(), log(1000));
        let mut annotations =
            vec![("stdout".into(), log(90_000)), summary.clone(), ("stderr".into(), log(15_000))];
        truncate_annotations(&mut annotations);

        assert_eq!((annotations.len(), &annotations[0]), (3, &summary));
        for ((_, value), count) in annotations[1..].iter().zip([15_000, 90_000]) {
            assert!(value.starts_with("started €") && value.ends_with("€ disk full"));
            assert!((31_000..31_300).contains(&value.len()), "{}", value.len());
            let removed = "€".len() * (count - value.matches('€').count());
            assert!(value.contains(&format!("€… (cut by tocsin: {removed} bytes) …€")));
        }
    }

    #[test]
    fn any_annotations_fit_and_leave_the_summary_whole() {
        let summary: Annotation<'_> = ("summary".into(), "Failed".into());
        for (count, name_bytes, value_bytes) in
            [(9000, 5, 20), (300, 5, 300), (1, 70_000, 0), (3, 30_000, 30_000), (1, 1, 65_507)]
        {
            let other = ("n".repeat(name_bytes).into(), "v".repeat(value_bytes).into());
            let mut annotations = vec![other; count];
            annotations.push(summary.clone());
            truncate_annotations(&mut annotations);

            assert!(annotations.iter().map(size).sum::<usize>() <= MAX_FIELD_BYTES);
            assert_eq!(annotations[0], summary);
        }
    }
}
