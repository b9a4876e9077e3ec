//! Encodes request bodies. Several Alertmanagers usually get the same states at the same time, so
//! recently encoded alerts are cached.

use bytes::Bytes;

use crate::model::{Accepted, AlertId, Resolve, Sequence, Timing, push_alert};

const CACHE_SLOTS: usize = 2048;
/// Larger alerts are not cached.
const MAX_CACHED_BYTES: usize = 4096;

/// A direct-mapped cache of encoded alerts, indexed by alert ID.
#[derive(Debug, Default)]
pub(super) struct JsonCache(Vec<Option<(AlertId, Sequence, Bytes)>>);

impl JsonCache {
    /// Encodes `states` as a JSON array. Relabeled states bypass the cache, because their labels
    /// differ between sets. So do those whose times differ between Alertmanagers.
    pub(super) fn body(&mut self, states: &[Accepted], relabelled: bool) -> Bytes {
        let mut body = Vec::with_capacity(states.len() * 512 + 2);
        body.push(b'[');
        for (index, state) in states.iter().enumerate() {
            body.extend((index > 0).then_some(b','));
            let is_as_stored = match state.timing {
                Timing::AsPushed => true,
                Timing::Resolve(kind, end) => kind == Resolve::Pushed && !end.is_event,
                Timing::LateEvent | Timing::Ended(_) => false,
            };
            if relabelled || !is_as_stored {
                push_alert(&state.alert, &mut body);
            } else {
                self.push(state, &mut body);
            }
        }
        body.push(b']');
        Bytes::from(body)
    }

    fn push(&mut self, state: &Accepted, body: &mut Vec<u8>) {
        if self.0.is_empty() {
            self.0.resize(CACHE_SLOTS, None);
        }
        let slot = &mut self.0[state.id.0 as usize % CACHE_SLOTS];
        if let Some((id, sequence, json)) = slot
            && (*id, *sequence) == (state.id, state.sequence)
        {
            body.extend_from_slice(json);
            return;
        }
        let start = body.len();
        push_alert(&state.alert, body);
        let json = &body[start..];
        *slot = (json.len() <= MAX_CACHED_BYTES)
            .then(|| (state.id, state.sequence, Bytes::copy_from_slice(json)));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::model::{Alert, LabelSet, Timestamp};

    fn state(id: u64, sequence: u64, timeout: bool) -> Accepted {
        let alert = Alert {
            labels: LabelSet::from_iter([("alertname", format!("x{id}"))]),
            annotations: LabelSet::from_iter([("summary", format!("{sequence} <b>"))]),
            starts_at: Timestamp::from_unix(1_787_307_072, 345_000_000),
            ends_at: Timestamp::from_unix(1_787_307_312, 345_999_999),
            updated_at: Timestamp::ZERO,
            generator_url: Arc::from("http://h:9090/graph?g0.expr=up+%3D%3D+0&g0.tab=1"),
            timeout,
        };
        Accepted {
            id: AlertId(id),
            sequence: Sequence(sequence),
            alert: Arc::new(alert),
            change: None,
            path: None,
            timing: Timing::AsPushed,
        }
    }

    fn text(json_cache: &mut JsonCache, states: &[Accepted]) -> String {
        String::from_utf8_lossy(&json_cache.body(states, false)).into_owned()
    }

    #[test]
    fn encoding_matches_prometheus() {
        let mut json_cache = JsonCache::default();
        assert_eq!(text(&mut json_cache, &[]), "[]");
        assert_eq!(
            text(&mut json_cache, &[state(1, 1, false)]),
            r#"[{"annotations":{"summary":"1 \u003cb\u003e"},"endsAt":"2026-08-21T10:15:12.345Z","startsAt":"2026-08-21T10:11:12.345Z","generatorURL":"http://h:9090/graph?g0.expr=up+%3D%3D+0\u0026g0.tab=1","labels":{"alertname":"x1"}}]"#
        );
        // A missing `endsAt` stays unset, so that the Alertmanager applies its own
        // `resolve_timeout`.
        assert!(
            text(&mut json_cache, &[state(2, 2, true)])
                .contains(r#""endsAt":"0001-01-01T00:00:00.000Z""#)
        );
    }

    #[test]
    fn cache_never_returns_another_state_or_alert() {
        let mut json_cache = JsonCache::default();
        for (id, sequence) in [(1, 1), (1, 1), (1, 2), (1 + CACHE_SLOTS as u64, 3), (1, 2)] {
            let one = [state(id, sequence, false)];
            assert_eq!(
                text(&mut json_cache, &one),
                text(&mut JsonCache::default(), &one),
                "{id} {sequence}"
            );
        }
    }
}
