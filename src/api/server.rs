//! Serves connections and dispatches requests to their handlers.

use std::convert::Infallible;
use std::error::Error;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::header::{ACCEPT, ALLOW, AUTHORIZATION, CONNECTION, ORIGIN, USER_AGENT};
use http::{Extensions, HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Version};
use hyper::body::{Body, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use prometheus::Registry;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::http::access::{self, Loopback, Members};
use super::http::backlog::{Backlog, WAKEUP_INTERVAL, Waited};
use super::http::body::IncomingBody;
use super::http::cache::ListCache;
use super::http::client_stream::{ClientStream, SharedStream};
use super::http::compress;
use super::http::cors::{self, Origins};
use super::http::get_limit::{self, GetLimit};
use super::http::logins::{ClientUser, PushSender};
use super::http::min_rate::SendMonitor;
use super::http::refusals::{self, LogLimit};
use super::http::request_body::BodyLimits;
use super::http::response::{self, Response};
use super::http::route::{
    NoRoute, Route, is_push, push_path, redirect, route, routed_path, strip_route_prefix,
};
use super::http::web_config::WebConfig;
use super::metrics::{self, ApiMetrics};
use super::ui_files::UiFiles;
use super::v1::alert_table::AlertTableCache;
use super::v1::{self, operations};
use super::v2::intake::{Intake, describe_client};
use super::v2::push_api::PushApi;
use super::v2::{alerts, groups, openapi, receivers, silences, status};
use crate::check::CheckHandle;
use crate::daemon::{Caller, Handle};
use crate::engine::Pusher;
use crate::forward::{TOCSIN_ID, TOCSIN_PATH, tocsin_path};
use crate::model::Matchers;
use crate::net::blocking::run_blocking;
use crate::net::{Activity, Connection, Listener, Peer, UserSource};

/// How long a client may take to send the headers of its first request. Also the HTTP/2 ping
/// interval.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// How long an idle connection stays open. Prometheus closes its side after 5m, and the client
/// should close first: a server that does may cut off a request that is just being sent.
const IDLE_TIMEOUT: Duration = Duration::from_secs(6 * 60);
/// Limits the concurrent HTTP/2 requests per connection, because each may hold an unread response.
const MAX_HTTP2_STREAMS: u32 = 16;
/// How long a read may run after its client has closed its sending side.
const CLOSED_CLIENT_GRACE: Duration = Duration::from_secs(1);

/// The server's settings and dependencies.
pub struct ApiConfig {
    pub daemon: Arc<Handle>,
    pub check: Arc<CheckHandle>,
    pub intake: Intake,
    pub limits: BodyLimits,
    pub origins: Origins,
    /// Who has full access on loopback. `None` in standalone mode, where every client has.
    pub members: Option<Arc<Members>>,
    /// The web UI's static files.
    pub page: UiFiles,
    /// `--web.user-from`
    pub user_source: Option<UserSource>,
    pub get_limit: GetLimit,
    /// `--web.timeout`; zero means no timeout.
    pub timeout: Duration,
    /// `--delivery.fallback-after`, or `None` without `--delivery.confirm`.
    pub confirm_margin: Option<Duration>,
    /// `--delivery.must-page`
    pub must_page: Vec<Matchers>,
    /// The prefix of all paths: `/`, or `/some/path`.
    pub route_prefix: String,
    /// The registry that `/metrics` exposes.
    pub registry: Registry,
    pub metrics: ApiMetrics,
}

pub struct Api {
    config: ApiConfig,
    id: HeaderValue,
    tables: Arc<AlertTableCache>,
    lists: ListCache,
    /// How often the history records a push that got a 401.
    denials: LogLimit<()>,
}

impl Api {
    #[must_use]
    pub fn new(config: ApiConfig) -> Self {
        let id =
            HeaderValue::from_str(config.intake.id()).unwrap_or(HeaderValue::from_static("tocsin"));
        Self {
            config,
            id,
            tables: Arc::default(),
            lists: ListCache::default(),
            denials: LogLimit::default(),
        }
    }

    /// `anonymous` is the connection of a loopback client that has not logged in.
    async fn handle(
        &self,
        request: Request<impl IncomingBody>,
        anonymous: Option<Loopback>,
    ) -> Response {
        let started = Instant::now();
        let method = request.method().clone();
        let path = routed_path(&self.config.route_prefix, &method, request.uri().path());
        let below = strip_route_prefix(&self.config.route_prefix, &path);
        let found = below.map_or(Err(NoRoute::NotFound), |below| route(&method, below));
        let in_api_v2 = below.is_some_and(|below| below.starts_with("/api/v2/"));
        let has_cors = in_api_v2 || matches!(below, Some("/api/v1/alerts" | "/api/v1/alerts/"));
        if has_cors && cors::is_preflight(&method, request.headers()) {
            return self.config.origins.preflight(request.headers());
        }

        let origin = request.headers().get(ORIGIN).cloned();
        let forwarding_path = tocsin_path(request.headers());
        let accepts_gzip = accepts_gzip(&request);

        let mut response = match found {
            Ok(route) => self.respond(route, request, anonymous).await,
            Err(no_route) => self.respond_unrouted(no_route, &path, in_api_v2, request).await,
        };

        if has_cors {
            response = self.config.origins.allow(response::no_store(response), origin.as_ref());
        }
        if in_api_v2 {
            self.identify(response.headers_mut(), &forwarding_path);
        }

        let size = if in_api_v2 { None } else { response.body().size_hint().exact() };
        self.config.metrics.observe(
            found.ok(),
            &method,
            response.status(),
            started.elapsed(),
            size,
        );
        if accepts_gzip { compress::gzip(response) } else { response }
    }

    async fn respond(
        &self,
        route: Route,
        mut request: Request<impl IncomingBody>,
        anonymous: Option<Loopback>,
    ) -> Response {
        if let Some(err) = self.config.origins.check(&request) {
            let client = request.extensions().get().copied();
            refusals::log("Rejected a browser's request", client, &err);
            return response::json_string(StatusCode::FORBIDDEN, &err);
        }

        if let Some((members, connection)) = self.config.members.as_ref().zip(anonymous)
            && !access::is_open(route, request.uri().query())
        {
            let foreign_host = self.config.origins.check_host(&request);
            if let Some(err) = members.check(connection).await.or(foreign_host) {
                return self.respond_to_outside_user(route, connection, &err);
            }
        }

        if matches!(route, Route::PostAlerts | Route::PostAlertsV1) {
            let pusher = self.pusher(request.extensions(), anonymous).await;
            request.extensions_mut().insert(pusher);
        }
        self.run_handler(route, request).await
    }

    /// A loopback client is identified once per connection.
    async fn pusher(&self, request: &Extensions, anonymous: Option<Loopback>) -> Pusher {
        let Some(members) = &self.config.members else { return Pusher::Unidentified };
        match (request.get(), anonymous.zip(request.get::<Arc<OnceCell<Pusher>>>())) {
            (Some(Peer::Unix { uid, .. }), _) => Pusher::Member(*uid),
            (_, Some((connection, known))) => {
                *known.get_or_init(|| members.identify(connection)).await
            }
            _ => Pusher::Unidentified,
        }
    }

    fn respond_to_outside_user(&self, route: Route, connection: Loopback, err: &str) -> Response {
        if route == Route::Status {
            return status::without_config(&self.config.daemon, err);
        }
        refusals::log("Rejected a local request", Some(Peer::Tcp(connection.client)), &err);
        response::json_string(StatusCode::FORBIDDEN, err)
    }

    /// Responds to a request that matches no route. API v2 has its own format for errors.
    async fn respond_unrouted(
        &self,
        no_route: NoRoute,
        path: &str,
        in_api_v2: bool,
        request: Request<impl IncomingBody>,
    ) -> Response {
        let method = request.method();
        if let NoRoute::Method(allowed) = no_route {
            if in_api_v2 {
                return response::method_not_allowed(method, allowed);
            }
            let response = response::text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
            return response::with_header(response, ALLOW, allowed);
        }

        if let Some((status, location)) = redirect(&self.config.route_prefix, method, request.uri())
        {
            return response::redirect(status, location);
        }
        if is_push(method, path) && self.config.origins.check(&request).is_none() {
            return self.reject_wrong_path(path, request).await;
        }

        if in_api_v2 {
            let message = format!("path {path} was not found");
            return response::framework_error(StatusCode::NOT_FOUND, 404, &message);
        }
        response::text(StatusCode::NOT_FOUND, "404 page not found\n")
    }

    /// Adds the headers by which a forwarding tocsin recognizes this one. `forwarding_path` is the
    /// request's `Tocsin-Path`, whose last ID is the sender's.
    fn identify(&self, headers: &mut HeaderMap, forwarding_path: &str) {
        headers.insert(HeaderName::from_static(TOCSIN_ID), self.id.clone());

        let sender = forwarding_path.rsplit(',').next().filter(|id| !id.is_empty());
        if let Some(path) = sender.and_then(|sender| self.config.daemon.notifying_path(sender))
            && let Ok(path) = HeaderValue::try_from(path)
        {
            headers.insert(HeaderName::from_static(TOCSIN_PATH), path);
        }
    }

    /// Runs the handler, subject to the GET concurrency limit and the request timeout.
    async fn run_handler(&self, route: Route, request: Request<impl IncomingBody>) -> Response {
        let ApiConfig { get_limit, metrics, timeout, .. } = &self.config;
        let permit = if matches!(*request.method(), Method::GET | Method::HEAD)
            && !route.is_exempt_from_get_limit()
        {
            let Some(permit) = get_limit.try_acquire(&metrics.in_flight) else {
                metrics.over_limit.inc();
                return get_limit.rejection();
            };
            Some(permit)
        } else {
            None
        };

        let handled = self.dispatch(route, request);
        let response = if timeout.is_zero() {
            handled.await
        } else {
            match tokio::time::timeout(*timeout, handled).await {
                Ok(response) => response,
                Err(_elapsed) => get_limit::timed_out(*timeout),
            }
        };

        match permit {
            // The response may be streamed, so it holds the permit until it is dropped.
            Some(permit) => response::with_guard(response, permit),
            None => response,
        }
    }

    /// Responds to a push whose path has a wrong prefix or API version.
    async fn reject_wrong_path(&self, path: &str, request: Request<impl IncomingBody>) -> Response {
        let ApiConfig { daemon, intake, limits, metrics, route_prefix, .. } = &self.config;
        let status = StatusCode::NOT_FOUND;
        let reason = format!("path {path:.100} was not found; push to {}", push_path(route_prefix));
        intake.record_misdirected(daemon, limits, metrics, request, (status, &reason)).await;
        response::framework_error(status, status.as_u16(), &reason)
    }

    /// The user that `--web.user-from` identifies.
    fn user(&self, headers: &HeaderMap) -> Option<String> {
        self.config.user_source.as_ref()?.user(headers)
    }

    /// The words that `settings.js` reads. URL encoding makes the user's name safe in HTML.
    fn ui_settings(&self, headers: &HeaderMap) -> String {
        let daemon = &self.config.daemon;
        let user = self.user(headers).map(|user| {
            format!(
                "user={}",
                url::form_urlencoded::byte_serialize(user.as_bytes()).collect::<String>()
            )
        });
        let words = [
            daemon.alertmanager_config().is_none().then_some("forwards-only"),
            daemon.history().is_some().then_some("history"),
            daemon.confirmation().is_some().then_some("confirms"),
            daemon
                .paging()
                .is_some_and(|it| it.flags().pagers.regex().is_some())
                .then_some("pagers"),
            user.as_deref(),
        ];
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    async fn dispatch(&self, route: Route, request: Request<impl IncomingBody>) -> Response {
        let ApiConfig { daemon, check, intake, limits, metrics, page, .. } = &self.config;
        let (tables, uri, headers) = (&self.tables, request.uri(), request.headers());
        if checks_accept(route)
            && let Some(rejection) = response::check_accept(headers)
        {
            return rejection;
        }

        let (query, mode) = (uri.query(), intake.mode());
        let caller = request.extensions().get().copied().unwrap_or(Caller::Anonymous);
        match route {
            Route::Root if accepts_html(headers) => {
                let settings = self.ui_settings(headers);
                page.page(uri.path(), headers, &settings).await
            }
            Route::Root => operations::root(),
            Route::UiFile => page.file(uri.path(), headers).await,
            Route::Healthy => operations::healthy(),
            Route::Ready => operations::ready(daemon, check, query).await,
            Route::Reload => operations::reload(daemon).await,
            Route::Metrics => {
                daemon.update_metrics().await;
                metrics::render(&self.config.registry)
            }
            Route::Alertmanagers => operations::alertmanagers(daemon),
            Route::Check => v1::check::get(daemon, check, query).await,
            Route::CheckRules => v1::check::rules(daemon, check, query, headers).await,
            Route::Drill => v1::check::drill(daemon, check, query).await,
            Route::Queues => operations::queues(daemon, intake.drops(), query).await,
            Route::RetryRejected => operations::retry_rejected(daemon, query, mode).await,
            Route::History => v1::history::list(daemon, query, headers, mode).await,
            Route::HistoryCopy => v1::history_copy::stream(daemon),
            Route::HistoryNotification => {
                v1::history_notification::get(daemon, uri.path(), headers).await
            }
            Route::Explain => {
                v1::explain::get(daemon, intake.drops().list(), uri, headers, mode).await
            }
            Route::Compare => v1::compare::get(daemon, self.config.confirm_margin, query).await,
            Route::Report => {
                let ApiConfig { confirm_margin, must_page, .. } = &self.config;
                v1::report::get(daemon, confirm_margin.is_some(), must_page.clone(), query, mode)
                    .await
            }
            Route::UiGroups => v1::groups::list(daemon, tables, query, headers, mode).await,
            Route::Timeline => v1::timeline::get(daemon, tables, query, headers, mode).await,
            Route::Acknowledgements => {
                v1::acknowledgements::list(daemon, tables, query, headers, mode).await
            }
            Route::Silenced => v1::silences::silenced(daemon, tables, headers).await,
            Route::PreviewSilence => {
                v1::silences::preview(daemon, tables, query, headers, mode, caller).await
            }
            Route::Matchers => v1::matchers::parse(query, headers, mode).await,
            Route::Routes => v1::routes::show(daemon, query, headers, mode).await,
            Route::OpenApiV1 => v1::openapi::document(&self.config.route_prefix),
            Route::Status => status::show(daemon),
            Route::Receivers => receivers::list(daemon, query, mode).await,
            Route::GetAlerts => {
                let list = alerts::list(daemon, query, mode);
                self.lists.get_or_build(daemon, uri, accepts_gzip(&request), list).await
            }
            Route::Groups => {
                let list = groups::list(daemon, query, mode);
                self.lists.get_or_build(daemon, uri, accepts_gzip(&request), list).await
            }
            Route::GetSilences => silences::list(daemon, query, mode).await,
            Route::PostSilences => {
                let user = self.user(headers);
                silences::post(daemon, limits, request, user, caller).await
            }
            Route::GetSilence => silences::get(daemon, silence_id(uri.path())).await,
            Route::DeleteSilence => silences::delete(daemon, silence_id(uri.path()), caller).await,
            Route::OpenApi => openapi::document(&self.config.route_prefix),
            Route::PostAlerts => intake.post(PushApi::V2, daemon, limits, metrics, request).await,
            Route::PostAlertsV1 => intake.post(PushApi::V1, daemon, limits, metrics, request).await,
            Route::RemovedV1 => operations::removed_v1(),
        }
    }
}

/// Returns true if the route rejects a request whose `Accept` header excludes JSON.
fn checks_accept(route: Route) -> bool {
    matches!(
        route,
        Route::Status
            | Route::Receivers
            | Route::GetAlerts
            | Route::Groups
            | Route::GetSilences
            | Route::GetSilence
            | Route::DeleteSilence
    )
}

fn accepts_gzip<B>(request: &Request<B>) -> bool {
    request.method() == Method::GET && compress::is_accepted(request.headers())
}

/// Returns true for a browser's navigation request.
fn accepts_html(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    accepted.into_iter().any(|types| types.contains("text/html"))
}

/// Alertmanager accepts a method in any case, as in `curl -X post`.
fn uppercase_method(method: &mut Method) {
    if method.as_str().bytes().any(|byte| byte.is_ascii_lowercase())
        && let Ok(uppercase) = method.as_str().to_ascii_uppercase().parse()
    {
        *method = uppercase;
    }
}

/// Returns the last segment of `path`.
fn silence_id(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or_default()
}

/// What the connections of one listener share.
struct Server {
    api: Arc<Api>,
    web: Arc<WebConfig>,
    /// `None` for a Unix socket.
    address: Option<SocketAddr>,
    /// The listener's address, if it is on loopback.
    loopback: Option<SocketAddr>,
    stop: CancellationToken,
}

/// Serves the listener's connections until `stop` is cancelled, then waits for the requests in
/// flight. The caller sets the deadline for that wait.
pub async fn serve(
    mut listener: Listener,
    api: Arc<Api>,
    web: Arc<WebConfig>,
    stop: CancellationToken,
) {
    let address = listener.local_addr();
    let loopback = address.filter(|address| address.ip().to_canonical().is_loopback());
    let server = Arc::new(Server { api, web, address, loopback, stop });

    let mut connections = JoinSet::new();
    let mut backlog = Backlog::at_startup();
    loop {
        backlog.before_accept(&listener);
        let accepted = tokio::select! {
            () = server.stop.cancelled() => break,
            connection = listener.accept() => Some(connection),
            // Reap finished tasks.
            Some(_ended) = connections.join_next() => None,
            () = tokio::time::sleep(WAKEUP_INTERVAL) => None,
        };
        backlog.on_wakeup();

        let Some(connection) = accepted else { continue };
        let (waited, turn) = backlog.begin_turn(&connection).unzip();
        connections.spawn(serve_connection(connection, waited, Arc::clone(&server)));
        if let Some(turn) = turn {
            turn.ended().await;
        }
    }

    // This deletes a Unix socket's file, and the disk may hang.
    run_blocking(|| drop(listener));
    while connections.join_next().await.is_some() {}
}

/// Serves one connection until either side closes it or the client is too slow.
async fn serve_connection(
    connection: Connection,
    waited: Option<Arc<Waited>>,
    server: Arc<Server>,
) {
    let peer = connection.peer();
    let activity = connection.activity();
    let monitor = SendMonitor::default();
    let ApiConfig { metrics, get_limit, .. } = &server.api.config;
    let header_timeout = async {
        tokio::time::sleep(HEADER_TIMEOUT).await;
        if activity.has_received_request() {
            std::future::pending::<()>().await;
        }
    };

    metrics.connections.inc();
    // Poll requests first, so that one that has just arrived is seen before any timeout.
    let ended = tokio::select! {
        biased;
        ended = serve_requests(connection, waited, &activity, &monitor, &server) => ended,
        () = activity.evicted() => {
            metrics.displaced.inc();
            Err("closed to admit a new connection (--web.max-connections)".into())
        }
        () = monitor.too_slow(|| get_limit.is_reached()) => Err("the client reads its response too slowly".into()),
        () = header_timeout => Err("timed out waiting for the first request".into()),
    };
    metrics.connections.dec();

    if let Err(error) = ended {
        if error.downcast_ref().is_some_and(hyper::Error::is_parse) {
            let err = format!("{error}; does the client use HTTPS on a port without TLS?");
            refusals::log("Rejected a request that is not valid HTTP", Some(peer), &err);
        }
        // Only a debug message: each request on the connection was either handled or never started.
        tracing::debug!(component = "web", remote = %peer, err = %error, "Connection ended");
    }
}

/// Performs the TLS handshake, if TLS is configured, and then serves requests.
async fn serve_requests(
    connection: Connection,
    waited: Option<Arc<Waited>>,
    activity: &Activity,
    monitor: &SendMonitor,
    server: &Arc<Server>,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let peer = connection.peer();
    connection.first_bytes().await?;
    let connection = ClientStream::new(server.web.handshake(connection).await?, monitor.clone());
    let stream = connection.share();

    let waited = Mutex::new(waited);
    let pusher = Arc::new(OnceCell::<Pusher>::new());
    let user = ClientUser::new(peer, server.address);
    let service = service_fn(|mut request: Request<Incoming>| {
        let waited = waited.lock().ok().and_then(|mut waited| waited.take());
        request.extensions_mut().insert(Arc::clone(&pusher));
        request.extensions_mut().insert(Arc::clone(&user));
        let server = Arc::clone(server);
        let activity = activity.clone();
        let monitor = monitor.clone();
        let is_http1 = request.version() <= Version::HTTP_11;
        let watched = (is_http1 && request.method() == Method::GET).then(|| stream.clone());
        async move {
            let exchange = activity.request();
            if request.body().is_end_stream() {
                exchange.mark_complete();
            }
            request.extensions_mut().insert(Arc::clone(&exchange));
            request.extensions_mut().insert(peer);
            uppercase_method(request.method_mut());
            // Only pushes need their order. This one's turn lasts until the response.
            let waited = waited.filter(|_| is_push(request.method(), request.uri().path()));
            if let Some(waited) = &waited {
                request.extensions_mut().insert(Arc::clone(waited));
            }

            let mut response = tokio::select! {
                biased;
                response = handle_guarded(&server, request, peer) => response,
                response = cancel_if_closed(watched) => response,
            };
            if response.status() == StatusCode::UNAUTHORIZED {
                // A tocsin that finds this one in Prometheus's list has no credentials for it.
                response
                    .headers_mut()
                    .insert(HeaderName::from_static(TOCSIN_ID), server.api.id.clone());
            }
            if is_http1 && activity.is_near_limit() {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Infallible>(response::with_guard(response, monitor.track_response()))
        }
    });

    let mut builder = auto::Builder::new(TokioExecutor::new());
    // socat and `nc -N` close their sending side after a push. By default, hyper would cancel it.
    builder.http1().timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).half_close(true);
    let http2 = &mut builder.http2();
    http2
        .timer(TokioTimer::new())
        .keep_alive_interval(Some(HEADER_TIMEOUT))
        .max_concurrent_streams(MAX_HTTP2_STREAMS);

    let serving = builder.serve_connection(TokioIo::new(connection), service);
    let mut serving = pin!(serving);
    tokio::select! {
        ended = serving.as_mut() => ended,
        () = server.stop.cancelled() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    }
}

/// Ends a slow read, such as a report, whose client has gone. A client that has closed only its
/// sending side looks the same, so a quick read still gets its response.
async fn cancel_if_closed(stream: Option<SharedStream<Connection>>) -> Response {
    let Some(stream) = stream else { return std::future::pending().await };
    stream.closed().await;
    tokio::time::sleep(CLOSED_CLIENT_GRACE).await;
    response::text(
        StatusCode::REQUEST_TIMEOUT,
        "The client has closed its side of the connection\n",
    )
}

/// Handles a request, unless the users or the rate limit in `--web.config.file` reject it.
async fn handle_guarded(server: &Server, request: Request<Incoming>, peer: Peer) -> Response {
    // Another tocsin probes with an empty list, which loses no alert.
    let has_alerts = is_push(request.method(), request.uri().path())
        && request.body().size_hint().upper().is_none_or(|bytes| bytes > "[]".len() as u64);
    let agent = request.headers().get(USER_AGENT).cloned();
    let has_credentials = request.headers().contains_key(AUTHORIZATION);
    let sender = has_alerts.then(|| PushSender::of(&request)).flatten();

    let Server { api, web, loopback, .. } = server;
    let loopback = match (peer, *loopback) {
        (Peer::Tcp(client), Some(server)) => Some(Loopback { client, server }),
        _ => None,
    };
    // The kernel names the user on a Unix socket, and on a loopback port that admits only members.
    let is_member = loopback.is_some() && api.config.members.is_some();
    let mut login = None;
    let handler = |mut request: Request<Incoming>, has_login: bool| {
        login = Some(has_login);
        if has_login || is_member || matches!(peer, Peer::Unix { .. }) {
            request.extensions_mut().insert(Caller::Identified);
        }
        api.handle(request, loopback.filter(|_| !has_login))
    };
    let response = web.guard(request, peer, handler).await;
    let ApiConfig { daemon, check, .. } = &api.config;
    if let Some((sender, has_login)) = sender.as_ref().zip(login) {
        sender.note_admitted(check, has_login).await;
    }

    let status = response.status();
    if has_alerts && matches!(status, StatusCode::UNAUTHORIZED | StatusCode::TOO_MANY_REQUESTS) {
        let client = describe_client(agent.as_ref(), Some(&peer));
        check.warn_of_rejected_push(&client, &format!("{status} (--web.config.file)"));
        if let Some(sender) = sender.filter(|_| status == StatusCode::UNAUTHORIZED) {
            sender.note_denied(daemon, check, &client, &api.denials).await;
        }

        // wget sends its password only after a 401.
        if has_credentials || status != StatusCode::UNAUTHORIZED {
            api.config.metrics.rejected.with_label_values(&[status.as_str()]).inc();
        }
    }
    response
}
