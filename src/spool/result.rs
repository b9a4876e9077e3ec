//! A job's result, which is the body of its push and a line of its file.
//!
//! A resolve whose `endsAt` lies in the future is a firing alert. So if the job's host has a clock
//! that is ahead of the server's, every success would page. The wrapper therefore dates its resolves
//! early. tocsin undoes that, or the history would show each failure as shorter than it was.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::boots::{BOOT, uptime};
use crate::model::{PostableAlert, PostedAlert, Run, Timestamp, decode_alerts, hash_labels};

pub(crate) const RESOLVE_MARGIN: Duration = Duration::from_secs(60);
/// Long enough that the alert of a rare job does not time out between runs.
pub(crate) const FIRING_DURATION: Duration = Duration::from_hours(365 * 24);

/// An alert with more fields, which Alertmanager ignores.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct JobResult {
    #[serde(flatten)]
    pub(crate) alert: PostableAlert,
    #[serde(rename = "tocsinRun", skip_serializing_if = "Option::is_none")]
    pub(crate) run: Option<Run>,
    #[serde(rename = "tocsinTerminal", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_from_terminal: bool,
}

/// What the order and the effect of a [`JobResult`] depend on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stamp {
    /// The hash of its labels.
    pub(crate) job: u64,
    /// When the job failed or succeeded, by the wall clock.
    pub(super) at: Timestamp,
    /// 0.14.0 wrote none.
    pub(crate) run: Option<Run>,
    pub(crate) is_from_terminal: bool,
}

impl Stamp {
    /// `None` unless `body` is one result.
    pub(crate) fn of(body: &[u8]) -> Option<Self> {
        #[derive(Default, Deserialize)]
        struct Added {
            #[serde(rename = "tocsinRun")]
            run: Option<Run>,
            #[serde(rename = "tocsinTerminal", default)]
            is_from_terminal: bool,
        }

        let [alert] = &decode_alerts(body).ok()?[..] else { return None };
        // Only a failure has a `startsAt`.
        let at = alert.starts_at.or_else(|| Some(alert.ends_at? + RESOLVE_MARGIN))?;
        let [Added { run, is_from_terminal }]: [Added; 1] =
            serde_json::from_slice(body).unwrap_or_default();
        Some(Self { job: hash_labels(&alert.labels), at, run, is_from_terminal })
    }

    /// The run of a file that no wrapper holds. If that was killed in this boot, it has ended by now.
    pub(crate) fn ended_run(&self) -> Option<Run> {
        let run = self.run?;
        Some(Run { ended: run.ended.or_else(|| (Some(run.boot) == *BOOT).then(uptime)), ..run })
    }
}

/// Corrects the times of a result that arrives at `now`. Whatever the job's clock showed, a failure
/// then fires, and a success has ended.
pub(crate) fn restore_times(result: &mut PostedAlert, now: Timestamp) {
    let Some(ends_at) = result.ends_at else { return };
    let Some(starts_at) = result.starts_at else {
        result.ends_at = Some(now.min(ends_at + RESOLVE_MARGIN));
        return;
    };
    result.starts_at = Some(if ends_at <= now { now } else { starts_at.min(now) });
    result.ends_at = Some(now + FIRING_DURATION);
}
