//! What others are shown of the manager: `GET /api/v1/alertmanagers`, `GET /api/v1/queues`, `tocsin queues`.

use std::sync::Arc;

use serde::Serialize;
use tokio::time::Instant;

use super::alertmanager::{Alertmanager, LastAnswer};
use super::tocsin::{Tocsin, leads_through};
use crate::model::Timestamp;

/// The push URLs of all Alertmanagers, each list in the order of sets and URLs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Discovered {
    /// Those that alerts are sent to.
    pub active: Vec<Arc<str>>,
    /// Those that relabelling dropped, by what their URLs were before it, and our own listeners.
    pub dropped: Vec<Arc<str>>,
    /// Of the active ones that answer, what they say of themselves if they are tocsins.
    pub answering: Vec<Option<Tocsin>>,
}

impl Discovered {
    /// How many of the active ones do not answer.
    pub fn failing(&self) -> usize {
        self.active.len() - self.answering.len()
    }

    /// Whether alerts are sent to this tocsin.
    pub fn has(&self, id: &str) -> bool {
        self.answering.iter().flatten().any(|tocsin| &*tocsin.id == id)
    }

    /// Through which tocsins somebody is reached who notifies people, from `own` on: the shortest way that does not lead
    /// through `asking`. `None` if nobody is.
    pub fn path(&self, own: &str, asking: &str) -> Option<String> {
        let path = |known: &Option<Tocsin>| match known {
            None => Some(own.to_owned()),
            Some(tocsin) if tocsin.notifies(own) && !leads_through(&tocsin.path, asking) => {
                Some(format!("{own},{}", tocsin.path))
            }
            Some(_) => None,
        };
        self.answering.iter().filter_map(path).min_by_key(String::len)
    }
}

/// The queue of one Alertmanager.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueView {
    /// The push URL.
    pub alertmanager: String,
    /// How many alerts are queued.
    pub length: usize,
    /// How many fit.
    pub capacity: usize,
    /// How many are in a request that is not yet answered.
    pub in_flight: usize,
    /// Since when the oldest is queued.
    pub oldest: Option<String>,
    /// Whether more alerts wait in the store because the queue was full.
    pub behind: bool,
    /// Whether it takes nothing now. One that refuses an alert takes others.
    pub failing: bool,
    /// What it said last.
    pub last_answer: Option<LastAnswer>,
    /// When it is tried again, after a failure.
    pub back_off_until: Option<String>,
    /// The id of the tocsin it is, if it is one.
    pub tocsin: Option<String>,
}

impl QueueView {
    pub(super) fn of(alertmanager: &Alertmanager, instant: Instant, now: Timestamp) -> Self {
        let back_off_until = alertmanager.back_off(instant).map(|until| now + (until - instant));
        Self {
            alertmanager: alertmanager.destination.url.to_string(),
            length: alertmanager.len(),
            capacity: alertmanager.queue.capacity(),
            in_flight: alertmanager.busy.map_or(0, |busy| busy.count),
            oldest: alertmanager.oldest().map(Timestamp::to_rfc3339_millis),
            behind: alertmanager.queue.is_behind(),
            failing: alertmanager.is_failing(),
            last_answer: alertmanager.last_answer.clone(),
            back_off_until: back_off_until.map(Timestamp::to_rfc3339_millis),
            tocsin: alertmanager.tocsin.as_ref().map(|tocsin| tocsin.id.to_string()),
        }
    }
}
