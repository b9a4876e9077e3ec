//! The shared states, silences and the notification log, as last-writer-wins maps.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::model::Timestamp;
use crate::model::nflogpb::MeshEntry;
use crate::model::silencepb::MeshSilence;
use crate::model::statepb::{self, StateError, entry_len, push_entry, time_or_epoch};

/// Identifies a shared state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StateKey {
    /// Silences, `sil`.
    Silences,
    /// The notification log, `nfl`.
    Log,
}

impl StateKey {
    pub const ALL: [Self; 2] = [Self::Silences, Self::Log];

    /// The key on the wire.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Silences => "sil",
            Self::Log => "nfl",
        }
    }

    #[must_use]
    pub fn from_wire(key: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.as_str() == key)
    }
}

impl fmt::Display for StateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An entry of a state: the fields needed for merging, and the original encoding. The encoding is
/// relayed unchanged, so that fields from later versions survive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub key: StateKey,
    /// The silence ID, or the key of the log entry.
    pub id: Box<[u8]>,
    /// The newer version wins a merge.
    pub updated_at: Timestamp,
    /// When the entry is garbage collected.
    pub expires_at: Timestamp,
    /// An encoded `MeshSilence` or `MeshEntry`.
    pub bytes: Bytes,
}

impl Entry {
    /// Decodes the fields needed for merging.
    pub fn decode(key: StateKey, bytes: Bytes) -> Result<Self, StateError> {
        let (id, updated_at, expires_at) = match key {
            StateKey::Silences => {
                let mesh = decode::<MeshSilence>(&bytes)?;
                let silence = mesh.silence.ok_or(StateError::Missing("silence"))?;
                if silence.id.is_empty() {
                    return Err(StateError::Missing("silence's id"));
                }
                // Merging does not use these times. They are converted only to reject an invalid
                // silence.
                time_or_epoch(silence.starts_at)?;
                time_or_epoch(silence.ends_at)?;
                (silence.id.into_bytes(), silence.updated_at, mesh.expires_at)
            }
            StateKey::Log => {
                let mesh = decode::<MeshEntry>(&bytes)?;
                let entry = mesh.entry.ok_or(StateError::Missing("entry"))?;
                let id = entry.log_key().ok_or(StateError::Missing("entry's receiver"))?;
                (id, entry.timestamp, mesh.expires_at)
            }
        };

        Ok(Self {
            key,
            id: id.into(),
            updated_at: time_or_epoch(updated_at)?,
            expires_at: time_or_epoch(expires_at)?,
            bytes,
        })
    }

    /// Decodes the entry if it is a silence.
    #[cfg(feature = "internals")]
    #[must_use]
    pub fn silence(&self) -> Option<MeshSilence> {
        (self.key == StateKey::Silences).then(|| decode::<MeshSilence>(&self.bytes).ok()).flatten()
    }

    /// Decodes the entry if it belongs to the notification log.
    #[cfg(feature = "internals")]
    #[must_use]
    pub fn log_entry(&self) -> Option<MeshEntry> {
        (self.key == StateKey::Log).then(|| decode::<MeshEntry>(&self.bytes).ok()).flatten()
    }
}

