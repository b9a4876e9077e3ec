//! A proxy in front of an Alertmanager that can lock out every client but Prometheus.

use tokio::io::{AsyncBufReadExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

pub(super) struct Firewall {
    pub(super) address: String,
    pub(super) is_closed: watch::Sender<bool>,
    _task: AbortOnDropHandle<()>,
}

impl Firewall {
    pub(super) async fn before(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("a local address").to_string();
        let (is_closed, state) = watch::channel(false);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(relay(client, server.clone(), state.clone()));
            }
        });
        Self { address, is_closed, _task: AbortOnDropHandle::new(task) }
    }
}

async fn relay(
    client: TcpStream,
    server: String,
    mut is_closed: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let mut client = BufReader::new(client);
    let is_prometheus =
        String::from_utf8_lossy(client.fill_buf().await?).contains("User-Agent: Prometheus/");
    let mut server = TcpStream::connect(server).await?;
    tokio::select! {
        biased;
        _ = is_closed.wait_for(|is_closed| *is_closed), if !is_prometheus => {}
        _ = copy_bidirectional(&mut client, &mut server) => {}
    }
    Ok(())
}
