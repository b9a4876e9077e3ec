//! Event outputs: files, webhooks and standard output.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use tokio::task::JoinHandle;

use super::event::Schema;
use super::metrics::Metrics;
use super::webhook::Webhook;
use crate::config::alertmanager::EventRecorderConfig;

pub(super) struct Output {
    /// The value of the `output` metric label, such as `file:events.jsonl`.
    pub(super) name: String,
    pub(super) schema: Schema,
    target: Target,
    /// Whether the last write succeeded. Only changes are logged.
    is_healthy: bool,
}

enum Target {
    File(LogFile),
    Webhook(Webhook),
    Stdout,
}

impl Output {
    /// Creates the configured outputs. An invalid one is logged and skipped.
    pub(super) fn from_config(config: &EventRecorderConfig, metrics: &Metrics) -> Vec<Self> {
        let files = config.file_outputs.iter().map(|file| {
            let target = Target::File(LogFile { path: file.path.clone(), open: None });
            let unnamed = format!("file:{}", file.path.display());
            Self::new(identify("file", &file.name, unnamed), target)
        });
        let webhooks = config.webhook_outputs.iter().filter_map(|config| {
            let unnamed = format!("webhook:{}", Webhook::display_url(config));
let (name, schema) = identify("webhook", &config.name, unnamed);
            match Webhook::new(config, metrics.output_drops(&name)) {
                Ok(webhook) => Some(Self::new((name, schema), Target::Webhook(webhook))),
                Err(err) => {
                    tracing::error!(component = "eventrecorder", output = name, %err, "Invalid event output; skipping it");
                    None
                }
            }
        });
        let stdout = config.stdout_outputs.iter().map(|stdout| {
            Self::new(identify("stdout", &stdout.name, "stdout".to_owned()), Target::Stdout)
        });
        files.chain(webhooks).chain(stdout).collect()
    }

    /// Closes the output. For a webhook, returns the task that drains its queue.
    pub(super) fn close(self) -> Option<JoinHandle<()>> {
        match self.target {
            Target::Webhook(webhook) => Some(webhook.close()),
            Target::File(_) | Target::Stdout => None,
        }
    }

    fn new((name, schema): (String, Schema), target: Target) -> Self {
        Self { name, schema, target, is_healthy: true }
    }

    /// Writes one event, given without a trailing newline. Returns true on success.
    pub(super) fn write(&mut self, event: &[u8]) -> bool {
        let line = || [event, b"\n"].concat();
        let written = match &mut self.target {
            Target::File(file) => file.write(&line()),
            Target::Webhook(webhook) => {
                webhook.push(event);
                Ok(())
            }
            Target::Stdout => io::stdout().write_all(&line()),
        };

        // Only a change of health is logged, so that a broken output does not log once per event.
        match (&written, self.is_healthy) {
            (Err(err), true) => {
                tracing::error!(component = "eventrecorder", output = self.name, %err, "Failed to write event");
            }
            (Ok(()), false) => {
                tracing::info!(
                    component = "eventrecorder",
                    output = self.name,
                    "Event output recovered"
                );
            }
            _ => {}
        }

        self.is_healthy = written.is_ok();
        self.is_healthy
    }
}

/// An output's metric label and schema. Alertmanager 0.35 both requires `name` and changes the
/// schema, so the name tells which version the configuration was written for.
fn identify(kind: &str, name: &str, unnamed: String) -> (String, Schema) {
    if name.is_empty() { (unnamed, Schema::V1) } else { (format!("{kind}:{name}"), Schema::V2) }
}

/// An append-only file that is reopened after log rotation.
struct LogFile {
    path: PathBuf,
    open: Option<File>,
}

impl LogFile {
    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let is_current = |file: &File| {
            let identity = |file: std::fs::Metadata| (file.dev(), file.ino());
            let open = file.metadata().map(identity);
            let named = Path::metadata(&self.path).map(identity);
            matches!((open, named), (Ok(open), Ok(named)) if open == named)
        };
        let file = match self.open.take().filter(is_current) {
            Some(file) => file,
            None => OpenOptions::new().append(true).create(true).mode(0o644).open(&self.path)?,
        };
        self.open.insert(file).write_all(line)
    }
}
