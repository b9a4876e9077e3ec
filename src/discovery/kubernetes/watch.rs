//! The list-and-watch loop for one collection.
//!
//! Errors never remove targets: objects stay cached until the API server reports a change.

use std::time::Duration;

use ::http::{Method, StatusCode};
use bytes::BytesMut;
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use super::access::Access;
use super::cluster::Change;
use super::collection::{Collection, Kind};
use super::object::Object;
use crate::discovery::metrics::Metrics;
use crate::discovery::outage::{Outage, Severity};
use crate::net::blocking::run_sized;
use crate::net::{Request, Response, SendError, StreamedResponse};

/// Timeout for one page of a list, or for the headers of a watch.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Requested duration of one watch. It limits how long a dead connection goes unnoticed.
const WATCH_DURATION: Duration = Duration::from_secs(300);
/// A watch that ends sooner without any event counts as failed.
const MIN_WATCH_DURATION: Duration = Duration::from_secs(1);
/// An API server restored from a backup reuses resource versions, and an older watch then sees no
/// events. Relisting recovers from that.
const RELIST_INTERVAL: Duration = Duration::from_secs(3600);
/// Objects per page of a list.
const PAGE_SIZE: &str = "500";
const MAX_PAGE_BYTES: usize = 128 << 20;
const MAX_EVENT_BYTES: usize = 16 << 20;
const MAX_LIST_BYTES: usize = 1 << 30;
const MAX_OBJECTS: usize = 200_000;

/// Lists and watches one collection.
#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) access: Access,
    pub(super) collection: Collection,
    pub(super) changes: mpsc::Sender<(Kind, Change)>,
    pub(super) metrics: Metrics,
}

/// Where to resume watching.
#[derive(Debug)]
struct Cursor {
    version: String,
    listed: Instant,
    objects: usize,
}

/// Why a list or watch failed.
#[derive(Debug, thiserror::Error)]
enum WatchError {
    /// The request got no response, or the connection was lost.
    #[error(transparent)]
    Connection(#[from] SendError),
    /// The server is overloaded or failing. The watch can resume from the same version.
    #[error("{0}")]
    Unavailable(String),
    /// The resource version has expired, so a new list is needed.
    #[error("the resource version has expired")]
    Expired,
    /// The server rejected the request, or its response is invalid.
    #[error("{0}")]
    Rejected(String),
    /// The receiver of the changes was dropped.
    #[error("stopped")]
    Stopped,
}

#[derive(Deserialize)]
struct List<'a> {
    #[serde(default)]
    metadata: ListMetadata,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct ListMetadata {
    resource_version: String,
    r#continue: String,
}

#[derive(Deserialize)]
struct Event<'a> {
    r#type: String,
    #[serde(borrow)]
    object: &'a RawValue,
}

/// The body of an API error.
#[derive(Deserialize, Default)]
#[serde(default)]
struct Status {
    code: u16,
    message: String,
}

impl Watcher {
    /// Runs until the receiver of the changes is dropped.
    pub(super) async fn run(self) {
        let source = format!("kubernetes {}", self.collection.kind.name());
        let mut outage = Outage::new(source, self.metrics.failures.clone());
        let mut cursor = None;
        loop {
            let failure = match self.step(&mut cursor, &mut outage).await {
                Ok(()) => {
                    outage.succeeded();
                    continue;
                }
                Err(WatchError::Stopped) => return,
                Err(failure) => failure,
            };
            self.metrics.kubernetes_failures.inc();
            let is_rejected = matches!(failure, WatchError::Rejected(_));
            if is_rejected || matches!(failure, WatchError::Expired) {
                cursor = None;
            }
            let severity = if is_rejected { Severity::Persistent } else { Severity::Transient };
            sleep(outage.failed(&failure.to_string(), severity)).await;
        }
    }

    /// Runs one list or one watch.
    async fn step(
        &self,
        cursor: &mut Option<Cursor>,
        outage: &mut Outage,
    ) -> Result<(), WatchError> {
        match cursor.as_mut().filter(|cursor| cursor.listed.elapsed() < RELIST_INTERVAL) {
            Some(cursor) => self.watch(cursor, outage).await,
            None => {
                let (version, objects) = self.list().await?;
                let count = objects.len();
                self.send(Change::Listed(objects)).await?;
                *cursor = Some(Cursor { version, listed: Instant::now(), objects: count });
                Ok(())
            }
        }
    }

    async fn send(&self, change: Change) -> Result<(), WatchError> {
        let kind = self.collection.kind;
        self.changes.send((kind, change)).await.map_err(|_closed| WatchError::Stopped)
    }

    /// Fetches all pages. Returns the list's resource version and its objects.
    async fn list(&self) -> Result<(String, Vec<Object>), WatchError> {
        let mut objects = Vec::new();
        let (mut next, mut bytes) = (String::new(), 0);
        loop {
            let mut parameters = vec![("limit", PAGE_SIZE)];
            if !next.is_empty() {
                parameters.push(("continue", next.as_str()));
            }
            let mut request =
                Request::new(Method::GET, self.collection.url(&parameters), RESPONSE_TIMEOUT);
            request.max_response_bytes = MAX_PAGE_BYTES;

            let response = self.access.client.send(request).await?;
            if response.status != StatusCode::OK {
                return Err(error_from_response(&response));
            }

            bytes += response.body.len();
            let page = run_sized(response.body.len(), || serde_json::from_slice(&response.body));
            let page: List<'_> = page.map_err(|error| {
                let what = if response.truncated {
                    "a page is too large".to_owned()
                } else {
                    error.to_string()
                };
                WatchError::Rejected(format!("list: {what}"))
            })?;

