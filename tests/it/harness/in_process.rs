//! Runs tocsin inside the test process, on a simulated disk.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use tocsin::flags::Options;
use tocsin::journal::SimulatedDisk;
use tocsin::net::ListenAddress;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

use super::{Api, eventually, free_port};

/// A running daemon. It has its own runtime, so that a test can end it as abruptly as a kill.
#[derive(Debug)]
pub(crate) struct InProcess {
    pub(crate) api: Api,
    runtime: Option<Runtime>,
    _directory: TempDir,
}

impl InProcess {
    /// Starts on `disk`, forwarding to the Alertmanagers at `targets`. Returns once it is ready.
    pub(crate) async fn start(disk: SimulatedDisk, targets: &[String]) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let configuration = json!({ "alerting": { "alertmanagers": [{ "static_configs": [{ "targets": targets }] }] } });
        std::fs::write(directory.path().join("prometheus.yml"), configuration.to_string())
            .expect("the configuration");
        let port = free_port();
        let options = options(directory.path(), port);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        runtime.spawn(async move {
            tocsin::serve_until(options, disk, CancellationToken::new())
                .await
                .expect("a daemon that runs");
        });
        let api = Api::new(port);
        eventually("the daemon in this process is ready", || async {
            api.get("/-/ready").await.filter(|response| response == "OK")
        })
        .await;
        Self { api, runtime: Some(runtime), _directory: directory }
    }

    /// Stops all tasks without a graceful shutdown.
    pub(crate) async fn kill(mut self) {
        let runtime = self.runtime.take().expect("a running daemon");
        let ended =
            tokio::task::spawn_blocking(move || runtime.shutdown_timeout(Duration::from_secs(10)));
        ended.await.expect("the runtime shuts down");
    }
}

impl Drop for InProcess {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn options(directory: &Path, port: u16) -> Options {
    let mut options = Options::default();
    options.config.files = vec![directory.join("prometheus.yml")];
    options.storage.path = PathBuf::from(directory);
    options.web.listen_addresses = vec![ListenAddress::Tcp { host: "127.0.0.1".to_owned(), port }];
    options.config.auto_reload = false;
    options
}
