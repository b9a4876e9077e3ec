//! The task that polls Prometheus, acts on the result and publishes it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

use super::active_alerts::ActiveAlerts;
use super::denials;
use super::direct::DirectWatch;
use super::implied::is_implied;
use super::lacking::Lacking;
use super::observation::{Listed, Observation, State};
use super::proof::Rising;
use super::reader::{RETRY_DELAY, Reader};
use super::rule_engine_silent::Outage;
use super::timeouts::{Found, TimedOut, Timeouts};
use crate::config::{HttpClientConfig, IntakeRules, TenantRename, tenant_sent_by};
use crate::daemon::reload::delivery::DeliverySwitch;
use crate::daemon::storage::json_file::JsonFile;
use crate::daemon::{Handle, clock};
use crate::discovery::{TargetGroup, TargetSets};
use crate::engine::store::constant_rules::ConstantRules;
use crate::engine::{DeliveryInput, Input};
use crate::flags::Options;
use crate::remote::prometheus::{Client, MAX_EMPTY_AT_STARTUP, PUSH_PERIOD};
use crate::remote::timers::scaled;

/// The shortest pause between polls, however often a user asks for one.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct PrometheusHandle {
    pub(crate) observed: watch::Receiver<Observation>,
    /// The rules that label the alerts that tocsin raises itself.
    pub(crate) own_rules: watch::Receiver<Arc<IntakeRules>>,
    pub(super) client: Client,
    /// The tenant whose rules are polled, after `--alerts.rename-tenant`.
    pub(super) tenant: Option<String>,
    wake: Arc<Notify>,
}

impl PrometheusHandle {
    /// Polls at once, including the rules, and waits a few seconds for the result.
    pub(crate) async fn refresh(&self) {
        let asked = Instant::now();
        let mut observed = self.observed.clone();
        self.wake.notify_one();
        let refreshed = observed.wait_for(|observed| observed.refreshed_at >= Some(asked));
        drop(timeout(REFRESH_TIMEOUT, refreshed).await);
    }

    /// If Prometheus has just lost its Alertmanagers, waits to see whether that lasts.
    pub(crate) async fn settle(&self) {
        let settled = async {
            self.refresh().await;
            while self.observed.borrow().listed == Listed::NoneYet {
                sleep(MIN_PAUSE).await;
                self.refresh().await;
            }
        };
        drop(timeout(MAX_EMPTY_AT_STARTUP + REFRESH_TIMEOUT, settled).await);
    }
}

pub(crate) struct PrometheusTask {
    reader: Reader,
    tenant: Option<String>,
    direct: DirectWatch,
    outage: Outage,
    lacking: Lacking,
    timeouts: Timeouts,
    interval: Duration,
    /// `--delivery.fallback-after`
    fallback_after: Duration,
    file: JsonFile,
    /// What forwarding and the engine were last told.
    sent_groups: Option<Vec<TargetGroup>>,
    sent_sender: Option<Option<Box<str>>>,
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
        let Some(url) = &options.config.prometheus_url else { return Ok(None) };
        let http_config = options.config.prometheus_http_config.as_deref();
        let client = Client::new(url, http_config)?;
        let config = http_config.map(HttpClientConfig::load).transpose()?;
        let tenant = config.and_then(|config| tenant_sent_by(&config).ok()?);
        let tenant =
            tenant.map(|it| TenantRename::apply(&options.alerts.tenant_renames, &it).to_owned());

        let path = options.storage.path.join("prometheus.json");
        let file = JsonFile::new(path, "prometheus", "Prometheus's list of Alertmanagers");
        let state: State = file.load("waiting for Prometheus").await.unwrap_or_default();
        let observed = Observation::restored(&client.base, http_config.is_some(), state);

