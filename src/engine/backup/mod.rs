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
//! 2. `src/confirm/failing` finds in Alertmanager's counters that this pager is failing. That
//!    shortens the alert's deadline from 7m30s to 1m15s.
//! 3. `src/confirm` finds no delivery in the notification log by 03:01:15, and declares the alert
//!    *overdue*.
//! 4. `need` decides that the alert *needs the backup*. Local delivery then sends the page.
//!
//! `outcome` records what these decide about each firing. If a firing has ended and its page was
//! lost, `missed` wakes the backup with the alert `PagesMissed`.
//!
//! Start with `hooks`, which shows when the backup acts. `state` has what it remembers, and
//! `queries` what others can ask it. `src/daemon/backup` does the reading for all of this.
//!
//! Steps 2 and 3 run outside the engine. `forwarded` is their input, and `need` stores their
//! conclusions.

pub(crate) mod acceptances;
pub(crate) mod counted_results;
pub(crate) mod failing_pagers;
pub(crate) mod forwarded;
mod hooks;
pub(super) mod missed;
pub(crate) mod need;
pub(crate) mod outcome;
pub(crate) mod pagers;
mod queries;
pub(crate) mod resends;
pub(super) mod state;
