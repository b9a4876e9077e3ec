//! `tocsin demo`: the real daemon with a simulated rule engine, Alertmanager and receivers.

mod background;
mod files;
mod notifier;
mod prometheus;
mod rule_engine;
mod stand_ins;
mod story;

use std::io::{IsTerminal as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use clap::Args;
use http::Method;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use self::files::TemporaryDirectory;
use self::rule_engine::RuleEngine;
use self::stand_ins::StandIns;
use super::amtool::http_client;
use crate::client::{Client, Endpoint, PushOptions};
use crate::daemon::{clock, start_logging};
use crate::flags::{LogLevel, Options};
use crate::journal::Disk;
use crate::model::PathFlag;
use crate::net::{ListenAddress, Listener, Request};
use crate::server::listen::bind;
use crate::server::{serve_on, until_signalled};

/// The preferred address of the mock Alertmanager and receivers.
const STAND_INS: SocketAddr = loopback(19093);
/// The preferred address of tocsin.
const TOCSIN: SocketAddr = loopback(19095);
/// `--delivery.pagers`. Every mock is a webhook, so this names the receiver and not a type.
const PAGERS: &str = "pager/webhook";
/// Without a terminal, the time allowed for the notifications that the demo waits for.
const DEADLINE: Duration = Duration::from_secs(120);

const fn loopback(port: u16) -> SocketAddr {
    SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), port)
}

#[derive(Debug, Args)]
pub(super) struct Demo {
    /// Write the demo's configuration to this directory, print how to start tocsin with it, and
    /// exit.
    #[arg(long, value_name = "DIR", value_parser = PathFlag::NonEmpty)]
    write: Option<PathBuf>,
    /// Run only the simulated Prometheus, Alertmanager and receivers. Start tocsin yourself with
    /// the files from --write.
    #[arg(long, conflicts_with = "write")]
    stand_ins: bool,
}

impl Demo {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        if let Some(directory) = self.write {
            files::write(&directory, STAND_INS)?;
            print_line(&how_to_start(&directory));
            return Ok(ExitCode::SUCCESS);
        }
        until_signalled(async |stop| {
            if self.stand_ins { run_stand_ins(stop).await } else { run_all(stop).await }
        })
    }
}

/// Runs the simulation against a tocsin that the user has started.
async fn run_stand_ins(stop: CancellationToken) -> anyhow::Result<ExitCode> {
    let listener = TcpListener::bind(STAND_INS).await.with_context(|| STAND_INS.to_string())?;
    let stand_ins = StandIns::new();
    tokio::spawn(Arc::clone(&stand_ins).serve(listener));
    let notified = async {
        stand_ins.notified().await;
        Ok(())
    };
    simulate(TOCSIN, &stand_ins, &stop, notified).await
}

/// Runs the simulation and tocsin.
async fn run_all(stop: CancellationToken) -> anyhow::Result<ExitCode> {
    let listener = match TcpListener::bind(STAND_INS).await {
        Ok(listener) => listener,
        Err(_taken) => TcpListener::bind(loopback(0)).await?,
    };
    let address = listener.local_addr()?;
    let stand_ins = StandIns::new();
    tokio::spawn(Arc::clone(&stand_ins).serve(listener));

    let directory = TemporaryDirectory::new()?;
    notifier::show(directory.path(), address, &stand_ins, &stop).await?;
    if stop.is_cancelled() {
        return Ok(interrupted());
    }
    // The simulated day's warnings would interrupt the story.
    stand_ins.show_chat(false);
    files::write(directory.path(), address)?;
    let (bound, alertmanager_address) = oneshot::channel();
    // The Alertmanager stops last, or the sidecar would log that it is unreachable.
    let sidecar_stopped = CancellationToken::new();
    let alertmanager = async {
        let _stops_all = stop.drop_guard_ref();
        background::alertmanager(directory.path(), bound, sidecar_stopped.clone()).await
    };
    let sidecar = async {
        let _stops_alertmanager = sidecar_stopped.drop_guard_ref();
        let alertmanager = alertmanager_address.await?;
        stand_ins.prometheus.add_target(alertmanager);
        files::write_sidecar(directory.path(), alertmanager, address)?;
        run_sidecar(options(directory.path(), address)?, address, &stand_ins, &stop).await
    };
    let (alertmanager, sidecar) = tokio::join!(alertmanager, sidecar);
    alertmanager.and(sidecar)
}

/// Runs the tocsin whose web UI the user opens. `mocks` is the address of `stand_ins`.
async fn run_sidecar(
    mut options: Options,
    mocks: SocketAddr,
    stand_ins: &StandIns,
    stop: &CancellationToken,
) -> anyhow::Result<ExitCode> {
    start_logging(options.logging.level, options.logging.format)?;
    let (listeners, tocsin) = listen(&mut options, TOCSIN.port()).await?;
    stand_ins.prometheus.add_target(tocsin);
    let files = Disk::in_storage(&options.storage.path);
    let serving = async {
        let _stops_all = stop.drop_guard_ref();
        serve_on(listeners, None, options, files, stop.clone()).await
    };
    let simulating = async {
        let _stops_all = stop.drop_guard_ref();
        tokio::select! {
            simulated = simulate(tocsin, stand_ins, stop, story::tell(tocsin, mocks, stand_ins)) => simulated,
            failed = story::raise(tocsin, stand_ins) => failed.map(|()| ExitCode::FAILURE),
        }
    };
    let (served, simulated) = tokio::join!(serving, simulating);
    served.and(simulated)
}

