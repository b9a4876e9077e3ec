//! A proxy that sends each request to a random server.

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

pub(super) struct Balancer {
    pub(super) address: String,
    _task: AbortOnDropHandle<()>,
}

impl Balancer {
    pub(super) async fn before(servers: Vec<String>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("a local address").to_string();
        let task = tokio::spawn(async move {
            let (mut connections, mut random) = (JoinSet::new(), fastrand::Rng::with_seed(1));
            while let Ok((client, _)) = listener.accept().await {
                let server = random.choice(&servers).expect("a server");
                connections.spawn(relay_one_request(client, server.clone()));
            }
        });
        Self { address, _task: AbortOnDropHandle::new(task) }
    }
}

async fn relay_one_request(client: TcpStream, server: String) -> std::io::Result<()> {
    let (mut client, mut line) = (BufReader::new(client), String::new());
    client.read_line(&mut line).await?;
    let mut server = TcpStream::connect(server).await?;
    server.write_all(format!("{line}Connection: close\r\n").as_bytes()).await?;
    copy_bidirectional(&mut client, &mut server).await.map(drop)
}
