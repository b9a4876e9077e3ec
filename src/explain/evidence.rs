//! The evidence: what the engine and the history know about one alert.

use std::sync::Arc;

use super::current::{CurrentState, receivers};
use super::episode::{catch_up, interrupted, take_earlier};
use super::error::{ExplainError, check_receiver, unknown};
use crate::daemon::clock;
use crate::engine::{LiveAlert, StatusView};
use crate::history::{AlertContent, AlertEvent, AlertHistory, Firing, Gap, History, HistoryError};
use crate::model::{Fingerprint, LabelSet, Silence, Timestamp};

/// All that is known of an alert.
pub(super) struct Evidence {
    /// How it stands now; `None` if it does not fire, or if another time was asked about.
    pub(super) now: Option<CurrentState>,
    /// Whether the Alertmanagers notify of it, and this is the fallback.
    pub(super) is_theirs: bool,
    /// Whether people are notified from here only in place of the Alertmanagers.
    pub(super) is_fallback: bool,
    /// Whether people are notified from here whatever the Alertmanagers do.
    pub(super) is_always: bool,
    /// Whether there is no Alertmanager to take it.
    pub(super) lacks_alertmanagers: bool,
    /// Whether other members of a cluster may have notified.
    pub(super) has_peers: bool,
    /// The Alertmanagers that there are now.
    pub(super) discovered: Vec<Arc<str>>,
    /// The time that is asked about.
    pub(super) at: Timestamp,
    /// The times of which the history lacks facts, the newest first.
    pub(super) gaps: Vec<Gap>,
    /// The receivers that were failing at the time, if that is past.
    pub(super) failing: Vec<String>,
    /// What it says, or has said.
    pub(super) texts: AlertContent,
    /// Where it goes by the configuration in use.
    pub(super) receivers: Vec<Arc<str>>,
    /// One of them, if none has integrations.
    pub(super) nobody: Option<Arc<str>>,
    /// What people are first notified by.
    pub(super) awaited: &'static str,
    /// The receiver that was asked about, if the alert does not go there.
    pub(super) not_to: Option<String>,
    pub(super) firings: Vec<Firing>,
    /// The newest first.
    pub(super) events: Vec<AlertEvent>,
    /// Those from before it timed out and came back: they do not say who knows that it fires.
    pub(super) earlier: Vec<AlertEvent>,
    /// Who has worked on it since it fires, as long as silences are kept.
    pub(super) acknowledgements: Vec<Arc<Silence>>,
}

impl Evidence {
    /// What the engine and the history know. Reads the disk.
    pub(super) fn read(
        live: &StatusView,
        history: Option<&History>,
        labels: &LabelSet,
        at: Option<Timestamp>,
        receiver: Option<&str>,
    ) -> Result<Self, ExplainError> {
        let read = |history: &History| -> Result<_, HistoryError> {
            let (gaps, past) = (history.gaps()?, history.alert_history(labels, at)?);
            Ok((gaps, past, at.map(|at| history.failing(at)).transpose()?.unwrap_or_default()))
        };
        let known = history.map(read).transpose()?;
        let (gaps, past, failing) = known.unwrap_or_default();
        if let Some(receiver) =
            receiver.filter(|name| !past.events.iter().any(|event| event.to == *name))
        {
            check_receiver(live, receiver)?;
        }
        let evidence = Self::new(live, past, labels, at, receiver)
            .ok_or_else(|| unknown(&Fingerprint::of(labels).to_string(), history, at))?;
        // The copy of the engine's state may be some seconds old.
        Ok(Self { at: at.unwrap_or_else(clock::now), gaps, failing, ..evidence })
    }

    /// What concerns `receiver`, or all.
    pub(super) fn new(
        live: &StatusView,
        past: AlertHistory,
        labels: &LabelSet,
        at: Option<Timestamp>,
        receiver: Option<&str>,
    ) -> Option<Self> {
        let is_it = |live: &LiveAlert| live.alert.labels == *labels;
        let mut now = CurrentState::of(live, is_it).filter(|_| at.is_none());
        let texts = match &now {
            Some(now) => AlertContent {
                origin: past.alert.unwrap_or_default().origin,
                ..AlertContent::of(&now.alert)
            },
            None => past.alert?,
        };
        let (mut receivers, mut events, mut firings) =
            (receivers(live, &texts.labels), past.events, past.firings);
        if at.is_none() {
            catch_up(live, labels, now.as_mut(), &mut firings, &mut events);
        }
        let is_of = |receiver: &str| {
            receivers.iter().any(|name| **name == *receiver)
                || events.iter().any(|event| !event.is_forwarded && event.to == receiver)
        };
        let not_to = receiver.filter(|receiver| !is_of(receiver)).map(str::to_owned);
        if let Some(receiver) = receiver.filter(|_| not_to.is_none()) {
            receivers.retain(|name| **name == *receiver);
            events.retain(|event| event.is_forwarded || event.to == receiver);
            now.iter_mut().for_each(|now| now.keep_only(receiver));
        }
        let fired = firings.first().map(|firing| (firing.starts_at, firing.resolved_at));
        let fired = now.as_ref().map(|now| (now.alert.starts_at, None)).or(fired);
        let acknowledgements =
            live.delivery.iter().zip(fired).flat_map(|(delivery, (since, until))| {
                let until = [until, at].into_iter().flatten().min().unwrap_or(live.at);
                delivery.silences().acknowledgements(&texts.labels, since, until)
            });
        let acknowledgements = acknowledgements.collect();
        let is_theirs = now.as_ref().is_some_and(|now| now.is_covered);
        let nobody = receivers
            .first()
            .filter(|_| !receivers.iter().any(|name| has_integrations(live, name)));
        let nobody = nobody.cloned();
        let options = live.delivery.as_ref().map(|delivery| delivery.plan().options());
        let options = options.filter(|options| !options.shadow);
        Some(Self {
            now,
            is_theirs,
            is_fallback: options.is_some_and(|options| options.fallback_after.is_some()),
            is_always: options.is_some_and(|options| options.fallback_after.is_none()),
            lacks_alertmanagers: false,
            has_peers: false,
            discovered: live.alertmanagers.clone(),
            at: at.unwrap_or(live.at),
            gaps: Vec::new(),
            failing: Vec::new(),
            texts,
            receivers,
            nobody,
            awaited: awaited(live),
            not_to,
            earlier: take_earlier(&firings, &mut events),
            firings,
            events,
            acknowledgements,
        })
    }

