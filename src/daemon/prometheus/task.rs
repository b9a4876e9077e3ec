//! The task that polls Prometheus, and what it publishes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::client::{Client, NotReady};
use super::own_alert::{self, Raised};
use super::rules::{Rule, RuleState};
use super::settings::Settings;
use super::targets::{Identity, Targets};
use super::{is_implied, needs_credentials, origin};
use crate::daemon::reload::delivery::DeliverySwitch;
use crate::daemon::storage::json_file::JsonFile;
use crate::daemon::{Handle, IntakeRules, Options, clock};
use crate::discovery::TargetSets;
use crate::forward::is_own;
use crate::model::{LabelSet, Timestamp, format_duration};

// Periods in polls. At the default interval they are 1m, 1m, 5m, 5m and 12m.
const SETTINGS_PERIOD: u32 = 4;
const REMOVAL_DELAY: u32 = 4;
const RULES_PERIOD: u32 = 20;
const SEPARATION_DELAY: u32 = 20;
const SILENCE_DELAY: u32 = 48;

const MAX_TARGETS: usize = 100;
/// The shortest pause between polls, however often a user asks for one.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);
const UNREAD: &str = "Prometheus has not been ready yet";

/// `prometheus.json` in the data directory. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct State {
    /// The URL at which Prometheus was last ready.
    ready_url: String,
    targets: Targets,
    /// Whether the targets are forwarded to, or were until the list became empty.
    is_adopted: bool,
    /// Whether one of them has ever accepted a request.
    has_accepted: bool,
    /// [`Settings::text`]
    settings: String,
    /// See [`Client::origin_suffix`].
    pub(crate) origin_suffix: Option<String>,
    /// The origin of its last push.
    pub(crate) pushed_as: Option<String>,
    /// For how much of tocsin's running time it has been neither ready nor pushing.
    silent_for: Duration,
    raised: Option<Raised>,
}

/// The result of the last poll.
#[derive(Debug, Clone)]
pub(crate) struct Observation {
    pub(crate) url: String,
    pub(crate) state: State,
    pub(crate) ready: Result<(), NotReady>,
    /// Whether its list has this tocsin, or why the list is unknown.
    pub(crate) lists_tocsin: Result<bool, String>,
    pub(crate) settings: Result<Arc<Settings>, String>,
    /// The last settings that were read, even before a restart.
    pub(super) last_settings: Arc<Settings>,
    pub(crate) rules: Result<Arc<[Rule]>, String>,
    pub(crate) rules_read_at: Option<Timestamp>,
    /// Changes with the rules' names, labels and health, but not with their state.
    pub(crate) rules_version: u64,
    /// A rule that has been firing for long enough to expect a push, and when that was last seen.
    pub(crate) overdue_push: Option<(String, Timestamp)>,
    /// Two listed Alertmanagers that have long been in separate clusters.
    pub(crate) separate_pair: Option<[String; 2]>,
    /// When the last poll that read everything began.
    refreshed_at: Option<Instant>,
}

impl Observation {
    /// Why Prometheus is not ready, and whether that is because it rejects tocsin's request.
    pub(crate) fn failure(&self) -> Option<(&str, bool)> {
        match self.ready.as_ref().err()? {
            NotReady::Rejected(error) => Some((error, true)),
            NotReady::Down(error) => Some((error, false)),
        }
    }

    pub(crate) fn has_firing_rule(&self) -> bool {
        self.rules.iter().flat_map(|rules| rules.iter()).any(|rule| rule.state == RuleState::Firing)
    }

    /// Returns true if an entry of its `alertmanagers` has `alert_relabel_configs` of its own.
    pub(crate) fn relabels_per_entry(&self) -> bool {
        self.last_settings.relabels_per_entry
    }

    /// Returns true while its `RuleEngineSilent` fires.
    pub(crate) fn is_silent(&self) -> bool {
        self.state.raised.is_some()
    }

    /// The value of the label `rule_engine`.
    pub(crate) fn name(&self) -> &str {
        let pushed_as = self.state.pushed_as.as_deref().filter(|name| !name.is_empty());
        pushed_as.unwrap_or_else(|| origin(&self.url))
    }
}

