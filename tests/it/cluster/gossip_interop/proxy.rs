//! Adds UDP to the harness's proxy, because gossip uses both protocols on one port. A test can block
//! either.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::net::UdpSocket;

use crate::harness::{Proxy, ProxyMode};

pub(crate) struct GossipProxy {
    pub addr: SocketAddr,
    tcp: Proxy,
    passes_udp: Arc<AtomicBool>,
}

impl GossipProxy {
    /// Forwards everything that arrives at `addr` to `to`.
    pub(crate) async fn start(addr: SocketAddr, to: SocketAddr) -> Self {
        let passes_udp = Arc::new(AtomicBool::new(true));
        let passes = Arc::clone(&passes_udp);
        let udp = UdpSocket::bind(addr).await.expect("the proxy's UDP port");
        tokio::spawn(async move {
            let mut buffer = vec![0; 65_536];
            while let Ok((len, _)) = udp.recv_from(&mut buffer).await {
                if passes.load(Ordering::Relaxed) {
                    udp.send_to(&buffer[..len], to).await.ok();
                }
            }
        });
        Self { addr, tcp: Proxy::start_at(addr, move || to.to_string()).await, passes_udp }
    }

    pub(crate) fn pass_udp(&self, passes: bool) {
        self.passes_udp.store(passes, Ordering::Relaxed);
    }

    pub(crate) fn pass_tcp(&self, passes: bool) {
        self.tcp.set_mode(if passes { ProxyMode::Pass } else { ProxyMode::Close });
    }
}