        let interval = options.config.prometheus_interval;
        Ok(Some(Self {
            observed: watch::Sender::new(observed.clone()),
            reader: Reader::new(client, observed, interval, listeners),
            tenant,
            direct: DirectWatch::new(interval, clock::now()),
            outage: Outage::new(interval),
            lacking: Lacking::default(),
            timeouts: Timeouts::default(),
            interval,
            fallback_after: options.backup.fallback_after,
            file,
            sent_groups: None,
            sent_sender: None,
            own_rules: watch::Sender::default(),
            wake: Arc::default(),
        }))
    }

    /// Whether forwarding to Prometheus's Alertmanagers has worked before.
    pub(crate) fn is_proven(&self) -> bool {
        self.reader.observed.is_proven
    }

    /// `file_rules` are the intake rules of the first configuration.
    pub(crate) fn handle(&self, file_rules: &Arc<IntakeRules>) -> PrometheusHandle {
        self.publish_own_rules(file_rules);
        PrometheusHandle {
            observed: self.observed.subscribe(),
            own_rules: self.own_rules.subscribe(),
            client: self.reader.client.clone(),
            tenant: self.tenant.clone(),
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
        let (stored, changes) = watch::channel(self.reader.observed.state.clone());
        tokio::spawn(self.file.clone().save_changes(changes));
        let set = implied_set(&daemon);
        // The stored list applies before Prometheus has responded.
        if let Some(set) = &set {
            self.send_targets(set, &targets).await;
        }
        let mut is_asked = false;
        loop {
            let began = Instant::now();
            self.ask_for_rules(&daemon).await;
            let has_read_rules =
                self.reader.poll(&daemon.id, &daemon.upstream.status, is_asked).await;
            self.publish_own_rules(&Arc::clone(&daemon.rules.borrow()));
            if has_read_rules {
                self.send_constant_rules(&daemon).await;
            }
            self.identify_sender(&daemon).await;
            // This comes first, or a new target would be sent all firing alerts.
            self.send_direct_path(&daemon, set.is_some()).await;
            if let Some(set) = &set {
                self.send_targets(set, &targets).await;
                self.reader.observed.is_proven = self.judge_forwarding(&daemon).await;
                delivery.set_proven(self.reader.observed.is_proven);
            }
            self.judge_login(&daemon);
            self.outage.judge(&daemon, &mut self.reader.observed).await;
            self.confirm_timeouts(&daemon, has_read_rules).await;
            self.judge_pushes(&daemon, has_read_rules).await;

            let observed = &mut self.reader.observed;
            if has_read_rules || is_asked {
                observed.refreshed_at = Some(began);
            }
            self.observed.send_replace(observed.clone());
            if *stored.borrow() != observed.state {
                stored.send_replace(observed.state.clone());
            }
            let pause = MIN_PAUSE.min(self.interval);
            sleep(pause).await;
            is_asked = timeout(self.interval - pause, self.wake.notified()).await.is_ok();
        }
    }

    /// A `prometheus.yml` that labels pushed alerts also labels tocsin's own.
    fn publish_own_rules(&self, file_rules: &Arc<IntakeRules>) {
        self.own_rules.send_replace(if file_rules.changes_labels() {
            Arc::clone(file_rules)
        } else {
            Arc::new(self.reader.observed.settings.intake_rules())
        });
    }

    async fn send_targets(&mut self, set: &str, targets: &mpsc::Sender<TargetSets>) {
        let state = &self.reader.observed.state;
        let groups = if state.is_adopted { state.targets.groups() } else { Vec::new() };
        if self.sent_groups.as_ref() != Some(&groups) {
            self.sent_groups = Some(groups.clone());
            drop(targets.send(TargetSets::from([(set.to_owned(), groups)])).await);
        }
    }

    async fn send_direct_path(&mut self, daemon: &Handle, follows_list: bool) {
        let Reader { observed, proof, .. } = &mut self.reader;
        let queues = daemon.manager.queues().await;
        let path = self.direct.path(observed, proof, &queues, follows_list, clock::now());
        let locked_out = self.direct.locked_out(&path);
        for url in locked_out.difference(&observed.locked_out) {
            tracing::warn!(
                component = "prometheus",
                alertmanager = %url,
                "Only tocsin is locked out; Prometheus still delivers to this Alertmanager"
            );
        }
        observed.locked_out = locked_out;
        daemon.engine.send_input(Input::Delivery(DeliveryInput::DirectPath(Box::new(path)))).await;
    }

    async fn judge_forwarding(&mut self, daemon: &Handle) -> bool {
        let Reader { observed, proof, .. } = &mut self.reader;
        let queues = daemon.manager.queues().await;
        let rising = Rising::new(self.fallback_after, self.interval);
        proof.judge_forwarding(observed, &queues, rising, clock::now())
    }

    fn judge_login(&mut self, daemon: &Handle) {
        let Reader { observed, proof, .. } = &mut self.reader;
        denials::update(observed, proof, daemon.pushes.denied_at());
        let (now, denials) = (clock::now(), observed.state.denials);

        // `RuleEngineSilent` names the firing rules, so they must be current when it is raised or resent.
        let is_stale = observed.rules_read_at < Some(now - scaled(RETRY_DELAY, self.interval));
        let is_recent = denials.is_some_and(|it| it.is_recent(now, self.interval));
        if is_recent
            && observed.state.targets.has_only_own()
            && (is_stale || observed.silent.is_none())
        {
            self.reader.expire_rules();
        }
    }

    async fn judge_pushes(&mut self, daemon: &Handle, has_read_rules: bool) {
        let Reader { observed, proof, .. } = &mut self.reader;
        let rising = Rising::new(Duration::ZERO, self.interval);
        observed.failing_targets = observed
            .state
            .targets
            .alertmanagers()
            .filter(|url| proof.is_failing(url, rising, clock::now()))
            .map(String::from)
            .collect();
        if has_read_rules {
            observed.lacking =
                self.lacking.update(daemon, observed, scaled(PUSH_PERIOD, self.interval)).await;
        }
    }

    async fn send_constant_rules(&self, daemon: &Handle) {
        let Ok(rules) = &self.reader.observed.rules else { return };
        let rules = ConstantRules::new(
            rules.iter().filter_map(|it| Some((it.sent_name()?, it.is_constant))),
        );
        daemon.engine.send_input(Input::ConstantRules(rules)).await;
    }

    /// Finds Prometheus's pushes, and tells the engine to leave that sender to the [`Outage`].
    async fn identify_sender(&mut self, daemon: &Handle) {
        let observed = &mut self.reader.observed;
        let Some(suffix) = &observed.state.origin_suffix else { return };
        let pushes = daemon.pushes.matching(suffix);
        observed.record_pushes(&pushes);

        // With a wrong URL, timeouts are the only evidence about Prometheus too.
        let is_watched = observed.state.ready_url == observed.url;
        let name = observed.sender().map(Box::from);
        if is_watched && self.sent_sender.as_ref() != Some(&name) {
            self.sent_sender = Some(name.clone());
            daemon.engine.send_input(Input::PolledSender { name }).await;
        }
    }

    /// The rules are read as soon as they can end an alert's grace, and then once a minute.
    async fn ask_for_rules(&mut self, daemon: &Handle) {
        let (observed, max_age) = (&self.reader.observed, scaled(RETRY_DELAY, self.interval));
        let timed_out = TimedOut::of(&daemon.engine, observed).await;
        if observed.rules.is_ok()
            && self.timeouts.grace.needs_read(
                &timed_out,
                observed.rules_read_at,
                max_age,
                clock::now(),
            )
        {
            self.reader.expire_rules();
        }
    }

    async fn confirm_timeouts(&mut self, daemon: &Handle, has_read_rules: bool) {
        let observed = &self.reader.observed;
        let left_out = daemon.engine.read(|state| TimedOut::left_out(state.engine, state.now));
        let left_out = left_out.await.unwrap_or_default();
        let mut found = Found { left_out, timed_out: None, active: ActiveAlerts::default() };
        let may_be_renamed =
            observed.relabels_per_entry() || !daemon.rules.borrow().relabel.is_empty();
        if has_read_rules {
            let timed_out = found.timed_out.insert(TimedOut::of(&daemon.engine, observed).await);
            if !may_be_renamed {
                found.active =
                    ActiveAlerts::read(&self.reader.client, observed, timed_out, daemon).await;
            }
        }

        let dropped = self.timeouts.dropped(&found, observed, may_be_renamed, clock::now());
        let ending =
            daemon.engine.read(move |state| state.engine.graces_to_end(dropped, state.now));
        daemon.manager.end_grace(ending.await.unwrap_or_default());

        let ended = self.timeouts.confirm(&found, observed, may_be_renamed, Instant::now());
        if !ended.is_empty() {
            let confirmed = DeliveryInput::TimeoutsConfirmed(ended);
            daemon.engine.send_input(Input::Delivery(confirmed)).await;
        }
    }
}

/// The hash of the entry that stands for Prometheus's list. `None` with a `prometheus.yml`.
fn implied_set(daemon: &Handle) -> Option<String> {
    let config = Arc::clone(&daemon.prepared.borrow().config);
    if !is_implied(&config) {
        return None;
    }
    Some(config.prometheus.as_ref()?.alerting.alertmanagers.first()?.hash().to_string())
}
