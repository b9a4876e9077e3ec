//! The task that computes the verdict, periodically and on request, and passes it on.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use prometheus::{IntGauge, IntGaugeVec, Registry};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::answers::TableCache;
use super::checker::{CheckMemory, Checker};
use super::facts::Facts;
use super::heartbeat::{Condition, Heartbeat};
use super::path::with_views;
use super::pushes::RejectedPushes;
use super::pushes::logins::Logins;
use super::pushes::tenants::Tenants;
use super::verdict::{Finding, Link, LinkId, Risk, Verdict};
use super::{flags, setup};
use crate::daemon::storage::json_file::JsonFile;
use crate::daemon::{Handle, clock};
use crate::flags::Options;
use crate::metrics::Instruments;

/// The limits of the pause between verdicts. It follows the shortest interval of their inputs.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
const MAX_INTERVAL: Duration = Duration::from_secs(15);
/// How long a caller waits for a verdict.
const TIMEOUT: Duration = Duration::from_secs(4);
const MAX_WAITING: usize = 64;

/// The interface through which the HTTP server uses the check.
#[derive(Debug)]
pub struct CheckHandle {
    requests: mpsc::Sender<oneshot::Sender<Arc<Verdict>>>,
    gauge: IntGauge,
    untested: IntGauge,
    risks: IntGaugeVec,
    pub(crate) rule_table: TableCache,
    pub(super) rejected: RejectedPushes,
    pub(crate) logins: Logins,
    pub(crate) tenants: Tenants,
    /// Held by the drill that is running.
    pub(super) drill: Arc<Semaphore>,
    /// `--prometheus.poll-interval`
    pub(super) poll_interval: Duration,
}

impl CheckHandle {
    /// Makes the check warn of a push that was rejected in whole or in part.
    pub(crate) fn warn_of_rejected_push(&self, client: &str, reason: &str) {
        self.rejected.record(client, reason, clock::now());
    }

    /// Checks every link. With `refresh`, rereads Prometheus first.
    pub(crate) async fn verdict(&self, daemon: &Handle, refresh: bool) -> Arc<Verdict> {
        if let Some(prometheus) = daemon.prometheus.as_ref().filter(|_| refresh) {
            prometheus.refresh().await;
        }
        let (reply, response) = oneshot::channel();
        let asked = async {
            self.requests.send(reply).await.ok()?;
            response.await.ok()
        };
        timeout(TIMEOUT, asked).await.ok().flatten().unwrap_or_else(|| {
            let fix = "Try again. Check tocsin's CPU, and the disks with its data and its secrets.";
            let late = Link::new(
                LinkId::Server,
                "Server",
                vec![Finding::unknown("no result in time", fix)],
            );
            let verdict = Verdict::new(Vec::from_iter(late), "", clock::now());
            Arc::new(with_views(verdict, &Facts::default()))
        })
    }
}

pub(crate) struct CheckTask {
    handle: Arc<CheckHandle>,
    requests: mpsc::Receiver<oneshot::Sender<Arc<Verdict>>>,
    options: Options,
    /// Where tocsin listens.
    listeners: Arc<[SocketAddr]>,
    heartbeat: Option<Heartbeat>,
}

impl CheckTask {
    pub(crate) fn new(
        options: &Options,
        listeners: &[SocketAddr],
        registry: &Registry,
    ) -> anyhow::Result<Self> {
        for mistake in flags::mistakes(options) {
            tracing::warn!(component = "configuration", "{mistake}");
        }

        let gauges = Instruments(registry).gauges(
            "tocsin_protected",
            "1 if `tocsin check` passes. It is expected to with --prometheus.url, \
             --delivery.pagers or --delivery.must-page.",
            &["expected"],
        )?;
        let is_expected = is_expected_to_pass(options);
        let (sender, requests) = mpsc::channel(MAX_WAITING);
        let handle = CheckHandle {
            requests: sender,
            gauge: gauges.with_label_values(&[is_expected.to_string()]),
            untested: Instruments(registry).gauge(
                "tocsin_backup_untested",
                "1 for up to a day while `tocsin check` fails only for an untested change of the backup or a failed reload.",
            )?,
            risks: Instruments(registry).gauges(
                "tocsin_pages_at_risk",
                "1 while `tocsin check` warns of a problem that can lose a page.",
                &["reason"],
            )?,
            rule_table: TableCache::default(),
            rejected: RejectedPushes::default(),
            logins: Logins::default(),
            tenants: Tenants::new(options.alerts.tenant_renames.clone()),
            drill: Arc::new(Semaphore::new(1)),
            poll_interval: options.config.prometheus_interval,
        };

        let heartbeat = Heartbeat::new(options)?;
        Ok(Self {
            handle: Arc::new(handle),
            requests,
            options: options.clone(),
            listeners: listeners.into(),
            heartbeat,
        })
    }

