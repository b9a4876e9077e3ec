//! The one definition of what pages, taken from the Alertmanagers' own configuration.
//!
//! `flags` names the pagers, and `copies` holds each entry's configuration as last read. `paging`
//! combines them, for the fallback, confirmation, `tocsin check` and the views. `mutes` applies the
//! copied inhibition rules and time intervals while no Alertmanager can.

pub(in crate::engine) mod copies;
pub(in crate::engine) mod flags;
pub(in crate::engine) mod mutes;
pub(in crate::engine) mod paging;
pub(in crate::engine) mod route;
pub(in crate::engine) mod timers;

use crate::model::{LabelSet, PagesMissed};

/// Returns true for `PagesMissed` and the shipped rules about missed pages. They must not count
/// themselves, or they would never resolve.
pub(in crate::engine) fn reports_missed_pages(labels: &LabelSet) -> bool {
    matches!(labels.get("alertname"), Some("TocsinAlertsStranded" | "TocsinAlertsOverdue"))
        || PagesMissed::of(labels).is_some()
}
