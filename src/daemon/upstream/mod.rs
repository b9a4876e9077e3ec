//! Everything that tocsin requests from Alertmanagers besides forwarding alerts: copying their
//! silences, handing over silences edited during a fallback, and asking what mutes an alert.

mod alert_status;
mod client;
mod edit_log;
mod handover;
mod plan;
mod poll;
mod silenced;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

pub use self::alert_status::UpstreamStatus;
use self::client::{Client, Clients};
use self::edit_log::EditLog;
pub(crate) use self::plan::{new_silence_id, superseded};
use self::silenced::SilencedCache;
pub use self::silenced::UpstreamSilences;
use super::Options;
use super::actor::mailbox::EngineHandle;
use crate::config::Coordinator;
use crate::model::Destination;

/// The Alertmanagers' silence and alert APIs, shared by the daemon's tasks.
#[derive(Debug)]
pub(crate) struct Upstream {
    engine: EngineHandle,
    clients: watch::Receiver<Arc<Clients>>,
    /// This tocsin's ID in `Tocsin-Path`.
    id: Arc<str>,
    pub(crate) edits: EditLog,
    /// Why the last poll of an Alertmanager failed, by push URL.
    poll_errors: Mutex<BTreeMap<Arc<str>, String>>,
    silenced: SilencedCache,
}

impl Upstream {
    /// Subscribes to the configuration. Sends no request and reads no file.
    pub(crate) fn new(
        options: &Options,
        engine: EngineHandle,
        id: Arc<str>,
        coordinator: &mut Coordinator,
    ) -> Self {
        let clients = client::subscribe(coordinator);
        let edits = EditLog::new(&options.storage_path);
        Self {
            engine,
            clients,
            id,
            edits,
            poll_errors: Mutex::default(),
            silenced: SilencedCache::default(),
        }
    }

    /// Returns `None` if a reload has just removed the Alertmanager's entry.
    fn client(&self, destination: &Destination) -> Option<Client> {
        self.clients.borrow().get(destination, &self.id)
    }

    fn poll_errors(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, String>> {
        self.poll_errors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// One line for `/-/ready?verbose` per Alertmanager whose silences cannot be read.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let describe =
            |(url, error)| format!("cannot be read from {url} ({error}); the last copy applies");
        self.poll_errors().iter().map(describe).collect()
    }
}
