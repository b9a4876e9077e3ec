//! The labels of `PagesMissed`, the alert that tells the backup of missed pages.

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
