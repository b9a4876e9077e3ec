//! What the senders of events push.

use std::ops::Range;

use serde_json::{Value, json};

use super::script::{Kind, RESOLVE_TIMEOUT, Script, Source};
use crate::engine::tests::sim::{START, secs};
use crate::engine::tests::world::MINUTE;
use crate::model::{Alert, MatcherMode, Timestamp, decode_alerts};
use crate::spool::RESOLVE_MARGIN;

pub(super) const HEALTHY: &str = "healthy";
const DAY: u64 = 24 * 60 * MINUTE;
/// An event without `endsAt` is repeated this often.
pub(super) const REPEAT_INTERVAL: u64 = 2 * MINUTE;

const HEALTHY_INTERVAL: u64 = 45;
/// Its group has paged by then, so a success does not decide when that is flushed.
const HEALTHY_FROM: u64 = 6 * MINUTE;

/// The times in one push.
#[derive(Clone, Copy)]
pub(super) struct Push {
    starts_at: Option<u64>,
    ends_at: Option<u64>,
}

/// What the sender pushes in this second.
pub(super) fn push(script: &Script, source: &Source, second: u64) -> Option<Push> {
    let firing = source.firings.iter().find(|it| (it.start..=it.end).contains(&second))?;
    let (Range { start, end }, push) =
        (firing.clone(), |starts_at, ends_at| Some(Push { starts_at, ends_at }));
    match source.kind {
        Kind::Job if second == start => push(Some(start), Some(start + 365 * DAY)),
        Kind::Job if second == end => push(None, Some(end)),
        Kind::Expiring { has_start } if second == start => {
            push(has_start.then_some(start), Some(end))
        }
        Kind::Shortened if second + script.step == end => push(None, Some(end)),
        Kind::Shortened if second == start => push(None, Some(start + DAY)),
        Kind::OpenEnded { is_resolved } if is_resolved || start == script.ending => match second {
            _ if second == end => push(None, Some(end)),
            _ if (second - start).is_multiple_of(REPEAT_INTERVAL) => push(None, None),
            _ => None,
        },
        Kind::OpenEnded { .. } if second == start => push(None, None),
        _ => None,
    }
}

/// The success that a healthy job in the group of `source` reports in this second.
pub(super) fn success(script: &Script, source: &Source, second: u64) -> Option<(Source, Push)> {
    let is_due = second.is_multiple_of(HEALTHY_INTERVAL)
        && (HEALTHY_FROM..script.pause_start()).contains(&second);
    (source.has_healthy_job && is_due).then(|| {
        let (name, kind) = (HEALTHY.to_owned(), Kind::Shortened);
        let job = Source { alertname: name.clone(), name, kind, ..source.clone() };
        (job, Push { starts_at: None, ends_at: Some(second) })
    })
}

impl Push {
    /// The alert as tocsin, or else an Alertmanager, accepts it `now`.
    pub(super) fn alert(self, source: &Source, is_for_tocsin: bool, now: Timestamp) -> Alert {
        let time = |second: u64| START + secs(second);
        let mut ends_at = self.ends_at.map(time);
        // The wrapper dates a success early, and tocsin's API undoes that.
        if source.kind == Kind::Job && self.starts_at.is_none() && !is_for_tocsin {
            ends_at = ends_at.map(|at| at - RESOLVE_MARGIN);
        }

        let alert = json!({
            "labels": { "alertname": source.name },
            "startsAt": self.starts_at.map(|it| time(it).to_string()),
            "endsAt": ends_at.map(|at| at.to_string()),
        });
        Alert { labels: source.labels(is_for_tocsin), ..posted(&alert, now) }
    }
}

/// An alert as the API accepts it.
pub(crate) fn posted(alert: &Value, now: Timestamp) -> Alert {
    let posted = decode_alerts(format!("[{alert}]").as_bytes()).unwrap().remove(0);
    posted.validate(now, secs(RESOLVE_TIMEOUT), MatcherMode::Utf8Strict).unwrap()
}
