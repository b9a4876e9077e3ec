//! The labels of `PagesMissed`, the alert that tells the backup of missed pages.

use crate::model::MatchType;
use crate::model::labels::LabelSet;

const RECEIVER: &str = "tocsin_receiver";
const ROUTE: &str = "tocsin_route";

/// Where one such alert goes. It lacks the labels of its firings, so the routes could not tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PagesMissed<'a> {
    pub receiver: &'a str,
    /// The index of a route that has led a firing there.
    pub route: usize,
}

impl<'a> PagesMissed<'a> {
    pub const NAME: &'static str = "PagesMissed";

    /// `None` for any other alert, including a user's own of this name.
    #[must_use]
    pub fn of(labels: &'a LabelSet) -> Option<Self> {
        if labels.get("alertname") != Some(Self::NAME) {
            return None;
        }
        Some(Self { receiver: labels.get(RECEIVER)?, route: labels.get(ROUTE)?.parse().ok()? })
    }

    /// Returns true if a matcher that accepts the alert names it, unlike `alertname=~".+"`. Any other
    /// silence or route is meant for alerts with labels of their own.
    #[must_use]
    pub fn is_named_by(label: &str, kind: MatchType, value: &str) -> bool {
        label == "alertname" && kind.is_positive() && value.contains(Self::NAME)
    }

    /// A changed annotation notifies no one, so each `batch` has labels of its own.
    #[must_use]
    pub fn labels(self, batch: u64) -> LabelSet {
        LabelSet::from_iter([
            ("alertname", Self::NAME),
            ("severity", "critical"),
            ("tocsin_batch", format!("{batch:016x}").as_str()),
            (RECEIVER, self.receiver),
            (ROUTE, self.route.to_string().as_str()),
        ])
    }
}
