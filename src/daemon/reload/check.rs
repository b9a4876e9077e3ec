//! `check-config`: a startup that stops before serving, so it reports the same errors as a startup
//! or a reload.

use std::sync::Arc;

use prometheus::Registry;

use super::wiring::Wiring;
use crate::config::{Config, ConfigError, Warning};
use crate::daemon::actor::mailbox::EngineHandle;
use crate::daemon::{Options, SIDECAR_ADDRESS, clock};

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
/// The error that a startup or a reload would fail with.
pub fn check(options: &Options) -> anyhow::Result<CheckedConfig> {
    let (engine, _commands) = EngineHandle::new();
    let registry = Registry::new();
    // Without a name, one would be chosen and written to the data directory.
    let options = Options { fallback_name: Some(Arc::from("check")), ..options.clone() };
    let mut wiring =
        Wiring::new(&options, &engine, vec![SIDECAR_ADDRESS], "http://localhost", &registry)?;
    wiring.coordinator.reload(clock::now())?;
    if let Some(error) = wiring.coordinator.current().tenant_error() {
        return Err(ConfigError::UnknownTenant(error).into());
    }

    let warnings = wiring.delivery.borrow().warnings.clone();
    Ok(CheckedConfig { config: Arc::clone(wiring.coordinator.current()), warnings })
}
