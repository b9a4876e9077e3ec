//! Parses query parameters as go-openapi does, and runs expensive queries on worker threads.

use std::thread;
use std::time::Duration;

use http::StatusCode;
use tokio::sync::{AcquireError, Semaphore, SemaphorePermit, oneshot};

use super::response::{self, Response};
use crate::model::{MatcherMode, Matchers, Regex, RegexBudget, RegexError};

/// Limits the requests that compile and match regexes concurrently.
static REGEX_QUERIES: Semaphore = Semaphore::const_new(2);

/// Limits the concurrent requests without regexes.
static PLAIN_QUERIES: Semaphore = Semaphore::const_new(2);

/// Reports, comparisons and timelines can take seconds and much memory, so they run one at a time, and no other
/// request waits for them.
pub(crate) static SUMMARIES: Semaphore = Semaphore::const_new(1);

/// The nice(1) value of worker threads. Under CPU contention they get about a tenth of a normal
/// thread's share.
const NICENESS: i32 = 10;

/// Runs `work`, which may evaluate a client's regexes, on a low-priority thread.
pub(crate) async fn run_query<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Box<Response>> + Send + 'static,
) -> Result<T, Box<Response>> {
    run_with_permit(REGEX_QUERIES.acquire().await, work).await
}

/// Like [`run_query`], but a request without a regex in its matchers does not queue behind those with
/// one. An on-call engineer who asks why an alert did not page needs a prompt response.
pub(crate) async fn run_filter_query<T: Send + 'static>(
    query: Query,
    work: impl FnOnce(Query) -> Result<T, Box<Response>> + Send + 'static,
) -> Result<T, Box<Response>> {
    let has_regex = ["filter", "typed", "search", "silence"]
        .iter()
        .any(|name| query.values(name).any(|text| text.contains('~')));
    let limit = if has_regex { &REGEX_QUERIES } else { &PLAIN_QUERIES };
    run_with_permit(limit.acquire().await, move || work(query)).await
}

/// Runs `work` on a low-priority thread.
pub(crate) async fn run_with_permit<T: Send + 'static>(
    permit: Result<SemaphorePermit<'static>, AcquireError>,
    work: impl FnOnce() -> Result<T, Box<Response>> + Send + 'static,
) -> Result<T, Box<Response>> {
    let (sender, receiver) = oneshot::channel();
    // The thread holds the permit, because the work continues if the client disconnects.
    let job = move || {
        let _permit = permit;
        // Only Linux has a priority per thread. Elsewhere this would slow the whole process.
        if cfg!(target_os = "linux") {
            // If this fails, the query only delays alerts slightly.
            let _ = rustix::process::setpriority_process(None, NICENESS);
        }
        let _ = sender.send(work());
    };
    let failed =
        |why: &str| Err(Box::new(response::json_string(StatusCode::INTERNAL_SERVER_ERROR, why)));
    if let Err(error) = thread::Builder::new().name("matching".to_owned()).spawn(job) {
        return failed(&format!("cannot start a query thread: {error}"));
    }
    receiver.await.unwrap_or_else(|_| failed("the query failed; see tocsin's log for the cause"))
}

/// The decoded query parameters of a request.
#[derive(Debug)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    pub(crate) fn new(query: Option<&str>) -> Self {
        Self(
            url::form_urlencoded::parse(query.unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
        )
    }

    pub(crate) fn values<'a>(&'a self, name: &'a str) -> impl DoubleEndedIterator<Item = &'a str> {
        self.0
            .iter()
            .filter(move |(parameter, _)| parameter == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the last value of a parameter.
    pub(crate) fn last<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.values(name).next_back()
    }

    /// Parses the last value as a boolean. An empty or absent value is `default`, and an unknown
    /// one is false.
    pub(crate) fn boolean(&self, name: &str, default: bool) -> bool {
        const TRUE: [&str; 10] =
            ["true", "1", "yes", "ok", "y", "on", "selected", "checked", "t", "enabled"];
        match self.last(name) {
            None | Some("") => default,
            Some(value) => TRUE.iter().any(|word| word.eq_ignore_ascii_case(value)),
        }
    }

    /// Parses a repeatable parameter as matchers. The error describes the first invalid one.
    pub(crate) fn matchers(
        &self,
        name: &str,
        mode: MatcherMode,
        budget: &mut RegexBudget,
    ) -> Result<Matchers, String> {
        let parse = |text: &str| mode.parse_filter(text, budget).map_err(|error| error.to_string());
        self.values(name).map(parse).collect()
    }

    /// Parses a parameter as an anchored regex. An empty or absent value is `None`.
    pub(crate) fn regex(
        &self,
        name: &str,
        budget: &mut RegexBudget,
    ) -> Result<Option<Regex>, RegexError> {
        match self.last(name) {
            None | Some("") => Ok(None),
            Some(text) => Regex::untrusted_matcher(text, budget).map(Some),
        }
    }
}

/// How long one request may spend matching labels.
pub(crate) const MATCH_TIMEOUT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn plain_queries_do_not_wait_for_regex_queries() {
        let _taken = REGEX_QUERIES.acquire_many(2).await.unwrap();
        assert!(
            run_filter_query(Query::new(Some("filter=alertname%3DDisk")), |_| Ok(())).await.is_ok()
        );
    }

    #[test]
    fn parses_booleans_as_go_openapi_does() {
        let query = Query::new(Some("a=no&a=YES&b=2&c=&d=ok"));
        assert!(query.boolean("a", false));
        assert!(!query.boolean("b", true));
        assert!(query.boolean("c", true));
        assert!(query.boolean("d", false));
        assert!(!query.boolean("e", false));
    }
}