            let items = page.items.into_iter().flatten().map(|item| self.read(item));
            objects
                .extend(run_sized(response.body.len(), || items.collect::<Result<Vec<_>, _>>())?);
            if bytes > MAX_LIST_BYTES || objects.len() > MAX_OBJECTS {
                return Err(too_many());
            }

            if page.metadata.r#continue.is_empty() {
                return Ok((page.metadata.resource_version, objects));
            }
            next = page.metadata.r#continue;
        }
    }

    fn read(&self, object: &RawValue) -> Result<Object, WatchError> {
        Object::read(self.collection.kind, object.get())
            .map_err(|error| WatchError::Rejected(format!("invalid object: {error}")))
    }

    /// Sends changes until the watch ends.
    async fn watch(&self, cursor: &mut Cursor, outage: &mut Outage) -> Result<(), WatchError> {
        let seconds = WATCH_DURATION.as_secs().to_string();
        let parameters = [
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("resourceVersion", cursor.version.as_str()),
            ("timeoutSeconds", seconds.as_str()),
        ];
        let request = Request::new(Method::GET, self.collection.url(&parameters), RESPONSE_TIMEOUT);

        let begin = Instant::now();
        let mut response = self.access.client.stream(request).await?;
        if response.status() != StatusCode::OK {
            return Err(error_from_response(&response.read_to_end().await?));
        }
        outage.reconnected();

        let mut buffer = BytesMut::new();
        let mut has_events = false;
        while let Some(line) =
            next_line(&mut response, &mut buffer, begin + WATCH_DURATION + RESPONSE_TIMEOUT).await?
        {
            self.event(&line, cursor).await?;
            has_events = true;
        }

        // Without this error, tocsin would reconnect in a tight loop to a server that ends each
        // watch at once.
        if !has_events && begin.elapsed() < MIN_WATCH_DURATION {
            return Err(WatchError::Unavailable(
                "the server closed the watch immediately".to_owned(),
            ));
        }
        Ok(())
    }

    async fn event(&self, line: &[u8], cursor: &mut Cursor) -> Result<(), WatchError> {
        let event: Event<'_> = serde_json::from_slice(line)
            .map_err(|error| WatchError::Rejected(format!("invalid watch event: {error}")))?;
        if event.r#type == "ERROR" {
            let status: Status = serde_json::from_str(event.object.get()).unwrap_or_default();
            return Err(failure(status.code, status.message));
        }

        let object = self.read(event.object)?;
        let version = object.metadata.resource_version.clone();
        match event.r#type.as_str() {
            "ADDED" | "MODIFIED" => {
                cursor.objects += usize::from(event.r#type == "ADDED");
                if cursor.objects > MAX_OBJECTS {
                    return Err(too_many());
                }
                self.send(Change::Set(Box::new(object))).await?;
            }
            "DELETED" => {
                cursor.objects = cursor.objects.saturating_sub(1);
                self.send(Change::Gone(object.key())).await?;
            }
            // A bookmark only advances the resource version.
            _ => {}
        }

        if !version.is_empty() {
            cursor.version = version;
        }
        Ok(())
    }
}

fn too_many() -> WatchError {
    WatchError::Rejected(format!(
        "more than {MAX_OBJECTS} objects or {} GiB: narrow them down with namespaces or selectors",
        MAX_LIST_BYTES >> 30
    ))
}

/// Reads the next non-empty line. Returns `None` at the end of the response or at the deadline.
async fn next_line(
    response: &mut StreamedResponse,
    buffer: &mut BytesMut,
    deadline: Instant,
) -> Result<Option<BytesMut>, WatchError> {
    let mut searched = 0;
    loop {
        if let Some(end) = buffer.iter().skip(searched).position(|byte| *byte == b'\n') {
            let line = buffer.split_to(searched + end + 1);
            if line.trim_ascii().is_empty() {
                searched = 0;
                continue;
            }
            return Ok(Some(line));
        }

        searched = buffer.len();
        if searched > MAX_EVENT_BYTES {
            return Err(WatchError::Rejected(format!(
                "an event is larger than {} MiB",
                MAX_EVENT_BYTES >> 20
            )));
        }

        match timeout_at(deadline, response.chunk()).await {
            Ok(chunk) => match chunk? {
                Some(chunk) => buffer.extend_from_slice(&chunk),
                None => return Ok(None),
            },
            Err(_elapsed) => return Ok(None),
        }
    }
}

fn error_from_response(response: &Response) -> WatchError {
    let status: Status = serde_json::from_slice(&response.body).unwrap_or_default();
    let message = if status.message.is_empty() { response.status_text() } else { status.message };
    failure(response.status.as_u16(), message)
}

fn failure(code: u16, message: String) -> WatchError {
    match code {
        410 => WatchError::Expired,
        429 | 500.. => WatchError::Unavailable(message),
        _ => WatchError::Rejected(message),
    }
}
