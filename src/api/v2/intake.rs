//! `POST /api/v2/alerts` and `POST /api/v1/alerts`.
//!
//! Decodes and validates alerts as Alertmanager does, applies external labels and global
//! relabelling as Prometheus does, and responds once the daemon reports them durable. If some
//! alerts are invalid, the valid ones are still accepted, and the 400 response names each invalid
//! one.

use std::sync::Arc;

use http::header::USER_AGENT;
use http::{HeaderValue, Request, StatusCode};
use tokio::sync::watch;

use super::push_api::PushApi;
use super::rejections::{Rejection, RejectionLog};
use super::spool::Turns;
use crate::api::http::backlog::Waited;
use crate::api::http::body::IncomingBody;
use crate::api::http::request_body::BodyLimits;
use crate::api::http::response::{self, Response};
use crate::api::metrics::ApiMetrics;
use crate::check::{CheckHandle, Tenant};
use crate::config::{IntakeRules, set_tenant};
use crate::daemon::{Handle, PushOutcome, clock, push_kind};
use crate::engine::{JobRun, Pusher};
use crate::forward::{leads_through, tocsin_path};
use crate::history::{PushKind, PushOrigin};
use crate::model::{
    Alert, LabelSet, MatcherMode, RequestError, Timestamp, decode_alerts, format_label_set,
};
use crate::net::Peer;
use crate::net::blocking::run_sized;
use crate::spool::{Stamp, restore_times};
use crate::views::explain::RelabelDrops;

const REFUSED: &str = "another user fired this alert, so this push cannot end or shorten it. Root or \
                       a member of tocsin's group can, with `tocsin alert expire`";

#[derive(Clone)]
pub struct Intake {
    id: Arc<str>,
    rules: watch::Receiver<Arc<IntakeRules>>,
    check: Arc<CheckHandle>,
    drops: Arc<RelabelDrops>,
    rejections: Arc<RejectionLog>,
    /// `None` unless this tocsin takes the spool.
    turns: Option<Turns>,
}

/// What every step needs to know about the push that it handles.
#[derive(Clone, Copy)]
struct Push<'a> {
    api: PushApi,
    daemon: &'a Handle,
    metrics: &'a ApiMetrics,
    client: &'a str,
    kind: PushKind,
    pusher: Pusher,
    /// See `Tenants::tenant_of`.
    tenant: Option<&'a Tenant>,
}

impl<'a> Push<'a> {
    fn spooled(daemon: &'a Handle, metrics: &'a ApiMetrics, client: &'a str) -> Self {
        let (api, kind, pusher) = (PushApi::V2, PushKind::Job, Pusher::Unidentified);
        Self { api, daemon, metrics, client, kind, pusher, tenant: None }
    }
}

impl Intake {
    /// Creates an intake that follows the daemon's rules across reloads.
    #[must_use]
    pub fn new(daemon: &Handle, check: Arc<CheckHandle>) -> Self {
        let id = Arc::clone(daemon.id());
        let rules = daemon.intake_rules().clone();
        Self { id, rules, check, drops: Arc::default(), rejections: Arc::default(), turns: None }
    }

    pub(super) fn order_jobs_by(&mut self, turns: Turns) {
        self.turns = Some(turns);
    }

    pub(crate) fn drops(&self) -> &RelabelDrops {
        &self.drops
    }

    /// The syntax of matchers and label names.
    pub(crate) fn mode(&self) -> MatcherMode {
        self.rules.borrow().names
    }

    /// The ID of this tocsin instance.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Reads the body, rejects a forwarding loop, decodes the alerts and stores them.
    pub(crate) async fn post(
        &self,
        api: PushApi,
        daemon: &Handle,
        limits: &BodyLimits,
        metrics: &ApiMetrics,
        request: Request<impl IncomingBody>,
    ) -> Response {
        let client = sender(&request);
        let pusher = request.extensions().get().copied().unwrap_or_default();
        let kind = kind_of(&request, pusher);
        let push = Push { api, daemon, metrics, client: &client, kind, pusher, tenant: None };
        let path = tocsin_path(request.headers());
        let not_acceptable = response::check_accept(request.headers());
        let waited = request.extensions().get::<Arc<Waited>>().cloned();
        let turns = self.turns.as_ref().filter(|_| kind == PushKind::Job);
        let turn = turns.map(|turns| turns.of(&request, daemon));
        let is_over_socket = matches!(request.extensions().get::<Peer>(), Some(Peer::Unix { .. }));
        let tenant = self.check.tenants.tenant_of(daemon, request.headers());

        let body = match limits.read(request).await {
            Ok(body) => body,
            Err(error) => {
                let reason = error.to_string();
                self.record(push, Rejection::of_request(error.status(), &reason, &[]));
                return api.error(error.status(), &reason);
            }
        };

        // API v2 checks `Accept` only if the request has no body.
        if let Some(rejection) = not_acceptable
            && api == PushApi::V2
            && body.as_ref().is_empty()
        {
            return rejection;
        }
        if leads_through(&path, &self.id) {
            return reject_loop(api, metrics, &path);
        }

        let push = match &tenant {
            Ok(tenant) => Push { tenant: tenant.as_ref(), ..push },
            Err(error) => return self.reject_tenant(push, &error.to_string(), body.as_ref()),
        };
        let mut batch = match self.decode(push, body.as_ref()) {
            Ok(batch) => batch,
            Err(error) => {
                let response = api.undecodable(&error);
                let status = response.status();
                self.record(push, Rejection::of_request(status, &error.message, body.as_ref()));
                return response;
            }
        };

        batch.push.is_abandoned = waited.is_some_and(|it| it.is_abandoned());
        batch.push.is_over_socket = is_over_socket;

        // Dropping the body releases its share of the memory budget before the wait for the
        // journal.
        drop(body);
        if let Some(turn) = turn
            && let Err((status, reason)) = turn.wait(batch.job).await
        {
            return api.error(status, reason);
        }
        self.store(push, batch, path).await
    }

