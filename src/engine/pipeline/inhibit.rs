//! Inhibit: alerts that another firing alert inhibits are dropped, ended ones too.

use std::sync::Arc;

use super::mute;
use crate::engine::flush::FlushAlert;
use crate::engine::report::MutedBy;
use crate::engine::{Inhibitor, Plan};
use crate::model::{Suppression, Timestamp};

/// Drops what is inhibited at `now`; how many.
pub fn inhibit(
    alerts: &mut [FlushAlert],
    inhibitor: &Inhibitor,
    plan: &Plan,
    now: Timestamp,
) -> usize {
    let mut scratch = Vec::new();
    mute(alerts, Suppression::Inhibition, |alert| {
        let (rule, source) = inhibitor.muted_by(plan, &alert.alert.labels, now, &mut scratch)?;
        Some(MutedBy::Inhibition { rule, source: Arc::clone(source) })
    })
}
