//! `--heartbeat.url`: tells an external dead man's switch that tocsin is protecting.
//!
//! Each request follows a verdict, so the heartbeat also stops if the check itself hangs.

use std::path::PathBuf;
use std::time::Duration;

use http::Method;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use url::Url;

use super::verdict::{Finding, ago};
use crate::config::{SecretUrl, text_file};
use crate::daemon::protection::timers::scaled;
use crate::daemon::{Options, clock};
use crate::model::Timestamp;
use crate::net::{ClientOptions, HttpClient, NetError, Request};

const PERIOD: Duration = Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
enum Target {
    Url(SecretUrl),
    /// Read for each request, so that the URL can be rotated.
    File(PathBuf),
}

pub(super) struct Heartbeat {
    target: Target,
    client: HttpClient,
    period: Duration,
    /// `None` while the heartbeat is stopped.
    next_at: Option<Instant>,
    /// At most one request.
    running: JoinSet<Result<Timestamp, String>>,
    /// When the last request was accepted, or why it was not.
    last: Option<Result<Timestamp, String>>,
}

impl Heartbeat {
    /// Returns `None` without either flag.
    pub(super) fn new(options: &Options) -> Result<Option<Self>, NetError> {
        let target = match (&options.heartbeat_url, &options.heartbeat_url_file) {
            (Some(url), _) => Target::Url(url.clone()),
            (None, Some(path)) => Target::File(path.clone()),
            (None, None) => return Ok(None),
        };
        Ok(Some(Self {
            target,
            client: HttpClient::plain(ClientOptions::default())?,
            period: scaled(PERIOD, options.prometheus_interval),
            next_at: None,
            running: JoinSet::new(),
            last: None,
        }))
    }

    /// Starts a request if one is due.
    pub(super) fn beat(&mut self) {
        let now = Instant::now();
        if !self.running.is_empty() || self.next_at.is_some_and(|at| now < at) {
            return;
        }
        // Verdicts come at an interval, so counting from `now` would lengthen every period.
        let on_schedule = self.next_at.map(|at| at + self.period).filter(|at| *at > now);
        self.next_at = on_schedule.or(Some(now + self.period));
        self.running.spawn(request(self.client.clone(), self.target.clone()));
    }

    pub(super) const fn stop(&mut self) {
        self.next_at = None;
    }

    /// The Heartbeat link, which never fails the check.
    pub(super) fn finding(&mut self, now: Timestamp) -> Finding {
        if let Some(ended) = self.running.try_join_next() {
            self.record(ended.unwrap_or_else(|error| Err(error.to_string())));
        }
        match &self.last {
            Some(Err(error)) => Finding::warning(
                format!("the last request failed: {error}"),
                "Check the URL, and that tocsin can reach it.",
            ),
            Some(Ok(at)) if self.next_at.is_none() => Finding::ok(format!(
                "paused until tocsin is protected; last sent {}",
                ago(now, *at)
            )),
            Some(Ok(at)) => Finding::ok(format!("last sent {}", ago(now, *at))),
            None => Finding::ok("starts once tocsin is protected"),
        }
    }

    fn record(&mut self, result: Result<Timestamp, String>) {
        let last_error = self.last.as_ref().and_then(|last| last.as_ref().err());
        if let Err(err) = &result
            && last_error != Some(err)
        {
            tracing::warn!(component = "check", err, "Cannot send the heartbeat");
        }
        self.last = Some(result);
    }
}

/// No error contains the URL.
async fn request(client: HttpClient, target: Target) -> Result<Timestamp, String> {
    let url = match target {
        Target::Url(url) => url,
        Target::File(path) => {
            let problem = |what: &str| format!("--heartbeat.url-file {}: {what}", path.display());
            let read = timeout(TIMEOUT, text_file::read_async(&path)).await;
            let text = read.map_err(|_elapsed| problem("timed out reading it"))?;
            let text = text.map_err(|error| problem(&error.to_string()))?;
            SecretUrl::new(text.trim()).map_err(|_invalid| problem("not an HTTP or HTTPS URL"))?
        }
    };
    let url = Url::parse(url.expose()).map_err(|error| format!("not a URL: {error}"))?;
    let response = client.send(Request::new(Method::GET, url, TIMEOUT)).await;
    let response = response.map_err(|error| error.to_string())?;
    if response.status.is_success() { Ok(clock::now()) } else { Err(response.status_text()) }
}
