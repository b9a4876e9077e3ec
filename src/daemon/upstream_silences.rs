//! For the fallback, and for a shadow, the silences of the Alertmanagers count: they are read from each one's API every
//! few seconds, and when the Alertmanagers change. They enter like those of a peer, so the journal has the last copy when
//! no Alertmanager answers any longer. That the process which took the alerts answers says that it notifies them; a
//! tocsin in its place says whether anybody does. Whom they notify is asked too: a receiver that none of them has hears
//! the end of what the fallback notified from nobody but us.
//!
//! Whoever asks about an alert also hears what holds it back there.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderName, HeaderValue, Method};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use smol_str::SmolStr;
use tokio::sync::watch;
use tokio::time::Instant;
use url::Url;

use super::clock;
use super::handover::{self, Handover};
use super::mailbox::EngineHandle;
use crate::config::{Config, Coordinator};
use crate::engine::{DeliveryEvent, DeliveryView, Event};
use crate::forward::{Manager, TOCSIN_PATH, Tocsin};
use crate::model::{
    AlertStatus, ApiTime, Destination, GettableAlert, GettableSilence, LabelSet, MatchType,
    ReceiverReference, Silence, SilenceMatcher, SilenceState, Timestamp,
};
use crate::net::{ClientOptions, HttpClient, NetError, Request};

/// How often silences are read: who silences a host before it goes down is quicker than a minute.
const INTERVAL: Duration = Duration::from_secs(10);
/// An answer that is longer is not used, in bytes.
const LARGEST: usize = 64 << 20;

/// How long somebody who wants to know waits for all Alertmanagers.
const PATIENCE: Duration = Duration::from_secs(2);

/// How the Alertmanagers are asked.
#[derive(Debug, Default)]
pub(super) struct Clients {
    /// By the hash of the entry of `alertmanagers`.
    by_set: HashMap<[u8; 16], (HttpClient, Duration)>,
    /// Whether people are notified from here too, so that there is something to hold back.
    notifies: bool,
}

impl Clients {
    /// The client for an Alertmanager, with the timeout of its entry.
    pub(super) fn of(&self, alertmanager: &Destination) -> Option<&(HttpClient, Duration)> {
        self.by_set.get(&alertmanager.set)
    }
}

/// Clients follow the configuration; built before anything changes.
pub(super) fn subscribe(coordinator: &mut Coordinator) -> watch::Receiver<Arc<Clients>> {
    let (publish, clients) = watch::channel(Arc::default());
    coordinator.subscribe(move |config: &Arc<Config>| {
        let entries = config.prometheus.iter().flat_map(|prometheus| &prometheus.alerting.alertmanagers);
        let built = entries.map(|entry| {
            let options = ClientOptions { sigv4: entry.sigv4.clone(), ..ClientOptions::default() };
            Ok((*entry.hash().as_bytes(), (HttpClient::new(&entry.http_client, options)?, entry.timeout)))
        });
        let by_set = built.collect::<Result<_, NetError>>()?;
        let built = Arc::new(Clients { by_set, notifies: config.alertmanager.is_some() });
        let publish = publish.clone();
        Ok(Box::new(move || {
            publish.send_replace(built);
        }))
    });
    clients
}

/// Asks all active Alertmanagers, over and over.
pub(super) struct Upstream {
    pub(super) engine: EngineHandle,
    pub(super) manager: Manager,
    pub(super) handover: Handover,
    pub(super) clients: watch::Receiver<Arc<Clients>>,
    pub(super) retention: Duration,
    /// Who we are.
    pub(super) id: Arc<str>,
}

/// What an Alertmanager has said last.
#[derive(Default)]
struct Said {
    /// When its silences were changed, by their ids.
    silences: HashMap<SmolStr, Timestamp>,
    receivers: BTreeSet<Arc<str>>,
}

/// What is read of an Alertmanager's status.
#[derive(Deserialize)]
struct Status {
    uptime: ApiTime,
}