#[derive(Debug)]
pub(crate) struct PrometheusHandle {
    pub(crate) observed: watch::Receiver<Observation>,
    /// The rules that label the alerts that tocsin raises itself.
    pub(crate) own_rules: watch::Receiver<Arc<IntakeRules>>,
    pub(super) client: Client,
    wake: Arc<Notify>,
}

impl PrometheusHandle {
    /// Rereads everything, and waits a few seconds for the result.
    pub(crate) async fn refresh(&self) {
        let (asked, mut observed) = (Instant::now(), self.observed.clone());
        self.wake.notify_one();
        let refreshed = observed.wait_for(|observed| observed.refreshed_at >= Some(asked));
        drop(timeout(REFRESH_TIMEOUT, refreshed).await);
    }
}

pub(crate) struct PrometheusTask {
    client: Client,
    interval: Duration,
    listeners: Vec<SocketAddr>,
    file: JsonFile,
    current: Observation,
    /// Since when each read of the rules has shown one that causes pushes.
    firing_since: Option<Timestamp>,
    separate_since: Option<Instant>,
    observed: watch::Sender<Observation>,
    own_rules: watch::Sender<Arc<IntakeRules>>,
    wake: Arc<Notify>,
}

impl PrometheusTask {
    /// Returns `None` without `--prometheus.url`. Reads the stored state, and opens no connection.
    pub(crate) async fn new(
        options: &Options,
        listeners: &[SocketAddr],
    ) -> anyhow::Result<Option<Self>> {
        let Some(url) = &options.prometheus_url else { return Ok(None) };
        let client = Client::new(url, options.prometheus_http_config.as_deref())?;
        let path = options.storage_path.join("prometheus.json");
        let file = JsonFile::new(path, "prometheus", "Prometheus's list of Alertmanagers");
        let state: State = file.load("waiting for Prometheus").await.unwrap_or_default();
        let settings = Arc::new(Settings::parse(state.settings.clone()).unwrap_or_default());
        let current = Observation {
            url: client.base.clone(),
            state,
            ready: Err(NotReady::Down("no response yet".to_owned())),
            lists_tocsin: Err(UNREAD.to_owned()),
            settings: Err(UNREAD.to_owned()),
            last_settings: settings,
            rules: Err(UNREAD.to_owned()),
            rules_read_at: None,
            rules_version: 0,
            overdue_push: None,
            separate_pair: None,
            refreshed_at: None,
        };
        Ok(Some(Self {
            client,
            interval: options.prometheus_interval,
            listeners: listeners.to_vec(),
            file,
            observed: watch::Sender::new(current.clone()),
            current,
            own_rules: watch::Sender::default(),
            firing_since: None,
            separate_since: None,
            wake: Arc::default(),
        }))
    }

    /// Whether forwarding to Prometheus's Alertmanagers has worked before.
    pub(crate) fn is_proven(&self) -> bool {
        self.current.state.has_accepted
    }

    /// `file_rules` are the intake rules of the first configuration.
    pub(crate) fn handle(&self, file_rules: &Arc<IntakeRules>) -> PrometheusHandle {
        self.publish_own_rules(file_rules);
        PrometheusHandle {
            observed: self.observed.subscribe(),
            own_rules: self.own_rules.subscribe(),
            client: self.client.clone(),
            wake: Arc::clone(&self.wake),
        }
    }

    /// Never returns. Sends the Alertmanagers to `targets` unless there is a `prometheus.yml`.
    pub(crate) async fn run(
        mut self,
        daemon: Arc<Handle>,
        delivery: Arc<DeliverySwitch>,
        targets: mpsc::Sender<TargetSets>,
    ) {
        let (stored, changes) = watch::channel(self.current.state.clone());
        tokio::spawn(self.file.clone().save_changes(changes));
        let config = Arc::clone(&daemon.prepared.borrow().config);
        let entries = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        let set = entries.map(|entry| entry.hash().to_string()).find(|_| is_implied(&config));
        let mut sent = None;
        let mut is_asked = false;
        // The stored list applies before Prometheus has responded, so round 0 polls nothing.
        for round in 0_u64.. {
            let began = Instant::now();
            if round > 0 {
                self.poll(&daemon, round, is_asked).await;
            }
            if let Some(set) = &set {
                let state = &self.current.state;
                let groups = if state.is_adopted { state.targets.groups() } else { Vec::new() };
                if sent.replace(groups.clone()).as_ref() != Some(&groups) {
                    drop(targets.send(TargetSets::from([(set.clone(), groups)])).await);
                }
            }
            self.publish_own_rules(&Arc::clone(&daemon.rules.borrow()));
            self.observed.send_replace(self.current.clone());
            if round == 0 {
                continue;
            }
            let state = &self.current.state;
            stored.send_if_modified(|old| std::mem::replace(old, state.clone()) != *state);
            let pause = MIN_PAUSE.min(self.interval);
            sleep(pause).await;
            is_asked = timeout(self.interval - pause, self.wake.notified()).await.is_ok();
            if set.is_some() {
                delivery.set_proven(self.judge_forwarding(&daemon).await);
            }
            self.watch_silence(&daemon, round, began.elapsed()).await;
        }
    }

