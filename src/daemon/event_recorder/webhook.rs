//! The webhook output, which posts events singly or in batches.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prometheus::IntCounter;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use url::Url;

use crate::config::alertmanager::WebhookOutputConfig;
use crate::config::parse_url;
use crate::net::{ClientOptions, HttpClient};

const QUEUE_CAPACITY: usize = 1024;
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// How long a closed output keeps sending its queued events.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Webhook {
    events: mpsc::Sender<Bytes>,
    drops: IntCounter,
    sending: AbortOnDropHandle<()>,
}

struct Server {
    client: HttpClient,
    url: Url,
    config: WebhookOutputConfig,
}

impl Webhook {
    /// Must be called inside a Tokio runtime.
    pub(super) fn new(config: &WebhookOutputConfig, drops: IntCounter) -> anyhow::Result<Self> {
        let http = config.http_config.clone().unwrap_or_default();
        let client = HttpClient::new(&http, ClientOptions::default())?;
        let server =
            Server { client, url: parse_url(config.url.expose())?, config: config.clone() };
        let (events, queue) = mpsc::channel(QUEUE_CAPACITY);
        let sending = AbortOnDropHandle::new(tokio::spawn(run(Arc::new(server), queue)));
        Ok(Self { events, drops, sending })
    }

    /// The URL without credentials, query and fragment, which may hold secrets.
    pub(super) fn display_url(config: &WebhookOutputConfig) -> String {
        let Ok(mut url) = parse_url(config.url.expose()) else { return "<invalid>".to_owned() };
        // These fail only for a URL without a host, which has no credentials.
        let _cleared = (url.set_username(""), url.set_password(None));
        url.set_query(None);
        url.set_fragment(None);
        url.into()
    }

    pub(super) fn push(&self, event: &[u8]) {
        if self.events.try_send(Bytes::copy_from_slice(event)).is_err() {
            self.drops.inc();
        }
    }

    /// Closes the queue. The returned task drains it for up to `DRAIN_TIMEOUT`.
    pub(super) fn close(self) -> JoinHandle<()> {
        let Self { events, sending, .. } = self;
        drop(events);
        tokio::spawn(async move { drop(tokio::time::timeout(DRAIN_TIMEOUT, sending).await) })
    }
}

/// Sends events with up to `workers` concurrent requests until the queue is closed.
async fn run(server: Arc<Server>, mut events: mpsc::Receiver<Bytes>) {
    let workers = server.config.workers.unwrap_or(4);
    let mut requests = JoinSet::new();
    while let Some(body) = next_body(&server.config, &mut events).await {
        if requests.len() as u64 >= workers {
            requests.join_next().await;
        }
        let server = Arc::clone(&server);
        requests.spawn(async move { server.post(body).await });
    }
    while requests.join_next().await.is_some() {}
}

/// The next request body: one event, or a JSON array of events if `batch` is set.
async fn next_body(
    config: &WebhookOutputConfig,
    events: &mut mpsc::Receiver<Bytes>,
) -> Option<Bytes> {
    let first = events.recv().await?;
    if !config.batch {
        return Some(first);
    }
    let max_events = config.batch_max_events.unwrap_or(100);
    let max_bytes = config.batch_max_bytes.unwrap_or(1 << 20);
    let until = Instant::now() + config.batch_flush_interval.unwrap_or(Duration::from_millis(100));
    let mut array = [b"[", &*first].concat();
    for _event in 1..max_events {
        if array.len() as u64 >= max_bytes {
            break;
        }
        let Ok(Some(event)) = tokio::time::timeout_at(until, events.recv()).await else { break };
        array.push(b',');
        array.extend_from_slice(&event);
    }
    array.push(b']');
    Some(array.into())
}

impl Server {
    async fn post(&self, body: Bytes) {
        let timeout = self.config.timeout.unwrap_or(Duration::from_secs(10));
        let attempts = self.config.max_retries.unwrap_or(3);
        let mut backoff = self.config.retry_backoff.unwrap_or(Duration::from_millis(500));

        for attempt in 1..=attempts {
            let response =
                self.client.post(&self.url, body.clone(), "application/json", timeout).await;
            let err = match response {
                Ok(response) if response.status.is_success() => return,
                Ok(response) => response.status_text(),
                Err(error) => error.to_string(),
            };

            tracing::warn!(
                component = "eventrecorder",
                attempt,
                err,
                "Failed to send events to the webhook"
            );
            if attempt < attempts {
                tokio::time::sleep(backoff.min(MAX_BACKOFF)).await;
                backoff = backoff.saturating_mul(2);
            }
        }

        tracing::error!(
            component = "eventrecorder",
            attempts,
            "Dropping events: all webhook attempts failed"
        );
    }
}
