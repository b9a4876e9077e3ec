//! The missed firings that one `PagesMissed` names.
//!
//! Records and snapshots store these types, so the order of their fields is part of the journal
//! format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::engine::dispatch::nflog::alert_hash;
use crate::model::{
    LabelSet, LabelSetBuilder, PagesMissed, Timestamp, format_label_set, truncate_for_display,
};

const MAX_NAMES: usize = 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// The sum of its firings' hashes. A peer deduplicates only a batch with the same firings.
    hash: u64,
    route: usize,
    count: u64,
    /// By alert name.
    named: BTreeMap<String, Named>,
}

/// The firings of one name, with the details of the first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Named {
    count: u64,
    labels: String,
    reason: String,
}

impl Batch {
    /// A batch of one firing.
    pub(in crate::engine) fn new(
        labels: &LabelSet,
        starts_at: Timestamp,
        reason: &str,
        route: usize,
    ) -> Self {
        let mut firing = LabelSetBuilder::new(labels);
        firing.set("__starts_at", &starts_at.to_rfc3339_millis());

        let name = truncate_for_display(labels.get("alertname").unwrap_or("Unnamed alert"));
        let others = format_label_set(&labels.only(|name| name != "alertname"));
        let named = Named {
            count: 1,
            labels: truncate_for_display(&others).into_owned(),
            reason: truncate_for_display(reason).into_owned(),
        };
        let named = BTreeMap::from([(name.into_owned(), named)]);
        Self { hash: alert_hash(&firing.build()), route, count: 1, named }
    }

    pub(super) fn merged(mut self, later: Self) -> Self {
        self.hash = self.hash.wrapping_add(later.hash);
        self.route = self.route.min(later.route);
        self.count = self.count.saturating_add(later.count);

        for (name, named) in later.named {
            if let Some(known) = self.named.get_mut(&name) {
                known.count = known.count.saturating_add(named.count);
            } else if self.named.len() < MAX_NAMES {
                self.named.insert(name, named);
            }
        }
        self
    }

    pub(super) fn labels(&self, receiver: &str) -> LabelSet {
        PagesMissed { receiver, route: self.route }.labels(self.hash)
    }

    pub(super) fn annotations(&self) -> LabelSet {
        let mut names = Vec::new();
        let mut by_reason = BTreeMap::<&str, Vec<String>>::new();
        let mut unnamed = self.count;
        for (name, Named { count, labels, reason }) in &self.named {
            let more = if *count > 1 { format!(" and {} more", count - 1) } else { String::new() };
            by_reason.entry(reason).or_default().push(format!("{name}{labels}{more}"));
            names.push(name.as_str());
            unnamed = unnamed.saturating_sub(*count);
        }

        let pages = if self.count == 1 { "page was" } else { "pages were" };
        let more = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };
        let summary = format!("{} {pages} missed: {}{more}", self.count, names.join(", "));

        let mut lines = Vec::new();
        for (reason, alerts) in by_reason {
            lines.push(format!("{}: {reason}", alerts.join(", ")));
        }
        lines.push("`tocsin history --failed` lists every missed page.".to_owned());
        LabelSet::from_iter([("summary", summary), ("description", lines.join("\n"))])
    }
}
