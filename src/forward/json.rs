//! The JSON that Alertmanagers get. Several are usually sent the same states at the same time, so what was written last
//! is kept for a while.

use bytes::Bytes;

use crate::model::{Accepted, AlertId, Sequence, push_alert};

/// How many alerts are kept.
const KEPT: usize = 2048;
/// What is longer is not kept, in bytes.
const LONGEST: usize = 4096;

/// The alerts written last, each in the place that its number gives it.
#[derive(Debug, Default)]
pub(super) struct Written(Vec<Option<(AlertId, Sequence, Bytes)>>);

impl Written {
    /// A request's body. With `relabelled` labels a state is another alert's.
    pub(super) fn body(&mut self, states: &[Accepted], relabelled: bool) -> Bytes {
        let mut body = Vec::with_capacity(states.len() * 512 + 2);
        for state in states {
            body.push(if body.is_empty() { b'[' } else { b',' });
            if relabelled {
                push_alert(&state.alert, &mut body);
            } else {
                self.push(state, &mut body);
            }
        }
        if body.is_empty() {
            body.push(b'[');
        }
        body.push(b']');
        Bytes::from(body)
    }

    fn push(&mut self, state: &Accepted, body: &mut Vec<u8>) {
        if self.0.is_empty() {
            self.0.resize(KEPT, None);
        }
        let place = &mut self.0[state.id.0 as usize % KEPT];
        if let Some((id, sequence, json)) = place
            && (*id, *sequence) == (state.id, state.sequence)
        {
            body.extend_from_slice(json);
            return;
        }
        let start = body.len();
        push_alert(&state.alert, body);
        let json = &body[start..];
        *place = (json.len() <= LONGEST)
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
        }
    }

    fn text(written: &mut Written, states: &[Accepted]) -> String {
        String::from_utf8_lossy(&written.body(states, false)).into_owned()
    }

    #[test]
    fn is_written_as_prometheus_writes_it() {
        let mut written = Written::default();
        assert_eq!(text(&mut written, &[]), "[]");
        assert_eq!(
            text(&mut written, &[state(1, 1, false)]),
            r#"[{"annotations":{"summary":"1 \u003cb\u003e"},"endsAt":"2026-08-21T10:15:12.345Z","startsAt":"2026-08-21T10:11:12.345Z","generatorURL":"http://h:9090/graph?g0.expr=up+%3D%3D+0\u0026g0.tab=1","labels":{"alertname":"x1"}}]"#
        );
        // An end that was left out stays out: the receiver's own `resolve_timeout` rules.
        assert!(
            text(&mut written, &[state(2, 2, true)])
                .contains(r#""endsAt":"0001-01-01T00:00:00.000Z""#)
        );
    }

    #[test]
    fn what_is_kept_is_never_another_state_or_alert() {
        let mut written = Written::default();
        for (id, sequence) in [(1, 1), (1, 1), (1, 2), (1 + KEPT as u64, 3), (1, 2)] {
            let one = [state(id, sequence, false)];
            assert_eq!(
                text(&mut written, &one),
                text(&mut Written::default(), &one),
                "{id} {sequence}"
            );
        }
    }
}
