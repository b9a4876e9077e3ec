//! Checks the documentation against the code. The pages are read at run time, so editing one needs
//! no rebuild.

pub(crate) mod api;
mod flags;
pub(crate) mod markdown;
mod metrics;
mod pages;
mod queries;
mod recipe;
mod runbooks;
mod second_route;
mod walkthroughs;

use std::collections::BTreeSet;

/// Asserts that `page` documents exactly the items that exist.
fn assert_documented(page: &str, existing: &BTreeSet<String>, documented: &BTreeSet<String>) {
    assert!(!existing.is_empty(), "found nothing to compare {page} with");
    let missing: Vec<_> = existing.difference(documented).collect();
    let stale: Vec<_> = documented.difference(existing).collect();
    assert!(
        missing.is_empty() && stale.is_empty(),
        "add to {page}: {missing:?}\nremove from {page}: {stale:?}"
    );
}
