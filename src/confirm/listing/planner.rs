//! Chooses which alerts to request from one Alertmanager's `/api/v2/alerts/groups` in a round.
//!
//! An alert becomes overdue only once Alertmanager has shown that it is not muted. Suppose that
//! 20,000 `PodRestarting` alerts fire beside one `DiskFull`. A request for all alerts could time
//! out, and the storm would hide the lost page for `DiskFull`.
//!
//! So tocsin asks by `alertname`, for at most 1,000 alerts in a request, and for the smallest names
//! first. It never asks for a name with more alerts than that. A name whose request has failed goes
//! last, in a separate request. After two failures in a row, it is retried only once a minute, by
//! default.

use std::collections::{BTreeMap, BTreeSet};

use smol_str::SmolStr;

use super::answers::{Answer, Answers, ListedAlert, Purpose, Question};
use crate::confirm::clock::RoundClock;
use crate::confirm::unknown::UnknownReason;
use crate::model::Timestamp;

/// The most alerts known to tocsin that one request asks for.
const MAX_ALERTS_PER_REQUEST: usize = 1000;
const TOO_MANY: &str = "over 1,000 alerts of one name are firing, which is too many to ask \
    Alertmanager whether it mutes them";

/// The last request for an `alertname`, if it failed.
#[derive(Debug)]
struct FailedRequest {
    reason: UnknownReason,
    /// Set after two failures in a row. A listing that is too large for tocsin is also expensive
    /// for the Alertmanager, so the more frequent rounds do not repeat it.
    retry_at: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub(in crate::confirm) struct Planner {
    /// By `alertname`.
    failed: BTreeMap<SmolStr, FailedRequest>,
    pub(in crate::confirm) answers: Answers,
}

impl Planner {
    /// The questions about these names, most urgent first. Each has its number of firing alerts.
    pub(in crate::confirm) fn plan(
        &mut self,
        names: &BTreeMap<SmolStr, usize>,
        purpose: Purpose,
        now: Timestamp,
    ) -> Vec<Question> {
        let mut first_attempts = Vec::new();
        let mut retries = Vec::new();
        for (name, &size) in names {
            if self.answers.about(name).is_some() {
                continue;
            }
            if size > MAX_ALERTS_PER_REQUEST {
                // A storm that pages no one is not worth a warning.
                if purpose == Purpose::Paging {
                    self.answers.set(name, Answer::Unlistable(TOO_MANY.into()));
                }
                continue;
            }

            match self.failed.get(name) {
                None => first_attempts.push((size, name.clone())),
                Some(failed) if failed.retry_at <= Some(now) => retries.push((size, name.clone())),
                Some(failed) => {
                    self.answers.note_failure(purpose, &failed.reason);
                    self.answers.set(name, Answer::Unlistable(failed.reason.clone()));
                }
            }
        }

        [batches(first_attempts), batches(retries)].concat()
    }

    pub(in crate::confirm) fn listed(
        &mut self,
        question: &Question,
        purpose: Purpose,
        listed: Result<Vec<ListedAlert>, UnknownReason>,
        clock: RoundClock,
    ) {
        for name in &question.names {
            let has_failed_before = self.failed.remove(name).is_some();
            let Err(reason) = &listed else {
                self.answers.set(name, Answer::Listed);
                continue;
            };

            let mut failed = FailedRequest { reason: reason.clone(), retry_at: None };
            if has_failed_before {
                failed.retry_at = Some(clock.began_at + clock.margins.round_interval);
                self.answers.set(name, Answer::Unlistable(reason.clone()));
            } else {
                self.answers.set(name, Answer::Failed(reason.clone()));
            }
            self.failed.insert(name.clone(), failed);
        }

        match listed {
            Ok(alerts) => self.answers.add(alerts),
            Err(reason) => self.answers.note_failure(purpose, &reason),
        }
    }

    /// Frees the listing, and forgets the names that the round did not need.
    pub(in crate::confirm) fn end(&mut self) {
        let answers = std::mem::take(&mut self.answers);
        self.failed.retain(|name, _| answers.about(name).is_some());
    }
}

/// Packs names, each with its number of alerts, into requests. The smallest come first.
fn batches(mut names: Vec<(usize, SmolStr)>) -> Vec<Question> {
    names.sort();
    let mut batches: Vec<(usize, BTreeSet<SmolStr>)> = Vec::new();
    for (size, name) in names {
        match batches.last_mut() {
            Some((total, batch)) if *total + size <= MAX_ALERTS_PER_REQUEST => {
                *total += size;
                batch.insert(name);
            }
            _ => batches.push((size, BTreeSet::from([name]))),
        }
    }
    batches.into_iter().map(|(_, names)| Question { names }).collect()
}
