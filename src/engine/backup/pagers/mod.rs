//! The one definition of what pages, taken from the Alertmanagers' own configuration.
//!
//! Most alerts only go to chat or make a ticket, and must not wake anyone when Alertmanager fails.
//! A second set of routes in tocsin would drift from Alertmanager's. So the user only names the
//! *pagers*, the integrations that wake a person, and an alert pages if Alertmanager's routes lead
//! it to one.
//!
//! | Question | Module |
//! |---|---|
//! | Which integrations are pagers? | `flags` |
//! | What was each Alertmanager's configuration when it was last read? | `copies` |
//! | Does this alert page? | `paging` |
//! | At which pagers, as its outcome records that? | `route` |
//! | How long would Alertmanager wait? | `timers` |
//! | Would Alertmanager mute it, if it were running? | `mutes` |
//! | What does the engine keep of all this? | `rules` |

pub(crate) mod copies;
pub(in crate::engine) mod flags;
pub(in crate::engine) mod mutes;
pub(in crate::engine) mod paging;
pub(in crate::engine) mod route;
pub(in crate::engine) mod rules;
pub(in crate::engine) mod timers;

use crate::model::{LabelSet, PagesMissed};

/// Returns true for `PagesMissed` and the shipped rules about missed pages. They must not count
/// themselves, or they would never resolve.
pub(crate) fn reports_missed_pages(labels: &LabelSet) -> bool {
    matches!(labels.get("alertname"), Some("TocsinAlertsStranded" | "TocsinAlertsOverdue"))
        || PagesMissed::of(labels).is_some()
}
