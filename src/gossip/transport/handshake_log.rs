//! Logs failed TLS handshakes with a rate limit, because a misconfigured peer retries every second.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Minimum time between two log lines about one peer and direction.
const LOG_INTERVAL: Duration = Duration::from_mins(1);
/// Failures of further peers within one interval are not logged.
const MAX_PEERS: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Direction {
    Inbound,
    Outbound,
}

/// When each peer's failure was last logged.
#[derive(Debug, Default)]
pub(super) struct HandshakeLog(Mutex<HashMap<(IpAddr, Direction), Instant>>);

impl HandshakeLog {
    /// Reports a failed connection from `peer`.
    pub(super) fn inbound_failed(&self, peer: SocketAddr, err: &io::Error) {
        if is_tls_error(err) && self.is_due(peer.ip(), Direction::Inbound, Instant::now()) {
            tracing::warn!(
                component = "cluster",
                %peer,
                %err,
                "Rejected a peer's connection: TLS handshake failed"
            );
        }
    }

    /// Reports a failed connection to `peer`.
    pub(super) fn outbound_failed(&self, peer: SocketAddr, err: &io::Error) {
        if is_tls_error(err) && self.is_due(peer.ip(), Direction::Outbound, Instant::now()) {
            tracing::warn!(component = "cluster", %peer, %err, "TLS to a peer failed");
        }
    }

    fn is_due(&self, peer: IpAddr, direction: Direction, now: Instant) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|_, at| now.duration_since(*at) < LOG_INTERVAL);
        if logged.contains_key(&(peer, direction)) || logged.len() >= MAX_PEERS {
            return false;
        }
        logged.insert((peer, direction), now);
        true
    }
}

/// True for TLS errors (certificate, version, plaintext peer), false for network errors and port
/// scans.
fn is_tls_error(err: &io::Error) -> bool {
    err.get_ref().is_some_and(|inner| inner.is::<rustls::Error>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_peer_and_direction_is_logged_once_a_minute() {
        let handshake_log = HandshakeLog::default();
        let now = Instant::now();
        let peer = |last| IpAddr::from([192, 0, 2, last]);
        let due = |last, direction, seconds| {
            handshake_log.is_due(peer(last), direction, now + Duration::from_secs(seconds))
        };
        assert!(due(1, Direction::Inbound, 0));
        assert!(!due(1, Direction::Inbound, 1));
        assert!(due(1, Direction::Outbound, 1));
        assert!(due(2, Direction::Inbound, 1));
        assert!(!due(1, Direction::Inbound, 59));
        assert!(due(1, Direction::Inbound, 60));
    }

    #[test]
    fn the_number_of_tracked_peers_is_limited() {
        let handshake_log = HandshakeLog::default();
        let now = Instant::now();
        let peer =
            |number: usize| IpAddr::from(u32::try_from(number).expect("an address").to_be_bytes());
        for number in 0..MAX_PEERS {
            assert!(handshake_log.is_due(peer(number), Direction::Inbound, now));
        }
        assert!(!handshake_log.is_due(peer(MAX_PEERS), Direction::Inbound, now));
        assert!(handshake_log.is_due(peer(MAX_PEERS), Direction::Inbound, now + LOG_INTERVAL));
    }

    #[test]
    fn only_tls_errors_are_logged() {
        let unknown = rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer);
        assert!(is_tls_error(&io::Error::new(io::ErrorKind::InvalidData, unknown)));
        assert!(!is_tls_error(&io::ErrorKind::UnexpectedEof.into()));
        assert!(!is_tls_error(&io::ErrorKind::InvalidData.into()));
    }
}