fn decode<M: prost::Message + Default>(bytes: &Bytes) -> Result<M, StateError> {
    M::decode(bytes.clone()).map_err(|err| StateError::Protobuf(err.to_string()))
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Merged {
    /// The entry is new, or newer than the local version.
    Changed,
    /// The local version is the same or newer.
    Old,
    /// The entry has expired.
    Expired,
    /// The state has reached its size limit.
    Full,
}

/// This node's copy of one shared state.
///
/// At the size limit, new entries are rejected but updates are still accepted. An expired silence
/// leaves a tombstone for one more retention period, so that a peer with stale data cannot bring
/// back an older version.
#[derive(Debug)]
pub struct Replica {
    key: StateKey,
    entries: BTreeMap<Box<[u8]>, Entry>,
    expiries: BTreeSet<(Timestamp, Box<[u8]>)>,
    tombstones: BTreeMap<Box<[u8]>, Timestamp>,
    tombstone_expiries: BTreeSet<(Timestamp, Box<[u8]>)>,
    bytes: usize,
    retention: Duration,
    max_bytes: usize,
}

/// Beyond this limit, the tombstones that expire first are removed early.
const MAX_TOMBSTONES: usize = 100_000;

impl Replica {
    /// Creates an empty state. `retention` is `--data.retention`, and `max_bytes` limits the total
    /// size of the entries.
    #[must_use]
    pub fn new(key: StateKey, retention: Duration, max_bytes: usize) -> Self {
        Self {
            key,
            entries: BTreeMap::new(),
            expiries: BTreeSet::new(),
            tombstones: BTreeMap::new(),
            tombstone_expiries: BTreeSet::new(),
            bytes: 0,
            retention,
            max_bytes,
        }
    }

    /// Stores `entry` if it is strictly newer than the local version.
    pub fn merge(&mut self, now: Timestamp, entry: Entry) -> Merged {
        if entry.expires_at < now {
            return Merged::Expired;
        }
        if self.tombstones.get(&entry.id).is_some_and(|updated_at| entry.updated_at <= *updated_at)
        {
            return Merged::Old;
        }
        if let Some(known) = self.entries.get(&entry.id) {
            if entry.updated_at <= known.updated_at {
                return Merged::Old;
            }
        } else if self.bytes + entry.bytes.len() > self.max_bytes {
            return Merged::Full;
        }

        self.expiries.insert((entry.expires_at, entry.id.clone()));
        self.bytes += entry.bytes.len();
        let (id, expires_at) = (entry.id.clone(), entry.expires_at);
        if let Some(old) = self.entries.insert(id.clone(), entry) {
            self.bytes -= old.bytes.len();
            if old.expires_at != expires_at {
                self.expiries.remove(&(old.expires_at, id));
            }
        }
        Merged::Changed
    }

    /// Like [`Self::merge`], for an entry from before a restart. A silence that expired during the
    /// downtime leaves a tombstone.
    pub fn restore(&mut self, now: Timestamp, entry: Entry) -> Merged {
        let until = entry.expires_at + self.retention;
        if self.key == StateKey::Silences && entry.expires_at < now && now < until {
            self.add_tombstone(entry.id, entry.updated_at, until);
            return Merged::Expired;
        }
        self.merge(now, entry)
    }

    /// Removes expired entries and tombstones.
    pub fn collect_garbage(&mut self, now: Timestamp) {
        while let Some((expires_at, _)) = self.expiries.first()
            && *expires_at <= now
        {
            let Some((expires_at, id)) = self.expiries.pop_first() else { break };
            let Some(entry) = self.entries.remove(&id) else { continue };
            self.bytes -= entry.bytes.len();
            if self.key == StateKey::Silences {
                self.add_tombstone(id, entry.updated_at, expires_at + self.retention);
            }
        }
        while let Some((until, _)) = self.tombstone_expiries.first()
            && (*until <= now || self.tombstones.len() > MAX_TOMBSTONES)
        {
            let Some((_, id)) = self.tombstone_expiries.pop_first() else { break };
            self.tombstones.remove(&id);
        }
    }

    fn add_tombstone(&mut self, id: Box<[u8]>, updated_at: Timestamp, until: Timestamp) {
        self.tombstone_expiries.insert((until, id.clone()));
        self.tombstones.insert(id, updated_at);
    }

    /// The entries, sorted by ID.
    #[cfg(feature = "internals")]
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    #[cfg(feature = "internals")]
    #[must_use]
    pub fn get(&self, id: &[u8]) -> Option<&Entry> {
        self.entries.get(id)
    }

    #[cfg(feature = "internals")]
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    #[cfg(feature = "internals")]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Encodes the entries, length-prefixed, into chunks. The first has at most `first` bytes and
    /// the others at most `further`. A larger entry gets a chunk of its own.
    #[must_use]
    pub fn encode(&self, first: usize, further: usize) -> Vec<Bytes> {
        let mut chunks = Vec::new();
        let mut chunk = BytesMut::with_capacity(self.bytes.min(first) + self.entries.len() * 3);
        let mut limit = first;
        for entry in self.entries.values() {
            let may_end = chunks.is_empty() || !chunk.is_empty();
            if may_end && chunk.len() + entry_len(entry.bytes.len()) > limit {
                chunks.push(std::mem::take(&mut chunk).freeze());
                limit = further;
            }
            push_entry(&mut chunk, &entry.bytes);
        }
        chunks.push(chunk.freeze());
        chunks
    }
}

/// Decodes length-prefixed entries from a peer. An invalid entry does not affect the others.
pub fn decode_entries(
    key: StateKey,
    data: Bytes,
) -> impl Iterator<Item = Result<Entry, StateError>> {
    statepb::entries(data).map(move |bytes| {
        let entry = Entry::decode(key, bytes?)?;
        if key == StateKey::Silences {
            check_matchers(&entry.bytes)?;
        }
        Ok(entry)
    })
}

/// Rejects a silence that has no matchers or an invalid regex. One such silence makes Alertmanager
/// fail every silence query, so it must not be relayed. The API's stricter validation does not
/// apply here.
fn check_matchers(bytes: &Bytes) -> Result<(), StateError> {
    let (silence, _) = statepb::decode_silence(bytes)?;
    let invalid = |reason| StateError::Matchers { id: silence.id.to_string(), reason };
    if silence.matcher_sets.iter().all(Vec::is_empty) {
        return Err(invalid("it has no matchers".to_owned()));
    }
    silence.matcher_sets.check().map_err(invalid)
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::model::nflogpb;
    use crate::model::silencepb::{self, MatcherType};

    const HOUR: Duration = Duration::from_hours(1);

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_unix(1_800_000_000 + seconds, 0)
    }

    fn silence(id: &str, updated: i64, expires: i64) -> Entry {
        let silence = silencepb::Silence {
            id: id.into(),
            matchers: vec![silencepb::Matcher { r#type: 0, name: "a".into(), pattern: "b".into() }],
            updated_at: Some(at(updated).into()),
            ..Default::default()
        };
        let mesh = MeshSilence { silence: Some(silence), expires_at: Some(at(expires).into()) };
        Entry::decode(StateKey::Silences, mesh.encode_to_vec().into()).unwrap()
    }

    fn replica() -> Replica {
        Replica::new(StateKey::Silences, HOUR, 1000)
    }

    #[test]
    fn the_newer_version_wins_whatever_the_order() {
        let mut replica = replica();
        assert_eq!(replica.merge(at(0), silence("s", 10, 100)), Merged::Changed);
        assert_eq!(replica.merge(at(0), silence("s", 10, 200)), Merged::Old);
        assert_eq!(replica.merge(at(0), silence("s", 9, 200)), Merged::Old);
        assert_eq!(replica.merge(at(0), silence("s", 11, 50)), Merged::Changed);
        assert_eq!(replica.merge(at(0), silence("t", 11, -1)), Merged::Expired);
        assert_eq!(replica.merge(at(0), silence("u", 400_000_000, 500_000_000)), Merged::Changed);
        assert_eq!(replica.len(), 2);
    }

    #[test]
    fn an_expired_silence_does_not_come_back_in_an_older_version() {
        let mut replica = replica();
        let old = silence("s", 0, 1_000_000);
        replica.merge(at(0), old.clone());
        replica.merge(at(10), silence("s", 10, 100));
        replica.collect_garbage(at(99));
        assert_eq!(replica.len(), 1);
        replica.collect_garbage(at(100));
        assert_eq!((replica.len(), replica.bytes), (0, 0));
        assert_eq!(replica.merge(at(101), old.clone()), Merged::Old);
        assert_eq!(replica.merge(at(101), silence("s", 11, 1_000_000)), Merged::Changed);
        replica.collect_garbage(at(101 + 3600));
        assert_eq!(replica.tombstones.len(), 0);
    }

    #[test]
    fn a_restart_does_not_bring_an_expired_silence_back() {
        let mut replica = replica();
        assert_eq!(replica.restore(at(50), silence("s", 10, 40)), Merged::Expired);
        assert_eq!(replica.merge(at(50), silence("s", 9, 1_000_000)), Merged::Old);
        assert_eq!(replica.merge(at(50), silence("s", 11, 1_000_000)), Merged::Changed);
        assert_eq!(replica.restore(at(5000), silence("t", 10, 40)), Merged::Expired);
        assert_eq!(
            replica.merge(at(5000), silence("t", 9, 1_000_000)),
            Merged::Changed,
            "the tombstone has expired"
        );
    }

    #[test]
    fn a_full_state_rejects_new_entries_but_accepts_updates() {
        let mut replica = replica();
        let count = (0..).take_while(|n| {
            replica.merge(at(0), silence(&format!("{n:036}"), 1, 9)) != Merged::Full
        });
        let count = count.count();
        assert!((10..20).contains(&count), "{count}");
        assert_eq!(replica.merge(at(0), silence(&format!("{:036}", 0), 2, 9)), Merged::Changed);
    }

    #[test]
    fn chunks_contain_whole_entries() {
        let mut replica = replica();
        for n in 0..10 {
            replica.merge(at(0), silence(&format!("{n}"), 1, 9));
        }
        let whole = replica.encode(10_000, 10_000);
        assert_eq!(whole.len(), 1);
        for (first, further) in [(100, 60), (60, 1), (0, 1000)] {
            let chunks = replica.encode(first, further);
            assert!(chunks[0].len() <= first);
            assert!(chunks[1..].iter().all(|chunk| !chunk.is_empty()));
            assert_eq!(chunks.concat(), whole[0].to_vec());
            let entries: usize =
                chunks.iter().map(|chunk| statepb::entries(chunk.clone()).count()).sum();
            assert_eq!(entries, 10);
        }
    }

    #[test]
    fn a_bad_entry_does_not_affect_the_others() {
        let mut data = BytesMut::new();
        let good = silence("good", 1, 9);
        let empty = MeshSilence::default().encode_to_vec();
        for bytes in [&[0xff, 0xff][..], &empty, &good.bytes] {
            push_entry(&mut data, bytes);
        }
        let found: Vec<_> = decode_entries(StateKey::Silences, data.freeze()).collect();
        assert!(matches!(found[0], Err(StateError::Protobuf(_))));
        assert_eq!(found[1], Err(StateError::Missing("silence")));
        assert_eq!(found[2], Ok(good));
    }

    #[test]
    fn only_silences_with_unusable_matchers_are_rejected() {
        let with = |matchers: &[(MatcherType, &str, &str)]| {
            let matchers = matchers
                .iter()
                .map(|(kind, name, pattern)| silencepb::Matcher {
                    r#type: (*kind).into(),
                    name: (*name).into(),
                    pattern: (*pattern).into(),
                })
                .collect();
            let silence = silencepb::Silence { id: "s".into(), matchers, ..Default::default() };
            let mut data = BytesMut::new();
            push_entry(
                &mut data,
                &MeshSilence { silence: Some(silence), expires_at: None }.encode_to_vec(),
            );
            decode_entries(StateKey::Silences, data.freeze()).next().unwrap().is_ok()
        };
        use MatcherType::{Equal, NotEqual, NotRegexp, Regexp};
        assert!(with(&[(Equal, "a", "b"), (NotRegexp, "c", "d.*")]));
        assert!(with(&[(Regexp, "a", r"\Qa.b\E|c")]), "valid in Go");
        assert!(with(&[(NotEqual, "a", "b")]));
        assert!(with(&[(Regexp, "a", ".*")]), "only the API rejects a match-all silence");
        for bad in
            [&[][..], &[(Regexp, "a", "(")], &[(Regexp, "a", "b"), (NotRegexp, "a", "x{1001}")]]
        {
            assert!(!with(bad), "{bad:?}");
        }
    }

    #[test]
    fn log_entries_are_keyed_by_group_and_receiver() {
        let mesh = MeshEntry {
            entry: Some(nflogpb::Entry {
                group_key: b"{}:{a=\"b\"}".to_vec(),
                receiver: Some(nflogpb::Receiver {
                    group_name: "hook".into(),
                    integration: "webhook".into(),
                    idx: 1,
                }),
                ..Default::default()
            }),
            expires_at: None,
        };
        let entry = Entry::decode(StateKey::Log, mesh.encode_to_vec().into()).unwrap();
        assert_eq!(&entry.id[..], b"{}:{a=\"b\"}:hook/webhook/1");
        assert_eq!(entry.log_entry(), Some(mesh));
        assert_eq!(entry.silence(), None);
    }
}
