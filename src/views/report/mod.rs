//! Totals a period of the history for an on-call review, beside the period before it.
//!
//! `coverage` decides which figures are known. `should_page` and `problems` reduce
//! the notifications, and `json` builds the `response` that the CLI and the web UI display.

mod coverage;
mod json;
mod outages;
mod problems;
pub(crate) mod response;
mod rows;
mod should_page;
mod unreached;

use std::ops::RangeInclusive;
use std::sync::Arc;

use self::response::Report;
use crate::engine::Pagers;
use crate::history::{History, HistoryError, Rules, Scope, Zone};
use crate::model::{LATE_AFTER, Timestamp};

/// How many outages are read. Each move of an Alertmanager can cause one.
const MAX_OUTAGES: u32 = 10_000;

/// What to report on, and how this tocsin is deployed.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) since: Timestamp,
    /// Inclusive.
    pub(crate) until: Timestamp,
    pub(crate) scope: Scope,
    pub(crate) zone: Zone,
    pub(crate) rules: Rules,
    /// `--delivery.confirm`
    pub(crate) confirms: bool,
    pub(crate) pagers: Pagers,
    /// The push URLs of the Alertmanagers that are discovered at present.
    pub(crate) alertmanagers: Vec<Arc<str>>,
    pub(crate) has_peers: bool,
}

impl Request {
    fn previous_since(&self) -> Timestamp {
        self.since - self.until.since(self.since)
    }

    fn both_periods(&self) -> RangeInclusive<Timestamp> {
        self.previous_since()..=self.until
    }
}

/// Builds the response of `GET /api/v1/report`. Blocks on I/O.
pub(crate) fn report(history: &History, request: &Request) -> Result<Report, HistoryError> {
    history.flush();
    let gaps = history.gaps()?;
    let configs = history.configs(request.previous_since(), request.until, &request.rules)?;
    let activity = history.activity(&request.both_periods(), LATE_AFTER, &request.scope)?;
    let activity = activity.ok_or(HistoryError::TooLarge)?;
    let coverage = coverage::RecordedPeriod::new(request, &activity, &gaps, &configs);
    let outages = history.outages(request.since, request.until, MAX_OUTAGES)?;
    Ok(json::render(request, &activity, &outages, coverage))
}
