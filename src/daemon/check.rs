//! A start that stops before anything runs: what it says of a configuration, a start and a reload say too.

use std::sync::Arc;

use prometheus::Registry;

use super::mailbox::EngineHandle;
use super::reload::NOBODY;
use super::wiring::Wiring;
use super::{Options, SIDECAR, clock};
use crate::config::Config;

/// A configuration that a start would take.
#[derive(Debug)]
pub struct Checked {
    /// What the files say.
    pub config: Arc<Config>,
    /// What a start would warn of.
    pub warnings: Vec<String>,
}

/// Reads the configuration files of `options` and builds all that a start builds of them. Nothing is sent, written or
/// listened to.
///
/// # Errors
///
/// What a start would end with.
pub fn check(options: &Options) -> anyhow::Result<Checked> {
    let (engine, _commands) = EngineHandle::new();
    let registry = Registry::new();
    // Without a name, one would be chosen and written to the data directory.
    let options = Options { fallback_name: Some(Arc::from("check")), ..options.clone() };
    let mut wiring = Wiring::new(&options, &engine, vec![SIDECAR], "http://localhost", &registry)?;
    wiring.coordinator.reload(clock::now())?;
    let mut warnings = wiring.delivery.borrow().warnings();
    if !wiring.coordinator.status().delivers {
        warnings.push(format!("alerts reach nobody: {NOBODY}"));
    }
    Ok(Checked { config: Arc::clone(wiring.coordinator.current()), warnings })
}
