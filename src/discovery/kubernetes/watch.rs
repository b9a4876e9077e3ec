//! A collection of the API, followed for ever: its list once, then what changes.
//!
//! Whatever breaks takes nothing away: the objects stay as they were until the API server says otherwise.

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
use crate::discovery::outage::{Outage, Weight};
use crate::net::{Request, Response, SendError, Streamed};

/// How long one page of a list, or the head of an answer, may take.
const ANSWER: Duration = Duration::from_secs(30);
/// How long one watch is asked to last. A connection that died without a word is noticed then at the latest.
const WATCH: Duration = Duration::from_secs(300);
/// A watch that ends sooner, and without an event, has failed.
const SHORTEST: Duration = Duration::from_secs(1);
/// How often everything is listed again. An API server whose data came back from a backup counts its versions anew, and
/// a watch from before is then silent.
const LIST_AGAIN: Duration = Duration::from_secs(3600);
/// Objects in a page of a list.
const PAGE: &str = "500";
/// The largest page, the largest event, and the most of one list.
const MAX_PAGE: usize = 128 << 20;
const MAX_EVENT: usize = 16 << 20;
const MAX_LIST: usize = 1 << 30;
const MAX_OBJECTS: usize = 200_000;

/// Follows one collection.
#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) access: Access,
    pub(super) collection: Collection,
    pub(super) changes: mpsc::Sender<(Kind, Change)>,
    pub(super) metrics: Metrics,
}

/// Up to where a collection is known.
#[derive(Debug)]
struct Known {
    version: String,
    listed: Instant,
    objects: usize,
}

