//! `receivers.json` in the data directory, which keeps the schedule of tests and each integration's
//! results across restarts.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

use super::schedule::Schedule;
use crate::daemon::storage::json_file::{DISK_TIMEOUT, JsonFile};
use crate::engine::{FailureStreak, IntegrationCounts, LastFailure};
use crate::model::{FailureReason, Timestamp};

const FILE_NAME: &str = "receivers.json";

/// This is a stored format; times are Unix milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// By integration name.
    pub(super) results: BTreeMap<String, Results>,
    pub(super) tests: Schedule,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Results {
    delivered_at: Option<i64>,
    /// Other streaks need no record: their notifications are retried after a restart.
    failed_test: Option<FailedTest>,
    /// 0.4.0 did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_failure: Option<StoredFailure>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredFailure {
    at: i64,
    reason: FailureReason,
    is_permanent: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    only_resolves: bool,
    error: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct FailedTest {
    since: i64,
    failed_at: i64,
    requests: u64,
    error: String,
}

impl Results {
    /// `None` if there is nothing to keep.
    pub(super) fn of(counts: &IntegrationCounts) -> Option<Self> {
        let streak = counts.failure_streak.as_ref().filter(|streak| streak.has_failed_test);
        let failed_test = streak.map(|streak| FailedTest {
            since: streak.since.unix_millis(),
            failed_at: streak.failed_at.unix_millis(),
            requests: streak.requests,
            error: streak.error.clone(),
        });
        let delivered_at = counts.succeeded_at.map(Timestamp::unix_millis);
        let last_failure = counts.last_failure.as_ref().map(|failure| StoredFailure {
            at: failure.at.unix_millis(),
            reason: failure.reason,
            is_permanent: failure.is_permanent,
            only_resolves: failure.only_resolves,
            error: failure.error.clone(),
        });
        if delivered_at.is_none() && failed_test.is_none() && last_failure.is_none() {
            return None;
        }
        Some(Self { delivered_at, failed_test, last_failure })
    }

    pub(super) fn last_failure(&self) -> Option<LastFailure> {
        self.last_failure.as_ref().map(|stored| LastFailure {
            at: Timestamp::from_unix_millis(stored.at),
            reason: stored.reason,
            is_permanent: stored.is_permanent,
            only_resolves: stored.only_resolves,
            error: stored.error.clone(),
        })
    }

    pub(super) fn succeeded_at(&self) -> Option<Timestamp> {
        self.delivered_at.map(Timestamp::from_unix_millis)
    }

    pub(super) fn failure_streak(&self) -> Option<FailureStreak> {
        self.failed_test.as_ref().map(|test| FailureStreak {
            requests: test.requests,
            error: test.error.clone(),
            failed_at: Timestamp::from_unix_millis(test.failed_at),
            has_failed_test: true,
            ..FailureStreak::new(Timestamp::from_unix_millis(test.since))
        })
    }
}

#[derive(Debug)]
pub(super) struct StateFile {
    file: JsonFile,
    /// What the file holds. `None` after a write that failed.
    saved: Option<State>,
    /// The last write, if it timed out.
    hung: Option<JoinHandle<io::Result<()>>>,
}

impl StateFile {
    /// Reads the file. If that fails, every test is due.
    pub(super) async fn open(storage: &Path) -> (Self, State) {
        let content = "when receivers last delivered or were tested";
        let file = JsonFile::new(storage.join(FILE_NAME), "receiver-tests", content);
        let state: State = file.load("their tests are due").await.unwrap_or_default();
        (Self { file, saved: Some(state.clone()), hung: None }, state)
    }

    /// Writes `state` if it has changed. Returns within a few seconds, even if the disk hangs.
    pub(super) async fn save(&mut self, state: &State) {
        let is_hung = self.hung.as_ref().is_some_and(|write| !write.is_finished());
        if is_hung || self.saved.as_ref() == Some(state) {
            return;
        }
        let mut write = tokio::spawn(self.file.save(state));
        let written = match tokio::time::timeout(DISK_TIMEOUT, &mut write).await {
            Ok(joined) => joined.unwrap_or_else(|error| Err(error.into())),
            Err(_elapsed) => {
                self.hung = Some(write);
                Err(ErrorKind::TimedOut.into())
            }
        };
        if let Err(err) = &written
            && self.saved.is_some()
        {
            self.file.log_unsaved(err);
        }
        self.saved = written.is_ok().then(|| state.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file as 0.3.0 writes it. Every later release must read it.
    const STORED: &str = concat!(
        r#"{"results":{"a/email[0]":{"deliveredAt":1,"#,
        r#""failedTest":{"since":2,"failedAt":3,"requests":4,"error":"550"}}},"#,
        r#""tests":{"a/email[0]":{"beganAt":2,"attemptedAt":3,"pending":"firing","failures":4,"#,
        r#""labels":{"team":"db"}}}}"#
    );

    #[tokio::test]
    async fn the_stored_format_round_trips() {
        let storage = tempfile::tempdir().unwrap();
        std::fs::write(storage.path().join(FILE_NAME), STORED).unwrap();
        let (_, state) = StateFile::open(storage.path()).await;
        assert_eq!(serde_json::to_string(&state).unwrap(), STORED);
        let results = &state.results["a/email[0]"];
        let counts = IntegrationCounts {
            succeeded_at: results.succeeded_at(),
            failure_streak: results.failure_streak(),
            ..IntegrationCounts::default()
        };
        assert_eq!(Results::of(&counts).as_ref(), Some(results));
    }

    #[test]
    fn a_last_failure_is_stored_without_any_other_result() {
        let stored = concat!(
            r#"{"deliveredAt":null,"failedTest":null,"#,
            r#""lastFailure":{"at":5,"reason":"AuthError","isPermanent":true,"error":"401"}}"#
        );
        let last_failure = serde_json::from_str::<Results>(stored).unwrap().last_failure();
        let counts = IntegrationCounts { last_failure, ..IntegrationCounts::default() };
        assert_eq!(serde_json::to_string(&Results::of(&counts)).unwrap(), stored);
    }
}
