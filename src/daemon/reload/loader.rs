//! What one load does: it checks the flags, applies the files, and keeps the status. This blocks.

use std::path::PathBuf;
use std::sync::Arc;

use super::check::{check_flags, check_quietly};
use super::delivery::DeliverySwitch;
use super::disabled;
use super::outline::Outlines;
use super::reloader::Status;
use crate::config::{Config, ConfigError, Coordinator, FILE_POLL_INTERVAL, FileWatcher, StandIn};
use crate::daemon::clock;
use crate::flags::Options;

pub(super) struct Loader {
    pub(super) coordinator: Coordinator,
    pub(super) watcher: Option<FileWatcher>,
    pub(super) status: Status,
    /// The running options.
    options: Options,
    delivery: Arc<DeliverySwitch>,
    /// The files that only the flags' check reads.
    checked_files: Vec<PathBuf>,
}

impl Loader {
    /// Loads the first configuration. The web configuration is watched too, because no reload
    /// succeeds while it is broken.
    pub(super) async fn start(
        coordinator: Coordinator,
        options: &Options,
        delivery: Arc<DeliverySwitch>,
    ) -> Result<Self, ConfigError> {
        let watched = coordinator.paths().iter().chain(&options.web.config_file).cloned().collect();
        let mut loader = Self {
            coordinator,
            watcher: options
                .config
                .auto_reload
                .then(|| FileWatcher::new(watched, FILE_POLL_INTERVAL)),
            status: Status { overridden: options.sources.overridden.clone(), ..Status::default() },
            options: options.clone(),
            delivery,
            checked_files: Vec::new(),
        };

        if let Err(error) = loader.load(&[]) {
            loader.delivery.set_outlines(Outlines::load(&options.storage.path).await);
            let paths = loader.coordinator.paths().to_vec();
            loader.load_without_invalid(&paths, error)?;
        }
        loader.status.reload = loader.coordinator.status().clone();
        Ok(loader)
    }

    /// After an error, nothing has changed.
    pub(super) fn reload(&mut self) -> Result<(), ConfigError> {
        let result = self.check_flags().and_then(|()| self.load_files());
        self.status.reload = self.coordinator.status().clone();
        self.status.reload.last_error = result.clone().err();
        result
    }

    /// Checks the flags with which tocsin would start now.
    fn check_flags(&mut self) -> Result<(), ConfigError> {
        self.status.restart_needed.clear();
        let next = Options::from_command_line(self.options.sources.command_line.clone());
        let next = next.map_err(rejection)?;
        let changed = self.options.sources.changes(&next.sources);
        self.status.overridden.clone_from(&next.sources.overridden);

        let next = if changed.is_empty() { self.options.clone() } else { next };
        self.watch_files_of(&next);
        let check = if changed.is_empty() { check_flags } else { check_quietly };
        check(&next).map_err(rejection)?;
        self.status.restart_needed = changed;
        Ok(())
    }

    fn load_files(&mut self) -> Result<(), ConfigError> {
        let Err(error) = self.load(&[]) else {
            self.status.disabled.clear();
            return Ok(());
        };
        // A file that is still invalid must not block changes to the others.
        let disabled = self.coordinator.current().disabled.clone();
        match self.load_without_invalid(&disabled, error) {
            // The files are valid with the new flags. For example, one tests a backup that those add.
            Err(err) if !self.status.restart_needed.is_empty() => {
                tracing::info!(
                    component = "configuration",
                    %err,
                    "The files need the new flags, so their changes apply at the restart"
                );
                Ok(())
            }
            result => result,
        }
    }

    /// Disables those of `paths` that are optional and invalid. Returns `error` if that does not help.
    fn load_without_invalid(
        &mut self,
        paths: &[PathBuf],
        error: ConfigError,
    ) -> Result<(), ConfigError> {
        let optional = self.delivery.outlines().stand_ins(paths, &self.options);
        if optional.is_empty() {
            return Err(error);
        }
        let (disabled, stand_ins) =
            disabled::find(&mut self.coordinator, &self.options, optional).ok_or(error)?;
        self.load(&stand_ins)?;

        for file in &disabled {
            tracing::error!(
                component = "configuration",
                file = %file.path.display(),
                err = %file.error,
                "The file is invalid, so {} until it is repaired",
                file.part.consequence()
            );
        }
        self.status.disabled = disabled;
        Ok(())
    }

    /// Watches the files that a rejected configuration names too: the fix may be in one of them.
    fn load(&mut self, stand_ins: &[StandIn]) -> Result<(), ConfigError> {
        let Self { coordinator, watcher, checked_files, .. } = self;
        coordinator.reload_with(clock::now(), stand_ins, |config| {
            let Some(watcher) = watcher else { return };
            watcher.set_referenced(referenced(config, checked_files));

            let templates = Vec::from_iter(config.roots().flat_map(|it| it.templates.clone()));
            if stand_ins.is_empty() {
                watcher.set_patterns(&templates);
            } else {
                watcher.add_patterns(&templates);
            }
        })
    }

    /// A mistake in one of these fails the reload, so its repair must cause another.
    fn watch_files_of(&mut self, next: &Options) {
        let single = [
            &next.config.local_routes,
            &next.web.config_file,
            &next.config.prometheus_http_config,
            &next.heartbeat.http_config,
            &next.cluster.tls_config,
        ];
        let files = next.config.files.iter().chain(single.into_iter().flatten());
        let loaded = self.coordinator.paths().iter().chain(&self.options.web.config_file);
        let loaded = Vec::from_iter(loaded);
        self.checked_files = files.filter(|file| !loaded.contains(file)).cloned().collect();

        if let Some(watcher) = &mut self.watcher {
            watcher.set_referenced(referenced(self.coordinator.current(), &self.checked_files));
        }
    }
}

fn referenced(config: &Config, checked_files: &[PathBuf]) -> Vec<PathBuf> {
    [&config.tenant_files()[..], checked_files].concat()
}

fn rejection(error: anyhow::Error) -> ConfigError {
    error.downcast().unwrap_or_else(|error: anyhow::Error| {
        let message: Box<dyn std::error::Error + Send + Sync> = format!("{error:#}").into();
        ConfigError::Rejected(message.into())
    })
}
