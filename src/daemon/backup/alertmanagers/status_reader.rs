//! Reads each Alertmanager's `/api/v2/status` for all of tocsin's tasks. The request is expensive:
//! Alertmanager serializes its whole configuration for each one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::broadcast;
use tokio::time::Instant;

use crate::daemon::clock;
use crate::forward::{Api, StatusResponse};
use crate::model::Destination;
use crate::net::blocking::run_sized;
use crate::remote::alertmanager::Client;

/// Just under a minute, so that a task with a period of 10s or 1m reads once a minute.
const INTERVAL: Duration = Duration::from_secs(58);
/// The check warns of an older status.
const STALE_AFTER: Duration = Duration::from_mins(3);
/// An Alertmanager whose status no task has wanted for this long is forgotten.
const RETENTION: Duration = Duration::from_mins(15);
/// If forwarding misses a response, it requests the status itself.
const MAX_QUEUED_RESPONSES: usize = 256;

#[derive(Debug)]
pub(crate) struct StatusReader {
    known: Mutex<BTreeMap<Destination, Known>>,
    responses: broadcast::Sender<(Destination, StatusResponse)>,
}

#[derive(Debug)]
struct Known {
    requested_at: Instant,
    /// The last valid status, and when it was requested.
    last_good: Option<(Instant, Bytes)>,
    /// Why the last request failed.
    error: Option<String>,
}

impl StatusReader {
    pub(super) fn new() -> Self {
        Self { known: Mutex::default(), responses: broadcast::Sender::new(MAX_QUEUED_RESPONSES) }
    }

    /// Every response with status 200, from which forwarding learns of restarts.
    pub(super) fn subscribe(&self) -> broadcast::Receiver<(Destination, StatusResponse)> {
        self.responses.subscribe()
    }

    /// Requests the status, unless a task has done so in the last minute.
    pub(super) async fn refresh_if_due(&self, client: &Client) -> Result<(), String> {
        let requested_at = self.known().get(&client.destination()).map(|known| known.requested_at);
        if requested_at.is_some_and(|at| at.elapsed() < INTERVAL) {
            return Ok(());
        }
        self.refresh(client).await
    }

    /// Requests the status. After an error, the last good one stays in use.
    pub(super) async fn refresh(&self, client: &Client) -> Result<(), String> {
        let requested_at = Instant::now();
        self.note_request(client.destination(), requested_at);
        let result = self.request(client).await;
        if let Some(known) = self.known().get_mut(&client.destination())
            && known.last_good.as_ref().is_none_or(|(at, _)| *at <= requested_at)
        {
            known.error = result.as_ref().err().cloned();
            if let Ok(body) = &result {
                known.last_good = Some((requested_at, body.clone()));
            }
        }
        result.map(drop)
    }

    pub(super) fn last_good(&self, of: &Destination) -> Option<Bytes> {
        self.known().get(of)?.last_good.as_ref().map(|(_, body)| body.clone())
    }

    /// The status at a push URL, if the last request succeeded and is no older than `max_age`.
    pub(crate) fn recent(&self, url: &str, max_age: Duration) -> Option<Bytes> {
        let all = self.known();
        let working = all.iter().filter(|(of, known)| *of.url == *url && known.error.is_none());
        let mut statuses = working.filter_map(|(_, known)| known.last_good.as_ref());
        statuses.find(|(at, _)| at.elapsed() <= max_age).map(|(_, body)| body.clone())
    }

    /// The push URLs whose status has been failing for minutes, each with the last error.
    pub(crate) fn stale(&self) -> BTreeMap<Arc<str>, String> {
        let mut stale = BTreeMap::new();
        for (of, known) in self.known().iter() {
            if let (Some((read_at, _)), Some(error)) = (&known.last_good, &known.error)
                && read_at.elapsed() > STALE_AFTER
            {
                stale.insert(Arc::clone(&of.url), error.clone());
            }
        }
        stale
    }

    fn note_request(&self, of: Destination, requested_at: Instant) {
        let mut all = self.known();
        let new = Known { requested_at, last_good: None, error: None };
        all.entry(of).or_insert(new).requested_at = requested_at;
        all.retain(|_, known| known.requested_at.elapsed() < RETENTION);
    }

    async fn request(&self, client: &Client) -> Result<Bytes, String> {
        let response = client.status().await?;
        let status = run_sized(response.body.len(), || StatusResponse::of(&response, clock::now()));
        // There is no subscriber with `--delivery.local=always`.
        drop(self.responses.send((client.destination(), status.clone())));
        match status.api {
            Api::V2 { .. } => Ok(response.body),
            _ => Err("the response is not an Alertmanager's status".to_owned()),
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<Destination, Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
