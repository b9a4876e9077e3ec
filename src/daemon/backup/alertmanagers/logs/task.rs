//! The task that reads every Alertmanager once per `--delivery.confirm-interval`, and more often
//! while an alert waits at a pager.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use prometheus::Registry;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::listing::{self, Answer};
use super::metrics::Metrics;
use super::source::Source;
use super::{Summary, missed_pages};
use crate::confirm::{ConfirmSettings, Confirmer, Decision, Question, Reading, UnknownReason};
use crate::daemon::actor::mailbox::EngineHandle;
use crate::daemon::backup::alertmanagers::Upstream;
use crate::daemon::cluster;
use crate::flags::Options;
use crate::gossip::StateReader;
use crate::model::{Destination, Timestamp};
use crate::remote::alertmanager::{blocking, internal_error};

const NO_CLIENT: &str = "a reload has just changed its entry in alerting.alertmanagers";
const STOPPED: &str = "the engine has stopped";
/// How many rounds an interval has while an alert waits at a pager. A failing pager's deadline of
/// 75s, the wait for the next round and the round itself must fit in 90s.
const URGENT_ROUNDS: u32 = 5;

/// Each Alertmanager's response, or the reason why there is none.
type Readings = BTreeMap<Destination, Result<Reading, UnknownReason>>;

pub(crate) struct ConfirmTask {
    engine: EngineHandle,
    upstream: Arc<Upstream>,
    reader: Arc<StateReader>,
    settings: ConfirmSettings,
    interval: Duration,
    storage: PathBuf,
    sources: BTreeMap<Destination, Source>,
    metrics: Metrics,
    summary: watch::Sender<Arc<Summary>>,
}

/// Opens no connection.
pub(crate) fn state_reader(options: &Options) -> anyhow::Result<StateReader> {
    let tls = options.cluster.tls_config.as_deref().map(cluster::tls).transpose()?;
    Ok(StateReader::new(&options.cluster.label, tls, options.cluster.tcp_timeout())?)
}

