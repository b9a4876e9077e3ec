//! Alertmanager's `silences` and `nflog` files, which let users migrate from Alertmanager and back.
//! They are merged in at every startup, and the newer version of each entry wins.
//!
//! The journal is what makes silences and the notification log durable. See `delivery_record.rs`
//! and `delivery_snapshot.rs` in `src/engine/persist/`.
//!
//! A file is a sequence of length-prefixed protobuf messages. Unlike in Alertmanager, a damaged
//! file does not prevent startup: its readable entries are loaded, and a copy is kept as
//! `*.damaged`.

use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use super::permissions::chown_advice;
use crate::engine::{DeliveryInput, LocalDelivery};
use crate::journal::{is_denied, sync_directory};
use crate::model::statepb::{self, StateError};
use crate::model::{LogEntry, LogKey, NotifiedBy, Silence, Timestamp};

const SILENCES_FILE: &str = "silences";
const NFLOG_FILE: &str = "nflog";
const DAMAGED_SUFFIX: &str = "damaged";

/// The state that is shared with peers and written to the files: silences and the notification log.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedState {
    silences: Vec<(Arc<Silence>, Timestamp)>,
    log: Vec<(LogKey, LogEntry)>,
}

/// The size and duration of a successful write.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Written {
    /// In bytes.
    pub(crate) size: usize,
    pub(crate) duration: Duration,
}

impl SharedState {
    /// A cheap copy of the current state. It omits a shadow's log entries, because those
    /// notifications were never sent, and the silences that local routes have copied.
    pub(crate) fn of(delivery: &LocalDelivery) -> Self {
        let owners = delivery.silences().table().owners();
        let silences = delivery.silences().iter().filter(|(it, _)| owners.is_shared(&it.id));
        let log = delivery
            .nflog()
            .sorted()
            .into_iter()
            .filter(|(_, entry)| entry.by != NotifiedBy::Nobody);
        Self {
            silences: silences
                .map(|(silence, expires_at)| (Arc::clone(silence), expires_at))
                .collect(),
            log: log.map(|(key, entry)| (key, entry.clone())).collect(),
        }
    }

    /// Reads both files from `storage`. A missing file counts as empty.
    pub(crate) fn read(storage: &Path) -> Self {
        let silences = read(&storage.join(SILENCES_FILE), |entry| {
            statepb::decode_silence(entry)
                .map(|(silence, expires_at)| (Arc::new(silence), expires_at))
        });
        let log = read(&storage.join(NFLOG_FILE), |entry| {
            statepb::decode_log_entry(entry, NotifiedBy::Us)
        });
        Self { silences, log }
    }

    /// The inputs that merge this state into the engine.
    pub(crate) fn into_inputs(self) -> impl Iterator<Item = DeliveryInput> {
        let silences =
            self.silences.into_iter().map(|(silence, expires_at)| DeliveryInput::PeerSilence {
                silence: Box::new(Arc::unwrap_or_clone(silence)),
                expires_at,
            });
        let log = self.log.into_iter().map(|(key, entry)| DeliveryInput::PeerEntry { key, entry });
        silences.chain(log)
    }

    /// The silences in gossip encoding.
    pub(crate) fn encoded_silences(&self) -> impl Iterator<Item = Bytes> {
        self.silences
            .iter()
            .map(|(silence, expires_at)| statepb::encode_silence(silence, *expires_at))
    }

    /// The log entries in gossip encoding.
    pub(crate) fn encoded_log(&self) -> impl Iterator<Item = Bytes> {
        self.log.iter().map(|(key, entry)| statepb::encode_log_entry(key, entry))
    }

    /// Writes the silences that are still within retention. Acknowledgements are left out, because
    /// an Alertmanager would load them as silences.
    pub(crate) fn write_silences(&self, storage: &Path, now: Timestamp) -> io::Result<Written> {
        let is_kept =
            |silence: &Silence, expires_at| expires_at > now && !silence.is_acknowledgement();
        let kept =
            self.silences.iter().filter(|(silence, expires_at)| is_kept(silence, *expires_at));
        let entries =
            kept.map(|(silence, expires_at)| statepb::encode_silence(silence, *expires_at));
        write(&storage.join(SILENCES_FILE), entries)
    }

