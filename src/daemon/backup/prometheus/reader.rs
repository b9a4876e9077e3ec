//! One poll: decides what to read from Prometheus, and records it in the [`Observation`].

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::fault::error_of_all;
use super::observation::{ExpectedPush, List, Listed, Observation};
use super::proof::Proof;
use crate::daemon::backup::alertmanagers::StatusReader;
use crate::daemon::clock;
use crate::forward::is_own;
use crate::model::{ReportedStatus, Timestamp, with_api_v2};
use crate::net::blocking::run_sized;
use crate::remote::prometheus::metrics::OverflowWatch;
use crate::remote::prometheus::targets::{Reply, empty_list_delay};
use crate::remote::prometheus::{
    Client, Identity, MAX_EMPTY_AT_STARTUP, Metrics, PUSH_PERIOD, ReadError, ReadErrorKind, Rule,
};
use crate::remote::timers::scaled;

const IDENTIFY_PERIOD: Duration = Duration::from_mins(1);
const LARGE_METRICS_PERIOD: Duration = Duration::from_mins(1);
pub(super) const RETRY_DELAY: Duration = Duration::from_mins(1);
pub(super) const READ_PERIOD: Duration = Duration::from_mins(5);
/// For how long an overflow of Prometheus's queue counts. `TocsinPagesAtRisk` needs 5m.
const OVERFLOW_RETENTION: Duration = Duration::from_mins(10);
const SEPARATION_DELAY: Duration = Duration::from_mins(5);

const MAX_TARGETS: usize = 100;
/// Prometheus exports about 2 KB for each scrape job, and gathers all of it for each request.
const LARGE_METRICS_BYTES: usize = 512 << 10;

pub(super) struct Reader {
    pub(super) client: Client,
    pub(super) observed: Observation,
    pub(super) proof: Proof,
    interval: Duration,
    listeners: Vec<SocketAddr>,
    /// The last list and the last metrics that were read.
    listed: Vec<String>,
    metrics: Option<Metrics>,
    overflow: OverflowWatch,
    overflow_ends_at: Instant,
    /// Whether it has served its rules, although it has no `/-/ready`.
    lacks_readiness: bool,
    identify_at: Instant,
    read_metrics_at: Instant,
    /// Applies only while Prometheus's metrics do not show that the settings are current.
    read_settings_at: Instant,
    read_rules_at: Instant,
    /// Since when each read of the rules has shown one that must cause pushes.
    firing_since: Option<Timestamp>,
    separate_since: Option<Instant>,
    /// Since when each poll has read a list without an Alertmanager.
    unlisted_since: Option<Instant>,
}

/// The circumstances of one poll, which decide what it reads.
#[derive(Debug, Clone, Copy)]
struct Poll {
    now: Instant,
    /// Prometheus was not ready at the previous poll.
    has_returned: bool,
    /// A user waits for the result.
    is_asked: bool,
}

/// What Prometheus's metrics say about its configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reload {
    /// It has loaded its files since the last poll.
    Happened,
    None,
    /// The metrics are missing, or its last reload has failed and may have applied in part.
    Unknown,
}

impl Reader {
    pub(super) fn new(
        client: Client,
        observed: Observation,
        interval: Duration,
        listeners: &[SocketAddr],
    ) -> Self {
        let now = Instant::now();
        Self {
            client,
            observed,
            proof: Proof::default(),
            interval,
            listeners: listeners.to_vec(),
            listed: Vec::new(),
            metrics: None,
            overflow: OverflowWatch::default(),
            overflow_ends_at: now,
            lacks_readiness: false,
            identify_at: now,
            read_metrics_at: now,
            read_settings_at: now,
            read_rules_at: now,
            firing_since: None,
            separate_since: None,
            unlisted_since: None,
        }
    }

