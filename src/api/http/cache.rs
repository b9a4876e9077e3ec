//! Caches responses for identical requests while the engine's state is unchanged.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, ready};

use bytes::Bytes;
use http::{StatusCode, Uri};

use super::body::{self, Body};
use super::response::Answer;
use super::{compress, stream};
use crate::daemon::Handle;
use crate::engine::Edition;

/// The cache is cleared when it exceeds either limit. Keys count towards the size, and a larger
/// response is not cached.
const MOST: usize = 64;
const MOST_BYTES: usize = 8 << 20;

/// Response bodies by cache key.
#[derive(Debug, Default)]
pub(crate) struct Answers(Mutex<HashMap<String, Bytes>>);

impl Answers {
    pub(crate) fn get(&self, question: &str) -> Option<Bytes> {
        self.lock().get(question).cloned()
    }

    pub(crate) fn keep(&self, question: String, answer: Bytes) {
        let mut answers = self.lock();
        let bytes: usize =
            answers.iter().map(|(question, answer)| question.len() + answer.len()).sum();
        if answers.len() >= MOST || bytes > MOST_BYTES {
            answers.clear();
        }
        answers.insert(question, answer);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Caches API v2 lists for the latest requested state version.
///
/// Only gzip responses are cached. Browsers and Go clients accept gzip, and an uncompressed list
/// would take as much memory as its alerts.
#[derive(Debug, Default)]
pub(crate) struct Lists(Mutex<Option<(Edition, Arc<Answers>)>>);

impl Lists {
    /// Returns the cached list for `uri`, or awaits `list` and caches it.
    pub(crate) async fn answer(
        &self,
        daemon: &Handle,
        uri: &Uri,
        takes_gzip: bool,
        list: impl Future<Output = Answer>,
    ) -> Answer {
        // Read the version first. If the state changes while the list is built, the list is stored
        // under an outdated version and never served.
        let edition = if takes_gzip { daemon.edition().await } else { None };
        let Some(edition) = edition else { return list.await };
        let answers = self.of(edition);
        let question = uri.to_string();
        if let Some(kept) = answers.get(&question) {
            return compress::marked(sent_again(kept));
        }
        let list = list.await;
        if list.status() != StatusCode::OK {
            return list;
        }

        compress::gzip(list).map(|body| store_when_sent(body, answers, question))
    }

    fn of(&self, edition: Edition) -> Arc<Answers> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(known, _)| *known != edition);
        Arc::clone(&last.get_or_insert_with(|| (edition, Arc::default())).1)
    }
}

/// Streams a cached body in chunks, so that a client that does not read it keeps counting towards
/// the GET limit.
fn sent_again(mut kept: Bytes) -> Answer {
    stream::json(move |piece| {
        piece.extend_from_slice(&kept.split_to(kept.len().min(4096)));
        if kept.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })
}

/// Copies a body into the cache once all of it has been sent, unless it is too large.
fn store_when_sent(mut body: Body, answers: Arc<Answers>, question: String) -> Body {
    let mut copy = Some(Vec::new());
    body::from_fn(move |context| {
        let chunk = ready!(body::poll_chunk(&mut body, context));
        if let Some((copy, chunk)) = copy.as_mut().zip(chunk.as_ref()) {
            copy.extend_from_slice(chunk);
        }
        copy.take_if(|copy| copy.len() > MOST_BYTES);
        if let Some(copy) = copy.take_if(|_| chunk.is_none()) {
            answers.keep(question.clone(), copy.into_boxed_slice().into());
        }
        Poll::Ready(chunk)
    })
}