impl ConfirmTask {
    /// Returns `None` without `--delivery.confirm`. Opens no connection.
    pub(crate) fn new(
        options: &Options,
        engine: &EngineHandle,
        upstream: &Arc<Upstream>,
        registry: &Registry,
    ) -> anyhow::Result<Option<Self>> {
        if !options.backup.confirm {
            return Ok(None);
        }

        let reader = state_reader(options)?;
        Ok(Some(Self {
            engine: engine.clone(),
            upstream: Arc::clone(upstream),
            reader: Arc::new(reader),
            settings: ConfirmSettings {
                fallback_after: options.backup.fallback_after,
                flags: options.paging_flags(),
            },
            interval: options.backup.confirm_interval,
            storage: options.storage.path.clone(),
            sources: BTreeMap::new(),
            metrics: Metrics::new(registry)?,
            summary: watch::Sender::default(),
        }))
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Arc<Summary>> {
        self.summary.subscribe()
    }

    /// Returns only when the engine has stopped.
    pub(crate) async fn run(mut self) {
        let Some(mut confirmer) = self.start().await else { return };
        for (pager, since) in missed_pages::load(&self.storage).await {
            confirmer.recall_failing(pager, since);
        }

        // Reading as soon as there is an Alertmanager shows a wrong setup at once.
        let mut active = self.engine.active();
        let discovered = async { active.wait_for(|active| !active.is_empty()).await.is_ok() };
        let _waited = tokio::time::timeout(self.interval, discovered).await;

        loop {
            let began = Instant::now();
            confirmer = match self.round(confirmer).await {
                Ok(confirmer) => confirmer,
                Err(reason) => {
                    let Some(confirmer) = self.start().await else { return };
                    let logs = self.sources.keys().map(|from| Arc::clone(&from.url));
                    let logs = logs.map(|url| (url, Some(reason.clone()))).collect();
                    let read_at = self.now().await;
                    self.publish(Summary { read_at, logs, ..Summary::default() });
                    confirmer
                }
            };

            self.next_round(began, confirmer.urgent_from()).await;
        }
    }

    /// Waits until the round is due that follows the one which `began`.
    async fn next_round(&self, began: Instant, urgent_from: Option<Timestamp>) {
        for step in 1..=URGENT_ROUNDS {
            let due = self.interval / URGENT_ROUNDS * step;
            tokio::time::sleep(due.saturating_sub(began.elapsed())).await;
            if self.is_urgent(urgent_from).await {
                return;
            }
        }
    }

    async fn is_urgent(&self, from: Option<Timestamp>) -> bool {
        let last = Arc::clone(&self.summary.borrow());
        let is_urgent = self.engine.read(move |state| {
            from.is_some_and(|at| at <= state.now)
                || last.read_at.is_some_and(|at| state.engine.needs_read(at, &last.paging))
        });
        is_urgent.await == Some(true)
    }

    async fn start(&self) -> Option<Confirmer> {
        Some(Confirmer::new(self.settings.clone(), self.now().await?))
    }

    /// The engine's time, which acceptances are stamped with.
    async fn now(&self) -> Option<Timestamp> {
        self.engine.read(|state| state.now).await
    }

    async fn round(&mut self, mut confirmer: Confirmer) -> Result<Confirmer, UnknownReason> {
        let forwarded = self.engine.read(|state| (state.now, state.engine.forwarded(state.now)));
        let (began, forwarded) = forwarded.await.ok_or(STOPPED)?;
        let mut confirmer = blocking(move || {
            confirmer.begin(began, forwarded);
            confirmer
        })
        .await?;

        let readings = self.read_all(confirmer.destinations()).await?;
        for (from, source) in &mut self.sources {
            if let Some(config) = source.take_config() {
                confirmer.configured(from, config);
            }
        }
        let (questions, mut confirmer) = blocking(move || {
            readings.into_iter().for_each(|(from, reading)| confirmer.read(&from, reading));
            (confirmer.apply_logs_and_ask(), confirmer)
        })
        .await?;

        let answers = self.ask_all(questions).await?;
        let (decision, questions, mut confirmer) = blocking(move || {
            pass_answers(answers, &mut confirmer);
            (confirmer.decide(), confirmer.view_questions(), confirmer)
        })
        .await?;
        self.record(decision).await;

        let answers = self.ask_all(questions).await?;
        let (decision, summary, confirmer) = blocking(move || {
            pass_answers(answers, &mut confirmer);
            let decision = confirmer.decide_views();
            let summary = Summary::new(began, &confirmer, &decision);
            (decision, summary, confirmer)
        })
        .await?;
        self.record(decision).await;
        let names = self.sources.values().filter_map(|source| source.cluster_name.clone());
        let counters_errors = self.sources.iter().filter_map(|(from, source)| {
            Some((
                Arc::clone(&from.url),
                format!("GET /metrics {}", source.counters_error.as_ref()?),
            ))
        });
        self.publish(Summary {
            counters_errors: counters_errors.collect(),
            cluster_names: names.collect(),
            peers: self.sources.values().map(|source| source.peers).max().unwrap_or(0),
            has_failed_reload: self.sources.values().any(|source| source.has_failed_reload),
            ..summary
        });
        Ok(confirmer)
    }

    async fn record(&self, decision: Decision) {
        self.engine.confirmed(decision.reports, decision.inputs).await;
        self.metrics.count_confirmed(&decision.latencies);
    }

    /// Reads concurrently, so that a round takes as long as its slowest Alertmanager.
    async fn read_all(&mut self, all: Vec<Destination>) -> Result<Readings, UnknownReason> {
        let mut known = std::mem::take(&mut self.sources);
        let mut reads = JoinSet::new();
        for from in all {
            let mut source = known.remove(&from).unwrap_or_default();
            self.sources.insert(from.clone(), Source::default());
            let (client, reader) = (self.upstream.client(&from), Arc::clone(&self.reader));
            let upstream = Arc::clone(&self.upstream);
            reads.spawn(async move {
                let reading = match client {
                    Some(client) => source.read(&client, &upstream.status, &reader).await,
                    None => Err(NO_CLIENT.into()),
                };
                (from, source, reading)
            });
        }
        let mut readings = Readings::new();
        while let Some(read) = reads.join_next().await {
            let (from, source, reading) = read.map_err(internal_error)?;
            self.sources.insert(from.clone(), source);
            readings.insert(from, reading);
        }
        Ok(readings)
    }

    async fn ask_all(
        &self,
        questions: Vec<(Destination, Vec<Question>)>,
    ) -> Result<BTreeMap<Destination, Vec<Answer>>, UnknownReason> {
        let mut requests = JoinSet::new();
        for (from, questions) in questions {
            let client = self.upstream.client(&from);
            requests.spawn(async move {
                let answers = match client {
                    Some(client) => listing::ask(&client, questions).await,
                    None => questions.into_iter().map(|it| (it, Err(NO_CLIENT.into()))).collect(),
                };
                (from, answers)
            });
        }
        let mut all = BTreeMap::new();
        while let Some(joined) = requests.join_next().await {
            let (from, answers) = joined.map_err(internal_error)?;
            all.insert(from, answers);
        }
        Ok(all)
    }

    fn publish(&self, summary: Summary) {
        let before = Arc::clone(&self.summary.borrow());
        summary.log_changes(&before);
        self.metrics.set(&before, &summary);
        self.summary.send_replace(Arc::new(summary));
    }
}

fn pass_answers(all: BTreeMap<Destination, Vec<Answer>>, confirmer: &mut Confirmer) {
    for (from, answers) in all {
        for (question, alerts) in answers {
            confirmer.listed(&from, &question, alerts);
        }
    }
}
