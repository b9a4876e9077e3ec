//! Creating, updating and expiring silences.

use std::collections::BTreeMap;
use std::slice::from_ref;
use std::sync::Arc;

use serde::Serialize;
use smol_str::SmolStr;
use tokio::sync::Semaphore;

use super::Handle;
use crate::daemon::actor::mailbox::SilenceResult;
use crate::daemon::backup::alertmanagers::{
    Caller, ChangeNotes, ChangeStatus, FreshCopies, UpstreamSilences,
};
use crate::daemon::clock;
use crate::engine::{
    DeliveryActivity, DeliveryView, Root, SilenceError, SilenceOrigin, SilenceScope,
};
use crate::model::{LabelSet, Silence, SilenceState, printable_line, relabel_for_entry};
use crate::net::blocking::run_blocking;

/// How many silences [`Handle::silence_warnings`] names.
const MAX_WARNINGS: usize = 20;

const HANDED_OVER: &str = "tocsin hands this silence over to Alertmanager, where it mutes every \
    sender's matching alerts.";
const WITHHELD: &str = "tocsin cannot identify this client, so it does not hand this silence over \
    with its credentials, and Alertmanager still pages. Create the silence there, use tocsin's Unix \
    socket, or require a login with --web.config.file.";
const WAITING: &str =
    "This applies to tocsin's own routes, and is waiting for its handover to Alertmanager.";
const ONLY_LOCAL_ROUTES: &str =
    "This mutes only tocsin's local routes. To stop Alertmanager too, add a silence there.";
const ONLY_OWN_ROUTES: &str =
    "This mutes only tocsin's own routes. To stop Alertmanager too, add a silence there.";
const LOCAL_CHANGE: &str = "This change applies only to tocsin's local routes, and only until \
    Alertmanager can be read again. To change Alertmanager's silence, do so there.";

/// Why a silence was not created, updated or expired.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SilenceEditError {
    /// The engine rejected the change.
    #[error(transparent)]
    Rejected(#[from] SilenceError),
    /// With the Alertmanager's reason.
    #[error("Alertmanager rejected the change, so the silence stays as it was ({0})")]
    Upstream(String),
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
    /// A handover or an edit gives a silence a new ID. This maps each ID to ignore to the one to use.
    replaced_by: BTreeMap<SmolStr, SmolStr>,
}

impl Handle {
    /// Creates a silence, or updates the one with its ID, and waits until the change is durable.
    /// Returns the ID of the resulting silence. A zero start time means now.
    pub async fn set_silence(
        &self,
        silence: Silence,
        caller: Caller,
    ) -> Result<SmolStr, SilenceEditError> {
        let fresh = self.refresh_silence(&silence.id).await;
        let changed = self.live_versions(&silence.id).await;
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
        let id = self.await_durable(self.engine.set_silence(silence, caller).await).await?;
        // An edit changes one version.
        self.send_change(changed.get(..1).unwrap_or_default(), fresh).await?;
        Ok(id)
    }

    /// Expires a silence and waits until the change is durable. Expiring it twice is not an error.
    /// The copy of an Alertmanager's silence is rejected while that Alertmanager works. Returns a
    /// warning if the silence is still in effect there.
    pub async fn expire_silence(
        &self,
        id: SmolStr,
        caller: Caller,
    ) -> Result<Option<&'static str>, SilenceEditError> {
        if let Some(view) = self.engine.delivery().await
            && view.silences().get(&id).is_some_and(|silence| self.belongs_upstream(&view, silence))
        {
            return Err(SilenceError::Copied.into());
        }

