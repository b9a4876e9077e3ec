//! A proxy on loopback that a test can break.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// Passes connections to one server. Stops when it is dropped.
pub(super) struct Relay {
    pub(super) address: String,
    status: watch::Sender<Option<u16>>,
    task: AbortHandle,
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Relay {
    pub(super) async fn start(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("a local address").to_string();
        let (status, statuses) = watch::channel(None);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(serve(client, server.clone(), statuses.clone()));
            }
        });
        Self { address, status, task: task.abort_handle() }
    }

    /// Closes the open connections. With a status, the relay then responds to each request itself.
    pub(super) fn respond(&self, status: Option<u16>) {
        self.status.send_replace(status);
    }
}

async fn serve(
    mut client: TcpStream,
    server: String,
    mut statuses: watch::Receiver<Option<u16>>,
) -> std::io::Result<()> {
    let status = *statuses.borrow_and_update();
    let Some(status) = status else {
        let mut server = TcpStream::connect(server).await?;
        tokio::select! {
            _ = copy_bidirectional(&mut client, &mut server) => {}
            _ = statuses.changed() => {}
        }
        return Ok(());
    };
    client.read_u8().await?;
    let response =
        format!("HTTP/1.1 {status} No\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    client.write_all(response.as_bytes()).await?;
    // Closing with unread input would reset the connection.
    client.read_to_end(&mut Vec::new()).await?;
    Ok(())
}