    /// The push URLs of those that have it while it fires.
    pub(super) fn alertmanagers(&self) -> Vec<Arc<str>> {
        let Some(now) = &self.now else { return Vec::new() };
        let taken =
            self.events.iter().filter(|event| event.is_forwarded && event.outcome == "delivered");
        now.alertmanagers
            .iter()
            .cloned()
            .chain(taken.map(|event| event.to.as_str().into()))
            .collect()
    }

    /// Returns true if it fires, and tocsin notifies it because no Alertmanager takes it.
    pub(super) fn is_stranded(&self) -> bool {
        self.is_fallback && self.now.is_some() && !self.is_theirs
    }

    /// Since when it fires, or fired.
    pub(super) fn starts_at(&self) -> Timestamp {
        match (&self.now, self.firings.first()) {
            (Some(now), _) => now.alert.starts_at,
            (None, firing) => firing.map_or(Timestamp::ZERO, |firing| firing.starts_at),
        }
    }

    /// From when on somebody may have been notified: an alert fires when it comes, even if its
    /// `startsAt` is later.
    pub(super) fn began(&self) -> Timestamp {
        self.firings.first().map_or(self.at, |firing| firing.accepted_at).min(self.starts_at())
    }

    /// When its last firing ended, unless it fires now.
    pub(super) fn ended(&self) -> Option<Timestamp> {
        self.firings.first()?.resolved_at.filter(|_| self.now.is_none())
    }

    /// The firing that the last one goes on with.
    pub(super) fn interrupted(&self) -> Option<&Firing> {
        interrupted(&self.firings)
    }

    /// What held it back last, if nobody was notified that it fires since. Of an alert that fires
    /// now the engine says it.
    pub(super) fn held_last(&self) -> Option<&AlertEvent> {
        let last = self.events.iter().find(|event| !event.is_forwarded && event.firing)?;
        (self.now.is_none() && matches!(&*last.outcome, "silenced" | "inhibited" | "muted"))
            .then_some(last)
    }

    /// Whether a silence held it at the time that is asked about.
    pub(super) fn was_silenced(&self) -> bool {
        self.held_last().and_then(|event| event.until).is_some_and(|until| until > self.at)
    }

    /// The push URLs of those that have acknowledged that it fires, sorted.
    pub(super) fn taken_by(&self) -> Vec<&str> {
        let mut urls: Vec<&str> =
            at_alertmanagers(self, "delivered").map(|event| &*event.to).collect();
        // In the engine a new Alertmanager takes over what the one before it has acknowledged.
        if !self.is_taken_by_one_gone() {
            urls.extend(self.now.iter().flat_map(|now| now.alertmanagers.iter().map(|url| &**url)));
        }
        urls.sort_unstable();
        urls.dedup();
        urls
    }

    pub(super) fn is_taken_by_one_gone(&self) -> bool {
        at_alertmanagers(self, "delivered")
            .any(|event| !self.discovered.iter().any(|url| **url == *event.to))
    }
}

fn has_integrations(live: &StatusView, receiver: &str) -> bool {
    let receiver = live.delivery.as_ref().and_then(|delivery| delivery.plan().receiver(receiver));
    receiver.is_some_and(|receiver| !receiver.integrations.is_empty())
}

/// What has to happen before anybody can know of an alert.
fn awaited(live: &StatusView) -> &'static str {
    match &live.delivery {
        None => "an Alertmanager had acknowledged it",
        Some(_) if live.alertmanagers.is_empty() => "a notification of it was sent",
        Some(_) => {
            "an Alertmanager had acknowledged it, or a notification of it was sent from here"
        }
    }
}

/// What became of it at Alertmanagers while it fired.
pub(super) fn at_alertmanagers<'a>(
    evidence: &'a Evidence,
    outcome: &'static str,
) -> impl Iterator<Item = &'a AlertEvent> {
    evidence
        .events
        .iter()
        .filter(move |event| event.is_forwarded && event.firing && event.outcome == outcome)
}

/// What happened to our own notifications, the newest first.
pub(super) fn local_events(evidence: &Evidence) -> impl DoubleEndedIterator<Item = &AlertEvent> {
    evidence.events.iter().filter(|event| !event.is_forwarded)
}
