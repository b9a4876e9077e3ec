//! Escalation: notifies a second receiver of alerts that stay undelivered or unacknowledged.
//!
//! Suppose that an alert pages `team` at 03:00, and no one wakes up. Alertmanager only repeats that
//! page. A rule with `after: 15m` notifies `lead` at 03:15.
//!
//! A rule makes a hidden copy of each route that it applies to, with the rule's receiver: a
//! *derived route* (`routing::escalation`). A group of the original route, a *source group*, keeps
//! a clock for each of its alerts (`clocks`). When a clock reaches a rule's `after`, the alert
//! joins the derived route's group (`join`), so a rule has no groups until something escalates. A
//! rule with `when: acknowledged` needs no clock (`acknowledged`).
//!
//! A derived group is an ordinary group, with the usual retries, log entries and snapshots. Its one
//! extra stage, `dispatch::pipeline::escalation`, drops the alerts that stopped being due before
//! the receiver was notified.

pub(super) mod acknowledged;
pub(in crate::engine) mod clocks;
mod group;
mod join;
