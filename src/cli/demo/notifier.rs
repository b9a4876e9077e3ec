//! The demo's first part: tocsin accepts an alert on its Unix socket, keeps it through an outage
//! of the Alertmanager, and notifies a local route. Each line about the queue is printed only once
//! tocsin's API shows it.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context as _;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use super::stand_ins::{ALERTMANAGER, CHAT, StandIns};
use super::story::{alert, until};
use super::{DEADLINE, background, files, print_line};
use crate::client::{Client, Endpoint, PushOptions};
use crate::daemon::{Queues, clock};
use crate::forward::QueueView;
use crate::model::LabelSet;

/// `mocks` is the address of `stand_ins`. Returns early on `stop`.
pub(super) async fn show(
    directory: &Path,
    mocks: SocketAddr,
    stand_ins: &StandIns,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let (socket, directory) = (directory.join("tocsin.sock"), directory.join("notifier"));
    files::write(&directory, mocks)?;
    let tocsin = Endpoint::parse(&format!("unix:{}", socket.display()))?;

    let done = stop.child_token();
    let serving = async {
        let _ends_story = done.drop_guard_ref();
        background::notifier(&directory, &socket, done.clone()).await
    };
    let telling = async {
        let _stops_server = done.drop_guard_ref();
        tokio::select! {
            () = done.cancelled() => Ok(()),
            told = tokio::time::timeout(DEADLINE, tell(&tocsin, stand_ins)) => {
                told.context("timed out waiting for the queue")?
            }
        }
    };

    let (served, told) = tokio::join!(serving, telling);
    served.and(told)
}

async fn tell(tocsin: &Endpoint, stand_ins: &StandIns) -> anyhow::Result<()> {
    let client = Client::new(tocsin, PushOptions::default())?;
    // A push is retried until the server has started.
    client.push(&[]).await?;
    let found = until_queue(tocsin, |_| true).await?;
    print_line(
        "tocsin is the notifier for any rule engine or script.\n\n1. It finds the Alertmanagers in a discovery file.",
    );
    for view in &found.alertmanagers {
        print_line(&format!("   active   {}", view.queue.alertmanager));
    }

    print_line(
        "\n2. The Alertmanager goes down, and a script pushes ExportFailed over the Unix socket.",
    );
    stand_ins.set_failing(ALERTMANAGER, true);
    let labels = LabelSet::from_iter([("alertname", "ExportFailed")]);
    client.push(&[alert(labels, "Last night's export failed", clock::now())]).await?;
    // An empty probe can fail before the alert is first sent.
    let is_kept = |queue: &QueueView| {
        queue.failing && queue.length > 0 && stand_ins.has_failed_alert(ALERTMANAGER)
    };
    print_length(&until_queue(tocsin, is_kept).await?);

    print_line("\n   A local route notifies chat without the Alertmanager.");
    until_queue(tocsin, |_| stand_ins.has_accepted_alert(CHAT)).await?;

    print_line("\n3. The Alertmanager is back, and the queue drains.");
    stand_ins.set_failing(ALERTMANAGER, false);
    print_length(&until_queue(tocsin, |queue| queue.length + queue.in_flight == 0).await?);
    Ok(())
}

/// Polls the queues until one `is_done`.
async fn until_queue(
    tocsin: &Endpoint,
    is_done: impl Fn(&QueueView) -> bool,
) -> anyhow::Result<Queues> {
    #[derive(Deserialize)]
    struct Response {
        data: Queues,
    }
    let has_one = |it: &Response| it.data.alertmanagers.iter().any(|view| is_done(&view.queue));
    Ok(until(tocsin, "/api/v1/queues", has_one).await?.data)
}

fn print_length(queues: &Queues) {
    for view in &queues.alertmanagers {
        print_line(&format!("   queued   {} of {}", view.queue.length, view.queue.capacity));
    }
}
