//! The check's summary, while firing alerts are missed or need the backup.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::{Alert, AtBackup, FiringFacts, Hold, truncate_for_display};

/// How many different reasons the line gives.
const MAX_REASONS: usize = 2;

/// The most alarming reasons, each with its newest alert.
pub(super) fn sentence(paging_failures: &[(Arc<Alert>, Arc<FiringFacts>)]) -> Option<String> {
    // In a storm, most alerts have the same facts.
    let mut by_facts = BTreeMap::<_, Vec<_>>::new();
    for (alert, facts) in paging_failures {
        if !matches!(facts.backup, AtBackup::Held(Hold::Muted(_))) {
            by_facts.entry(facts).or_default().push(alert);
        }
    }

    let mut by_reason = BTreeMap::<_, Vec<_>>::new();
    for (facts, alerts) in by_facts {
        by_reason.entry(facts.judge().worded()).or_default().extend(alerts);
    }

    let mut sentences = Vec::new();
    for (worded, alerts) in by_reason.iter().take(MAX_REASONS) {
        let newest = alerts.iter().max_by_key(|alert| (alert.starts_at, alert.name()))?;
        let name = truncate_for_display(newest.name());
        sentences.push(match alerts.len() - 1 {
            0 => format!("{name}: {}", worded.reason),
            others => format!("{name} and {others} more: {}", worded.reason),
        });
    }

    if by_reason.len() > MAX_REASONS {
        sentences.push("`tocsin report` has the other alerts.".to_owned());
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}
