//! The alerts that an Alertmanager lists as firing.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::post::Listed;
use super::set::Entry;
use crate::model::{Accepted, LabelSet};

/// Proxies limit the length of a URL.
const MAX_FILTER_BYTES: usize = 2000;

/// The alert names to ask for. A large site has too many alerts to list them all once a minute.
#[derive(Debug)]
pub(super) enum Names {
    All,
    Only(BTreeSet<String>),
}

impl Names {
    pub(super) fn of<'a>(states: impl Iterator<Item = &'a Accepted>) -> Self {
        let names = BTreeSet::from_iter(states.map(|state| state.alert.name()));
        // These need no escaping, in a regex or in a matcher.
        let is_plain =
            |name: &&str| name.bytes().all(|it| it.is_ascii_alphanumeric() || b"_:-".contains(&it));
        if names.iter().all(is_plain)
            && names.iter().map(|it| it.len() + 3).sum::<usize>() <= MAX_FILTER_BYTES
        {
            Self::Only(names.into_iter().map(str::to_owned).collect())
        } else {
            Self::All
        }
    }

    /// The matcher for the API's `filter`.
    fn filter(&self) -> Option<String> {
        let Self::Only(names) = self else { return None };
        Some(format!(
            "alertname=~\"{}\"",
            Vec::from_iter(names.iter().map(String::as_str)).join("|")
        ))
    }
}

#[derive(Debug)]
pub(super) struct Listing {
    names: Names,
    /// `None` if the request has failed.
    pub(super) firing: Option<HashMap<LabelSet, Listed>>,
}

impl Listing {
    pub(super) async fn read(entry: &Entry, url: &Arc<str>, names: Names) -> Self {
        let firing =
            entry.client.firing(Arc::clone(url), names.filter(), entry.config.timeout).await;
        Self { names, firing }
    }

    /// A failure covers all names, or each batch would wait for its own timeout.
    pub(super) fn covers(&self, wanted: &Names) -> bool {
        match (&self.names, wanted) {
            _ if self.firing.is_none() => true,
            (Names::All, _) => true,
            (Names::Only(names), Names::Only(wanted)) => wanted.is_subset(names),
            (Names::Only(_), Names::All) => false,
        }
    }
}