    /// `is_asked` means that a user waits for the result. Returns true if the rules were read.
    pub(super) async fn poll(
        &mut self,
        own_id: &Arc<str>,
        statuses: &StatusReader,
        is_asked: bool,
    ) -> bool {
        let has_returned = self.observed.ready.is_err();
        let unlisted_since = self.unlisted_since.take();
        self.observed.listed = Listed::Some;
        self.read_readiness().await;
        if let Err(error) = &self.observed.ready {
            self.observed.list = List::Unreadable(error.clone());
            self.observed.state.targets.interrupt();
            self.observed.expected_push = None;
            self.firing_since = None;
            return false;
        }

        let poll = Poll { now: Instant::now(), has_returned, is_asked };
        // The settings are read after the list, so they are at least as new as a new target.
        let has_new_target = self.read_list().await;
        let reload = self.poll_metrics(poll).await;
        self.poll_settings(poll, reload, has_new_target).await;

        if matches!(self.observed.list, List::Empty | List::Read) {
            self.identify_targets(own_id, statuses, is_asked).await;
            self.note_missing_alertmanagers(unlisted_since, poll.now);
            self.update_targets();
        }

        self.poll_rules(poll, reload).await
    }

    async fn poll_metrics(&mut self, poll: Poll) -> Reload {
        let is_due = poll.has_returned || poll.is_asked || poll.now >= self.read_metrics_at;
        let reload = if is_due { self.read_metrics().await } else { Reload::None };
        if poll.now >= self.overflow_ends_at {
            self.observed.overflowed_capacity = None;
        }
        reload
    }

    /// Printing its configuration costs Prometheus much memory, so this needs a reason.
    async fn poll_settings(&mut self, poll: Poll, reload: Reload, has_new_target: bool) {
        if poll.has_returned {
            self.read_settings_at = poll.now;
        }

        let have_changed = reload == Reload::Happened || has_new_target;
        let has_failed = self.observed.settings_error.is_some();
        let may_be_stale = has_failed || reload == Reload::Unknown;
        let is_due = may_be_stale && poll.now >= self.read_settings_at;
        if have_changed || is_due || (has_failed && poll.is_asked) {
            self.read_settings().await;
        }
    }

    /// The next poll reads the rules.
    pub(super) fn expire_rules(&mut self) {
        self.read_rules_at = Instant::now();
    }

    /// Returns true if the rules were read.
    async fn poll_rules(&mut self, poll: Poll, reload: Reload) -> bool {
        let are_new = poll.has_returned || reload == Reload::Happened;
        if !are_new && !poll.is_asked && poll.now < self.read_rules_at {
            return false;
        }

        self.read_server().await;
        self.read_rules(are_new).await;
        self.expect_pushes();
        true
    }

    /// `since` is when the list was first seen without an Alertmanager, if the last poll saw that.
    fn note_missing_alertmanagers(&mut self, since: Option<Instant>, now: Instant) {
        if self.observed.state.targets.has_alertmanager_among(&self.listed) {
            return;
        }

        let since = *self.unlisted_since.insert(since.unwrap_or(now));
        let is_new = now - since < MAX_EMPTY_AT_STARTUP;
        self.observed.listed = if is_new { Listed::NoneYet } else { Listed::None };
    }

    fn after(&self, timer: Duration) -> Instant {
        Instant::now() + scaled(timer, self.interval)
    }

    async fn read_readiness(&mut self) {
        let mut ready = self.client.ready().await;
        let is_missing = ready.as_ref().is_err_and(|error| error.kind == ReadErrorKind::NotFound);
        if is_missing && self.lacks_readiness && self.observed.read_error().is_none() {
            ready = Ok(());
        } else if is_missing {
            ready = self.client.rules(Arc::default(), Arc::default()).await.map(drop);
        }
        self.lacks_readiness = is_missing && ready.is_ok();
        if ready == self.observed.ready {
            return;
        }
        let url = &self.client.base;
        match &ready {
            Ok(()) => tracing::info!(component = "prometheus", url, "Prometheus is ready"),
            Err(error) => {
                tracing::warn!(component = "prometheus", url, err = error.message, "Not ready");
            }
        }
        self.observed.ready = ready;
    }

    /// Returns true if the list has a target that is new.
    async fn read_list(&mut self) -> bool {
        let read = self.client.alertmanagers().await;
        let state = &mut self.observed.state;
        let mut listed = match read {
            Ok(listed) => listed,
            Err(error) => {
                state.targets.interrupt();
                let is_unsupported = error.kind == ReadErrorKind::NotFound && !state.has_list;
                self.observed.list =
                    if is_unsupported { List::Unsupported } else { List::Unreadable(error) };
                return false;
            }
        };
        listed.truncate(MAX_TARGETS);
        state.ready_url.clone_from(&self.client.base);
        state.has_list = true;
        let has_new_target =
            listed.iter().any(|url| !state.targets.contains(url) && !self.listed.contains(url));
        self.observed.list = if listed.is_empty() { List::Empty } else { List::Read };
        self.listed = listed;
        has_new_target
    }

