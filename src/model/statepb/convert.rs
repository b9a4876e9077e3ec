//! Converts silences and log entries to and from protobuf.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use smol_str::SmolStr;

use super::nflogpb::{DataValue, Entry, MeshEntry, Receiver, ReceiverDataValue};
use super::silencepb::{self, MatcherSet, MatcherType, MeshSilence};
use super::wire::{EntriesError, MAX_ENTRY_BYTES, WireTime, time_or_epoch};
use crate::model::{
    ACKNOWLEDGEMENT, IntegrationId, LogEntry, LogKey, MatchType, NotifiedBy, ReceiverData,
    ReceiverValue, Silence, SilenceMatcher, Timestamp,
};

/// An entry that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    #[error("not a valid message: {0}")]
    Protobuf(String),
    /// A required field is missing.
    #[error("invalid state: the {0} is missing")]
    Missing(&'static str),
    #[error("silence {id:?}: unknown matcher type {number}")]
    MatcherType { id: String, number: i32 },
    /// Matchers that cannot be used.
    #[error("silence {id:?}: {reason}")]
    Matchers { id: String, reason: String },
    #[error("a group key is not valid UTF-8")]
    GroupKey,
    /// An invalid timestamp.
    #[error(transparent)]
    Entries(#[from] EntriesError),
}

/// Alertmanager would treat an acknowledgement as a silence. On the wire it therefore gets an extra
/// matcher for this label, which no alert has.
const ACKNOWLEDGEMENT_LABEL: &str = "__tocsin_acknowledgement__";

/// Decodes a `MeshSilence` into the silence and its retention deadline. The original bytes are kept
/// if they have unknown fields.
pub fn decode_silence(bytes: &Bytes) -> Result<(Silence, Timestamp), StateError> {
    let mesh = MeshSilence::decode(bytes.clone())
        .map_err(|error| StateError::Protobuf(error.to_string()))?;
    let known = mesh.encoded_len();
    let expires_at = time_or_epoch(mesh.expires_at)?;
    let mut pb = mesh.silence.ok_or(StateError::Missing("silence"))?.upgraded();

    let carried = !pb.receiver_matcher_sets.is_empty();
    let mut matcher_sets = Vec::with_capacity(pb.matcher_sets.len());
    for set in &mut pb.matcher_sets {
        if set.matchers.extract_if(.., |matcher| matcher.name == ACKNOWLEDGEMENT_LABEL).count() > 0
        {
            pb.annotations.insert(ACKNOWLEDGEMENT.to_owned(), "true".to_owned());
        }
        let matchers = set.matchers.iter().map(|matcher| matcher_of(&pb.id, matcher));
        matcher_sets.push(matchers.collect::<Result<Vec<_>, _>>()?);
    }

    let silence = Silence {
        matcher_sets: matcher_sets.into(),
        starts_at: time_or_epoch(pb.starts_at)?,
        ends_at: time_or_epoch(pb.ends_at)?,
        updated_at: time_or_epoch(pb.updated_at)?,
        id: SmolStr::new(pb.id),
        created_by: pb.created_by,
        comment: pb.comment,
        annotations: pb.annotations,
        wire: (known < bytes.len() || carried).then(|| bytes.clone()),
    };
    Ok((silence, expires_at))
}

/// Encodes a `MeshSilence`, reusing the original bytes if they were kept.
#[must_use]
pub fn encode_silence(silence: &Silence, expires_at: Timestamp) -> Bytes {
    if let Some(wire) = &silence.wire {
        return wire.clone();
    }
    let mut mesh = entry_of(silence, expires_at);
    // A stored or merged silence may fit only with one copy of its matchers. An oversized entry
    // would keep Alertmanager from starting, and every version reads the legacy field.
    if mesh.encoded_len() > MAX_ENTRY_BYTES
        && let Some(pb) = mesh.silence.as_mut().filter(|pb| pb.matcher_sets.len() == 1)
    {
        pb.matcher_sets.clear();
    }
    mesh.encode_to_vec().into()
}

/// The size of the entry as Alertmanager encodes it, with both copies of the matchers.
#[must_use]
pub fn silence_entry_len(silence: &Silence, expires_at: Timestamp) -> usize {
    entry_of(silence, expires_at).encoded_len()
}

fn entry_of(silence: &Silence, expires_at: Timestamp) -> MeshSilence {
    let mesh = mesh_of(silence, expires_at);
    MeshSilence { silence: mesh.silence.map(silencepb::Silence::with_legacy_matchers), ..mesh }
}

/// The encoded size for `--silences.max-silence-size-bytes`, which excludes the copy of the
/// matchers for older versions.
#[must_use]
pub fn silence_len(silence: &Silence, expires_at: Timestamp) -> usize {
    mesh_of(silence, expires_at).encoded_len()
}

fn mesh_of(silence: &Silence, expires_at: Timestamp) -> MeshSilence {
    let mark = silence.is_acknowledgement().then(|| SilenceMatcher {
        kind: MatchType::Equal,
        name: ACKNOWLEDGEMENT_LABEL.into(),
        value: "true".into(),
    });
    let matcher_sets = silence.matcher_sets.iter().map(|set| MatcherSet {
        matchers: set
            .iter()
            .chain(&mark)
            .map(|matcher| silencepb::Matcher {
                r#type: type_of(matcher.kind).into(),
                name: matcher.name.to_string(),
                pattern: matcher.value.to_string(),
            })
            .collect(),
    });

    let pb = silencepb::Silence {
        id: silence.id.to_string(),
        starts_at: Some(silence.starts_at.into()),
        ends_at: Some(silence.ends_at.into()),
        updated_at: Some(silence.updated_at.into()),
        created_by: silence.created_by.clone(),
        comment: silence.comment.clone(),
        annotations: silence.annotations.clone(),
        matcher_sets: matcher_sets.collect(),
        ..silencepb::Silence::default()
    };
    MeshSilence { silence: Some(pb), expires_at: Some(WireTime::from(expires_at)) }
}

/// The prefix of the integration's kind by which tocsin 0.1 marks an estimate
/// ([`NotifiedBy::Alertmanager`]).
const ESTIMATE_PREFIX: &str = "~";
/// Enough for a peer's name and address.
const MAX_PEER_BYTES: usize = 320;

/// Decodes a notification log `MeshEntry` and attributes it to `by`.
pub fn decode_log_entry(bytes: &Bytes, by: NotifiedBy) -> Result<(LogKey, LogEntry), StateError> {
    let mesh = MeshEntry::decode(bytes.clone())
        .map_err(|error| StateError::Protobuf(error.to_string()))?;
    let pb = mesh.entry.ok_or(StateError::Missing("entry"))?;
    let receiver = pb.receiver.ok_or(StateError::Missing("receiver"))?;
    let group_key = String::from_utf8(pb.group_key).map_err(|_bytes| StateError::GroupKey)?;

    let (kind, by) = match receiver.integration.strip_prefix(ESTIMATE_PREFIX) {
        Some(kind) => (kind.into(), NotifiedBy::Alertmanager),
        None => (receiver.integration.into(), by),
    };
    let integration =
        IntegrationId { receiver: receiver.group_name.into(), kind, index: receiver.idx };
    let key = LogKey { group_key: group_key.into(), integration };

    let data: ReceiverData = pb
        .receiver_data
        .into_iter()
        .filter_map(|(name, value)| Some((name, value_of(value)?)))
        .collect();
    let muted = BTreeSet::from_iter(pb.muted_alerts);
    let notified = |hashes: Vec<u64>| hashes.into_iter().filter(|hash| !muted.contains(hash));

    let entry = LogEntry {
        timestamp: time_or_epoch(pb.timestamp)?,
        expires_at: time_or_epoch(mesh.expires_at)?,
        firing: notified(pb.firing_alerts).collect(),
        resolved: notified(pb.resolved_alerts).collect(),
        receiver_data: (!data.is_empty()).then(|| Arc::new(data)),
        by,
        peer: (1..=MAX_PEER_BYTES).contains(&pb.peer.len()).then(|| pb.peer.into()),
    };
    Ok((key, entry))
}

/// Writes a `MeshEntry`.
#[must_use]
pub fn encode_log_entry(key: &LogKey, entry: &LogEntry) -> Bytes {
    let data = entry.receiver_data.iter().flat_map(|data| data.iter());
    let receiver_data: BTreeMap<String, ReceiverDataValue> = data
        .map(|(name, value)| {
            let value = match value {
                ReceiverValue::Text(text) => DataValue::Text(text.clone()),
                ReceiverValue::Integer(number) => DataValue::Integer(*number),
                ReceiverValue::Float(number) => DataValue::Float(*number),
            };
            (name.clone(), ReceiverDataValue { value: Some(value) })
        })
        .collect();

    let mark = if entry.by == NotifiedBy::Alertmanager { ESTIMATE_PREFIX } else { "" };
    let pb = Entry {
        group_key: key.group_key.as_bytes().to_vec(),
        receiver: Some(Receiver {
            group_name: key.integration.receiver.to_string(),
            integration: format!("{mark}{}", key.integration.kind),
            idx: key.integration.index,
        }),
        timestamp: Some(entry.timestamp.into()),
        firing_alerts: entry.firing.to_vec(),
        resolved_alerts: entry.resolved.to_vec(),
        receiver_data,
        peer: entry.peer.as_deref().unwrap_or_default().to_owned(),
        ..Entry::default()
    };
    MeshEntry { entry: Some(pb), expires_at: Some(entry.expires_at.into()) }.encode_to_vec().into()
}

fn matcher_of(id: &str, matcher: &silencepb::Matcher) -> Result<SilenceMatcher, StateError> {
    let kind = match MatcherType::try_from(matcher.r#type) {
        Ok(MatcherType::Equal) => MatchType::Equal,
        Ok(MatcherType::NotEqual) => MatchType::NotEqual,
        Ok(MatcherType::Regexp) => MatchType::Regex,
        Ok(MatcherType::NotRegexp) => MatchType::NotRegex,
        Err(_unknown) => {
            return Err(StateError::MatcherType { id: id.to_owned(), number: matcher.r#type });
        }
    };
    Ok(SilenceMatcher {
        kind,
        name: SmolStr::new(&matcher.name),
        value: SmolStr::new(&matcher.pattern),
    })
}

fn type_of(kind: MatchType) -> MatcherType {
    match kind {
        MatchType::Equal => MatcherType::Equal,
        MatchType::NotEqual => MatcherType::NotEqual,
        MatchType::Regex => MatcherType::Regexp,
        MatchType::NotRegex => MatcherType::NotRegexp,
    }
}

fn value_of(value: ReceiverDataValue) -> Option<ReceiverValue> {
    Some(match value.value? {
        DataValue::Text(text) => ReceiverValue::Text(text),
        DataValue::Integer(number) => ReceiverValue::Integer(number),
        DataValue::Float(number) => ReceiverValue::Float(number),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_unix(1_795_251_708 + seconds, 205_581_626)
    }

    #[test]
    fn silence_round_trips_with_unknown_fields() {
        let matcher = |kind, name: &str, value: &str| SilenceMatcher {
            kind,
            name: SmolStr::new(name),
            value: SmolStr::new(value),
        };
        let silence = Silence {
            id: SmolStr::new("3f0a6f0e-6a0b-4f5c-9d3c-3a1f2b7c8d9e"),
            matcher_sets: vec![
                vec![matcher(MatchType::Equal, "a", "b"), matcher(MatchType::NotRegex, "c", "d|e")],
                vec![matcher(MatchType::Regex, "f", ".+")],
            ]
            .into(),
            starts_at: at(0),
            ends_at: at(60),
            updated_at: at(1),
            created_by: "alice".to_owned(),
            comment: "why".to_owned(),
            annotations: BTreeMap::from([("ticket".to_owned(), "7".to_owned())]),
            wire: None,
        };
        let bytes = encode_silence(&silence, at(100));
        assert_eq!(decode_silence(&bytes).unwrap(), (silence.clone(), at(100)));
        // Append an unknown field: number 15, a varint.
        let later: Bytes = [&bytes[..], &[0x78, 1]].concat().into();
        let (read, expires_at) = decode_silence(&later).unwrap();
        assert_eq!(encode_silence(&read, expires_at), later);
        assert_eq!(Silence { wire: None, ..read }, silence);
        // `receiver_matcher_sets` from Alertmanager 0.34 is unused but must be passed on.
        let mut mesh = MeshSilence::decode(bytes).unwrap();
        let carrying = mesh.silence.as_mut().unwrap();
        carrying.receiver_matcher_sets.clone_from(&carrying.matcher_sets);
        let carrying = Bytes::from(mesh.encode_to_vec());
        let (read, expires_at) = decode_silence(&carrying).unwrap();
        assert_eq!(encode_silence(&read, expires_at), carrying);
        assert_eq!(decode_silence(&Bytes::new()), Err(StateError::Missing("silence")));
    }

    #[test]
    fn a_silence_with_a_huge_matcher_stays_readable() {
        let value = "x".repeat(3 << 20).into();
        let matcher = SilenceMatcher { kind: MatchType::Equal, name: "a".into(), value };
        let silence = Silence { matcher_sets: vec![vec![matcher]].into(), ..Silence::default() };
        let bytes = encode_silence(&silence, at(0));
        assert!(bytes.len() <= MAX_ENTRY_BYTES, "{}", bytes.len());
        assert!(decode_silence(&bytes).unwrap() == (silence, at(0)));
    }

    #[test]
    fn log_entry_round_trips() {
        let key = LogKey {
            group_key: "{}:{alertname=\"X\"}".into(),
            integration: IntegrationId { receiver: "team".into(), kind: "slack".into(), index: 2 },
        };
        let data = ReceiverData::from([
            ("thread".to_owned(), ReceiverValue::Text("1.2".to_owned())),
            ("count".to_owned(), ReceiverValue::Integer(-3)),
        ]);
        let entry = LogEntry {
            timestamp: at(0),
            expires_at: at(9),
            firing: Arc::from([1, u64::MAX]),
            resolved: Arc::from([]),
            receiver_data: Some(Arc::new(data)),
            by: NotifiedBy::Peer,
            peer: Some("mon-2".into()),
        };
        let bytes = encode_log_entry(&key, &entry);
        assert_eq!(
            decode_log_entry(&bytes, NotifiedBy::Peer).unwrap(),
            (key.clone(), entry.clone())
        );
        assert_eq!(
            decode_log_entry(&Bytes::new(), NotifiedBy::Peer),
            Err(StateError::Missing("entry"))
        );
        // An estimate has a different key, so that no Alertmanager mistakes it for a real
        // notification.
        let estimate = LogEntry { by: NotifiedBy::Alertmanager, ..entry };
        let bytes = encode_log_entry(&key, &estimate);
        let receiver = MeshEntry::decode(bytes.clone()).unwrap().entry.unwrap().receiver.unwrap();
        assert_eq!(receiver.integration, "~slack");
        assert_eq!(decode_log_entry(&bytes, NotifiedBy::Peer).unwrap(), (key, estimate));
    }

    #[test]
    fn alerts_that_a_peer_logged_as_muted_are_not_notified() {
        let entry = Entry {
            receiver: Some(Receiver::default()),
            firing_alerts: vec![1, 2],
            resolved_alerts: vec![3, 4],
            muted_alerts: vec![4, 1],
            ..Entry::default()
        };
        let bytes = MeshEntry { entry: Some(entry), expires_at: None }.encode_to_vec();
        let (_, entry) = decode_log_entry(&bytes.into(), NotifiedBy::Peer).unwrap();
        assert_eq!((&*entry.firing, &*entry.resolved), (&[2][..], &[3][..]));
    }

    #[test]
    fn an_acknowledgement_silences_nothing_at_an_alertmanager() {
        let matcher =
            SilenceMatcher { kind: MatchType::Equal, name: "job".into(), value: "db".into() };
        let annotations = [(ACKNOWLEDGEMENT.to_owned(), "true".to_owned())].into();
        let original =
            Silence { matcher_sets: vec![vec![matcher]].into(), annotations, ..Silence::default() };
        let mut mesh =
            MeshSilence::decode(encode_silence(&original, Timestamp::UNIX_EPOCH)).unwrap();
        let on_wire = mesh.silence.as_mut().unwrap();
        assert_eq!(
            [&on_wire.matchers[1].name, &on_wire.matcher_sets[0].matchers[1].name],
            [ACKNOWLEDGEMENT_LABEL; 2]
        );
        // An old Alertmanager relays only the fields that it knows.
        on_wire.annotations.clear();
        on_wire.matcher_sets.clear();
        assert_eq!(decode_silence(&mesh.encode_to_vec().into()).unwrap().0, original);
    }
}
