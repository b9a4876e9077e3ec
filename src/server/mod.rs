//! `tocsin` without a command: runs the daemon, the check and the HTTP server until SIGTERM or
//! SIGINT. Sockets are bound first, so that a port conflict fails early, and served last.

pub(crate) mod listen;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use prometheus::Registry;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::listen::{bind, external_url, own_names, route_prefix};
use crate::api::{
    Api, ApiConfig, ApiMetrics, BodyLimits, GetLimit, Intake, Members, Origins, SpoolTask, UiFiles,
    WebConfig, serve,
};
use crate::check::{CheckHandle, CheckTask};
use crate::config::flags::Flags;
use crate::daemon::{Daemon, flush_log, start_logging, systemd};
use crate::flags::{Options, SIDECAR_ADDRESS};
use crate::journal::{Disk, Files};
use crate::net::Listener;
use crate::spool::DefaultAddress;

/// The same on all supported Linux architectures.
const SIGXFSZ: i32 = 25;
/// How long requests in flight may take to finish at shutdown.
const REQUESTS_DEADLINE: Duration = Duration::from_secs(5);

/// Runs the server until it is signalled.
pub(crate) fn run(command_line: Flags) -> anyhow::Result<ExitCode> {
    let options = Options::from_command_line(command_line)?;
    start_logging(options.logging.level, options.logging.format).context("cannot start logging")?;
    until_signalled(async |stop| {
        let files = Disk::in_storage(&options.storage.path);
        serve_until(options, files, stop).await.map(|()| ExitCode::SUCCESS)
    })
}

/// Runs `task` on a new runtime. SIGTERM and SIGINT cancel the token that it is given.
pub(crate) fn until_signalled<T>(
    task: impl AsyncFnOnce(CancellationToken) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    // The engine is one task, so more workers would mostly wake each other. Heavy work leaves the
    // worker through `crate::net::blocking`, which needs the multi-thread runtime.
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(1);
    }
    let runtime = builder
        .enable_all()
        .thread_name("tocsin")
        .build()
        .context("cannot start the runtime's threads")?;

    let ended = runtime.block_on(async {
        // Exceeding the file size limit (`ulimit -f`) should fail the write, not kill the process.
        let _ignored = signal(SignalKind::from_raw(SIGXFSZ))?;
        let stop = CancellationToken::new();
        tokio::spawn(signalled(stop.clone()));
        task(stop).await
    });

    // The process is about to exit. Dropping the runtime would wait for threads that are stuck on a
    // hung disk, and panic those that wait on a timer.
    std::mem::forget(runtime);
    flush_log();
    ended
}

async fn signalled(stop: CancellationToken) {
    let (Ok(mut terminate), Ok(mut interrupt)) =
        (signal(SignalKind::terminate()), signal(SignalKind::interrupt()))
    else {
        tracing::error!("Cannot handle SIGTERM and SIGINT; graceful shutdown is unavailable");
        return;
    };
    let name = tokio::select! {
        _ = terminate.recv() => "SIGTERM",
        _ = interrupt.recv() => "SIGINT",
    };
    tracing::warn!(signal = name, "Received an OS signal, exiting gracefully...");
    stop.cancel();
}

/// Serves until `stop`, with the journal stored in `files`.
///
/// # Errors
///
/// The configuration is invalid, a socket cannot be bound, or another process uses the data
/// directory.
pub async fn serve_until(
    options: Options,
    files: impl Files,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let listeners = bind(&options).await?;
    let spool = DefaultAddress::among(&listeners, SIDECAR_ADDRESS);
    serve_on(listeners, spool, options, files, stop).await
}

/// Like [`serve_until`], on sockets that are already bound. Without `spool`, it leaves the jobs'
/// files alone.
pub(crate) async fn serve_on(
    listeners: Vec<Listener>,
    spool: Option<DefaultAddress>,
    options: Options,
    files: impl Files,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "Starting tocsin");
    let is_standalone = options.is_standalone();
    let options = options.with_implied_cluster();
    let web =
        Arc::new(WebConfig::load(options.web.config_file.as_deref()).context("--web.config.file")?);
    let members = (!is_standalone).then(|| Members::new(options.web.socket_group.as_deref()));
    let members = members.transpose().context("--web.socket-group")?.map(Arc::new);
    let external_url = external_url(&options, &listeners);
    let registry = Registry::new();
    let addresses = Vec::from_iter(listeners.iter().filter_map(Listener::local_addr));

    // A mistake in the check's flags must fail before the daemon touches any state.
    let check = CheckTask::new(&options, &addresses, &registry)?;
    let check_handle = check.handle();
    let daemon = Daemon::start(&options, files, addresses, &external_url, &registry).await?;
    let check = check.start(Arc::clone(daemon.handle()));

    let stop_serving = CancellationToken::new();
    let mut config = api_config(&options, &daemon, check_handle, members, &external_url, registry)?;
    if let Some(address) = spool {
        let (daemon, metrics) = (Arc::clone(&config.daemon), config.metrics.clone());
        SpoolTask {
            address,
            daemon,
            members: config.members.clone(),
            metrics,
            web: Arc::clone(&web),
        }
        .start(&mut config.intake, stop_serving.clone())
        .context("cannot start the spool's thread")?;
    }

    let api = Arc::new(Api::new(config));
    let mut servers = JoinSet::new();
    for listener in listeners {
        let address = listener.address();
        let tls = web.is_tls();
        tracing::info!(component = "web", address, tls, "Listening on");
        servers.spawn(serve(listener, Arc::clone(&api), Arc::clone(&web), stop_serving.clone()));
    }
    systemd::ready();
    tracing::info!("Server is ready to receive alerts.");
    stop.cancelled().await;

    // Finish the requests in flight first, so that the daemon can still forward their alerts.
    systemd::stopping();
    daemon.handle().set_stopping();
    stop_serving.cancel();
    let finished = async { while servers.join_next().await.is_some() {} };
    if tokio::time::timeout(REQUESTS_DEADLINE, finished).await.is_err() {
        tracing::warn!(component = "web", "Aborted requests that were still running at shutdown");
    }
    daemon.stop(options.forwarding.drain_deadline, check.stop()).await;
    tracing::info!("See you next time!");
    Ok(())
}

fn api_config(
    options: &Options,
    daemon: &Daemon,
    check: Arc<CheckHandle>,
    members: Option<Arc<Members>>,
    external_url: &str,
    registry: Registry,
) -> anyhow::Result<ApiConfig> {
    let daemon = Arc::clone(daemon.handle());
    Ok(ApiConfig {
        intake: Intake::new(&daemon, Arc::clone(&check)),
        daemon,
        check,
        limits: BodyLimits::new(options.web.max_body_size, options.web.read_timeout),
        origins: Origins::new(
            options.web.cors_origin.clone(),
            external_url,
            own_names(external_url),
            options.web.ui_mode,
        ),
        members,
        page: UiFiles::new(options.web.ui_mode, options.web.ui_folder.clone()),
        user_source: options.web.user_source.clone(),
        get_limit: GetLimit::new(options.web.get_concurrency),
        timeout: options.web.request_timeout,
        confirm_margin: options.backup.confirm.then_some(options.backup.fallback_after),
        must_page: options.backup.must_page.clone(),
        route_prefix: route_prefix(options),
        metrics: ApiMetrics::new(&registry)?,
        registry,
    })
}
