//! One POST to one Alertmanager, and the classification of its response.

use std::collections::HashMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::chain::PeerInfo;
use super::listing::Filter;
use super::start_delay::Dispatch;
use super::unanswered::Effect;
use crate::model::{FailureReason, LabelSet, Silence, Timestamp};
use crate::net::{Redirect, SendError};

/// The return type of async methods in traits that are used as `dyn`.
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A batch of alerts to post.
#[derive(Debug, Clone)]
pub struct PostRequest {
    /// The push URL.
    pub url: Arc<str>,
    /// A JSON array of alerts.
    pub body: Bytes,
    /// Covers the whole request, including reading the response.
    pub timeout: Duration,
    /// The value of the header [`TOCSIN_PATH`](super::TOCSIN_PATH).
    pub path: Arc<str>,
    /// Whether the request may open a new connection.
    pub may_connect: bool,
}

/// An Alertmanager's response.
#[derive(Debug, Clone, Default)]
pub struct PostResponse {
    pub status: u16,
    /// The status with its reason phrase, such as `503 Service Unavailable`.
    pub status_text: String,
    /// The delay from the `Retry-After` header.
    pub retry_after: Option<Duration>,
    /// The start of the body.
    pub body: String,
    /// No alert API responds with a web page.
    pub is_web_page: bool,
    /// Whether the `Content-Type` is HTML.
    pub has_html_type: bool,
    pub redirect: Option<Redirect>,
    /// Set if the target identified itself as a tocsin.
    pub tocsin: Option<PeerInfo>,
}

/// The result of `GET /api/v2/status`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StatusResponse {
    pub api: Api,
    /// How many seconds the `Date` header is ahead of tocsin's clock.
    pub clock_offset: Option<i64>,
    /// `global.resolve_timeout` of its configuration.
    pub resolve_timeout: Option<Duration>,
    /// Its configuration as YAML. `None` for a tocsin, whose routes are not those behind it.
    pub config: Option<Arc<str>>,
    /// The first two numbers of its version.
    pub version: Option<(u32, u32)>,
}

/// An alert that an Alertmanager lists as firing.
#[derive(Debug, Clone)]
pub struct Listed {
    pub starts_at: Timestamp,
    pub ends_at: Timestamp,
    pub updated_at: Timestamp,
    pub generator_url: Box<str>,
}

/// What serves `/api/v2/status`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Api {
    /// An Alertmanager, or a program with its API.
    V2 { started_at: Timestamp },
    /// Something that responds with 2xx, but not with a status.
    Other,
    /// Nothing: the response is a redirect or a client error.
    Missing,
    /// The request has failed, or the push URL has no status URL.
    #[default]
    Unknown,
}

/// What the status requests have shown about a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    ServesApi,
    /// Nothing shows that it is an Alertmanager.
    Unverified,
    /// Something else responds with 2xx in place of a former API v2 target.
    Replaced,
}

/// A failed request to an Alertmanager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardError {
    pub reason: FailureReason,
    pub message: String,
    pub redirect: Option<Box<Redirect>>,
    pub(super) effect: Effect,
}

impl ForwardError {
    pub fn new(reason: FailureReason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), redirect: None, effect: Effect::of_reason(reason) }
    }

    fn of_status(response: &PostResponse) -> Self {
        let mut message = format!("bad response status {}", response.status_text);
        if let Some(redirect) = &response.redirect {
            // The body may repeat the target with its secrets.
            message = format!("{message} to {}", redirect.target);
        } else if !response.is_web_page && !response.body.trim().is_empty() {
            message.push_str(": ");
            message.extend(response.body.trim().chars().take(500));
        }

        let reason = FailureReason::of_status(response.status, response.retry_after.is_some());
        let redirect = response.redirect.clone().map(Box::new);
        Self { reason, message, redirect, effect: Effect::of_status(response.status) }
    }
}

impl From<SendError> for ForwardError {
    fn from(error: SendError) -> Self {
        Self::new(error.reason(), error.to_string())
    }
}

/// Why a request got no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PostError {
    /// No connection is open, and the request may not open one. Nothing was sent.
    NoConnection,
    /// Any other error.
    Failed(ForwardError),
}

