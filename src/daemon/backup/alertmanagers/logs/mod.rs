//! `--delivery.confirm`: reads the Alertmanagers' notification logs, and passes them to the engine's
//! [`Confirmer`](crate::confirm::Confirmer), which decides.
//!
//! It has its own task, and decodes and decides on blocking threads. Forwarding never waits for it.

mod listing;
mod metrics;
mod missed_pages;
mod port;
mod source;
mod summary;
mod task;

use std::sync::Arc;

pub(crate) use self::port::cluster_listen_address;
pub(crate) use self::summary::Summary;
pub(crate) use self::task::{ConfirmTask, state_reader};
use crate::config::{Config, Coordinator};
use crate::flags::Options;

/// They hide their log and their counters, or accept no pushes.
pub(crate) const UNSUPPORTED: &str =
    "The Alertmanagers built into Mimir, Cortex and Grafana are not supported";

/// Rejects flags that cannot work with the configuration.
pub(crate) fn subscribe(coordinator: &mut Coordinator, options: &Options) {
    let is_enabled = options.backup.confirm;
    let is_followed = options.backup.pagers.is_some();
    let has_must_page = !options.backup.must_page.is_empty();
    coordinator.subscribe(move |config: &Arc<Config>| {
        if is_followed && !is_enabled {
            return Err("--delivery.pagers needs --delivery.confirm".into());
        }
        if has_must_page && !is_enabled {
            return Err("--delivery.must-page needs --delivery.pagers".into());
        }
        if is_enabled && config.prometheus.is_none() {
            let flag = if is_followed { "--delivery.pagers" } else { "--delivery.confirm" };
            return Err(format!(
                "{flag} has no Alertmanager to read: pass a prometheus.yml with --config.file, set \
                 --prometheus.url, or remove the flag"
            )
            .into());
        }
        Ok(Box::new(|| {}))
    });
}
