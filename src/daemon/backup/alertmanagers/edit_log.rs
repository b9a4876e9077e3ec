//! The silence edits that this tocsin made during an outage, in `handover.json` in the data
//! directory.
//!
//! Gossip gives every peer the same silences. This file is how a tocsin knows after a restart which
//! edits are its own to hand over. It holds a list of `{"old": SILENCE, "new": SILENCE}`, each
//! silence as API v2 shows it, or null. `"entries"`, if present, lists the keys of the entries that
//! receive the alerts that the new silence has matched. `Edit` describes the other optional fields.
//!
//! A new edit is appended after the list, on a line of its own, so that a script's thousandth silence
//! costs no more than its first. The next poll moves it into the list.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Semaphore, watch};

use super::Caller;
use super::handover_plan::likeness::is_handover_id;
use super::handover_plan::{Edit, Handover};
use crate::daemon::storage::json_file::{DISK_TIMEOUT, JsonFile};
use crate::engine::SilenceTable;
use crate::model::{Silence, Timestamp};

type BoxedWrite = Pin<Box<dyn Future<Output = io::Result<()>> + Send>>;

#[derive(Debug)]
pub(crate) struct EditLog {
    file: JsonFile,
    handover: Mutex<Handover>,
    /// The edits that the file lacks. It is locked after `handover`.
    unsaved: Mutex<Vec<Edit>>,
    is_dirty: AtomicBool,
    /// Whether the last write succeeded, so that the file ends with a whole value.
    can_append: AtomicBool,
    /// Signals each new edit.
    pub(super) edited: watch::Sender<()>,
    /// Held until a write ends, so that an older list cannot replace a newer one.
    writing: Arc<Semaphore>,
}

