//! One POST to one Alertmanager, and how its answer is judged.

use std::collections::HashMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::tocsin::Tocsin;
use crate::model::{LabelSet, Timestamp};

/// What a trait's async method gives back.
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A batch of alerts to post.
#[derive(Debug, Clone)]
pub struct PostRequest {
    /// The push URL.
    pub url: Arc<str>,
    /// A JSON array of alerts.
    pub body: Bytes,
    /// The limit for the whole request, answer included.
    pub timeout: Duration,
    /// The value of the header [`TOCSIN_PATH`](super::TOCSIN_PATH).
    pub path: Arc<str>,
    /// Whether it may open a connection.
    pub opens: bool,
}

/// An answer that was read to its end.
#[derive(Debug, Clone, Default)]
pub struct Answer {
    /// The status, such as 503.
    pub status: u16,
    /// The status as text, such as `503 Service Unavailable`.
    pub status_text: String,
    /// What `Retry-After` asks for.
    pub retry_after: Option<Duration>,
    /// The beginning of the body.
    pub body: String,
    /// What it says of itself, if it is a tocsin.
    pub tocsin: Option<Tocsin>,
}

impl Answer {
    /// Whether the body is a page for people: nothing that takes alerts answers so.
    fn is_web_page(&self) -> bool {
        let body = self.body.trim_start();
        let begins =
            |tag: &str| body.get(..tag.len()).is_some_and(|text| text.eq_ignore_ascii_case(tag));
        begins("<!doctype html") || begins("<html")
    }
}

/// Why there was no answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PostError {
    /// No connection is open, and the request may not open one. Nothing was sent.
    NoConnection,
    /// Another reason, as text.
    Failed(String),
}

/// Talks to the Alertmanagers of a set: by HTTP, or a test (the hook `Do` of Prometheus's notifier).
pub trait Post: Send + Sync {
    /// Posts a batch.
    fn post(&self, request: PostRequest) -> BoxFuture<Result<Answer, PostError>>;

    /// Asks the Alertmanager behind a push URL since when its process runs; `None` if it does not say. An error is the
    /// reason why nobody is there to be asked.
    fn started_at(
        &self,
        url: Arc<str>,
        timeout: Duration,
    ) -> BoxFuture<Result<Option<Timestamp>, String>>;

    /// Asks it which alerts fire there, and when it heard of each last; nothing if it does not say.
    fn firing(&self, url: Arc<str>, timeout: Duration) -> BoxFuture<HashMap<LabelSet, Timestamp>>;
}

impl fmt::Debug for dyn Post {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Post")
    }
}

/// What an answer means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The alerts are there.
    Delivered,
    /// It is a tocsin that the alerts came through: it has them.
    Looped,
    /// The Alertmanager works but will not have this batch; `for_good` if its answer is about the alerts.
    Refused { reason: String, for_good: bool },
    /// It is the Alertmanager's fault or, if that is not certain, perhaps the batch's.
    Failed { reason: String, is_its_fault: bool, retry_after: Option<Duration> },
}

impl Verdict {
    /// Judges an answer. Redirects that are still redirects here (301 to 303 would turn a POST into a GET without
    /// the alerts) are failures like everything else that is not 2xx.
    pub(super) fn of(answer: &Result<Answer, String>) -> Self {
        let answer = match answer {
            Ok(answer) => answer,
            Err(reason) => {
                return Self::Failed {
                    reason: reason.clone(),
                    is_its_fault: false,
                    retry_after: None,
                };
            }
        };
        let mut reason = format!("bad response status {}", answer.status_text);
        match answer.status {
            200..300 if answer.is_web_page() => {
                let reason =
                    "answered with a web page, as a proxy does that asks for a login".to_owned();
                Self::Failed { reason, is_its_fault: false, retry_after: None }
            }
            200..300 => Self::Delivered,
            508 if answer.tocsin.is_some() => Self::Looped,
            400 | 413 | 422 => {
                let body = answer.body.trim();
                if !body.is_empty() {
                    reason.push_str(": ");
                    reason.extend(body.chars().take(500));
                }
                Self::Refused { reason, for_good: true }
            }
            status => Self::Failed {
                reason,
                is_its_fault: status == 429 || answer.retry_after.is_some(),
                retry_after: answer.retry_after,
            },
        }
    }
}