    /// Treats a file of the spool like a push. Returns false if it must be retried.
    pub(super) async fn post_spooled(
        &self,
        daemon: &Handle,
        metrics: &ApiMetrics,
        client: &str,
        pusher: Pusher,
        (body, job): (&[u8], JobRun),
    ) -> bool {
        let push = Push { pusher, ..Push::spooled(daemon, metrics, client) };
        match self.decode(push, body) {
            Ok(mut batch) => {
                batch.push.job = Some(job);
                let response = self.store(push, batch, Arc::default()).await;
                response.status() != StatusCode::SERVICE_UNAVAILABLE
            }
            Err(error) => {
                self.discard_spooled(daemon, metrics, client, &error.message);
                true
            }
        }
    }

    /// Reports a file of the spool that is no job's result.
    pub(super) fn discard_spooled(
        &self,
        daemon: &Handle,
        metrics: &ApiMetrics,
        client: &str,
        reason: &str,
    ) {
        let reason = format!("discarded a file in the spool: {reason}");
        let rejection = Rejection::of_request(StatusCode::BAD_REQUEST, &reason, &[]);
        self.record(Push::spooled(daemon, metrics, client), rejection);
    }

    /// Also records the alerts that relabeling drops.
    fn decode(&self, push: Push<'_>, body: &[u8]) -> Result<Batch, RequestError> {
        let now = clock::now();
        let rules = Arc::clone(&self.rules.borrow());

        let mut batch = run_sized(body.len(), || accept(push, body, &rules, &self.drops, now))?;
        push.daemon.record_dropped(std::mem::take(&mut batch.dropped), &rules, now);
        Ok(batch)
    }

    /// Not a 400, after which a chained tocsin would drop the alerts instead of retrying them.
    fn reject_tenant(&self, push: Push<'_>, reason: &str, body: &[u8]) -> Response {
        self.record(push, Rejection::of_request(StatusCode::FORBIDDEN, reason, body));
        push.api.error(StatusCode::FORBIDDEN, reason)
    }

    fn record(&self, push: Push<'_>, rejection: Rejection) {
        self.rejections.record(push.daemon, &self.check, push.metrics, push.client, rejection);
    }

    /// Stores the valid alerts, and reports the others.
    async fn store(&self, push: Push<'_>, batch: Batch, path: Arc<str>) -> Response {
        let Push { api, daemon, .. } = push;
        let pushed = if batch.alerts.is_empty() {
            PushOutcome::Accepted
        } else {
            daemon.push(batch.alerts, path, batch.push).await
        };
        if matches!(pushed, PushOutcome::Full(_)) {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            self.record(push, Rejection::of_request(status, "the alert store is full", &[]));
        }

        let mut invalid = batch.invalid;
        let mut errors: Vec<String> = invalid.iter().map(|(_, error)| error.clone()).collect();
        if let PushOutcome::Refused(refused) = &pushed {
            let name = |labels: &LabelSet| labels.get("alertname").unwrap_or_default().to_owned();
            errors.extend(refused.iter().map(|labels| format!("{:.100}: {REFUSED}", name(labels))));
            invalid.extend(refused.iter().map(|labels| (labels.clone(), REFUSED.to_owned())));
        }

        let doubt = push.tenant.and_then(Tenant::doubt);
        let (status, response) = match (api, &pushed, batch.first_unlabeled) {
            (_, PushOutcome::Accepted, _) if let Some(doubt) = doubt => {
                (StatusCode::BAD_REQUEST, api.error(StatusCode::SERVICE_UNAVAILABLE, doubt))
            }
            (PushApi::V2, PushOutcome::Accepted, Some(index)) => {
                let error = RequestError::required(&format!("{index}.labels"));
                (StatusCode::UNPROCESSABLE_ENTITY, api.undecodable(&error))
            }
            _ => (StatusCode::BAD_REQUEST, api.response(pushed, &errors)),
        };
        self.record(push, Rejection::of_alerts(status, invalid));
        response
    }

