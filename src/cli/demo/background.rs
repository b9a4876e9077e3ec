//! The tocsins that the demo runs in the background: the notifier, and the Alertmanager, because
//! confirmation reads a real notification log.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tracing::subscriber::NoSubscriber;

use super::listen;
use crate::flags::Options;
use crate::journal::Disk;
use crate::net::{ListenAddress, Listener};
use crate::server::listen::bind;
use crate::server::serve_on;

/// Forwards and routes what is pushed to `socket`, until `stop`.
pub(super) async fn notifier(
    directory: &Path,
    socket: &Path,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let mut options = Options::default();
    options.config.files = vec![directory.join("prometheus.yml")];
    options.config.local_routes = Some(directory.join("alertmanager.yml"));
    options.storage.path = directory.join("data");
    options.web.listen_addresses = vec![ListenAddress::Unix(socket.to_owned())];
    run(options, async |options| bind(options).await, stop).await
}

/// Sends its address to `bound`, and runs until `stop`.
pub(super) async fn alertmanager(
    directory: &Path,
    bound: oneshot::Sender<SocketAddr>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let mut options = Options::default();
    options.config.files = vec![directory.join("alertmanager.yml")];
    options.storage.path = directory.join("alertmanager-data");
    options.cluster.listen_address = Some("127.0.0.1:0".to_owned());
    options.cluster.settle_timeout = Duration::ZERO;
    let open = async move |options: &mut Options| {
        let (listeners, address) = listen(options, 0).await?;
        anyhow::ensure!(bound.send(address).is_ok(), "the demo has stopped");
        Ok(listeners)
    };
    run(options, open, stop).await
}

/// The server gets its own thread, which logs nothing: the mocks already print each failure.
async fn run(
    mut options: Options,
    open: impl AsyncFnOnce(&mut Options) -> anyhow::Result<Vec<Listener>> + Send + 'static,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    options.forwarding.drain_deadline = Duration::from_millis(100);
    let thread = tokio::task::spawn_blocking(move || {
        let _quiet = tracing::subscriber::set_default(NoSubscriber::new());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let served = runtime.block_on(async {
            let listeners = open(&mut options).await?;
            let files = Disk::in_storage(&options.storage.path);
            serve_on(listeners, None, options, files, stop).await
        });
        // Dropping the runtime would panic the file watchers, which wait on its timer.
        std::mem::forget(runtime);
        served
    });
    thread.await?
}