    /// A `prometheus.yml` that labels pushed alerts also labels tocsin's own.
    fn publish_own_rules(&self, file_rules: &Arc<IntakeRules>) {
        self.own_rules.send_replace(if file_rules.changes_labels() {
            Arc::clone(file_rules)
        } else {
            Arc::new(self.current.last_settings.intake_rules())
        });
    }

    async fn poll(&mut self, daemon: &Handle, round: u64, is_asked: bool) {
        let began = Instant::now();
        let before = std::mem::replace(&mut self.current.ready, self.client.ready().await);
        let url = &self.client.base;
        match self.current.failure() {
            _ if before == self.current.ready => {}
            Some((err, _)) => tracing::warn!(component = "prometheus", url, err, "Not ready"),
            None => tracing::info!(component = "prometheus", url, "Prometheus is ready"),
        }
        let is_full = is_asked || before.is_err();
        if self.current.ready.is_ok() {
            self.current.state.ready_url.clone_from(url);
            let is_due = |period: u32| is_full || round.is_multiple_of(period.into());
            self.read_list(daemon, is_due(SETTINGS_PERIOD)).await;
            if is_due(RULES_PERIOD) || (is_due(SETTINGS_PERIOD) && self.current.rules.is_err()) {
                self.read_rules().await;
            }
        } else {
            self.current.state.targets.interrupt();
            (self.firing_since, self.current.overdue_push) = (None, None);
        }
        if is_full {
            self.current.refreshed_at = Some(began);
        }
    }

    async fn read_list(&mut self, daemon: &Handle, is_due: bool) {
        let mut listed = self.client.alertmanagers().await;
        listed.iter_mut().for_each(|urls| urls.truncate(MAX_TARGETS));
        // The settings are read after the list, so they are at least as new as a new target.
        let has_new = listed.iter().flatten().any(|url| !self.current.state.targets.contains(url));
        if is_due || has_new {
            self.read_settings().await;
        }
        let Observation { state, settings, lists_tocsin, separate_pair, .. } = &mut self.current;
        let listed = match listed {
            Ok(listed) => listed,
            Err(error) => {
                *lists_tocsin = Err(error);
                return state.targets.interrupt();
            }
        };
        let mut requests = JoinSet::new();
        for url in &listed {
            if !is_due && state.targets.is_identified(url) {
                continue;
            }
            if is_own(url, &self.listeners) {
                state.targets.identify(url.clone(), Some(Identity::Itself));
            } else if settings.is_ok() || state.targets.contains(url) {
                let (client, url, id) = (self.client.clone(), url.clone(), Arc::clone(&daemon.id));
                requests.spawn(async move { (client.identify(&url, &id).await, url) });
            }
        }
        for (identity, url) in requests.join_all().await {
            state.targets.identify(url, identity);
        }
        state.targets.expire(&listed, clock::now(), self.interval * REMOVAL_DELAY);
        *lists_tocsin = Ok(state.targets.has_itself());
        match settings {
            Ok(read) if read.relabels_per_entry => {
                (state.is_adopted, state.has_accepted) = (false, false);
            }
            Ok(_) => state.is_adopted |= !state.targets.groups().is_empty(),
            Err(_) => {}
        }
        let pair = state.targets.separate_pair();
        let since = pair.as_ref().map(|_| self.separate_since.unwrap_or_else(Instant::now));
        let is_lasting = since.is_some_and(|at| at.elapsed() >= self.interval * SEPARATION_DELAY);
        (self.separate_since, *separate_pair) = (since, pair.filter(|_| is_lasting));
    }