        let fresh = self.refresh_silence(&id).await;
        let changed = self.live_versions(&id).await;
        self.await_durable(self.engine.expire_silence(id, caller).await).await?;
        Ok(match self.send_change(&changed, fresh).await? {
            ChangeStatus::Pending | ChangeStatus::InFlight => Some(WAITING),
            ChangeStatus::Local => Some(LOCAL_CHANGE),
            ChangeStatus::Done | ChangeStatus::Rejected(_) => None,
        })
    }

    /// The IDs under which a silence is unexpired: those of its copies, if it has any.
    async fn live_versions(&self, id: &str) -> Vec<SmolStr> {
        let Some(view) = self.engine.delivery().await else { return Vec::new() };
        let (table, now) = (view.silences(), clock::now());
        let mut ids = table.owners().lineage.since(id);
        ids.retain(|id| table.get(id).is_some_and(|it| it.state_at(now) != SilenceState::Expired));
        let (copies, own): (Vec<_>, _) =
            ids.into_iter().partition(|id| table.owners().origin(id).is_copy());
        if copies.is_empty() { own } else { copies }
    }

    async fn send_change(
        &self,
        ids: &[SmolStr],
        fresh: FreshCopies,
    ) -> Result<ChangeStatus, SilenceEditError> {
        match self.upstream.send_change(ids, fresh).await {
            ChangeStatus::Rejected(reason) => Err(SilenceEditError::Upstream(reason)),
            status => Ok(status),
        }
    }

    /// With a backup, brings tocsin's copy of a silence up to date.
    pub(crate) async fn refresh_silence(&self, id: &str) -> FreshCopies {
        if id.is_empty() { FreshCopies::default() } else { self.upstream.refresh_silence(id).await }
    }

    /// Says that a change to this silence is local, or why an Alertmanager has rejected it.
    pub(crate) fn change_note(&self, silence: &Silence) -> Option<String> {
        self.upstream.change_note(silence, clock::now())
    }

    /// The same for all silences.
    pub(crate) fn change_notes(&self, view: &DeliveryView) -> ChangeNotes {
        self.upstream.change_notes(view.silences(), clock::now())
    }

    /// Returns a function that gives an alert's labels at each entry that relabels and receives it.
    pub(crate) fn relabeling(&self) -> impl Fn(&LabelSet) -> Vec<LabelSet> + Send + use<> {
        let config = Arc::clone(&self.prepared.borrow().config);
        move |labels| {
            let entries = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
            let all = entries.map(|entry| entry.alert_relabel_configs.rules());
            let relabeling = all.clone().filter(|rules| !rules.is_empty());
            relabeling.filter_map(|rules| relabel_for_entry(rules, all.clone(), labels)).collect()
        }
    }

    /// With a backup: what a new silence of this client does in the Alertmanagers.
    pub(crate) async fn handover_notice(&self, caller: Caller) -> Option<&'static str> {
        let view = self.engine.delivery().await.filter(|view| view.plan().has_backup())?;
        let is_withheld =
            caller == Caller::Anonymous && view.silences().owners().have_credentials();
        Some(if is_withheld { WITHHELD } else { HANDED_OVER })
    }

    /// Says so if a silence that has just been set does not mute the Alertmanagers.
    pub(crate) async fn scope_warning(&self, id: &SmolStr) -> Option<&'static str> {
        let view = self.engine.delivery().await?;
        match view.silences().owners().scope(view.silences().get(id)?) {
            SilenceScope::Complete => None,
            SilenceScope::LocalRoutes => match self.upstream.change_status(from_ref(id)) {
                ChangeStatus::Local => Some(LOCAL_CHANGE),
                _ => Some(ONLY_LOCAL_ROUTES),
            },
            SilenceScope::LocalRoutesAndBackup => Some(ONLY_OWN_ROUTES),
            SilenceScope::Waiting => Some(WAITING),
            SilenceScope::Withheld => Some(WITHHELD),
        }
    }

    /// Returns true if only an Alertmanager can edit the silence. Without a backup, the Alertmanagers
    /// would never hear of the edit.
    fn is_read_only(&self, view: &DeliveryView, silence: &Silence) -> bool {
        !view.plan().has_backup() && self.belongs_upstream(view, silence)
    }

    /// Returns true if only an Alertmanager can expire the silence.
    fn belongs_upstream(&self, view: &DeliveryView, silence: &Silence) -> bool {
        let plan = view.plan();
        match view.silences().owners().origin(&silence.id) {
            _ if silence.state_at(clock::now()) == SilenceState::Expired => false,
            SilenceOrigin::Local | SilenceOrigin::Handover { .. } => false,
            // Its expiry is handed over, so it is allowed whenever the copy mutes a route in use.
            SilenceOrigin::Copy { was_handed_over } if plan.has_backup() => {
                !was_handed_over
                    && !plan.has(Root::Local)
                    && self.engine.notifying() == DeliveryActivity::Inactive
            }
            // While no Alertmanager can be read, the copy is all that a user can change.
            SilenceOrigin::Copy { .. } => {
                plan.has(Root::Local) && self.upstream.can_read_silences()
            }
        }
    }

    /// Tells the Alertmanagers' silences from those that were made in tocsin.
    pub(crate) async fn silence_origins(&self) -> SilenceOrigins {
        let mut origins = SilenceOrigins::default();
        let Some(view) = self.engine.delivery().await else { return origins };
        let (table, now) = (view.silences(), clock::now());

        run_blocking(|| {
            for (silence, _) in table.iter() {
                let id = &silence.id;
                if self.belongs_upstream(&view, silence) {
                    origins.expire_upstream.push(id.clone());
                }
                if self.is_read_only(&view, silence) {
                    origins.edit_upstream.push(id.clone());
                }

                // Until a handover has finished, its original stands for its copies.
                let original = table
                    .owners()
                    .lineage
                    .predecessor(id)
                    .filter(|_| table.owners().origin(id).is_copy());
                let original = original.and_then(|id| table.get(id));
                let original = original.filter(|it| it.state_at(now) != SilenceState::Expired);
                if let Some(shown) =
                    original.or_else(|| table.current(id, now)).filter(|it| it.id != *id)
                {
                    origins.replaced_by.insert(id.clone(), shown.id.clone());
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
        self.upstream.edits.save_new().await;
        Ok(result.id?)
    }
}
