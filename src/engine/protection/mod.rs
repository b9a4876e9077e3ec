//! The main mode's decisions: pages the backup when Alertmanager should have paged and did not.
//!
//! A missed page passes through three modules:
//!
//! 1. `pagers` decides from Alertmanager's own configuration that the alert should page.
//! 2. `confirm` finds no delivery by its deadline, and declares it *overdue*.
//! 3. `fallback` *strands* it, as it does an alert that no Alertmanager accepts. The pipeline then
//!    lets the alert through to the backup.
//!
//! `src/daemon/protection` does the reading for these decisions, and reports the result.

pub(super) mod confirm;
pub(super) mod fallback;
pub(super) mod pagers;
