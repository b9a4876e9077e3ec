//! Under which address others reach this node.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use super::GossipError;

/// Addresses outside; connecting a UDP socket to one sends nothing, and shows which of our addresses would be used.
const OUTSIDE: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// The address to tell others: `explicit` (`--cluster.advertise-address`), else the one we listen on, else, listening
/// on all, a private one that traffic to the outside leaves from, by IPv4 or IPv6, or a public one if `allow_public`.
pub(super) fn advertise_addr(
    explicit: Option<SocketAddr>,
    listening: SocketAddr,
    allow_public: bool,
) -> Result<SocketAddr, GossipError> {
    if let Some(explicit) = explicit {
        let port = if explicit.port() == 0 { listening.port() } else { explicit.port() };
        return Ok(SocketAddr::new(explicit.ip().to_canonical(), port));
    }
    if !listening.ip().is_unspecified() {
        return Ok(SocketAddr::new(listening.ip().to_canonical(), listening.port()));
    }
    let ours: Vec<IpAddr> = OUTSIDE.into_iter().filter_map(outgoing_ip).collect();
    let ip = chosen(&ours, allow_public).ok_or(GossipError::NoAdvertiseAddress)?;
    Ok(SocketAddr::new(ip, listening.port()))
}

fn chosen(ours: &[IpAddr], allow_public: bool) -> Option<IpAddr> {
    let private = ours.iter().find(|ip| is_private(**ip));
    private.or_else(|| ours.first().filter(|_any| allow_public)).copied()
}

fn outgoing_ip(outside: IpAddr) -> Option<IpAddr> {
    let any =
        if outside.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).ok()?;
    socket.connect((outside, 9)).ok()?;
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_unspecified()).then_some(ip)
}

/// RFC 1918, RFC 6598 (carriers' own), and IPv6's unique local addresses.
fn is_private(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_private() || (ip.octets()[0] == 100 && ip.octets()[1] & 0xc0 == 64),
        IpAddr::V6(ip) => ip.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn what_is_given_is_used() {
        let any = addr("0.0.0.0:9094");
        let advertised = |explicit: &str| advertise_addr(Some(addr(explicit)), any, false).unwrap();
        assert_eq!(advertised("203.0.113.7:1"), addr("203.0.113.7:1"));
        assert_eq!(advertised("203.0.113.7:0"), addr("203.0.113.7:9094"));
        assert_eq!(advertised("[::ffff:10.1.2.3]:5"), addr("10.1.2.3:5"));
        assert_eq!(advertise_addr(None, addr("127.0.0.1:7"), false).unwrap(), addr("127.0.0.1:7"));
    }

    #[test]
    fn a_private_address_is_preferred() {
        let [public, private]: [IpAddr; 2] =
            ["203.0.113.7", "fd00::7"].map(|ip| ip.parse().unwrap());
        assert_eq!(chosen(&[public, private], false), Some(private));
        assert_eq!(chosen(&[public], false), None);
        assert_eq!(chosen(&[public], true), Some(public));
    }

    #[test]
    fn private_addresses() {
        for ip in
            ["10.0.0.1", "172.16.0.1", "192.168.1.1", "100.64.0.1", "100.127.255.255", "fd00::1"]
        {
            assert!(is_private(ip.parse().unwrap()), "{ip}");
        }
        for ip in ["8.8.8.8", "100.63.0.1", "100.128.0.1", "2001:db8::1"] {
            assert!(!is_private(ip.parse().unwrap()), "{ip}");
        }
    }
}
