//! Reads an Alertmanager's lists and metrics as they arrive, so that memory holds only what is wanted.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ::http::{Method, StatusCode};
use serde::de::DeserializeOwned;
use tracing::warn;
use url::Url;

use crate::net::blocking::run_sized;
use crate::net::{HttpClient, Request, SendError};

/// New alerts for that Alertmanager wait meanwhile.
const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_BYTES: usize = 64 << 20;
/// Beyond this, the failures are logged again.
const MAX_FAILING: usize = 1000;

#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Send(#[from] SendError),
    #[error("bad response status {0}")]
    Status(StatusCode),
    #[error("the response exceeds {} MiB", MAX_BYTES >> 20)]
    TooLarge,
    #[error("the response is not a complete JSON list")]
    NoList,
    #[error("an item of the list is invalid: {0}")]
    InvalidItem(serde_json::Error),
}

/// Takes a body in pieces.
pub(super) trait Consumer: Send {
    fn take(&mut self, chunk: &[u8]) -> Result<(), ReadError>;

    fn finish(&mut self) -> Result<(), ReadError> {
        Ok(())
    }
}

impl Consumer for Vec<u8> {
    fn take(&mut self, chunk: &[u8]) -> Result<(), ReadError> {
        self.extend_from_slice(chunk);
        Ok(())
    }
}

#[derive(Debug, Clone)]
pub(super) struct Reader {
    client: HttpClient,
    /// The addresses whose last read has failed. Only the first failure is logged.
    failing: Arc<Mutex<BTreeSet<String>>>,
}

impl Reader {
    pub(super) fn new(client: HttpClient) -> Self {
        Self { client, failing: Arc::default() }
    }

    /// `None` if the read has failed. The log then names its `effect`.
    pub(super) async fn read(
        &self,
        url: Url,
        timeout: Duration,
        effect: &str,
        consumer: &mut dyn Consumer,
    ) -> Option<()> {
        let address = format!("{}{}", url.origin().ascii_serialization(), url.path());
        let timeout = timeout.min(TIMEOUT);
        let read = tokio::time::timeout(timeout, self.stream(url, timeout, consumer)).await;
        let read = read.unwrap_or_else(|_elapsed| Err(SendError::Timeout(timeout).into()));

        let mut failing = self.failing.lock().unwrap_or_else(PoisonError::into_inner);
        let Err(err) = read else {
            failing.remove(&address);
            return Some(());
        };
        if failing.len() >= MAX_FAILING {
            failing.clear();
        }
        if failing.insert(address.clone()) {
            warn!(component = "notifier", url = address, %err, "Cannot read from Alertmanager; {effect}");
        }
        None
    }

    async fn stream(
        &self,
        url: Url,
        timeout: Duration,
        consumer: &mut dyn Consumer,
    ) -> Result<(), ReadError> {
        let mut response = self.client.stream(Request::new(Method::GET, url, timeout)).await?;
        if !response.status().is_success() {
            return Err(ReadError::Status(response.status()));
        }

        let mut room = MAX_BYTES;
        while let Some(chunk) = response.chunk().await? {
            room = room.checked_sub(chunk.len()).ok_or(ReadError::TooLarge)?;
            consumer.take(&chunk)?;
            tokio::task::yield_now().await;
        }
        consumer.finish()
    }
}

/// Passes on each item of a JSON list.
pub(super) struct Items<'a, T> {
    visit: &'a mut (dyn FnMut(T) + Send),
    /// What has not been parsed yet.
    rest: Vec<u8>,
    /// An incomplete item is parsed again once `rest` has this length, or a huge one would cost its square.
    retry_at: usize,
    position: Position,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Before,
    Inside,
    After,
}

impl<'a, T: DeserializeOwned> Items<'a, T> {
    pub(super) fn new(visit: &'a mut (dyn FnMut(T) + Send)) -> Self {
        Self { visit, rest: Vec::new(), retry_at: 0, position: Position::Before }
    }

    fn parse(&mut self) -> Result<(), ReadError> {
        let mut parsed = 0;
        while let Some(byte) = self.rest.get(parsed) {
            match (self.position, byte) {
                (_, b' ' | b'\t' | b'\r' | b'\n') | (Position::Inside, b',') => {}
                (Position::Before, b'[') => self.position = Position::Inside,
                (Position::Inside, b']') => self.position = Position::After,
                (Position::Inside, b'{') => {
                    let mut items =
                        serde_json::Deserializer::from_slice(&self.rest[parsed..]).into_iter();
                    match items.next() {
                        Some(Ok(item)) => (self.visit)(item),
                        Some(Err(error)) if !error.is_eof() => {
                            return Err(ReadError::InvalidItem(error));
                        }
                        _ => break,
                    }
                    parsed += items.byte_offset();
                    continue;
                }
                _ => return Err(ReadError::NoList),
            }
            parsed += 1;
        }

        self.rest.drain(..parsed);
        self.retry_at = self.rest.len() * 2;
        Ok(())
    }
}

impl<T: DeserializeOwned> Consumer for Items<'_, T> {
    fn take(&mut self, chunk: &[u8]) -> Result<(), ReadError> {
        self.rest.extend_from_slice(chunk);
        if self.rest.len() < self.retry_at {
            return Ok(());
        }
        run_sized(self.rest.len(), || self.parse())
    }

    fn finish(&mut self) -> Result<(), ReadError> {
        run_sized(self.rest.len(), || self.parse())?;
        if self.position == Position::After { Ok(()) } else { Err(ReadError::NoList) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn items(text: &str, chunk_size: usize) -> Option<Vec<Value>> {
        let mut all = Vec::new();
        let mut visit = |item| all.push(item);
        let mut items = Items::new(&mut visit);
        text.as_bytes().chunks(chunk_size).try_for_each(|it| items.take(it)).ok()?;
        items.finish().ok()?;
        Some(all)
    }

    #[test]
    fn a_list_is_the_same_however_it_arrives_and_a_cut_one_is_an_error() {
        let expected = [json!({ "a": "ü]},\"", "b": [-1.5e3, true, null] }), json!({})];
        let text = serde_json::to_string_pretty(&expected).unwrap();
        for size in 1..=text.len() {
            assert_eq!(items(&text, size).unwrap(), expected, "chunks of {size}");
        }
        for (end, _) in text.char_indices() {
            assert_eq!(items(&text[..end], 7), None, "cut at {end}");
        }
        assert_eq!(items("<html>", 7), None);
    }
}
