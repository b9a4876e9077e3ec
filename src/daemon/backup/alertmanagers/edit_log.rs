//! The silence edits that this tocsin made during an outage, in `handover.json` in the data
//! directory.
//!
//! Gossip gives every peer the same silences. This file is how a tocsin knows after a restart which
//! edits are its own to hand over. It holds a list of `{"old": SILENCE, "new": SILENCE}`, each
//! silence as API v2 shows it, or null. `"entries"`, if present, lists the keys of the entries that
//! receive the alerts that the new silence has matched. `Edit` describes the other optional fields.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Semaphore, watch};

use super::Caller;
use super::handover_plan::{Edit, Handover, is_handover_id};
use crate::daemon::storage::json_file::{DISK_TIMEOUT, JsonFile};
use crate::engine::SilenceTable;
use crate::model::{Silence, Timestamp};

#[derive(Debug)]
pub(crate) struct EditLog {
    file: JsonFile,
    handover: Mutex<Handover>,
    is_dirty: AtomicBool,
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
            is_dirty: AtomicBool::new(false),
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
        let edits = self.file.load("rebuilding it from the journal").await.unwrap_or_else(|| {
            self.is_dirty.store(true, Ordering::Release);
            silences.iter().filter_map(|(silence, _)| adopt(silence, now)).collect()
        });
        *self.lock() = Handover::restore(edits);
        self.save().await;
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
            self.lock().push(edit);
            self.is_dirty.store(true, Ordering::Release);
            self.edited.send_replace(());
        }
    }

    /// Applies a change, which returns true if the file is out of date.
    pub(super) fn change(&self, change: impl FnOnce(&mut Handover) -> bool) -> bool {
        let has_changed = change(&mut self.lock());
        self.is_dirty.fetch_or(has_changed, Ordering::AcqRel);
        has_changed
    }

    /// Writes the file if it is out of date. After a failure the edits stay in memory until the
    /// next write.
    pub(crate) async fn save(&self) {
        let save = async {
            let permit =
                Arc::clone(&self.writing).acquire_owned().await.map_err(io::Error::other)?;
            if !self.is_dirty.swap(false, Ordering::AcqRel) {
                return Ok(());
            }
            let write = self.file.save(self.lock().edits());
            let write = tokio::spawn(async {
                let _permit = permit;
                write.await
            });
            write.await?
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
    use super::*;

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
}
