//! Confirmation in virtual time, with default timers: the deadline is 7m30s, and the logs are read
//! every minute.

mod alertmanager;
mod checker;
mod firings;
mod must_page;
mod outage_checker;
mod outage_simulation;
mod outages;
mod rules;
mod scenarios;
mod short_deadline;
mod simulation;
mod storms;
mod upgrades;
mod world;
