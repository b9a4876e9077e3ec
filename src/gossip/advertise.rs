//! Chooses the address that this node advertises to its peers.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use super::GossipError;

/// Documentation addresses. Connecting a UDP socket to one sends nothing, but reveals the local
/// address of the default route.
const ROUTE_PROBE_IPS: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// Returns `explicit` (`--cluster.advertise-address`), or else the listen address. With a wildcard
/// listener, returns the local address of the IPv4 or IPv6 default route, which must be private
/// unless `allow_public`. Without such a route, returns an address of any interface.
pub(super) fn advertise_addr(
    explicit: Option<SocketAddr>,
    listening: SocketAddr,
    allow_public: bool,
) -> Result<SocketAddr, GossipError> {
    let wanted = explicit.filter(|explicit| explicit.port() != 0).unwrap_or(listening);
    let mut given = explicit.iter().chain([&listening]).map(|addr| addr.ip().to_canonical());
    let outgoing_ips = || Vec::from_iter(ROUTE_PROBE_IPS.into_iter().filter_map(outgoing_ip));
    let ip = given
        .find(|ip| !ip.is_unspecified())
        .or_else(|| choose_ip(&outgoing_ips(), allow_public))
        .or_else(|| choose_ip(&interface_ips(), allow_public))
        .ok_or(GossipError::NoAdvertiseAddress)?;
    Ok(SocketAddr::new(ip, wanted.port()))
}

/// The addresses of the interfaces that are up, except loopback and link-local ones. IPv4 first.
fn interface_ips() -> Vec<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let usable = interfaces.iter().filter(|interface| {
        interface.is_oper_up() && !interface.is_loopback() && !interface.is_link_local()
    });
    let mut ips: Vec<IpAddr> = usable.map(if_addrs::Interface::ip).collect();
    ips.sort_by_key(IpAddr::is_ipv6);
    ips
}

fn choose_ip(local_ips: &[IpAddr], allow_public: bool) -> Option<IpAddr> {
    let private = local_ips.iter().find(|ip| is_private(**ip));
    private.or_else(|| local_ips.first().filter(|_any| allow_public)).copied()
}

fn outgoing_ip(remote: IpAddr) -> Option<IpAddr> {
    let any =
        if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).ok()?;
    socket.connect((remote, 9)).ok()?;
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_unspecified()).then_some(ip)
}

/// RFC 1918, RFC 6598 (carrier-grade NAT) and IPv6 unique local addresses.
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
    fn an_explicit_address_is_used() {
        let any = addr("0.0.0.0:9094");
        let advertised = |explicit: &str| advertise_addr(Some(addr(explicit)), any, false).unwrap();
        assert_eq!(advertised("203.0.113.7:1"), addr("203.0.113.7:1"));
        assert_eq!(advertised("203.0.113.7:0"), addr("203.0.113.7:9094"));
        assert_eq!(advertised("[::ffff:10.1.2.3]:5"), addr("10.1.2.3:5"));
        assert_eq!(advertise_addr(None, addr("127.0.0.1:7"), false).unwrap(), addr("127.0.0.1:7"));
        let port_only = advertise_addr(Some(addr("0.0.0.0:5")), addr("127.0.0.1:7"), false);
        assert_eq!(port_only.unwrap(), addr("127.0.0.1:5"));
    }

    #[test]
    fn a_private_address_is_preferred() {
        let [public, private]: [IpAddr; 2] =
            ["203.0.113.7", "fd00::7"].map(|ip| ip.parse().unwrap());
        assert_eq!(choose_ip(&[public, private], false), Some(private));
        assert_eq!(choose_ip(&[public], false), None);
        assert_eq!(choose_ip(&[public], true), Some(public));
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