impl EditLog {
    pub(super) fn new(storage: &Path) -> Self {
        let content = "the list of silences to hand over";
        Self {
            file: JsonFile::new(storage.join("handover.json"), "silences", content),
            handover: Mutex::default(),
            unsaved: Mutex::default(),
            is_dirty: AtomicBool::new(false),
            can_append: AtomicBool::new(false),
            edited: watch::Sender::default(),
            writing: Arc::new(Semaphore::new(1)),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Handover> {
        self.handover.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Loads the file. If there is none, as after an upgrade, adopts the edits that the journal's
    /// `silences` show.
    pub(crate) async fn restore(&self, silences: Arc<SilenceTable>, now: Timestamp) {
        let stored = self.file.load_list("rebuilding it from the journal").await;
        let is_missing = stored.is_none();
        let mut handover = Handover::restore(stored.unwrap_or_default());

        // A crash can come between the journal's write and the file's. Only the tocsin that has made
        // an edit knows what it replaced.
        let (lineage, count) = (&silences.owners().lineage, handover.edits().len());
        for (silence, _) in silences.iter() {
            let old = lineage.predecessor(&silence.id).and_then(|id| silences.get(id));
            let edit = match old.filter(|_| is_handover_id(&silence.id)) {
                Some(old) => Edit::recovered(old, silence, now),
                None => adopt(silence, now).filter(|_| is_missing),
            };
            edit.into_iter().for_each(|edit| handover.recover(edit));
        }
        self.is_dirty.store(is_missing || handover.edits().len() > count, Ordering::Release);
        *self.lock() = handover;
        self.save().await;
    }

    /// Loads only the local changes, for a tocsin without a backup.
    pub(crate) async fn restore_local(&self) {
        let stored = self.file.load_list("local changes to copied silences lose their notes").await;
        let local = stored.into_iter().flatten().filter(Edit::is_local);
        *self.lock() = Handover::restore(local.collect());
    }

    /// Notes that a user expired `old`, created `new`, or replaced the one with the other.
    pub(crate) fn record(
        &self,
        old: Option<&Silence>,
        new: Option<&Silence>,
        caller: Caller,
        now: Timestamp,
    ) {
        if let Some(edit) = Edit::new(old, new, caller, now) {
            self.push(edit);
        }
    }

    /// The same for a change to the copy `old` that is not handed over.
    pub(crate) fn record_local(&self, old: &Silence, new: Option<&Silence>, now: Timestamp) {
        self.push(Edit::local(old, new, now));
    }

    fn push(&self, edit: Edit) {
        let mut handover = self.lock();
        handover.push(edit);
        self.unsaved().extend(handover.edits().last().cloned());
        self.is_dirty.store(true, Ordering::Release);
        self.edited.send_replace(());
    }

    fn unsaved(&self) -> MutexGuard<'_, Vec<Edit>> {
        self.unsaved.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies a change, which returns true if the file is out of date.
    pub(super) fn change(&self, change: impl FnOnce(&mut Handover) -> bool) -> bool {
        let has_changed = change(&mut self.lock());
        self.is_dirty.fetch_or(has_changed, Ordering::AcqRel);
        has_changed
    }

    /// Writes the file if it is out of date. After a failure the edits stay in memory until the
    /// next write.
    pub(super) async fn save(&self) {
        self.write(false).await;
    }

    /// Writes at least the new edits.
    pub(crate) async fn save_new(&self) {
        self.write(true).await;
    }

    async fn write(&self, may_append: bool) {
        let save = async {
            let permit =
                Arc::clone(&self.writing).acquire_owned().await.map_err(io::Error::other)?;
            let write: BoxedWrite = {
                let (handover, new) = (self.lock(), std::mem::take(&mut *self.unsaved()));
                if may_append && new.is_empty() {
                    return Ok(());
                } else if may_append && self.can_append.load(Ordering::Acquire) {
                    Box::pin(self.file.append(&new))
                } else if self.is_dirty.swap(false, Ordering::AcqRel) || !new.is_empty() {
                    Box::pin(self.file.save(handover.edits()))
                } else {
                    return Ok(());
                }
            };

            self.can_append.store(false, Ordering::Release);
            let write = tokio::spawn(async { (write.await, permit) });
            let (written, _permit) = write.await?;
            self.can_append.store(written.is_ok(), Ordering::Release);
            written
        };
        let saved = tokio::time::timeout(DISK_TIMEOUT, save).await;
        if let Err(err) = saved.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            self.file.log_unsaved(&err);
        }
    }
}

/// The edit that may have left this silence. Expiring a silence that an Alertmanager expired itself
/// does nothing. Who expired it is unknown.
fn adopt(silence: &Silence, now: Timestamp) -> Option<Edit> {
    if is_handover_id(&silence.id) {
        return Edit::new(None, Some(silence), Caller::of_handover(&silence.id), now);
    }
    let was_expired_early = silence.ends_at == silence.updated_at;
    Edit::new(was_expired_early.then_some(silence), None, Caller::Anonymous, silence.ends_at)
}

#[cfg(test)]
mod tests {
    use super::super::new_silence_id;
    use super::*;
    use crate::engine::Silences;

    /// A file as 0.2.0 writes it. Every later release must read it.
    const STORED: &str = r#"[{"old":null,"new":{"id":"1","status":{"state":"active"},
        "updatedAt":"2026-01-06T12:00:00.000Z","comment":"disk swap","createdBy":"ops",
        "startsAt":"2026-01-06T12:00:01.000Z","endsAt":"2026-01-06T13:00:00.000Z",
        "matchers":[{"name":"host","value":"db.*","isRegex":true,"isEqual":false}]}}]"#;

    #[test]
    fn every_stored_field_is_read_and_written_again() {
        let stored: serde_json::Value = serde_json::from_str(STORED).unwrap();
        let written =
            serde_json::to_value(serde_json::from_str::<Vec<Edit>>(STORED).unwrap()).unwrap();
        assert_eq!(written[0].get("old"), Some(&serde_json::Value::Null));
        for (name, value) in stored[0]["new"].as_object().unwrap() {
            assert_eq!(&written[0]["new"][name], value, "{name}");
        }
    }

    #[tokio::test]
    async fn an_edit_that_only_the_journal_has_is_recovered_once() {
        let (storage, now) = (tempfile::tempdir().unwrap(), Timestamp::from_unix(1000, 0));
        std::fs::write(storage.path().join("handover.json"), STORED).unwrap();
        let ends_at = Timestamp::from_unix(2000, 0);
        let [ours, peers] = [(); 2].map(|()| new_silence_id(Caller::Identified));
        let mut silences = Silences::default();
        for id in [ours.clone(), peers, "theirs".into()] {
            silences.merge(Silence { id, ends_at, ..Silence::default() }, ends_at, now);
        }
        let mut table = SilenceTable::clone(silences.table());
        table.lineage_mut().link(ours.clone(), "theirs".into());

        for _ in 0..2 {
            let log = EditLog::new(storage.path());
            log.restore(Arc::new(table.clone()), now).await;
            assert_eq!(log.lock().created(|_| true), ["1", ours.as_str()]);
        }
    }

    #[tokio::test]
    async fn appended_edits_survive_a_crash_that_tears_the_last() {
        let (storage, now) = (tempfile::tempdir().unwrap(), Timestamp::from_unix(1000, 0));
        let path = storage.path().join("handover.json");
        let start = async || {
            let log = EditLog::new(storage.path());
            log.restore(Arc::default(), now).await;
            log
        };
        let add = async |log: &EditLog, id: &str| {
            let ends_at = Timestamp::from_unix(2000, 0);
            let silence = Silence { id: id.into(), starts_at: now, ends_at, ..Silence::default() };
            log.record(None, Some(&silence), Caller::Identified, now);
            log.save_new().await;
            std::fs::read(&path).unwrap()
        };

        let log = start().await;
        let (first, second) = (add(&log, "a").await, add(&log, "torn").await);
        assert!(second.starts_with(&first));
        std::fs::write(&path, &second[..second.len() - 9]).unwrap();

        let log = start().await;
        add(&log, "b").await;
        add(&log, "c").await;
        assert_eq!(start().await.lock().created(|_| true), ["a", "b", "c"]);
    }
}
