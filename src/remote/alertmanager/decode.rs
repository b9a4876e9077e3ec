//! Decodes the notification log and the silences that an Alertmanager's cluster port has sent.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::confirm::{ClusterState, UnknownReason};
use crate::gossip::{PulledState, StateKey};
use crate::model::statepb::{self, StateError};
use crate::model::{NotifiedBy, Silence};

/// Skips invalid silences: the Alertmanager's list of alerts still shows what they mute.
pub(crate) fn decode_silences(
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
pub(crate) fn decode(
    state: &PulledState,
    silences: &[(Bytes, Arc<Silence>)],
) -> Result<ClusterState, UnknownReason> {
    let invalid = |error: StateError| {
        UnknownReason::new(format!("invalid notification log ({error})"), "upgrade tocsin")
    };
    let log = state.part(StateKey::Log).ok_or_else(|| invalid(StateError::Missing("log")))?;
    let log =
        statepb::entries(log).map(|bytes| statepb::decode_log_entry(&bytes?, NotifiedBy::Peer));
    Ok(ClusterState {
        log: log.collect::<Result<_, _>>().map_err(invalid)?,
        silences: silences.iter().map(|(_, silence)| Arc::clone(silence)).collect(),
    })
}
