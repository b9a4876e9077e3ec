//! A TCP link to a server that a test can cut. A cut link drops traffic silently, so requests time
//! out.

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

pub(super) struct Link {
    address: String,
    is_up: watch::Sender<bool>,
    task: AbortHandle,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Link {
    pub(super) async fn to(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("a local address").to_string();
        let (is_up, state) = watch::channel(true);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(relay(client, server.clone(), state.clone()));
            }
        });
        Self { address, is_up, task: task.abort_handle() }
    }

    pub(super) fn address(&self) -> String {
        self.address.clone()
    }

    pub(super) fn cut(&self) {
        self.is_up.send_replace(false);
    }

    pub(super) fn restore(&self) {
        self.is_up.send_replace(true);
    }
}

/// A connection that meets a cut hangs until the link is restored, and is then closed.
async fn relay(mut client: TcpStream, server: String, mut is_up: watch::Receiver<bool>) {
    let copy =
        async { copy_bidirectional(&mut client, &mut TcpStream::connect(server).await?).await };
    tokio::select! {
        biased;
        _ = is_up.wait_for(|is_up| !is_up) => {}
        _ = copy => return,
    }
    is_up.wait_for(|is_up| *is_up).await.ok();
}
