//! Creating, updating and expiring silences.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use smol_str::SmolStr;
use tokio::sync::Semaphore;

use super::Handle;
use crate::daemon::actor::mailbox::SilenceResult;
use crate::daemon::backup::alertmanagers::UpstreamSilences;
use crate::daemon::clock;
use crate::engine::{DeliveryActivity, DeliveryView, SilenceError};
use crate::model::{Silence, SilenceState, printable_line};
use crate::net::blocking::run_blocking;

/// How many silences [`Handle::silence_warnings`] names.
const MAX_WARNINGS: usize = 20;

/// Why a silence was not created, updated or expired.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SilenceEditError {
    /// The engine rejected the change.
    #[error(transparent)]
    Rejected(#[from] SilenceError),
    /// Nothing was changed, because the daemon is shutting down.
    #[error("tocsin is shutting down")]
    Stopping,
}

/// What a client must know before it offers to change a silence.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SilenceOrigins {
    /// The IDs of the silences that only an Alertmanager can expire.
    expire_upstream: Vec<SmolStr>,
    /// Those of them that only an Alertmanager can edit, too.
    edit_upstream: Vec<SmolStr>,
    /// A handover gives a silence a second ID. This maps the one to ignore to the one to use.
    replaced_by: BTreeMap<SmolStr, SmolStr>,
}

impl Handle {
    /// Creates a silence, or updates the one with its ID, and waits until the change is durable.
    /// Returns the ID of the resulting silence. A zero start time means now.
    pub async fn set_silence(&self, silence: Silence) -> Result<SmolStr, SilenceEditError> {
        if !silence.id.is_empty()
            && let Some(view) = self.engine.delivery().await
            && view.silences().get(&silence.id).is_some_and(|old| self.is_read_only(&view, old))
        {
            return Err(SilenceError::Copied.into());
        }

        // Compiling regexes can be slow, so it must not happen on the engine task.
        static COMPILING: Semaphore = Semaphore::const_new(1);
        let permit = COMPILING.acquire().await;
        let compiled = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            silence.matcher_sets.compiled();
            silence
        });
        let silence = compiled.await.map_err(|_stopping| SilenceEditError::Stopping)?;
        self.await_durable(self.engine.set_silence(silence).await).await
    }

    /// Expires a silence and waits until the change is durable. Expiring it twice is not an error.
    /// The copy of an Alertmanager's silence is rejected while that Alertmanager works.
    pub async fn expire_silence(&self, id: SmolStr) -> Result<(), SilenceEditError> {
        if let Some(view) = self.engine.delivery().await
            && view.silences().get(&id).is_some_and(|silence| self.belongs_upstream(&view, silence))
        {
            return Err(SilenceError::Copied.into());
        }
        self.await_durable(self.engine.expire_silence(id).await).await.map(|_id| ())
    }

    /// Returns true if only an Alertmanager can edit the silence. Beside local routes, the
    /// Alertmanagers would never hear of the edit.
    fn is_read_only(&self, view: &DeliveryView, silence: &Silence) -> bool {
        view.plan().has_only_local_routes() && self.belongs_upstream(view, silence)
    }

    /// Returns true if only an Alertmanager can expire the silence.
    fn belongs_upstream(&self, view: &DeliveryView, silence: &Silence) -> bool {
        let now = clock::now();
        if silence.is_acknowledgement() || silence.state_at(now) == SilenceState::Expired {
            return false;
        }
        // While no Alertmanager can be read, the copy is all that a user can change.
        if view.silences().owners().is_copy(&silence.id) {
            return self.upstream.can_read_silences();
        }
        self.engine.notifying() == DeliveryActivity::Inactive
            && view.plan().has_backup()
            && self.upstream.edits.original_id(silence, now).is_none()
    }

    /// Tells the Alertmanagers' silences from those that were made in tocsin.
    pub(crate) async fn silence_origins(&self) -> SilenceOrigins {
        let mut origins = SilenceOrigins::default();
        let Some(view) = self.engine.delivery().await else { return origins };
        let now = clock::now();
        let is_live = |silence: &Silence| silence.state_at(now) != SilenceState::Expired;

        run_blocking(|| {
            for (silence, _) in view.silences().iter().filter(|(silence, _)| is_live(silence)) {
                if self.belongs_upstream(&view, silence) {
                    origins.expire_upstream.push(silence.id.clone());
                }
                if self.is_read_only(&view, silence) {
                    origins.edit_upstream.push(silence.id.clone());
                }
                let original = self.upstream.edits.original_id(silence, now);
                let original = original.and_then(|id| view.silences().get(&id));
                // Until the handover has finished, an expiry of the original also ends its copies.
                if let Some(original) = original.filter(|original| original.id != silence.id) {
                    let (hidden, shown) =
                        if is_live(original) { (silence, original) } else { (original, silence) };
                    origins.replaced_by.insert(hidden.id.clone(), shown.id.clone());
                }
            }
        });
        origins
    }

    /// What the Alertmanagers have silenced. `None` with an `alertmanager.yml`, where the engine has
    /// the silences, and until the Alertmanagers have been read.
    pub async fn upstream_silences(&self) -> Option<Arc<UpstreamSilences>> {
        if self.alertmanager_config().is_some() { None } else { self.upstream.silenced().await }
    }

    /// One line for each silence that does not fully apply.
    pub(super) async fn silence_warnings(&self) -> Vec<String> {
        let Some(view) = self.engine.delivery().await else { return Vec::new() };
        let now = clock::now();
        let lines = view.silences().iter().filter_map(|(silence, _)| {
            Some(printable_line(&format!("{}: {}", silence.id, silence.warning(now)?)))
        });
        lines.take(MAX_WARNINGS).collect()
    }

    /// Waits until a silence change is durable, and returns its result.
    async fn await_durable(
        &self,
        result: Option<SilenceResult>,
    ) -> Result<SmolStr, SilenceEditError> {
        let result = result.ok_or(SilenceEditError::Stopping)?;
        if let Some(position) = result.position {
            self.journal.durable(position).await;
        }
        self.upstream.edits.save().await;
        Ok(result.id?)
    }
}
