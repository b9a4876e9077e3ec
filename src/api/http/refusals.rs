//! Logs why clients are turned away. A client logs it too, but that is rarely where anyone looks
//! for a missing page.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::model::truncate_for_display;
use crate::net::Peer;

/// Each kind of line is logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// For each kind of line: when it was last logged, and how many have been suppressed since.
#[derive(Default)]
pub(crate) struct LogLimit<K>(Mutex<BTreeMap<K, (Instant, u64)>>);

impl<K: Ord> LogLimit<K> {
    /// Returns how many lines were suppressed, or `None` if this one is too.
    pub(crate) fn admit(&self, kind: K, now: Instant) -> Option<u64> {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match logged.get_mut(&kind) {
            Some((at, suppressed)) if now < *at + LOG_INTERVAL => {
                *suppressed += 1;
                None
            }
            _ => Some(logged.insert(kind, (now, 0)).map_or(0, |(_, suppressed)| suppressed)),
        }
    }
}

/// Logs a refusal that happens before a request reaches its handler.
pub(crate) fn log(message: &'static str, client: Option<Peer>, err: &dyn Display) {
    static LIMIT: LogLimit<&str> = LogLimit(Mutex::new(BTreeMap::new()));
    if let Some(suppressed) = LIMIT.admit(message, Instant::now()) {
        let suppressed = if suppressed > 0 { Some(suppressed) } else { None };
        tracing::warn!(
            component = "web",
            client = client.map(tracing::field::display),
            err = &*truncate_for_display(&err.to_string()),
            suppressed,
            "{message}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_logged_once_per_interval() {
        let log = LogLimit::default();
        let start = Instant::now();
        let admit = |status, seconds| log.admit(status, start + Duration::from_secs(seconds));
        let bad = [0, 1, 9, 10].map(|seconds| admit(400, seconds));
        assert_eq!(bad, [Some(0), None, None, Some(2)]);
        assert_eq!(admit(410, 11), Some(0));
    }
}
