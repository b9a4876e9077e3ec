use std::fmt;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::str::FromStr;

use crate::net::NetError;

/// A value of `--web.listen-address`: `host:port`, `:port` (all interfaces) or
/// `unix:/path/of.sock`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListenAddress {
    /// A TCP address. An empty host means every interface, IPv6 and IPv4.
    Tcp {
        /// A name, an IPv4 address or an IPv6 address without brackets; empty for every interface.
        host: String,
        /// The port; 0 lets the kernel choose.
        port: u16,
    },
    /// The path of a Unix stream socket.
    Unix(PathBuf),
}

impl ListenAddress {
    /// Rejects addresses that no host can bind together.
    pub(crate) fn check_all(addresses: &[Self]) -> Result<(), NetError> {
        for (index, address) in addresses.iter().enumerate() {
            let bad = |reason| NetError::ListenAddress { address: address.to_string(), reason };
            if addresses[..index].iter().any(|it| it.covers(address) || address.covers(it)) {
                return Err(bad("it overlaps an earlier --web.listen-address: remove one"));
            }
            if let Self::Unix(path) = address
                && std::os::unix::net::SocketAddr::from_pathname(path).is_err()
            {
                return Err(bad("a socket's path can have at most 107 bytes"));
            }
        }
        Ok(())
    }

    fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Tcp { host, port }, Self::Tcp { host: other_host, port: other_port }) => {
                let has_all_ipv4 = host == "0.0.0.0" && other_host.parse::<Ipv4Addr>().is_ok();
                let has_host = host.is_empty() || host == other_host || has_all_ipv4;
                *port != 0 && port == other_port && has_host
            }
            _ => self == other,
        }
    }
}

impl FromStr for ListenAddress {
    type Err = NetError;

    fn from_str(text: &str) -> Result<Self, NetError> {
        let bad = |reason| NetError::ListenAddress { address: text.to_owned(), reason };
        if let Some(path) =
            text.strip_prefix("unix:").or_else(|| text.starts_with('/').then_some(text))
        {
            // `unix:///run/x.sock` is the same path written as a URL.
            let path = path.strip_prefix("//").unwrap_or(path);
            if path.is_empty() {
                return Err(bad("the socket path is missing: use unix:/run/tocsin/tocsin.sock"));
            }
            return Ok(Self::Unix(PathBuf::from(path)));
        }

        let Some((host, port)) = text.rsplit_once(':').filter(|_| !text.contains('/')) else {
            return Err(bad("use host:port, as in 127.0.0.1:9095, or unix:PATH for a socket"));
        };
        let port =
            port.parse().map_err(|_error| bad("the port is not a number from 0 to 65535"))?;
        let host = match host.strip_prefix('[') {
            Some(rest) => rest.strip_suffix(']').ok_or_else(|| bad("the bracket is not closed"))?,
            None if host.contains(':') => {
                return Err(bad("an IPv6 address needs brackets: use [::1]:9095"));
            }
            None => host,
        };
        if host.contains(|character: char| {
            matches!(character, '[' | ']') || character.is_whitespace() || character.is_control()
        }) {
            return Err(bad("the host is not a valid host name or IP address"));
        }
        Ok(Self::Tcp { host: host.to_owned(), port })
    }
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp { host, port } if host.contains(':') => write!(f, "[{host}]:{port}"),
            Self::Tcp { host, port } => write!(f, "{host}:{port}"),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}
