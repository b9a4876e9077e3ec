//! Shows `--delivery.confirm` with two more daemons: one plays an Alertmanager that notifies
//! `oncall`, and its sidecar notifies `backup` of what that Alertmanager does not deliver.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tracing::subscriber::NoSubscriber;

use super::listen;
use super::stand_ins::{BACKUP, ONCALL, StandIns};
use crate::cli::serve::serve_on;
use crate::client::{Client, Endpoint, PushOptions};
use crate::daemon::{Options, clock};
use crate::journal::Disk;
use crate::model::{Alert, LabelSet, Timestamp};

/// How long the alert still fires after `oncall` is repaired, so that the Alertmanager delivers it.
const REPAIR_TIME: Duration = Duration::from_secs(15);

/// Runs until `stop`. The daemons get their own thread, which logs nothing: the mocks already print
/// each failure.
pub(super) async fn run(
    directory: &Path,
    receivers: SocketAddr,
    stand_ins: &Arc<StandIns>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let (directory, stand_ins, stop) = (directory.to_owned(), Arc::clone(stand_ins), stop.clone());
    let thread = tokio::task::spawn_blocking(move || {
        let _quiet = tracing::subscriber::set_default(NoSubscriber::new());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let served = runtime.block_on(serve(&directory, receivers, &stand_ins, stop));
        // Dropping the runtime would panic the file watchers, which wait on its timer.
        std::mem::forget(runtime);
        served
    });
    thread.await?
}

async fn serve(
    directory: &Path,
    receivers: SocketAddr,
    stand_ins: &StandIns,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let mut alertmanager = options(&directory.join("alertmanager"), ONCALL, receivers)?;
    alertmanager.cluster.listen_address = Some("127.0.0.1:0".to_owned());
    alertmanager.cluster.settle_timeout = Duration::ZERO;
    let (alertmanager_listeners, target) = listen(&mut alertmanager, 0).await?;

    let mut sidecar = Options {
        confirm: true,
        confirm_interval: Duration::from_secs(1),
        fallback_after: Duration::from_secs(3),
        ..options(&directory.join("sidecar"), BACKUP, receivers)?
    };
    let file = directory.join("sidecar/prometheus.yml");
    let targets = format!("[{{static_configs: [{{targets: ['{target}']}}]}}]");
    std::fs::write(&file, format!("alerting: {{alertmanagers: {targets}}}\n"))?;
    sidecar.config_files.push(file);
    let (sidecar_listeners, address) = listen(&mut sidecar, 0).await?;

    let daemon = async |listeners, options: Options| {
        let files = Disk::in_storage(&options.storage_path);
        serve_on(listeners, options, files, stop.clone()).await
    };
    let alerts =
        async { stop.run_until_cancelled(raise(address, stand_ins)).await.unwrap_or(Ok(())) };
    tokio::try_join!(
        daemon(alertmanager_listeners, alertmanager),
        daemon(sidecar_listeners, sidecar),
        alerts
    )?;
    Ok(())
}

/// Writes an `alertmanager.yml` that sends everything to the mock `receiver`.
fn options(directory: &Path, receiver: &str, mocks: SocketAddr) -> std::io::Result<Options> {
    let file = directory.join("alertmanager.yml");
    std::fs::create_dir_all(directory)?;
    let text = format!(
        "route: {{receiver: {receiver}, group_wait: 1s, group_interval: 1s}}\n\
         receivers: [{{name: {receiver}, webhook_configs: [{{url: 'http://{mocks}/{receiver}'}}]}}]\n"
    );
    std::fs::write(&file, text)?;
    Ok(Options {
        config_files: vec![file],
        storage_path: directory.join("data"),
        drain_deadline: Duration::from_millis(100),
        ..Options::default()
    })
}

/// Fires an alert whenever `oncall` breaks, and resolves it after the repair.
async fn raise(sidecar: SocketAddr, stand_ins: &StandIns) -> anyhow::Result<()> {
    let endpoint = Endpoint::parse(&format!("http://{sidecar}"))?;
    let client = Client::new(&endpoint, PushOptions::default())?;
    loop {
        stand_ins.until_oncall(true).await;
        let starts_at = clock::now();
        client.push(&[alert(starts_at, starts_at + Duration::from_hours(24))]).await?;
        stand_ins.until_oncall(false).await;
        tokio::time::sleep(REPAIR_TIME).await;
        client.push(&[alert(starts_at, clock::now())]).await?;
    }
}

fn alert(starts_at: Timestamp, ends_at: Timestamp) -> Alert {
    Alert {
        labels: LabelSet::from_iter([("alertname", "ShopDown"), ("severity", "critical")]),
        annotations: LabelSet::from_iter([("summary", "The shop does not respond")]),
        starts_at,
        ends_at,
        updated_at: starts_at,
        generator_url: "".into(),
        timeout: false,
    }
}
