//! The demo's Alertmanager: a second tocsin, because confirmation reads a real notification log.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tracing::subscriber::NoSubscriber;

use super::listen;
use crate::cli::serve::serve_on;
use crate::daemon::Options;
use crate::journal::Disk;

/// Sends its address to `bound`, and runs until `stop`. It gets its own thread, which logs nothing:
/// the mocks already print each failure.
pub(super) async fn run(
    directory: &Path,
    bound: oneshot::Sender<SocketAddr>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let mut options = Options {
        config_files: vec![directory.join("alertmanager.yml")],
        storage_path: directory.join("alertmanager-data"),
        drain_deadline: Duration::from_millis(100),
        ..Options::default()
    };
    options.cluster.listen_address = Some("127.0.0.1:0".to_owned());
    options.cluster.settle_timeout = Duration::ZERO;
    let thread = tokio::task::spawn_blocking(move || {
        let _quiet = tracing::subscriber::set_default(NoSubscriber::new());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let served = runtime.block_on(async {
            let (listeners, address) = listen(&mut options, 0).await?;
            anyhow::ensure!(bound.send(address).is_ok(), "the demo has stopped");
            let files = Disk::in_storage(&options.storage_path);
            serve_on(listeners, options, files, stop).await
        });
        // Dropping the runtime would panic the file watchers, which wait on its timer.
        std::mem::forget(runtime);
        served
    });
    thread.await?
}