    /// Writes the log entries that have not expired.
    pub(crate) fn write_log(&self, storage: &Path, now: Timestamp) -> io::Result<Written> {
        let kept = self.log.iter().filter(|(_, entry)| entry.expires_at > now);
        write(
            &storage.join(NFLOG_FILE),
            kept.map(|(key, entry)| statepb::encode_log_entry(key, entry)),
        )
    }
}

fn read<T>(path: &Path, decode: impl Fn(&Bytes) -> Result<T, StateError>) -> Vec<T> {
    let data = match fs::read(path) {
        Ok(data) => Bytes::from(data),
        Err(error) if error.kind() == ErrorKind::NotFound => return Vec::new(),
        Err(error) => {
            tracing::error!(
                component = "state",
                file = %path.display(),
                err = %error,
                "Cannot read a state file"
            );
            return Vec::new();
        }
    };

    let mut read = Vec::new();
    let mut damage = None;
    for entry in statepb::entries(data.clone()) {
        match entry.map_err(StateError::from).and_then(|entry| decode(&entry)) {
            Ok(entry) => read.push(entry),
            Err(error) => damage = Some(error),
        }
    }

    if let Some(error) = damage {
        // The next write replaces the file, so the damaged version is kept as a copy.
        let aside = damaged_name(path, &data);
        let kept = fs::copy(path, &aside);
        tracing::error!(
            component = "state",
            file = %path.display(),
            err = %error,
            readable = read.len(),
            kept_as = %aside.display(),
            kept = kept.is_ok(),
            "A state file is damaged; loaded its readable entries"
        );
    }
    read
}

/// The name for a copy of a damaged file: the first that is unused or already has this content.
fn damaged_name(path: &Path, data: &[u8]) -> PathBuf {
    let mut name = path.with_added_extension(DAMAGED_SUFFIX);
    let mut number = 1;
    while fs::read(&name).is_ok_and(|kept| kept != data) {
        number += 1;
        name = path.with_added_extension(format!("{number}.{DAMAGED_SUFFIX}"));
    }
    name
}

/// The copies of damaged files in `storage`.
pub(crate) fn unreadable_files(storage: &Path) -> Vec<PathBuf> {
    let is_copy = |name: &str| {
        (name.starts_with(SILENCES_FILE) || name.starts_with(NFLOG_FILE))
            && name.ends_with(DAMAGED_SUFFIX)
    };
    let entries = fs::read_dir(storage).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().to_str().is_some_and(is_copy))
        .map(|entry| entry.path())
        .collect()
}

fn write(path: &Path, entries: impl Iterator<Item = Bytes>) -> io::Result<Written> {
    let began = Instant::now();
    let mut data = BytesMut::new();
    entries.for_each(|entry| statepb::push_entry(&mut data, &entry));
    replace_file(path, &data)?;
    Ok(Written { size: data.len(), duration: began.elapsed() })
}

/// Replaces a file atomically and durably: write, sync, rename, sync the directory.
pub(super) fn replace_file(path: &Path, data: &[u8]) -> io::Result<()> {
    // The new data lacks whatever tocsin could not read from the old file.
    if path.is_file() && is_denied(&fs::File::open(path)) {
        let message = format!("no permission to read it, so it is kept. {}", chown_advice(path));
        return Err(io::Error::new(ErrorKind::PermissionDenied, message));
    }

    let partial = path.with_added_extension(format!("{:016x}", fastrand::u64(..)));
    let written = private_file(&partial).and_then(|mut file| {
        inherit_access(&file, path);
        file.write_all(data)?;
        file.sync_all()
    });
    if let Err(error) = written.and_then(|()| fs::rename(&partial, path)) {
        // The file may not have been created.
        drop(fs::remove_file(&partial));
        return Err(error);
    }
    path.parent().map_or(Ok(()), sync_directory)
}