impl Upstream {
    /// Never ends.
    pub(super) async fn run(self) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut active, mut said) = (self.engine.active(), HashMap::<Arc<str>, Said>::new());
        let (mut all_receivers, mut missing) = (BTreeSet::new(), HashSet::new());
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                Ok(()) = active.changed() => {}
            }
            let all = active.borrow_and_update().clone();
            said.retain(|url, _| all.iter().any(|destination| destination.url == *url));
            let mut have_answered = !all.is_empty();
            for destination in &all {
                if let Err(error) =
                    self.ask(destination, said.entry(Arc::clone(&destination.url)).or_default()).await
                {
                    have_answered = false;
                    tracing::debug!(
                        component = "silences",
                        alertmanager = %destination.url,
                        err = error,
                        "Cannot read the silences of an Alertmanager; the last copy counts"
                    );
                }
            }
            missing = if have_answered { self.forget_missing(&said, &missing).await } else { HashSet::new() };
            let now: BTreeSet<Arc<str>> = said.values().flat_map(|said| &said.receivers).cloned().collect();
            if now != all_receivers {
                all_receivers.clone_from(&now);
                self.engine.happened(Event::Delivery(DeliveryEvent::AlertmanagerReceivers(now))).await;
            }
        }
    }

    async fn ask(&self, destination: &Destination, said: &mut Said) -> Result<(), String> {
        let (clients, url, id) = (Arc::clone(&self.clients.borrow()), &*destination.url, &*self.id);
        let (client, timeout) =
            clients.of(destination).filter(|_| clients.notifies).ok_or("nobody is notified from here")?;
        // Anything else may be what a proxy says in the place of an Alertmanager that is gone.
        let (listed, tocsin) = ask::<Vec<GettableSilence>>(client, url, "silences", *timeout, id).await?;
        let has_alerts = match ask::<Status>(client, url, "status", *timeout, id).await {
            Ok((status, _)) => self.manager.has_met(destination.clone(), status.uptime.at).await,
            Err(_does_not_say) => true,
        };
        if has_alerts && tocsin.is_none_or(|tocsin| tocsin.notifies(id)) {
            self.engine.happened(Event::Delivery(DeliveryEvent::AlertmanagerAnswers)).await;
        }
        let silences: Vec<Silence> = listed.into_iter().map(Silence::from).collect();
        if let Some(view) = self.copies().await {
            self.handover.give_ends(client, url, &silences, view.silences()).await;
        }
        let before = std::mem::take(&mut said.silences);
        for silence in silences {
            said.silences.insert(silence.id.clone(), silence.updated_at);
            if before.get(&silence.id) != Some(&silence.updated_at) {
                self.share(silence).await;
            }
        }
        if let Ok((listed, _)) = ask::<Vec<ReceiverReference>>(client, url, "receivers", *timeout, id).await {
            said.receivers = listed.into_iter().map(|receiver| Arc::from(receiver.name)).collect();
        }
        Ok(())
    }

    /// Forgets the copies of silences that no Alertmanager has any more, nor had when they were asked `before`: one that is killed
    /// forgets them. Gives those that are missing.
    async fn forget_missing(
        &self,
        said: &HashMap<Arc<str>, Said>,
        before: &HashSet<SmolStr>,
    ) -> HashSet<SmolStr> {
        let (Some(view), now) = (self.copies().await, clock::now()) else { return HashSet::new() };
        let is_missing = |silence: &&Arc<Silence>| {
            silence.state_at(now) != SilenceState::Expired
                && handover::is_theirs(silence)
                && said.values().all(|said| !said.silences.contains_key(&silence.id))
        };
        let missing: Vec<_> = view.silences().iter().map(|(silence, _)| silence).filter(is_missing).collect();
        for silence in missing.iter().filter(|silence| before.contains(&silence.id)) {
            tracing::info!(
                component = "silences",
                silence = %silence.id,
                comment = silence.comment,
                "No Alertmanager has this silence any more: it does not hold here either"
            );
            self.engine.happened(Event::Delivery(DeliveryEvent::SilenceGone(silence.id.clone()))).await;
        }
        missing.into_iter().map(|silence| silence.id.clone()).collect()
    }

    /// Our silences, if they are copies of theirs.
    async fn copies(&self) -> Option<DeliveryView> {
        self.engine.delivery().await.filter(|view| view.has_copies && view.has_settled)
    }

    async fn share(&self, silence: Silence) {
        let expires_at = silence.ends_at + self.retention;
        let event = DeliveryEvent::PeerSilence { silence: Box::new(silence), expires_at };
        self.engine.happened(Event::Delivery(event)).await;
    }
}

