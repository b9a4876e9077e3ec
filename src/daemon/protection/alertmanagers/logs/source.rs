//! Reads one Alertmanager's status, cluster state and failure counters.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use super::port::ClusterPort;
use super::status::{PlanCache, Status};
use super::{blocking, counters};
use crate::daemon::protection::alertmanagers::Client;
use crate::engine::{ClusterState, Counters, ReadConfig, Reading, UnknownReason};
use crate::gossip::{PulledState, StateKey, StateReader};
use crate::model::statepb::{self, StateError};
use crate::model::{NotifiedBy, Silence};

/// What is remembered about an Alertmanager between reads, to make the next one cheap.
#[derive(Debug, Default)]
pub(super) struct Source {
    plans: PlanCache,
    port: ClusterPort,
    /// The silences of the last read by their encoding, so that each is compiled once.
    silences: HashMap<Bytes, Arc<Silence>>,
}

impl Source {
    /// The configuration in the last status, once. It is known even if the log cannot be read.
    pub(super) fn take_config(&mut self) -> Option<ReadConfig> {
        self.plans.latest.take()
    }

    /// The error says why the log cannot be read, and what to change.
    pub(super) async fn read(
        &mut self,
        client: &Client,
        reader: &StateReader,
    ) -> Result<Reading, UnknownReason> {
        let (body, counters) = tokio::join!(client.body(&["status"], &[]), counters::read(client));
        let body = body.map_err(|error| {
            let cause = format!("GET /api/v2/status failed ({error})");
            UnknownReason::new(cause, "check that it reaches the Alertmanager")
        })?;
        let mut plans = std::mem::take(&mut self.plans);
        let (status, plans) = blocking(move || (Status::parse(&body, &mut plans), plans)).await?;
        self.plans = plans;
        let status = status?;
        let state = self.port.pull(&client.url, reader, &status).await?;
        if status.is_tocsin
            && let Err(error) = state.check_complete()
        {
            return Err(UnknownReason::new(error.to_string(), error.fix()));
        }
        let known = std::mem::take(&mut self.silences);
        let (reading, silences) = blocking(move || {
            let silences = decode_silences(&state, &known);
            (decode(status, &state, &silences, counters), silences.into_iter().collect())
        })
        .await?;
        self.silences = silences;
        reading
    }
}

/// Skips invalid silences: the Alertmanager's list of alerts still shows what they mute.
fn decode_silences(
    state: &PulledState,
    known: &HashMap<Bytes, Arc<Silence>>,
) -> Vec<(Bytes, Arc<Silence>)> {
    let entries = statepb::entries(state.part(StateKey::Silences).unwrap_or_default());
    let silences = entries.filter_map(|bytes| {
        let bytes = bytes.ok()?;
        if let Some((bytes, silence)) = known.get_key_value(&bytes) {
            return Some((bytes.clone(), Arc::clone(silence)));
        }
        // A slice would keep the whole response in memory.
        let bytes = Bytes::copy_from_slice(&bytes);
        let (silence, _) = statepb::decode_silence(&bytes).ok()?;
        Some((bytes, Arc::new(silence)))
    });
    silences.collect()
}

/// An invalid log entry fails the read, because it might be the one that confirms an alert.
fn decode(
    status: Status,
    state: &PulledState,
    silences: &[(Bytes, Arc<Silence>)],
    counters: Option<Counters>,
) -> Result<Reading, UnknownReason> {
    let invalid = |error: StateError| {
        UnknownReason::new(format!("invalid notification log ({error})"), "upgrade tocsin")
    };
    let log = state.part(StateKey::Log).ok_or_else(|| invalid(StateError::Missing("log")))?;
    let log =
        statepb::entries(log).map(|bytes| statepb::decode_log_entry(&bytes?, NotifiedBy::Peer));
    Ok(Reading {
        started_at: status.started_at,
        plan: status.plan,
        reports_time_mutes: status.reports_time_mutes,
        state: Ok(ClusterState {
            log: log.collect::<Result<_, _>>().map_err(invalid)?,
            silences: silences.iter().map(|(_, silence)| Arc::clone(silence)).collect(),
        }),
        counters,
    })
}