    async fn read_settings(&mut self) {
        let read = self.client.data("status/config", Settings::from_status).await.map(Arc::new);
        if let Ok(settings) = &read {
            self.current.last_settings = Arc::clone(settings);
            self.current.state.settings.clone_from(&settings.text);
        }
        self.current.settings = read;
        let (suffix, known) = (self.client.origin_suffix().await, &mut self.current.state);
        if !suffix.is_empty() || known.origin_suffix.is_none() {
            known.origin_suffix = Some(suffix);
        }
    }

    async fn read_rules(&mut self) {
        let settings = Arc::clone(&self.current.last_settings);
        let previous = self.current.rules.clone().unwrap_or_default();
        let read = self.client.rules(settings, previous).await;
        let is_unchanged = match (&self.current.rules, &read) {
            (Ok(old), Ok(new)) => {
                old.len() == new.len() && old.iter().zip(&**new).all(|(old, new)| old.is_like(new))
            }
            (Err(old), Err(new)) => old == new,
            _ => false,
        };
        if !is_unchanged {
            self.current.rules_version += 1;
        }
        if read.is_ok() {
            self.current.rules_read_at = Some(clock::now());
        }
        self.current.rules = read;
        let (now, period) = (clock::now(), self.interval * RULES_PERIOD);
        // Prometheus resends an alert only when it evaluates the rule.
        let firing = self.current.rules.iter().flat_map(|rules| rules.iter()).find(|rule| {
            rule.state == RuleState::Firing
                && rule.interval <= period / 2
                && rule.labels.as_ref().is_some_and(|labels| !labels.may_be_dropped)
        });
        self.firing_since = firing.map(|_| self.firing_since.unwrap_or(now));
        let is_lasting = self.firing_since.is_some_and(|since| now.since(since) >= period);
        self.current.overdue_push =
            firing.filter(|_| is_lasting).map(|rule| (rule.name.clone(), now - period));
    }

    /// Returns false while a wrong setup is the likely reason why no Alertmanager accepts alerts.
    async fn judge_forwarding(&mut self, daemon: &Handle) -> bool {
        let state = &mut self.current.state;
        if state.has_accepted || !state.is_adopted {
            return state.has_accepted;
        }
        let queues = daemon.manager.queues().await;
        let mut responses = queues.iter().filter_map(|queue| queue.last_response.as_ref());
        state.has_accepted = responses.clone().any(|response| response.delivered);
        state.targets.groups().is_empty() || responses.any(|last| !needs_credentials(&last.error))
    }

    /// `elapsed` is the time since the last poll began.
    async fn watch_silence(&mut self, daemon: &Handle, round: u64, elapsed: Duration) {
        let state = &mut self.current.state;
        let push = state.origin_suffix.as_ref().and_then(|suffix| daemon.pushes.latest(suffix));
        let is_pushing = push.as_ref().is_some_and(|(_, at)| clock::now().since(*at) <= elapsed);
        state.pushed_as = push.map(|(name, _)| name).or_else(|| state.pushed_as.take());
        let why = match &self.current.ready {
            Err(NotReady::Down(why)) if !is_pushing && state.ready_url == self.client.base => why,
            _ => {
                state.silent_for = Duration::ZERO;
                let Some(raised) = state.raised.take() else { return };
                return raised.resolve(&daemon.engine).await;
            }
        };
        let limit = self.interval * SILENCE_DELAY;
        // A suspended process was not running.
        state.silent_for = (state.silent_for + elapsed.min(self.interval * 2)).min(limit);
        let is_due = state.raised.is_none() || round.is_multiple_of(SETTINGS_PERIOD.into());
        if state.silent_for < limit || !is_due || daemon.prepared.borrow().is_shadow() {
            return;
        }
        let labels = own_alert::silent_labels(self.current.name(), &self.own_rules.borrow());
        let raised = self.current.state.raised.get_or_insert_with(|| Raised::new(&labels));
        let summary = format!("Prometheus at {} is down", self.client.base);
        let description = format!(
            "It has been neither ready nor sending alerts for over {} ({why}), so new problems go \
             unnoticed.",
            format_duration(limit)
        );
        let annotations = LabelSet::from_iter([("summary", summary), ("description", description)]);
        raised.send(&daemon.engine, annotations).await;
    }
}
