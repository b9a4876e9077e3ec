//! Silences that somebody made here while no Alertmanager answered. They are given to each one before it is sent alerts
//! again: it notifies at once of what has fired for long. When all have them ours end, so that whoever ends the silence
//! there ends it.
//!
//! Where somebody has ended one of theirs here meanwhile, they hear of that too. To change one of theirs is to end it and to
//! make one of ours.
//!
//! The ids of ours are UUIDs of version 8, so that a later run and the members of a cluster recognise them too.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::{HeaderValue, Method, header};
use smol_str::SmolStr;
use tokio::sync::watch;
use uuid::Uuid;

use super::clock;
use super::mailbox::EngineHandle;
use super::upstream_silences::{Clients, api_url, ask};
use crate::engine::SilenceTable;
use crate::model::{Destination, GettableSilence, PostableSilence, Silence, SilenceState};
use crate::net::{HttpClient, Request};

/// How often it is looked who has them.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long alerts wait for this at most.
const PATIENCE: Duration = Duration::from_secs(3);

/// The id of a silence that is made while people are notified in the place of Alertmanagers.
pub(super) fn new_id() -> SmolStr {
    let id = uuid::Builder::from_custom_bytes(Uuid::new_v4().into_bytes()).into_uuid();
    SmolStr::new(id.to_string())
}

/// Whether it has come from an Alertmanager, where silences are copies of theirs.
pub(super) fn is_theirs(silence: &Silence) -> bool {
    !silence.is_acknowledgement() && !is_made_in_place(silence)
}

fn is_made_in_place(silence: &Silence) -> bool {
    Uuid::parse_str(&silence.id).is_ok_and(|id| id.get_version_num() == 8)
}

/// Gives such silences to the Alertmanagers.
#[derive(Debug, Clone)]
pub(super) struct Handover {
    engine: EngineHandle,
    clients: watch::Receiver<Arc<Clients>>,
    /// Who we are.
    id: Arc<str>,
    /// Those of which it was logged that an Alertmanager did not take them. Never held across an await.
    refused: Arc<Mutex<BTreeSet<SmolStr>>>,
}

impl Handover {
    pub(super) fn new(engine: EngineHandle, clients: watch::Receiver<Arc<Clients>>, id: Arc<str>) -> Self {
        Self { engine, clients, id, refused: Arc::default() }
    }

    /// Gives an Alertmanager that is about to be sent alerts what it lacks. The alerts do not wait for long.
    pub(super) async fn meet(&self, alertmanager: &Destination) {
        let ours = self.ours().await;
        if let Err(reason) = self.give(alertmanager, &ours).await {
            ours.iter().for_each(|silence| self.say_refused(alertmanager, silence, &reason));
        }
    }

    fn say_refused(&self, alertmanager: &Destination, silence: &Silence, reason: &str) {
        if self.refused.lock().unwrap_or_else(PoisonError::into_inner).insert(silence.id.clone()) {
            tracing::warn!(
                component = "silences",
                alertmanager = %alertmanager.url,
                silence = %silence.id,
                comment = silence.comment,
                err = reason,
                "An Alertmanager may notify what was silenced here while none answered: make this silence there"
            );
        }
    }

