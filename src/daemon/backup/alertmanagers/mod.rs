//! Everything that tocsin requests from Alertmanagers besides forwarding alerts: reading their
//! status and logs, copying their silences, handing over silences edited during an outage, and
//! asking what mutes an alert.

mod alert_status;
mod changes;
mod edit_log;
mod handover;
mod handover_plan;
mod local_changes;
pub(crate) mod logs;
mod lost_copies;
mod plans;
mod replicas;
mod silence_copy;
mod silence_owners;
mod silenced;
mod status_reader;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

pub use self::alert_status::UpstreamStatus;
pub(crate) use self::changes::{ChangeNotes, FreshCopies};
use self::edit_log::EditLog;
pub(crate) use self::handover_plan::{ChangeStatus, new_silence_id, superseded};
use self::silenced::SilencedCache;
pub use self::silenced::UpstreamSilences;
pub(crate) use self::status_reader::StatusReader;
use crate::config::Coordinator;
use crate::daemon::actor::mailbox::EngineHandle;
use crate::engine::SilenceOrigin;
use crate::flags::Options;
use crate::model::{Destination, printable_line};
use crate::remote::alertmanager::Client;
use crate::remote::alertmanager::client::{Clients, subscribe};

/// How many failed handovers readiness names.
const MAX_HANDOVER_WARNINGS: usize = 20;

/// Who creates, edits or expires a silence. tocsin lends its credentials for an Alertmanager only to a
/// client that it can identify.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller {
    /// It has logged in, or is a local user who may use the Unix socket.
    Identified,
    Anonymous,
}

impl Caller {
    /// Who made the handover with this ID.
    fn of_handover(id: &str) -> Self {
        match SilenceOrigin::of_id(id) {
            Some(SilenceOrigin::Handover { is_anonymous: false }) => Self::Identified,
            _ => Self::Anonymous,
        }
    }
}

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
    /// What the last handover to an Alertmanager left undone, by push URL.
    handover_errors: Mutex<BTreeMap<Arc<str>, Vec<String>>>,
    silenced: SilencedCache,
    pub(crate) status: StatusReader,
}

impl Upstream {
    /// Subscribes to the configuration. Sends no request and reads no file.
    pub(crate) fn new(
        options: &Options,
        engine: EngineHandle,
        id: Arc<str>,
        coordinator: &mut Coordinator,
    ) -> Self {
        let clients = subscribe(coordinator);
        let edits = EditLog::new(&options.storage.path);
        Self {
            engine,
            clients,
            id,
            edits,
            poll_errors: Mutex::default(),
            handover_errors: Mutex::default(),
            silenced: SilencedCache::default(),
            status: StatusReader::new(),
        }
    }

    /// Returns `None` if a reload has just removed the Alertmanager's entry.
    pub(crate) fn client(&self, destination: &Destination) -> Option<Client> {
        self.clients.borrow().get(destination, &self.id)
    }

    fn poll_errors(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, String>> {
        self.poll_errors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn handover_errors(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, Vec<String>>> {
        self.handover_errors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The lines of `/-/ready?verbose` about silences that cannot be read or handed over.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let describe =
            |(url, error)| format!("cannot be read from {url} ({error}); the last copy applies");
        let mut lines: Vec<String> = self.poll_errors().iter().map(describe).collect();
        let errors = self.handover_errors();
        let failed = errors.values().flatten().take(MAX_HANDOVER_WARNINGS);
        lines.extend(failed.map(|line| printable_line(line)));
        lines
    }
}
