//! A UDP and TCP proxy between two nodes, in which a test can block either protocol.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream, UdpSocket};

#[derive(Debug)]
pub(crate) struct Proxy {
    pub addr: SocketAddr,
    passes: Arc<Allowed>,
}

#[derive(Debug)]
struct Allowed {
    udp: AtomicBool,
    tcp: AtomicBool,
}

impl Proxy {
    /// Forwards everything that arrives at `addr` to `to`.
    pub(crate) async fn start(addr: SocketAddr, to: SocketAddr) -> Self {
        let passes = Arc::new(Allowed { udp: AtomicBool::new(true), tcp: AtomicBool::new(true) });
        let udp = UdpSocket::bind(addr).await.expect("the proxy's UDP port");
        let tcp = TcpListener::bind(addr).await.expect("the proxy's TCP port");
        let proxy = Self { addr, passes: passes.clone() };
        tokio::spawn(async move {
            let mut buffer = vec![0; 65_536];
            while let Ok((len, _)) = udp.recv_from(&mut buffer).await {
                if passes.udp.load(Ordering::Relaxed) {
                    udp.send_to(&buffer[..len], to).await.ok();
                }
            }
        });
        let passes = proxy.passes.clone();
        tokio::spawn(async move {
            while let Ok((mut connection, _)) = tcp.accept().await {
                let passes = passes.clone();
                tokio::spawn(async move {
                    if passes.tcp.load(Ordering::Relaxed)
                        && let Ok(mut onward) = TcpStream::connect(to).await
                    {
                        copy_bidirectional(&mut connection, &mut onward).await.ok();
                    }
                });
            }
        });
        proxy
    }

    pub(crate) fn pass_udp(&self, passes: bool) {
        self.passes.udp.store(passes, Ordering::Relaxed);
    }

    pub(crate) fn pass_tcp(&self, passes: bool) {
        self.passes.tcp.store(passes, Ordering::Relaxed);
    }
}
