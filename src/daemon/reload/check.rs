//! `check-config`: a startup that stops before serving, so it reports the same errors as a startup
//! or a reload.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use prometheus::Registry;

use super::referenced_files;
use super::wiring::Wiring;
use crate::config::{
    Config, ConfigError, FileRole, HttpClientConfig, LoneFile, Warning, WarningCode,
};
use crate::daemon::actor::mailbox::EngineHandle;
use crate::daemon::backup::alertmanagers::logs::state_reader;
use crate::daemon::{clock, cluster};
use crate::discovery::check_targets_file;
use crate::flags::{Options, SIDECAR_ADDRESS};
use crate::net::{ListenAddress, WebSettings, group_id};
use crate::remote::prometheus::Client;

/// A configuration that tocsin would start with.
#[derive(Debug)]
pub struct CheckedConfig {
    pub config: Arc<Config>,
    /// The warnings that a startup would log.
    pub warnings: Vec<Warning>,
}

/// Loads the configuration files and builds everything that depends on them. Sends nothing, writes
/// nothing and opens no socket.
///
/// # Errors
///
/// The error that a startup or a reload would fail with, or that of an invalid discovery file.
pub fn check(options: &Options) -> anyhow::Result<CheckedConfig> {
    let mut wiring = wire(options)?;
    wiring.coordinator.reload(clock::now())?;
    let config = Arc::clone(wiring.coordinator.current());
    check_tenants(&config)?;
    check_discovery_files(&config)?;

    let warnings = wiring.delivery.borrow().warnings.clone();
    Ok(CheckedConfig { config, warnings })
}

/// Like [`check`], for a running tocsin. It logs nothing about a configuration that does not apply.
pub(super) fn check_quietly(options: &Options) -> anyhow::Result<()> {
    let config = wire(options)?.coordinator.validate(&[])?;
    Ok(check_tenants(&config)?)
}

/// Checks a file as the part that reads it would.
///
/// # Errors
///
/// That part would reject the file.
pub fn check_alone(path: &Path, kind: LoneFile) -> anyhow::Result<()> {
    match kind {
        LoneFile::Targets => check_targets_file(path).map_err(anyhow::Error::msg),
        LoneFile::Web => Ok(WebSettings::read(Some(path)).map(drop)?),
    }
}

/// Builds what a startup builds from the flags alone, and from the files that no reload applies.
pub(super) fn check_flags(options: &Options) -> anyhow::Result<()> {
    if let Some(group) = &options.web.socket_group {
        let has_socket =
            options.web.listen_addresses.iter().any(|it| matches!(it, ListenAddress::Unix(_)));
        if has_socket || !options.is_standalone() {
            group_id(group).context("--web.socket-group")?;
        }
    }
    if options.heartbeat.url.is_some() || options.heartbeat.url_file.is_some() {
        options.heartbeat.http_config.as_deref().map(HttpClientConfig::load).transpose()?;
    }
    if let Some(url) = &options.config.prometheus_url {
        Client::new(url, options.config.prometheus_http_config.as_deref())?;
    }
    if options.backup.confirm {
        state_reader(options)?;
    }
    if options.cluster.is_enabled() {
        cluster::peer_options(options, false, None)?;
    }
    Ok(())
}

fn wire(options: &Options) -> anyhow::Result<Wiring> {
    // Without a name, one would be chosen and written to the data directory.
    let mut options = options.clone();
    options.backup.fallback_name = Some(Arc::from("check"));
    let options = options.with_implied_cluster();
    check_flags(&options)?;

    let (engine, _commands) = EngineHandle::new();
    Wiring::new(&options, &engine, listeners(&options), "http://localhost", &Registry::new())
}

/// The TCP addresses that a sidecar would listen on, as far as they are known without DNS.
fn listeners(options: &Options) -> Vec<SocketAddr> {
    if options.web.listen_addresses.is_empty() || options.web.systemd_socket {
        return vec![SIDECAR_ADDRESS];
    }
    let addresses = options.web.listen_addresses.iter().filter_map(|address| {
        let ListenAddress::Tcp { host, port } = address else { return None };
        let ip = match host.as_str() {
            "" => Ipv4Addr::UNSPECIFIED.into(),
            "localhost" => Ipv4Addr::LOCALHOST.into(),
            host => host.parse().ok()?,
        };
        Some(SocketAddr::new(ip, *port))
    });
    addresses.collect()
}

fn check_tenants(config: &Config) -> Result<(), ConfigError> {
    config.tenant_error().map_or(Ok(()), |error| Err(ConfigError::UnknownTenant(error)))
}

/// A restart would drop the Alertmanagers of an invalid discovery file. A missing one only causes a
/// warning, because another program may be about to write it.
fn check_discovery_files(config: &Config) -> anyhow::Result<()> {
    let files = config.remarks().flat_map(|remarks| &remarks.files);
    let files = files.filter(|file| file.role == FileRole::Targets);
    let mut problems = files.flat_map(referenced_files::check);
    if let Some(invalid) = problems.find(|problem| problem.code == WarningCode::InvalidFile) {
        bail!("{invalid}");
    }
    Ok(())
}