    pub(crate) fn handle(&self) -> Arc<CheckHandle> {
        Arc::clone(&self.handle)
    }

    pub(crate) fn start(self, daemon: Arc<Handle>) -> RunningCheck {
        let stopping = CancellationToken::new();
        let task = AbortOnDropHandle::new(tokio::spawn(self.run(daemon, stopping.clone())));
        RunningCheck { task, stopping }
    }

    /// Returns once the evidence is stored after `stopping`.
    async fn run(self, daemon: Arc<Handle>, stopping: CancellationToken) {
        let path = self.options.storage.path.join("check.json");
        let file = JsonFile::new(path, "check", "the evidence for `tocsin check`");
        let evidence: CheckMemory = file.load("a drill is needed again").await.unwrap_or_default();
        let check = self.handle();
        check.logins.restore(&evidence.logins);
        let (stored, changes) = watch::channel(evidence);
        let saving = tokio::spawn(file.save_changes(changes));
        stopping.run_until_cancelled(self.keep_checking(&daemon, &stored)).await;

        // The first push may have come after the last verdict.
        stored.send_if_modified(|evidence| {
            let seen = evidence.senders;
            evidence.senders.update(&daemon);
            let logins = std::mem::replace(&mut evidence.logins, check.logins.stored());
            evidence.senders != seen || evidence.logins != logins
        });
        drop(stored);
        drop(saving.await);
    }

    /// Returns when the engine has stopped.
    async fn keep_checking(mut self, daemon: &Arc<Handle>, stored: &watch::Sender<CheckMemory>) {
        let mut checker = Checker::new(self.options.clone(), stored.borrow().clone());
        let interval =
            self.options.config.prometheus_interval.min(self.options.backup.confirm_interval);
        let interval = interval.clamp(MIN_INTERVAL, MAX_INTERVAL);
        let mut waiting = Vec::new();
        let mut previous: Option<Arc<Verdict>> = None;
        let mut checked_at = Instant::now();

        loop {
            let Some((mut verdict, returned)) = self.compute(daemon, checker).await else {
                return self.handle.gauge.set(0);
            };
            checker = returned;

            let passes = is_expected_to_pass(&self.options) && verdict.passes();
            self.handle.gauge.set((verdict.links_pass() || passes).into());
            for (risk, reason) in Risk::ALL {
                self.handle.risks.with_label_values(&[reason]).set(verdict.has_risk(risk).into());
            }
            log_changes(previous.as_deref(), &verdict);
            if let Some(heartbeat) = &mut self.heartbeat {
                heartbeat.follow(&verdict, &daemon.prepared.borrow());
                verdict.heartbeat_pending = heartbeat.is_pending();
            }

            // A suspended process was not running.
            let elapsed = checked_at.elapsed().min(interval * 2);
            checked_at = Instant::now();
            checker.evidence.loss.update(daemon, &self.options, &verdict, elapsed).await;
            let is_chore =
                checker.evidence.loss.is_chore(&verdict, self.options.config.prometheus_interval);
            self.handle.untested.set(is_chore.into());

            if *stored.borrow() != checker.evidence {
                stored.send_replace(checker.evidence.clone());
            }

            let verdict = Arc::new(verdict);
            for reply in waiting.drain(..) {
                drop(oneshot::Sender::send(reply, Arc::clone(&verdict)));
            }
            previous = Some(verdict);

            // A request ends the wait early, and gets a verdict that was computed after it arrived.
            drop(timeout(interval, self.requests.recv_many(&mut waiting, MAX_WAITING)).await);
        }
    }