fn options(directory: &Path, prometheus: SocketAddr) -> anyhow::Result<Options> {
    let mut options = Options::default();
    options.config.files =
        ["prometheus.yml", "fallback.yml"].map(|name| directory.join(name)).into();
    options.config.local_routes = Some(directory.join("routes.yml"));
    options.storage.path = directory.join("data");
    options.config.prometheus_url = Some(format!("http://{prometheus}").parse()?);
    options.backup.pagers = Some(PAGERS.parse().map_err(anyhow::Error::msg)?);
    options.backup.confirm = true;
    options.backup.confirm_interval = Duration::from_secs(1);
    options.backup.fallback_after = Duration::from_secs(3);
    // Also how long a drill waits before its resolve.
    options.config.prometheus_interval = Duration::from_secs(1);
    // Failures already show in the mocks' output.
    options.logging.level = LogLevel::ERROR;
    Ok(options)
}

/// Binds tocsin's socket, on a random port if `port` is taken.
async fn listen(options: &mut Options, port: u16) -> anyhow::Result<(Vec<Listener>, SocketAddr)> {
    let at = |port| ListenAddress::Tcp { host: TOCSIN.ip().to_string(), port };
    options.web.listen_addresses = vec![at(port)];
    let listeners = match bind(options).await {
        Ok(listeners) => listeners,
        Err(_taken) => {
            options.web.listen_addresses = vec![at(0)];
            bind(options).await?
        }
    };
    let address = listeners.iter().find_map(Listener::local_addr).context("no address")?;
    options.web.external_url = Some(format!("http://{address}"));
    Ok((listeners, address))
}

/// Plays the day and `steps`. On a terminal it runs until `stop`; otherwise until they are done.
async fn simulate(
    tocsin: SocketAddr,
    stand_ins: &StandIns,
    stop: &CancellationToken,
    steps: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<ExitCode> {
    let seen = async {
        steps.await?;
        if is_interactive() {
            return std::future::pending().await;
        }
        request(&endpoint(tocsin)?, Method::GET, "/").await
    };
    let deadline = if is_interactive() { Duration::MAX } else { DEADLINE };
    tokio::select! {
        never = rule_engine(tocsin, stand_ins) => never,
        () = stop.cancelled() => Ok(interrupted()),
        seen = tokio::time::timeout(deadline, seen) => {
            seen.context("timed out waiting for the notifications")??;
            print_line("\nDone. In a terminal, the demo runs until Ctrl-C.");
            Ok(ExitCode::SUCCESS)
        }
    }
}

/// Without a terminal, the demo exits after its last step.
fn is_interactive() -> bool {
    std::io::stdin().is_terminal()
}

/// On a terminal, Ctrl-C is the demo's normal end.
fn interrupted() -> ExitCode {
    if is_interactive() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Evaluates the rules periodically. Returns only if the client cannot be built.
async fn rule_engine(tocsin: SocketAddr, stand_ins: &StandIns) -> anyhow::Result<ExitCode> {
    let options = PushOptions { give_up_after: Duration::from_secs(5), ..PushOptions::default() };
    let client = Client::new(&endpoint(tocsin)?, options)?;
    let mut rule_engine = RuleEngine::new(client);
    let mut ticks = tokio::time::interval(rule_engine::INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if let Err(error) = rule_engine.evaluate(clock::now(), &stand_ins.prometheus).await {
            print_line(&format!("The rule engine cannot send its alerts: {error}"));
        }
    }
}

fn endpoint(tocsin: SocketAddr) -> anyhow::Result<Endpoint> {
    Ok(Endpoint::parse(&format!("http://{tocsin}"))?)
}

/// Returns the body of tocsin's response, if that is a success.
async fn request(tocsin: &Endpoint, method: Method, path: &str) -> anyhow::Result<Bytes> {
    let client = http_client(tocsin, None, None)?;
    let url = tocsin.url("/").join(path)?;
    let response = client.send(Request::new(method, url.clone(), DEADLINE)).await?;
    anyhow::ensure!(response.status.is_success(), "{url} returned {}", response.status_text());
    Ok(response.body)
}

/// The name that the program was run as, such as `target/debug/tocsin`.
fn program() -> String {
    std::env::args().next().unwrap_or_else(|| "tocsin".to_owned())
}

fn how_to_start(directory: &Path) -> String {
    let program = program();
    let directory = directory.display();
    format!(
        "\
Wrote the demo's configuration to {directory}. Start the simulated environment:

  {program} demo --stand-ins

Then start tocsin in another terminal:

  {program} --config.file={directory}/prometheus.yml \
--delivery.local-routes={directory}/alertmanager.yml \\
    --config.file={directory}/tocsin.yml \\
    --storage.path={directory}/data --web.listen-address={TOCSIN}

To use your own setup, list your Alertmanagers in examples/alertmanagers.yml and your receivers
in alertmanager.yml."
    )
}

/// Prints a line. A closed standard output does not end the demo.
fn print_line(line: &str) {
    drop(writeln!(std::io::stdout(), "{line}"));
}