/// Why the API server could not be followed.
#[derive(Debug, thiserror::Error)]
enum Failure {
    /// There was no answer, or it broke off.
    #[error(transparent)]
    Lost(#[from] SendError),
    /// It has too much to do. What is known is still good.
    #[error("{0}")]
    Busy(String),
    /// What is known is too old to be continued.
    #[error("the version is too old")]
    Expired,
    /// It refuses, or says something that cannot be read.
    #[error("{0}")]
    Refused(String),
    /// Nobody listens any more.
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

/// An error of the API server.
#[derive(Deserialize, Default)]
#[serde(default)]
struct Status {
    code: u16,
    message: String,
}

impl Watcher {
    /// Runs until nobody takes the changes any more.
    pub(super) async fn run(self) {
        let source = format!("kubernetes {}", self.collection.kind.name());
        let (mut known, mut outage) = (None, Outage::default());
        loop {
            let failure = match self.step(&mut known).await {
                Ok(()) => {
                    outage.succeeded(&source);
                    continue;
                }
                Err(Failure::Stopped) => return,
                Err(failure) => failure,
            };
            self.metrics.kubernetes_failures.inc();
            let is_refused = matches!(failure, Failure::Refused(_));
            if is_refused || matches!(failure, Failure::Expired) {
                known = None;
            }
            let weight = if is_refused { Weight::Heavy } else { Weight::Light };
            sleep(outage.failed(&source, &failure.to_string(), weight)).await;
        }
    }

    /// One list, or one watch to its end.
    async fn step(&self, known: &mut Option<Known>) -> Result<(), Failure> {
        match known.as_mut().filter(|known| known.listed.elapsed() < LIST_AGAIN) {
            Some(known) => self.watch(known).await,
            None => {
                let (version, objects) = self.list().await?;
                let count = objects.len();
                self.pass(Change::Listed(objects)).await?;
                *known = Some(Known { version, listed: Instant::now(), objects: count });
                Ok(())
            }
        }
    }

    async fn pass(&self, change: Change) -> Result<(), Failure> {
        let kind = self.collection.kind;
        self.changes.send((kind, change)).await.map_err(|_closed| Failure::Stopped)
    }

    /// All objects, page by page, and the version that they have together.
    async fn list(&self) -> Result<(String, Vec<Object>), Failure> {
        let mut objects = Vec::new();
        let (mut next, mut bytes) = (String::new(), 0);
        loop {
            let mut parameters = vec![("limit", PAGE)];
            if !next.is_empty() {
                parameters.push(("continue", next.as_str()));
            }
            let mut request = Request::new(Method::GET, self.collection.url(&parameters), ANSWER);
            request.max_answer = MAX_PAGE;
            let answer = self.access.client.send(request).await?;
            if answer.status != StatusCode::OK {
                return Err(refusal(&answer));
            }
            bytes += answer.body.len();
            let page: List<'_> = serde_json::from_slice(&answer.body).map_err(|error| {
                let what = if answer.truncated {
                    "a page is too large".to_owned()
                } else {
                    error.to_string()
                };
                Failure::Refused(format!("list: {what}"))
            })?;
            for item in page.items.unwrap_or_default() {
                objects.push(self.read(item)?);
            }
            if bytes > MAX_LIST || objects.len() > MAX_OBJECTS {
                return Err(too_many());
            }
            if page.metadata.r#continue.is_empty() {
                return Ok((page.metadata.resource_version, objects));
            }
            next = page.metadata.r#continue;
        }
    }

    fn read(&self, object: &RawValue) -> Result<Object, Failure> {
        Object::read(self.collection.kind, object.get())
            .map_err(|error| Failure::Refused(format!("an object cannot be read: {error}")))
    }

    /// Passes changes on until the watch ends.
    async fn watch(&self, known: &mut Known) -> Result<(), Failure> {
        let seconds = WATCH.as_secs().to_string();
        let parameters = [
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("resourceVersion", known.version.as_str()),
            ("timeoutSeconds", seconds.as_str()),
        ];
        let request = Request::new(Method::GET, self.collection.url(&parameters), ANSWER);
        let begin = Instant::now();
        let mut answer = self.access.client.stream(request).await?;
        if answer.status() != StatusCode::OK {
            return Err(refusal(&answer.whole().await?));
        }
        let mut buffer = BytesMut::new();
        let mut heard = false;
        while let Some(line) = next_line(&mut answer, &mut buffer, begin + WATCH + ANSWER).await? {
            self.event(&line, known).await?;
            heard = true;
        }
        if !heard && begin.elapsed() < SHORTEST {
            return Err(Failure::Busy("a watch ended at once".to_owned()));
        }
        Ok(())
    }

    async fn event(&self, line: &[u8], known: &mut Known) -> Result<(), Failure> {
        let event: Event<'_> = serde_json::from_slice(line)
            .map_err(|error| Failure::Refused(format!("an event cannot be read: {error}")))?;
        if event.r#type == "ERROR" {
            let status: Status = serde_json::from_str(event.object.get()).unwrap_or_default();
            return Err(failure(status.code, status.message));
        }
        let object = self.read(event.object)?;
        let version = object.metadata.resource_version.clone();
        match event.r#type.as_str() {
            "ADDED" | "MODIFIED" => {
                known.objects += usize::from(event.r#type == "ADDED");
                if known.objects > MAX_OBJECTS {
                    return Err(too_many());
                }
                self.pass(Change::Set(Box::new(object))).await?;
            }
            "DELETED" => {
                known.objects = known.objects.saturating_sub(1);
                self.pass(Change::Gone(object.key())).await?;
            }
            // Only says how far we are.
            _ => {}
        }
        if !version.is_empty() {
            known.version = version;
        }
        Ok(())
    }
}

fn too_many() -> Failure {
    Failure::Refused(format!(
        "more than {MAX_OBJECTS} objects or {} GiB: choose among them with namespaces or selectors",
        MAX_LIST >> 30
    ))
}

/// The next line of an answer; `None` at its end, or when the time is over.
async fn next_line(
    answer: &mut Streamed,
    buffer: &mut BytesMut,
    deadline: Instant,
) -> Result<Option<BytesMut>, Failure> {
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
        if searched > MAX_EVENT {
            return Err(Failure::Refused(format!(
                "an event is larger than {} MiB",
                MAX_EVENT >> 20
            )));
        }
        match timeout_at(deadline, answer.chunk()).await {
            Ok(chunk) => match chunk? {
                Some(chunk) => buffer.extend_from_slice(&chunk),
                None => return Ok(None),
            },
            Err(_elapsed) => return Ok(None),
        }
    }
}

fn refusal(answer: &Response) -> Failure {
    let status: Status = serde_json::from_slice(&answer.body).unwrap_or_default();
    let message = if status.message.is_empty() { answer.status_text() } else { status.message };
    failure(answer.status.as_u16(), message)
}

fn failure(code: u16, message: String) -> Failure {
    match code {
        410 => Failure::Expired,
        429 | 500.. => Failure::Busy(message),
        _ => Failure::Refused(message),
    }
}
