//! Query parameters, as go-openapi reads them.

use std::thread;

use http::StatusCode;
use tokio::sync::{Semaphore, oneshot};

use super::answer::{self, Answer};
use crate::model::{Allowance, MatcherMode, Matchers, Regex, RegexError};

/// How many requests may compile and match their expressions at the same time.
static MATCHING: Semaphore = Semaphore::const_new(2);

/// How many that have no expressions may be answered beside them.
static PLAIN: Semaphore = Semaphore::const_new(2);

/// How much less than others their threads get while there is too little processor time, as nice(1) counts: a tenth.
const NICENESS: i32 = 10;

/// Runs what a request's expressions are needed for on a thread where it holds up nobody.
pub(super) async fn matching<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Box<Answer>> + Send + 'static,
) -> Result<T, Box<Answer>> {
    in_line(&MATCHING, work).await
}

/// As [`matching`], but without an expression in its `filter` a request does not wait for those that have one: who asks
/// why nobody was paged needs the answer now.
pub(super) async fn filtering<T: Send + 'static>(
    query: Query,
    work: impl FnOnce(Query) -> Result<T, Box<Answer>> + Send + 'static,
) -> Result<T, Box<Answer>> {
    let has_expression = query.values("filter").any(|filter| filter.contains('~'));
    in_line(if has_expression { &MATCHING } else { &PLAIN }, move || work(query)).await
}

async fn in_line<T: Send + 'static>(
    line: &'static Semaphore,
    work: impl FnOnce() -> Result<T, Box<Answer>> + Send + 'static,
) -> Result<T, Box<Answer>> {
    let turn = line.acquire().await;
    let (answer, made) = oneshot::channel();
    // Whoever hangs up ends the wait, but not the work.
    let in_turn = move || {
        let _turn = turn;
        // Linux counts each thread for itself. Where it may not be changed, alerts wait a little longer.
        let _ = rustix::process::setpriority_process(None, NICENESS);
        let _ = answer.send(work());
    };
    let failed =
        |why: &str| Err(Box::new(answer::json_string(StatusCode::INTERNAL_SERVER_ERROR, why)));
    if let Err(error) = thread::Builder::new().name("matching".to_owned()).spawn(in_turn) {
        return failed(&format!("no thread for the answer: {error}"));
    }
    made.await.unwrap_or_else(|_| failed("the answer could not be made: the log says why"))
}

/// The parameters of a request's query.
#[derive(Debug)]
pub(super) struct Query(Vec<(String, String)>);

impl Query {
    pub(super) fn new(query: Option<&str>) -> Self {
        Self(
            url::form_urlencoded::parse(query.unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
        )
    }

    fn values<'a>(&'a self, name: &'a str) -> impl DoubleEndedIterator<Item = &'a str> {
        self.0
            .iter()
            .filter(move |(parameter, _)| parameter == name)
            .map(|(_, value)| value.as_str())
    }

    /// The last value of a parameter.
    pub(super) fn last<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.values(name).next_back()
    }

    /// The last value of a switch; an empty or absent one is `default`, and any other text is false.
    pub(super) fn switch(&self, name: &str, default: bool) -> bool {
        const TRUE: [&str; 10] =
            ["true", "1", "yes", "ok", "y", "on", "selected", "checked", "t", "enabled"];
        match self.last(name) {
            None | Some("") => default,
            Some(value) => TRUE.iter().any(|word| word.eq_ignore_ascii_case(value)),
        }
    }

    /// The matchers of a parameter that may be repeated; the first bad one is the error's text.
    pub(super) fn matchers(
        &self,
        name: &str,
        mode: MatcherMode,
        allowance: &mut Allowance,
    ) -> Result<Matchers, String> {
        let parse =
            |text: &str| mode.parse_filter(text, allowance).map_err(|error| error.to_string());
        self.values(name).map(parse).collect()
    }

    /// A regular expression that a whole name has to match; an empty one is none.
    pub(super) fn regex(
        &self,
        name: &str,
        allowance: &mut Allowance,
    ) -> Result<Option<Regex>, RegexError> {
        match self.last(name) {
            None | Some("") => Ok(None),
            Some(text) => Regex::from_outside(text, allowance).map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_plain_question_does_not_wait_for_expressions() {
        let _taken = MATCHING.acquire_many(2).await.unwrap();
        assert!(filtering(Query::new(Some("filter=alertname%3DDisk")), |_| Ok(())).await.is_ok());
    }

    #[test]
    fn reads_switches_as_go_openapi_does() {
        let query = Query::new(Some("a=no&a=YES&b=2&c=&d=ok"));
        assert!(query.switch("a", false));
        assert!(!query.switch("b", true));
        assert!(query.switch("c", true));
        assert!(query.switch("d", false));
        assert!(!query.switch("e", false));
    }
}
