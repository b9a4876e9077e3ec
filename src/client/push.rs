//! Sends the alerts that are due, in batches and with retries.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{RequestBuilder, StatusCode};
use tokio::time::Instant;
use url::Url;

use super::{Alert, Endpoint};
use crate::model::backoff::Backoff;
use crate::model::{self, Timestamp, push_alerts, without_credentials};

/// Settings for a [`Client`].
#[derive(Debug, Clone)]
pub struct PushOptions {
    /// The minimum time between resends of an alert (Prometheus's `--rules.alert.resend-delay`).
    pub resend_delay: Duration,
    /// The maximum number of alerts per request.
    pub batch_size: usize,
    /// The timeout for one request.
    pub timeout: Duration,
    /// How long to retry a push that fails temporarily. Keep it below the rule's interval:
    /// undelivered alerts are due again at the next evaluation.
    pub give_up_after: Duration,
}

impl Default for PushOptions {
    fn default() -> Self {
        Self {
            resend_delay: Duration::from_secs(60),
            batch_size: 256,
            timeout: Duration::from_secs(10),
            give_up_after: Duration::from_secs(30),
        }
    }
}

/// How much of a response body an error message includes.
const MAX_ERROR_BYTES: usize = 4096;
const BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(50), max: Duration::from_secs(5) };

/// A failed push.
#[derive(Debug, thiserror::Error)]
pub enum PushError {
    /// Every attempt failed temporarily until [`PushOptions::give_up_after`] ran out.
    #[error("{url}: gave up after {attempts} attempts: {reason}")]
    Unavailable {
        /// The push URL, without credentials.
        url: Url,
        /// The number of attempts.
        attempts: u32,
        /// The error of the last attempt.
        reason: String,
    },
    /// The server rejected invalid alerts. It accepts the valid alerts of the batch and reports the
    /// others.
    #[error("{url}: rejected with status {status}: {message}")]
    Refused {
        /// The push URL, without credentials.
        url: Url,
        /// The response status.
        status: u16,
        /// The response body.
        message: String,
    },
}

/// A client of one tocsin or Alertmanager. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    endpoint: Endpoint,
    options: PushOptions,
}

impl Client {
    /// Creates a client for `endpoint`, such as `unix:/run/tocsin/tocsin.sock` or
    /// `http://127.0.0.1:9095`.
    ///
    /// # Errors
    ///
    /// The HTTP client cannot be built.
    pub fn new(endpoint: &Endpoint, options: PushOptions) -> Result<Self, reqwest::Error> {
        let mut http = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .user_agent(concat!("tocsin/", env!("CARGO_PKG_VERSION")))
            .timeout(options.timeout);
        if let Some(path) = endpoint.unix_socket() {
            http = http.unix_socket(path);
        }
        Ok(Self { http: http.build()?, endpoint: endpoint.clone(), options })
    }

    /// Sends the alerts of a rule that are due after the evaluation `at` and returns their number.
    /// If none is due, no request is made. `interval` is the rule group's evaluation interval. A
    /// firing alert ends after four times the longer of `interval` and the resend delay.
    ///
    /// Cancel safe: an alert stays due until the server has responded to its batch.
    ///
    /// # Errors
    ///
    /// After [`PushError::Unavailable`], the undelivered alerts stay due. After
    /// [`PushError::Refused`], the rejected batch counts as sent because a retry would fail too,
    /// and the remaining batches have been sent.
    pub async fn send_alerts(
        &self,
        at: Timestamp,
        interval: Duration,
        generator_url: &str,
        alerts: &mut [Alert],
    ) -> Result<usize, PushError> {
        let resend_delay = self.options.resend_delay;
        let valid_until = at + interval.max(resend_delay).saturating_mul(4);
        let generator_url = Arc::from(generator_url);
        let mut due: Vec<&mut Alert> =
            alerts.iter_mut().filter(|alert| alert.is_due(at, resend_delay)).collect();

        let mut rejection = None;
        for batch in due.chunks_mut(self.options.batch_size.max(1)) {
            let sent =
                Vec::from_iter(batch.iter().map(|it| it.to_send(at, valid_until, &generator_url)));
            match self.push(&sent).await {
                Ok(()) => {}
                Err(error @ PushError::Refused { .. }) => {
                    rejection.get_or_insert(error);
                }
                Err(error @ PushError::Unavailable { .. }) => return Err(error),
            }

            for alert in batch {
                alert.last_sent_at = at;
                alert.valid_until = valid_until;
            }
        }

        rejection.map_or(Ok(due.len()), Err)
    }

    /// Posts `alerts` unchanged in one request, and retries temporary failures.
    ///
    /// # Errors
    ///
    /// See [`Self::send_alerts`].
    pub async fn push(&self, alerts: &[model::Alert]) -> Result<(), PushError> {
        let mut body = Vec::with_capacity(alerts.len() * 1024);
        push_alerts(alerts, &mut body);
        let body = Bytes::from(body);
        let deadline = Instant::now() + self.options.give_up_after;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let Some(reason) = self.attempt(body.clone()).await? else {
                return Ok(());
            };
            let pause = BACKOFF.delay(attempts - 1, fastrand::f64());
            if Instant::now() + pause >= deadline {
                let url = without_credentials(&self.url());
                return Err(PushError::Unavailable { url, attempts, reason });
            }
            tokio::time::sleep(pause).await;
        }
    }

    fn url(&self) -> Url {
        self.endpoint.url("/api/v2/alerts")
    }

    /// Makes one request. Returns `None` on success, or the reason to retry.
    async fn attempt(&self, body: Bytes) -> Result<Option<String>, PushError> {
        let request =
            self.http.post(self.url()).header(CONTENT_TYPE, "application/json").body(body);
        let (status, message) = match send(request).await {
            Ok(response) => response,
            Err(error) => return Ok(Some(root_cause(&error.without_url()))),
        };
        if status.is_success() {
            return Ok(None);
        }
        if matches!(status.as_u16(), 400 | 413 | 422) {
            return Err(PushError::Refused {
                url: without_credentials(&self.url()),
                status: status.as_u16(),
                message,
            });
        }
        Ok(Some(format!("status {status}: {message}")))
    }
}

/// Sends the request and returns the status and the start of the response body.
async fn send(request: RequestBuilder) -> Result<(StatusCode, String), reqwest::Error> {
    let mut response = request.send().await?;
    let mut text = Vec::new();
    while text.len() < MAX_ERROR_BYTES
        && let Some(chunk) = response.chunk().await?
    {
        text.extend_from_slice(&chunk);
    }
    text.truncate(MAX_ERROR_BYTES);
    Ok((response.status(), String::from_utf8_lossy(&text).trim().to_owned()))
}

/// Returns the innermost error. The outer ones only report that the request failed.
fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