    async fn read_metrics(&mut self) -> Reload {
        let read = self.client.metrics().await;
        match &read {
            Ok(metrics) => self.observed.is_thanos_query = metrics.is_thanos_query,
            Err(error) => self.observed.is_thanos_query &= error.kind != ReadErrorKind::NotFound,
        }

        // A server without a list evaluates its rules against another server's samples.
        if self.observed.list == List::Unsupported {
            self.observed.failed_reload = read.ok().and_then(|metrics| metrics.failed_reload);
            self.read_metrics_at = self.after(LARGE_METRICS_PERIOD);
            return Reload::Unknown;
        }

        self.observed.metrics_error = match &read {
            Err(error) if error.kind != ReadErrorKind::NotFound => Some(error.clone()),
            _ => None,
        };
        let metrics = match read {
            Ok(metrics) => metrics,
            // This may pass, so the last result stays.
            Err(ReadError { kind: ReadErrorKind::Other, .. }) => return Reload::Unknown,
            Err(_) => Metrics::default(),
        };

        let previous = self.metrics.as_ref();
        if self.observed.metrics_error.is_none() {
            let state = &mut self.observed.state;
            state.stalled_at = metrics.stalled_at(previous, state.stalled_at);
        }
        self.proof.record(metrics.notifications.as_ref(), clock::now());

        let reload = if metrics.config_loaded_at.is_none() {
            Reload::Unknown
        } else if metrics.config_loaded_at != previous.and_then(|it| it.config_loaded_at) {
            Reload::Happened
        } else if metrics.failed_reload.is_some() {
            Reload::Unknown
        } else {
            Reload::None
        };

        self.observed.failed_reload = metrics.failed_reload;
        self.observed.version = metrics.version;
        if previous.is_some_and(|previous| self.overflow.update(previous, &metrics)) {
            self.observed.overflowed_capacity = metrics.queue_capacity;
            self.overflow_ends_at = self.after(OVERFLOW_RETENTION);
        }

        // After a failed write, the next read shows whether samples are still stored.
        let has_failed =
            previous.is_some_and(|it| it.wal_writes_failed < metrics.wal_writes_failed);
        if metrics.bytes > LARGE_METRICS_BYTES && !has_failed {
            self.read_metrics_at = self.after(LARGE_METRICS_PERIOD);
        }
        self.metrics = Some(metrics);
        reload
    }

    /// After an error, the last settings stay in use.
    async fn read_settings(&mut self) {
        match self.client.settings().await {
            Ok(settings) => {
                let state = &mut self.observed.state;
                if state.clients.as_ref().is_some_and(|old| !settings.clients.is_subset(old)) {
                    state.has_accepted = false;
                    self.proof.withdraw(clock::now());
                }
                state.clients = Some(settings.clients.clone());
                state.settings.clone_from(&settings.text);
                self.observed.settings = Arc::new(settings);
                self.observed.settings_error = None;
            }
            Err(error) => self.observed.settings_error = Some(error),
        }
        let delay = if self.observed.has_settings() { READ_PERIOD } else { RETRY_DELAY };
        self.read_settings_at = self.after(delay);
    }

    /// Asks the new targets what they are, and periodically all of them.
    async fn identify_targets(
        &mut self,
        own_id: &Arc<str>,
        statuses: &StatusReader,
        is_asked: bool,
    ) {
        let is_due = is_asked || Instant::now() >= self.identify_at;
        if is_due {
            self.identify_at = self.after(IDENTIFY_PERIOD);
        }

        let mut requests = JoinSet::new();
        for url in &self.listed {
            if is_due
                && !is_asked
                && let Some(identity) = self.shared_identity(url, statuses)
            {
                self.observed.state.targets.identify(
                    url.clone(),
                    Some(Reply::Status(identity)),
                    false,
                );
            } else if is_due || !self.observed.state.targets.is_identified(url) {
                let client = self.client.clone();
                let url = url.clone();
                let own_id = Arc::clone(own_id);
                requests.spawn(async move { (client.identify(&url, &own_id).await, url) });
            }
        }

        for (response, url) in requests.join_all().await {
            let is_own_address = is_own(&url, &self.listeners);
            self.observed.state.targets.identify(url, response, is_own_address);
        }
    }