    /// Records a push to a path that accepts none.
    pub(crate) async fn record_misdirected(
        &self,
        daemon: &Handle,
        limits: &BodyLimits,
        metrics: &ApiMetrics,
        request: Request<impl IncomingBody>,
        (status, reason): (StatusCode, &str),
    ) {
        let client = sender(&request);
        let body = limits.read(request).await.ok();
        let body = body.as_ref().map(AsRef::as_ref).unwrap_or_default();
        let rejection = Rejection::of_request(status, reason, body);
        self.rejections.record(daemon, &self.check, metrics, &client, rejection);
    }
}

fn reject_loop(api: PushApi, metrics: &ApiMetrics, path: &str) -> Response {
    if metrics.looped.get() == 0 {
        tracing::info!(
            component = "intake",
            path = %path,
            "Forwarding loop detected: ignoring alerts that already passed through this tocsin. \
             Check the alertmanagers of each tocsin in the path"
        );
    }
    metrics.looped.inc();
    let message = "forwarding loop: these alerts already passed through this tocsin";
    api.error(StatusCode::LOOP_DETECTED, message)
}

fn kind_of<B>(request: &Request<B>, pusher: Pusher) -> PushKind {
    let agent = request.headers().get(USER_AGENT).and_then(|agent| agent.to_str().ok());
    match (push_kind(agent.unwrap_or_default()), pusher) {
        // It would skip the relabeling, and withdraw a late page.
        (PushKind::Expire, Pusher::Outside(_)) => PushKind::Command,
        (kind, _) => kind,
    }
}

fn sender<B>(request: &Request<B>) -> String {
    describe_client(request.headers().get(USER_AGENT), request.extensions().get())
}

/// Such as `Prometheus/3.5.3 at 127.0.0.1`.
pub(crate) fn describe_client(agent: Option<&HeaderValue>, peer: Option<&Peer>) -> String {
    let agent = agent.and_then(|agent| agent.to_str().ok()).unwrap_or("a client");
    // Truncate the user agent, so that the address is always visible.
    match peer {
        Some(Peer::Tcp(address)) => format!("{agent:.100} at {}", address.ip().to_canonical()),
        Some(peer) => format!("{agent:.100} at {peer}"),
        None => String::new(),
    }
}

/// The alerts of one request, after validation and relabelling.
struct Batch {
    push: PushOrigin,
    /// See `Stamp::job`.
    job: Option<u64>,
    alerts: Vec<Alert>,
    /// The labels of each dropped alert, with the index of the rule that dropped it.
    dropped: Vec<(LabelSet, usize)>,
    /// The labels and the error of each invalid alert.
    invalid: Vec<(LabelSet, String)>,
    /// The index of the first alert without the field `labels`.
    first_unlabeled: Option<usize>,
}

/// Decodes, validates and relabels a body.
fn accept(
    push: Push<'_>,
    body: &[u8],
    rules: &IntakeRules,
    drops: &RelabelDrops,
    now: Timestamp,
) -> Result<Batch, RequestError> {
    let Push { api, daemon, metrics, client, kind, pusher, tenant } = push;
    let posted = decode_alerts(body)?;
    let stamp = if kind == PushKind::Job { Stamp::of(body) } else { None };
    let mut origin = PushOrigin::from_sender(client);
    (origin.kind, origin.pusher) = (kind, pusher);
    origin.job = (kind == PushKind::Job).then(|| JobRun {
        run: stamp.and_then(|it| it.run),
        is_from_terminal: stamp.is_some_and(|it| it.is_from_terminal),
    });

    let mut batch = Batch {
        push: origin,
        job: stamp.map(|it| it.job),
        alerts: Vec::with_capacity(posted.len()),
        dropped: Vec::new(),
        invalid: Vec::new(),
        first_unlabeled: posted.iter().position(|alert| !alert.has_labels_field),
    };
    let resolve_timeout = daemon.resolve_timeout();
    // `alert expire` pushes stored labels. Relabelling them again could drop or rename the resolve.
    let is_relabelled = kind == PushKind::Expire;
    let mut firing = 0;
    let mut resolved = 0;
    for mut posted in posted {
        if kind == PushKind::Job {
            restore_times(&mut posted, now);
        }
        if posted.is_firing_at(now) {
            firing += 1;
        } else {
            resolved += 1;
        }
        let before = posted.labels.clone();
        let mut alert = match posted.validate(now, resolve_timeout, rules.names) {
            Ok(alert) => alert,
            Err(error) => {
                batch.invalid.push((before, error.to_string()));
                continue;
            }
        };

        let dropped_by = if is_relabelled { None } else { rules.relabel(&mut alert.labels) };
        match dropped_by {
            None => {
                set_tenant(&mut alert.labels, tenant.map(Tenant::name));
                batch.push.relabelled(before, &alert.labels);
                batch.alerts.push(alert);
            }
            Some(rule) => {
                metrics.relabel_dropped.with_label_values(&[&rule.to_string()]).inc();
                tracing::debug!(
                    component = "intake",
                    rule,
                    labels = format_label_set(&alert.labels),
                    "Alert dropped by alert_relabel_configs"
                );
                drops.record(&alert.labels, rule, rules, now);
                batch.dropped.push((alert.labels, rule));
            }
        }
    }
    metrics.count_received(api.name(), firing, resolved, batch.invalid.len() as u64);
    Ok(batch)
}