/// The client for the Alertmanagers of a set. Tests replace it with a mock.
pub trait Post: Send + Sync {
    /// Posts a batch.
    fn post(&self, request: PostRequest) -> BoxFuture<Result<PostResponse, PostError>>;

    /// Reads the status of the target behind a push URL. Returns an error if it is unreachable.
    fn status(
        &self,
        url: Arc<str>,
        timeout: Duration,
    ) -> BoxFuture<Result<StatusResponse, ForwardError>>;

    /// Reads the Alertmanager's firing alerts that match the `filter`. `None` on any error.
    fn firing(
        &self,
        url: Arc<str>,
        filter: Filter,
        timeout: Duration,
    ) -> BoxFuture<Option<HashMap<LabelSet, Listed>>>;

    /// Whether its metrics show that its `--dispatch.start-delay` has passed.
    fn dispatch(&self, _url: Arc<str>, _timeout: Duration) -> BoxFuture<Dispatch> {
        Box::pin(async { Dispatch::Unknown })
    }

    /// Reads its silences, including the expired ones. Empty on any error.
    fn silences(&self, _url: Arc<str>, _timeout: Duration) -> BoxFuture<Vec<Silence>> {
        Box::pin(async { Vec::new() })
    }
}

impl fmt::Debug for dyn Post {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Post")
    }
}

/// The classification of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PostVerdict {
    /// The Alertmanager accepted the alerts.
    Delivered,
    /// The target is a tocsin that the alerts came through, so it has them already.
    Looped,
    /// The Alertmanager is up but rejects this batch.
    Rejected { error: ForwardError, kind: FailureKind },
    /// The request failed.
    Failed { error: ForwardError, cause: Cause, retry_after: Option<Duration> },
}

/// Whether a retry of the same alerts can succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// The status blames the alerts, as a 400 does.
    Permanent,
    /// It does not, as with a 500 or a timeout.
    Retryable,
}

/// What made a request fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The alerts cannot be to blame, as after a 429.
    Server,
    /// The server or the alerts: one bad alert can cause a plain 500.
    Unknown,
}

impl PostVerdict {
    /// Returns true if tocsin or a proxy has stopped waiting, and no one has asked for a pause.
    pub(super) fn is_timeout(&self) -> bool {
        matches!(self, Self::Failed { error, retry_after: None, .. } if error.effect == Effect::TimedOut)
    }

    /// Classifies a response. The client does not follow redirects 301 to 303, which would turn the
    /// POST into a GET without the alerts, so those are failures. So is a 2xx from something
    /// that is not an Alertmanager.
    pub(super) fn of(response: &Result<PostResponse, ForwardError>, trust: Trust) -> Self {
        let failed = |error| Self::Failed { error, cause: Cause::Unknown, retry_after: None };
        let response = match response {
            Ok(response) => response,
            Err(error) => return failed(error.clone()),
        };
        let error = || ForwardError::of_status(response);

        // A proxy may add a default type to an Alertmanager's empty response. A 204 has no content
        // for the type to describe.
        let is_web_page = response.is_web_page
            || (response.has_html_type && response.status != 204 && trust == Trust::Unverified);

        match response.status {
            // Counting this as delivered would lose the page.
            200..300 if is_web_page || trust == Trust::Replaced => {
                let message = if is_web_page {
                    "the response is a web page; is a proxy asking for a login?"
                } else {
                    "the target has stopped serving /api/v2/status; is a proxy responding in its \
                     place? If you replaced the Alertmanager, stop tocsin and delete targets.json \
                     in --storage.path"
                };
                failed(ForwardError::new(FailureReason::Unrecognized, message))
            }
            200..300 => Self::Delivered,
            508 if response.tocsin.is_some() => Self::Looped,
            400 | 413 | 422 => Self::Rejected { error: error(), kind: FailureKind::Permanent },
            status => {
                let asks_for_pause = status == 429 || response.retry_after.is_some();
                let cause = if asks_for_pause { Cause::Server } else { Cause::Unknown };
                Self::Failed { error: error(), cause, retry_after: response.retry_after }
            }
        }
    }
}
