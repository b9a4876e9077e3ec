//! Lists in messages.

/// Joins the first `limit` items and counts the rest, as in `a, b and 3 more`.
#[must_use]
pub fn list_up_to(limit: usize, items: impl IntoIterator<Item = String>) -> String {
    let mut items = items.into_iter();
    let named = items.by_ref().take(limit).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
