//! Decides to page the backup when Alertmanager should have paged and did not.
//!
//! A missed page passes through four modules:
//!
//! 1. `pagers` decides from Alertmanager's own configuration that the alert should page.
//! 2. `failing` finds in Alertmanager's counters that its pager is failing. That shortens the wait.
//! 3. `confirm` finds no delivery by the deadline, and declares the alert *overdue*.
//! 4. `fallback` *strands* it, as it does an alert that no Alertmanager accepts. The pipeline then
//!    lets the alert through to the backup.
//!
//! `outcome` records what they decide about each firing. If those facts show that an ended firing has
//! lost its page, `missed` wakes the backup with `PagesMissed`.
//!
//! `src/daemon/backup` does the reading for these decisions, and reports the result.

pub(super) mod confirm;
pub(super) mod failing;
pub(super) mod fallback;
mod hooks;
pub(super) mod missed;
pub(super) mod outcome;
pub(super) mod pagers;
mod queries;
pub(super) mod state;