    /// The checker moves to a blocking thread and back.
    async fn compute(
        &mut self,
        daemon: &Arc<Handle>,
        mut checker: Checker,
    ) -> Option<(Verdict, Checker)> {
        let seen = &mut checker.evidence.senders;
        seen.update(daemon);
        let address = self.listeners.first().copied();
        let mut facts =
            Facts::collect(daemon, &self.handle.rejected, &self.options, address, *seen).await?;
        let CheckHandle { logins, poll_interval, .. } = &*self.handle;
        let polled = daemon.prometheus.as_ref();
        let polled =
            polled.and_then(|it| it.observed.borrow().denied_since(facts.now, *poll_interval));
        facts.observed.rule_engine.splice(..0, logins.findings(polled, facts.now, *poll_interval));
        checker.evidence.logins = logins.stored();
        if let Some(heartbeat) = &mut self.heartbeat {
            let condition = Condition::of(&self.options, &facts.prepared);
            facts.observed.heartbeat.push(heartbeat.finding(condition, facts.now));
        }

        let (daemon, check) = (Arc::clone(daemon), self.handle());
        let listeners = Arc::clone(&self.listeners);
        let mut job = spawn_blocking(move || {
            facts.read_files(&daemon, &check.tenants, &checker.options);
            let file = facts.prepared.config.prometheus.as_deref();
            let open = setup::open_listener(file, &checker.options, &listeners);
            if !std::mem::replace(&mut checker.was_open, open.is_some())
                && let Some(open) = &open
            {
                tracing::warn!(
                    component = "web",
                    reason = open.sentences(),
                    "The port is unprotected"
                );
            }
            facts.observed.configuration.extend(open);
            (checker.verdict(&facts), checker)
        });

        if let Ok(done) = timeout(MAX_INTERVAL, &mut job).await {
            return done.ok();
        }

        // A secret file may be on a disk that hangs.
        self.handle.gauge.set(0);
        self.handle.untested.set(0);
        job.await.ok()
    }
}

pub(crate) struct RunningCheck {
    task: AbortOnDropHandle<()>,
    stopping: CancellationToken,
}

impl RunningCheck {
    /// Returns once the evidence is stored.
    pub(crate) async fn stop(self) {
        self.stopping.cancel();
        drop(self.task.await);
    }
}

/// With these flags, the shipped rule expects a 1 from `tocsin_protected`, also on a forwarder.
fn is_expected_to_pass(options: &Options) -> bool {
    options.config.prometheus_url.is_some()
        || options.backup.pagers.is_some()
        || flags::expect_protection(options)
}

fn log_changes(previous: Option<&Verdict>, verdict: &Verdict) {
    for item in &verdict.unmatched_pagers {
        if previous.is_none_or(|it| !it.unmatched_pagers.contains(item)) {
            tracing::warn!(
                component = "check",
                item,
                "An item of --delivery.pagers matches no routed integration; run `tocsin check`"
            );
        }
    }

    let had_passed = previous.is_some_and(Verdict::links_pass);
    if verdict.protected && previous.is_none_or(|it| !it.protected) {
        tracing::info!(component = "check", "Protected");
    } else if verdict.links_pass() && !had_passed {
        tracing::info!(component = "check", "{}", verdict.headline());
    } else if had_passed && !verdict.links_pass() {
        tracing::warn!(component = "check", reason = verdict.summary, "Not protected");
    }

    if verdict.paging_failure.as_ref() != previous.and_then(|it| it.paging_failure.as_ref()) {
        match &verdict.paging_failure {
            Some(status) => tracing::warn!(
                component = "check",
                status,
                "A firing alert is missed or needs the backup"
            ),
            None => tracing::info!(component = "check", "No firing alert needs the backup"),
        }
    }
}