/// Gives `file` the owner and mode of the file at `path` that it replaces, so that an Alertmanager
/// that runs as another user can take the directory back. A new file gets the directory's owner.
fn inherit_access(file: &fs::File, path: &Path) {
    let set_owner = |like: &fs::Metadata| fchown(file, Some(like.uid()), Some(like.gid()));
    let Ok(old) = fs::metadata(path) else {
        // Only root may give a file away.
        drop(path.parent().map(|directory| set_owner(&fs::metadata(directory)?)));
        return;
    };
    let mode = file.set_permissions(fs::Permissions::from_mode(old.mode() & 0o777));
    let owner = set_owner(&old).inspect_err(|_| drop(fchown(file, None, Some(old.gid()))));
    let is_world_readable = old.mode() & 0o004 != 0;
    if let Err(err) = mode.and(if is_world_readable { Ok(()) } else { owner }) {
        tracing::warn!(
            component = "state",
            file = %path.display(),
            uid = old.uid(),
            %err,
            "Cannot keep a file's owner and mode; chown it before you go back to Alertmanager"
        );
    }
}

/// Creates a file that only the owner can read. Silences and the log reveal who does what and who
/// is paged.
fn private_file(path: &Path) -> io::Result<fs::File> {
    fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)
}

#[cfg(test)]
mod tests {
    use smol_str::SmolStr;

    use super::*;
    use crate::model::{ACKNOWLEDGEMENT, IntegrationId};

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_unix(1_795_251_708 + seconds, 0)
    }

    fn state() -> SharedState {
        let silence = |id: &str| Silence {
            id: SmolStr::new(id),
            starts_at: at(0),
            ends_at: at(60),
            updated_at: at(0),
            ..Silence::default()
        };
        let key = LogKey {
            group_key: "{}:{}".into(),
            integration: IntegrationId {
                receiver: "team".into(),
                kind: "webhook".into(),
                index: 0,
            },
        };
        let entry = LogEntry {
            timestamp: at(0),
            expires_at: at(100),
            firing: Arc::from([7]),
            resolved: Arc::from([]),
            receiver_data: None,
            by: NotifiedBy::Us,
            peer: None,
        };
        let silences =
            vec![(Arc::new(silence("one")), at(100)), (Arc::new(silence("two")), at(200))];
        SharedState { silences, log: vec![(key, entry)] }
    }

    #[test]
    fn files_round_trip_without_expired_entries() {
        let directory = tempfile::tempdir().unwrap();
        let state = state();
        state.write_silences(directory.path(), at(99)).unwrap();
        state.write_log(directory.path(), at(99)).unwrap();
        let read = SharedState::read(directory.path());
        assert_eq!((&read.silences, &read.log), (&state.silences, &state.log));
        assert_eq!(read.into_inputs().count(), 3);
        state.write_silences(directory.path(), at(100)).unwrap();
        let written = state.write_log(directory.path(), at(100)).unwrap();
        assert_eq!(written.size, 0);
        let read = SharedState::read(directory.path());
        assert_eq!((read.silences.len(), read.log.len()), (1, 0));
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2, "no temporary file is left");
    }

    #[test]
    fn acknowledgements_are_not_written() {
        let directory = tempfile::tempdir().unwrap();
        let mut state = state();
        let annotations = [(ACKNOWLEDGEMENT.to_owned(), "true".to_owned())].into();
        state.silences[0].0 =
            Arc::new(Silence { annotations, ..Silence::clone(&state.silences[0].0) });
        state.write_silences(directory.path(), at(0)).unwrap();
        let kept: Vec<_> = SharedState::read(directory.path()).silences;
        assert_eq!(kept, state.silences[1..]);
    }

    #[test]
    fn a_damaged_file_is_read_in_part_and_kept() {
        let directory = tempfile::tempdir().unwrap();
        state().write_silences(directory.path(), at(0)).unwrap();
        let path = directory.path().join(SILENCES_FILE);
        let whole = fs::read(&path).unwrap();
        fs::write(&path, &whole[..whole.len() - 3]).unwrap();
        assert_eq!(SharedState::read(directory.path()).silences.len(), 1);
        fs::write(&path, &whole[..whole.len() - 4]).unwrap();
        SharedState::read(directory.path());
        SharedState::read(directory.path());
        assert_eq!(
            fs::read(directory.path().join("silences.damaged")).unwrap(),
            whole[..whole.len() - 3]
        );
        assert_eq!(unreadable_files(directory.path()).len(), 2, "one copy of each content");
    }
}
