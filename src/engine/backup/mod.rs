//! Decides to page the backup when Alertmanager should have paged and did not. The *backup* is a
//! second channel to the on-call engineer, which tocsin notifies itself.
//!
//! Alertmanager fails to page in two ways: it does not accept the alert, or it accepts the alert
//! and does not deliver it. Forwarding shows the first. The second takes evidence from
//! Alertmanager. Suppose that an alert fires at 03:00, and PagerDuty rejects Alertmanager's
//! requests:
//!
//! 1. `pagers` finds in Alertmanager's own configuration that the alert should reach PagerDuty. An
//!    integration that wakes a person is a *pager*.
//! 2. `failing` finds in Alertmanager's counters that this pager is failing. That shortens the
//!    alert's deadline from 7m30s to 1m15s.
//! 3. `confirm` finds no delivery in the notification log by 03:01:15, and declares the alert
//!    *overdue*.
//! 4. `need` decides that the alert *needs the backup*. Local delivery then sends the page.
//!
//! `outcome` records what these decide about each firing. If a firing has ended and its page was
//! lost, `missed` wakes the backup with the alert `PagesMissed`.
//!
//! Start with `hooks`, which shows when the backup acts. `state` has what it remembers, and
//! `queries` what others can ask it. `src/daemon/backup` does the reading for all of this.
//!
//! Steps 2 and 3 share `margins`, the delays that tocsin allows for, and `basis`, the rules that
//! differ if Alertmanager has no notification log.

mod basis;
pub(super) mod confirm;
pub(super) mod failing;
mod hooks;
mod margins;
pub(super) mod missed;
pub(super) mod need;
pub(super) mod outcome;
pub(super) mod pagers;
mod queries;
pub(super) mod state;
