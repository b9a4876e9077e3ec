//! Asks the Alertmanagers where they route alerts and what mutes them.
//!
//! The notification log does not say why an alert is missing from it. Only a *listing*, the
//! response of `/api/v2/alerts/groups`, shows that the alert is inhibited or in a muted time
//! interval.
//!
//! `planner` keeps the requests small enough for any storm, and `answers` holds the responses.
//! `copied_mutes` stands in where no listing can be had. `finding` reads what one replica lists
//! about an alert, and `summary` combines the replicas.

pub(super) mod answers;
pub(super) mod copied_mutes;
pub(super) mod finding;
pub(super) mod planner;
pub(super) mod summary;