    /// Saves a known Alertmanager a request, if another task has read its status lately.
    fn shared_identity(&self, url: &str, statuses: &StatusReader) -> Option<Identity> {
        let targets = &self.observed.state.targets;
        if !targets.is_identified(url) || targets.alertmanagers().all(|known| known != url) {
            return None;
        }
        let body =
            statuses.recent(&with_api_v2(url), scaled(IDENTIFY_PERIOD, self.interval) * 2)?;
        run_sized(body.len(), || Some(Identity::of(&ReportedStatus::decode(&body).ok()?)))
    }

    fn update_targets(&mut self) {
        let has_settings = self.observed.has_settings();
        let state = &mut self.observed.state;
        state.targets.expire(&self.listed, clock::now(), self.interval);
        if !self.listed.is_empty() && state.targets.own().is_some() {
            state.has_listed_tocsin = true;
        }
        let is_settled = self
            .unlisted_since
            .is_none_or(|since| since.elapsed() >= empty_list_delay(self.interval));
        if self.observed.settings.relabels_per_entry() {
            state.is_adopted = false;
            state.has_accepted = false;
        } else if has_settings && is_settled {
            state.is_adopted = true;
        }

        self.observed.separate_pair = None;
        let Some(pair) = state.targets.separate_pair() else {
            self.separate_since = None;
            return;
        };
        let since = self.separate_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= scaled(SEPARATION_DELAY, self.interval) {
            self.observed.separate_pair = Some(pair);
        }
    }

    async fn read_server(&mut self) {
        match self.client.server().await {
            Some(server) => {
                self.observed.state.origin_suffix = Some(server.sender_suffix.clone());
                self.observed.server = server;
            }
            None => {
                self.observed.state.origin_suffix.get_or_insert_default();
            }
        }
    }

    /// `are_new` means that Prometheus has just loaded the rules, and may not have evaluated them.
    async fn read_rules(&mut self, are_new: bool) {
        let previous = self.observed.rules.clone().unwrap_or_default();
        let read = self.client.rules(Arc::clone(&self.observed.settings), previous).await;
        let is_retried = match &read {
            Ok(rules) => are_new || error_of_all(rules).is_some(),
            Err(error) => error.kind != ReadErrorKind::TooLarge,
        };
        self.read_rules_at = self.after(if is_retried { RETRY_DELAY } else { READ_PERIOD });

        let observed = &mut self.observed;
        observed.rules_error = read.as_ref().err().cloned();
        if read.is_ok() {
            observed.rules_read_at = Some(clock::now());
            if observed.list == List::Unsupported {
                observed.state.ready_url.clone_from(&self.client.base);
            }
        }
        let read = read.map_err(|error| error.message);
        if !are_alike(&observed.rules, &read) {
            observed.rules_version += 1;
        }
        observed.rules = read;
    }

    /// Finds out whether the rules must cause pushes.
    fn expect_pushes(&mut self) {
        let observed = &mut self.observed;
        let mut rules = observed.rules.as_deref().unwrap_or_default().iter();
        observed.has_alerts_to_push = rules.any(|rule| rule.has_alerts_to_push(&observed.settings));
        let period = scaled(PUSH_PERIOD, self.interval);
        let Some(rule) = observed.pushing_rules(period).next().map(|rule| rule.name.clone()) else {
            self.firing_since = None;
            observed.expected_push = None;
            return;
        };
        let now = clock::now();
        let window_start = now - period.max(observed.server.resend_delay + period / 2);
        let is_due = *self.firing_since.get_or_insert(now) <= window_start;
        observed.expected_push =
            Some(ExpectedPush { rule, due_since: is_due.then_some(window_start) });
    }
}

fn are_alike(old: &Result<Arc<[Rule]>, String>, new: &Result<Arc<[Rule]>, String>) -> bool {
    match (old, new) {
        (Ok(old), Ok(new)) => {
            old.len() == new.len() && old.iter().zip(new.iter()).all(|(old, new)| old.is_like(new))
        }
        (Err(old), Err(new)) => old == new,
        _ => false,
    }
}
