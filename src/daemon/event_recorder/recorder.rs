//! The bounded queue between the engine and the thread that writes events.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use prometheus::Registry;
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::event;
use super::metrics::Metrics;
use super::output::Output;
use crate::config::alertmanager::EventRecorderConfig;
use crate::engine::{Plan, Report};
use crate::model::Timestamp;

const QUEUE_CAPACITY: usize = 8192;
/// How long shutdown waits for queued events to be written.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle for recording events. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Recorder {
    queue: SyncSender<Item>,
    config: Arc<watch::Sender<Option<EventRecorderConfig>>>,
    metrics: Metrics,
}

#[derive(Debug)]
enum Item {
    Report {
        at: Timestamp,
        report: Report,
        plan: Option<Arc<Plan>>,
        position: u32,
    },
    /// A startup or shutdown event: its time, type and data.
    Event(Timestamp, &'static str, Value),
    /// Stops the writer, which signals the sender after writing all earlier items.
    Stop(SyncSender<()>),
}

impl Recorder {
    /// Starts the writer thread. `instance` is the host name.
    pub fn start(instance: String, registry: &Registry) -> anyhow::Result<Self> {
        let (queue, items) = sync_channel(QUEUE_CAPACITY);
        let (config, outputs) = watch::channel(None);
        let metrics = Metrics::new(registry)?;
        let writer = Writer {
            instance,
            position: 0,
            metrics: metrics.clone(),
            config: outputs,
            outputs: Vec::new(),
        };
        let runtime = Handle::current();
        std::thread::Builder::new().name("events".to_owned()).spawn(move || {
            let _entered = runtime.enter();
            writer.run(&items);
        })?;
        Ok(Self { queue, config: Arc::new(config), metrics })
    }

    /// Replaces the outputs, starting with the next event.
    pub fn apply_config(&self, config: Option<&EventRecorderConfig>) {
        self.config.send_if_modified(|current| {
            let is_new = current.as_ref() != config;
            if is_new {
                *current = config.cloned();
            }
            is_new
        });
    }

    /// Queues the events of `reports`. `position` is this peer's cluster position. Never blocks.
    pub fn record(&self, reports: &[(Timestamp, Report)], plan: Option<&Arc<Plan>>, position: u32) {
        if self.config.borrow().is_none() {
            return;
        }
        for (at, report) in reports {
            if let Some(kind) = event::kind(report) {
                let report = report.clone();
                let plan = plan.cloned();
                self.push(kind, Item::Report { at: *at, report, plan, position });
            }
        }
    }

    /// Records the startup event.
    pub fn started(&self, at: Timestamp, version: &str) {
        let kind = "alertmanager_startup_event";
        self.push(kind, Item::Event(at, kind, json!({ "version": version })));
    }

    /// Records the shutdown event and waits up to `SHUTDOWN_TIMEOUT` for the queue to drain.
    pub fn stop(&self, at: Timestamp) {
        let kind = "alertmanager_shutdown_event";
        self.push(kind, Item::Event(at, kind, json!({})));
        let (done, written) = sync_channel(1);
        if self.queue.try_send(Item::Stop(done)).is_ok() {
            // On timeout, the remaining events are lost.
            let _written = written.recv_timeout(SHUTDOWN_TIMEOUT);
        }
    }

    fn push(&self, kind: &str, item: Item) {
        match self.queue.try_send(item) {
            Ok(()) => self.metrics.queue_length.inc(),
            Err(_full) => self.metrics.dropped(kind),
        }
    }
}

struct Writer {
    instance: String,
    /// This peer's position in the cluster.
    position: u32,
    metrics: Metrics,
    config: watch::Receiver<Option<EventRecorderConfig>>,
    outputs: Vec<Output>,
}

impl Writer {
    fn run(mut self, items: &Receiver<Item>) {
        while let Ok(item) = items.recv() {
            if self.config.has_changed().unwrap_or(false) {
                let config = self.config.borrow_and_update().clone();
                let new = config
                    .map(|config| Output::from_config(&config, &self.metrics))
                    .unwrap_or_default();
                // Old outputs drain in the background.
                for old in std::mem::replace(&mut self.outputs, new) {
                    drop(old.close());
                }
            }

            match item {
                Item::Report { at, report, plan, position } => {
                    self.position = position;
                    for event in event::events(at, &report, plan.as_deref()) {
                        self.write(at, event::kind(&report).unwrap_or_default(), event);
                    }
                }
                Item::Event(at, kind, event) => self.write(at, kind, event),
                Item::Stop(done) => {
                    let closing =
                        std::mem::take(&mut self.outputs).into_iter().filter_map(Output::close);
                    let closing: Vec<_> = closing.collect();
                    Handle::current().block_on(async {
                        for output in closing {
                            // The task has its own timeout and returns no error.
                            drop(output.await);
                        }
                    });
                    // The receiver is gone if `stop` timed out.
                    let _gone = done.send(());
                    return;
                }
            }

            self.metrics.queue_length.dec();
        }
    }

    fn write(&mut self, at: Timestamp, kind: &str, event: Value) {
        let (mut v1, mut v2) = (None, None);
        for output in &mut self.outputs {
            let line = if output.schema == event::Schema::V1 { &mut v1 } else { &mut v2 };
            let line = line.get_or_insert_with(|| {
                event::line(at, &self.instance, self.position, kind, &event, output.schema)
            });
            let bytes = output.write(line).then_some(line.len());
            self.metrics.recorded(kind, &output.name, bytes);
        }
    }
}