    /// Ends ours where the Alertmanagers have them, and gives them what they still lack. Never ends.
    pub(super) async fn run(self) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let active = self.engine.active();
        loop {
            ticks.tick().await;
            let ours = self.ours().await;
            let alertmanagers = active.borrow().clone();
            let mut copies = vec![Vec::new(); ours.len()];
            for alertmanager in &alertmanagers {
                match self.give(alertmanager, &ours).await {
                    Ok(theirs) => copies.iter_mut().zip(theirs).for_each(|(all, copy)| all.extend(copy)),
                    Err(error) => tracing::debug!(
                        component = "silences",
                        alertmanager = %alertmanager.url,
                        err = error,
                        "Cannot give an Alertmanager the silences that were made here while none answered"
                    ),
                }
            }
            for (silence, copies) in ours.iter().zip(copies) {
                if self.is_handed_over(silence, &copies, alertmanagers.len()).await {
                    self.engine.expire_silence(silence.id.clone()).await;
                }
            }
        }
    }

    /// Whether a silence is the Alertmanagers' business now: somebody has ended it there, or all of them have it and we
    /// have taken over theirs.
    async fn is_handed_over(&self, ours: &Silence, copies: &[Silence], alertmanagers: usize) -> bool {
        let now = clock::now();
        if copies.iter().any(|copy| copy.state_at(now) == SilenceState::Expired) {
            return true;
        }
        // As a member of their cluster we would end what they have by our id.
        let others: Vec<&Silence> = copies.iter().filter(|copy| copy.id != ours.id).collect();
        let Some(view) = self.engine.delivery().await.filter(|_| !others.is_empty()) else { return false };
        others.len() == alertmanagers && others.iter().all(|copy| view.silences().get(&copy.id).is_some())
    }

    /// Those that are known not to be over: an Alertmanager would keep one that has been ended at a peer.
    async fn ours(&self) -> Vec<Arc<Silence>> {
        let Some(view) = self.engine.delivery().await.filter(|view| view.has_settled) else {
            return Vec::new();
        };
        let now = clock::now();
        let all = view.silences().iter().map(|(silence, _)| silence);
        all.filter(|silence| silence.state_at(now) != SilenceState::Expired && is_made_in_place(silence))
            .cloned()
            .collect()
    }

    /// Gives an Alertmanager those of `ours` that it lacks. Says which silence it had for each.
    async fn give(&self, to: &Destination, ours: &[Arc<Silence>]) -> Result<Vec<Option<Silence>>, String> {
        let clients = Arc::clone(&self.clients.borrow());
        let Some((client, _)) = clients.of(to).filter(|_| !ours.is_empty()) else { return Ok(Vec::new()) };
        let given = async {
            let (listed, tocsin) =
                ask::<Vec<GettableSilence>>(client, &to.url, "silences", PATIENCE, &self.id).await?;
            if tocsin.is_some_and(|tocsin| !tocsin.notifies(&self.id)) {
                return Ok(Vec::new());
            }
            let listed: Vec<Silence> = listed.into_iter().map(Silence::from).collect();
            let copy = |ours: &Arc<Silence>| {
                let copies = listed.iter().filter(|theirs| is_copy(theirs, ours));
                copies.max_by_key(|theirs| (theirs.id != ours.id, theirs.ends_at)).cloned()
            };
            let copies: Vec<Option<Silence>> = ours.iter().map(copy).collect();
            for (silence, _) in ours.iter().zip(&copies).filter(|(_, copy)| copy.is_none()) {
                if let Err(reason) = post(client, &to.url, silence).await {
                    self.say_refused(to, silence, &reason);
                    continue;
                }
                tracing::info!(
                    component = "silences",
                    alertmanager = %to.url,
                    silence = %silence.id,
                    comment = silence.comment,
                    "Gave an Alertmanager a silence that was made here while none answered"
                );
            }
            Ok(copies)
        };
        let in_time = tokio::time::timeout(PATIENCE, given).await;
        in_time.unwrap_or_else(|_elapsed| Err(format!("no answer within {PATIENCE:?}")))
    }

    /// Ends those of `theirs` at an Alertmanager whose `copies` somebody has ended here, once it has what may replace them.
    pub(super) async fn give_ends(
        &self,
        client: &HttpClient,
        push_url: &str,
        theirs: &[Silence],
        copies: &SilenceTable,
    ) {
        let now = clock::now();
        let is_over = |silence: &Silence| silence.state_at(now) == SilenceState::Expired;
        let is_to_come = |ours: &Arc<Silence>| {
            !theirs.iter().any(|theirs| is_copy(theirs, ours))
                && !self.refused.lock().unwrap_or_else(PoisonError::into_inner).contains(&ours.id)
        };
        if self.ours().await.iter().any(is_to_come) {
            return;
        }
        for theirs in theirs.iter().filter(|theirs| !is_over(theirs)) {
            // Their API says milliseconds.
            let is_later = |copy: &Silence| copy.updated_at.unix_millis() > theirs.updated_at.unix_millis();
            if copies.get(&theirs.id).is_some_and(|copy| is_over(copy) && is_later(copy))
                && let Err(err) = delete(client, push_url, &theirs.id).await
            {
                tracing::warn!(
                    component = "silences",
                    alertmanager = push_url,
                    silence = %theirs.id,
                    err,
                    "An Alertmanager does not know that this silence was ended here: end it there"
                );
                return;
            }
        }
    }
}

/// Whether an Alertmanager's silence is what became of ours there. It may have been ended or prolonged since; an older one
/// that says the same is another one.
fn is_copy(theirs: &Silence, ours: &Silence) -> bool {
    let matchers = |silence: &Silence| {
        let matchers = silence.matcher_sets.iter().flatten();
        matchers.map(ToString::to_string).collect::<BTreeSet<_>>()
    };
    // What is given late begins when it is given.
    let starts = ours.starts_at.unix_seconds()..=ours.starts_at.max(theirs.updated_at).unix_seconds();
    let has_our_times = starts.contains(&theirs.starts_at.unix_seconds())
        && theirs.ends_at.unix_millis() == ours.ends_at.unix_millis();
    (has_our_times || theirs.updated_at >= ours.updated_at)
        && (&theirs.created_by, &theirs.comment) == (&ours.created_by, &ours.comment)
        && matchers(theirs) == matchers(ours)
}

async fn delete(client: &HttpClient, push_url: &str, id: &str) -> Result<(), String> {
    let request = Request::new(Method::DELETE, api_url(push_url, &["silence", id])?, PATIENCE);
    let answer = client.send(request).await.map_err(|error| error.to_string())?;
    if answer.status.is_success() { Ok(()) } else { Err(answer.status_text()) }
}

async fn post(client: &HttpClient, push_url: &str, silence: &Silence) -> Result<(), String> {
    let url = api_url(push_url, &["silences"])?;
    let shown = GettableSilence::new(silence, clock::now());
    let new = PostableSilence { id: None, ..PostableSilence::from(&shown) };
    let mut request = Request::new(Method::POST, url, PATIENCE);
    request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    request.body = serde_json::to_vec(&new).map_err(|error| error.to_string())?.into();
    let answer = client.send(request).await.map_err(|error| error.to_string())?;
    let said: serde_json::Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    if said["silenceID"].is_string() {
        return Ok(());
    }
    Err(format!("{}: {}", answer.status_text(), String::from_utf8_lossy(&answer.body).trim()))
}