/// What an Alertmanager's API has under this name.
pub(super) async fn ask<T: DeserializeOwned>(
    client: &HttpClient,
    push_url: &str,
    name: &str,
    timeout: Duration,
    id: &str,
) -> Result<(T, Option<Tocsin>), String> {
    get(client, api_url(push_url, &[name])?, timeout, id).await
}

/// A path of the API to which alerts are pushed at this URL.
pub(super) fn api_url(push_url: &str, path: &[&str]) -> Result<Url, String> {
    let base = push_url.strip_suffix("/alerts").ok_or("not a push URL")?;
    let mut url = Url::parse(base).map_err(|error| error.to_string())?;
    url.path_segments_mut().map_err(|()| "not a push URL")?.extend(path);
    Ok(url)
}

/// Asks in the name of the tocsin `id`; a tocsin that answers says which one it is.
async fn get<T: DeserializeOwned>(
    client: &HttpClient,
    url: Url,
    timeout: Duration,
    id: &str,
) -> Result<(T, Option<Tocsin>), String> {
    let mut request = Request::new(Method::GET, url, timeout);
    request.headers.extend(HeaderValue::from_str(id).map(|id| (HeaderName::from_static(TOCSIN_PATH), id)));
    request.max_answer = LARGEST;
    let answer = client.send(request).await.map_err(|error| error.to_string())?;
    if answer.status != http::StatusCode::OK {
        return Err(answer.status_text());
    }
    if answer.truncated {
        return Err(format!("the answer is longer than {LARGEST} bytes"));
    }
    let value = serde_json::from_slice(&answer.body).map_err(|error| error.to_string())?;
    Ok((value, Tocsin::of(&answer.headers)))
}

/// The silence with this id, if an Alertmanager shows it.
async fn one(
    client: &HttpClient,
    push_url: &str,
    silence: &str,
    timeout: Duration,
    id: &str,
) -> Option<Silence> {
    let url = api_url(push_url, &["silence", silence]).ok()?;
    let (silence, _) = get::<GettableSilence>(client, url, timeout, id).await.ok()?;
    Some(Silence::from(silence))
}

/// What an Alertmanager says of an alert.
#[derive(Debug)]
pub struct StatusThere {
    /// Its push URL.
    pub url: Arc<str>,
    pub status: AlertStatus,
    /// The first of the silences that hold the alert.
    pub silence: Option<Silence>,
}

/// What holds an alert back at these Alertmanagers: of those that say it in time, and know the alert by these labels.
pub(super) async fn statuses(
    clients: &Clients,
    destinations: &[Destination],
    labels: &LabelSet,
    id: &str,
) -> Vec<StatusThere> {
    let (deadline, mut statuses) = (Instant::now() + PATIENCE, Vec::new());
    for destination in destinations {
        let left = deadline.saturating_duration_since(Instant::now());
        let Some((client, timeout)) = clients.of(destination).filter(|_| !left.is_zero()) else {
            continue;
        };
        let Ok(mut url) = Url::parse(&destination.url) else { continue };
        for (name, value) in labels {
            let filter = SilenceMatcher { kind: MatchType::Equal, name: name.into(), value: value.into() };
            url.query_pairs_mut().append_pair("filter", &filter.to_string());
        }
        let alerts = get::<Vec<GettableAlert>>(client, url, left.min(*timeout), id).await;
        let Ok((alerts, _)) = alerts else { continue };
        let is_it = |alert: &GettableAlert| {
            alert.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).eq(labels)
        };
        let Some(status) = alerts.into_iter().find(is_it).map(|alert| alert.status) else { continue };
        let left = deadline.saturating_duration_since(Instant::now()).min(*timeout);
        let silence = match status.silenced_by.as_ref().and_then(|ids| ids.first()) {
            Some(silence) => one(client, &destination.url, silence, left, id).await,
            None => None,
        };
        statuses.push(StatusThere { url: Arc::clone(&destination.url), status, silence });
    }
    statuses
}
