//! Confirmation in virtual time, with default timers: the deadline is 7m30s, and the logs are read
//! every minute, or every 15s while an alert waits at a pager that has counters.

mod answers;
mod checker;
mod clock_steps;
mod counter_simulation;
mod deadlines;
mod disturbances;
mod failing_pagers;
mod firings;
mod hanging_pagers;
mod inhibited_storms;
mod missed_flushes;
mod must_page;
mod outage_checker;
mod outage_simulation;
mod outages;
mod pager_simulation;
mod polled;
mod reports;
mod rules;
mod scenarios;
mod shared_counters;
mod shared_series;
mod simulation;
pub(super) mod site;
mod storms;
mod upgrades;
