//! How the reader of a notification reaches this tocsin.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use url::{Host, Url};

use crate::flags::Options;
use crate::net::{ListenAddress, host_name};
use crate::template::{BackupAccess, UiLinks};

/// The default of `--tocsin.url`.
const DEFAULT_URL: &str = "http://127.0.0.1:9095";
/// These resolve only on this host, or only inside a Kubernetes cluster.
const LOCAL_DOMAINS: [&str; 3] = [".localhost", ".svc", ".cluster.local"];

#[derive(Debug)]
pub(crate) struct ExternalUrl {
    /// The base of links in notifications.
    pub(super) url: Arc<str>,
    pub(super) access: BackupAccess,
}

impl ExternalUrl {
    pub(crate) fn new(url: &str, options: &Options, listeners: &[SocketAddr]) -> Self {
        // The default URL has the host name, which in a container is an ID.
        let given = options.web.external_url.as_deref().and_then(|url| Url::parse(url).ok());
        let is_linked = given.as_ref().is_some_and(can_phone_open);
        let flags = match local_url(options, given.as_ref(), listeners) {
            Some(local) if local != DEFAULT_URL => format!(" --tocsin.url={local}"),
            _ => String::new(),
        };
        let access = BackupAccess {
            links: if is_linked { UiLinks::Included } else { UiLinks::Omitted },
            host: host_name().unwrap_or_else(|| "tocsin's host".to_owned()),
            flags,
        };
        Self { url: url.into(), access }
    }
}

fn can_phone_open(url: &Url) -> bool {
    let is_remote = |ip: IpAddr| !ip.is_loopback() && !ip.is_unspecified();
    match url.host() {
        Some(Host::Domain(name)) => {
            let name = format!(".{}", name.trim_end_matches('.'));
            !LOCAL_DOMAINS.iter().any(|local| name.ends_with(local))
        }
        Some(Host::Ipv4(ip)) => is_remote(ip.into()),
        Some(Host::Ipv6(ip)) => is_remote(ip.to_canonical()),
        None => false,
    }
}

/// The `--tocsin.url` for a command on this host. `None` with TLS or passwords, for which the
/// user's own settings must apply.
fn local_url(options: &Options, external: Option<&Url>, tcp: &[SocketAddr]) -> Option<String> {
    if options.web.config_file.is_some() {
        return None;
    }
    let Some(mut address) = tcp.first().copied() else {
        let socket = options.web.listen_addresses.first().filter(|_| !options.web.systemd_socket);
        return socket.map(socket_url);
    };
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let prefix = options.web.route_prefix.as_deref().or_else(|| external.map(Url::path));
    Some(match prefix.unwrap_or_default().trim_matches('/') {
        "" => format!("http://{address}"),
        prefix => format!("http://{address}/{prefix}"),
    })
}

/// The reader of a page runs the command in a shell, and not in the server's directory.
fn socket_url(address: &ListenAddress) -> String {
    let ListenAddress::Unix(path) = address else { return address.to_string() };
    let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
    let url = ListenAddress::Unix(path).to_string();

    let is_plain = url.chars().all(|letter| letter.is_alphanumeric() || ":/._-".contains(letter));
    if is_plain { url } else { format!("'{}'", url.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ack_command_finds_the_socket_from_any_directory() {
        let command = |address: &str| {
            let mut options = Options::default();
            options.web.listen_addresses = vec![address.parse().unwrap()];
            format!("tocsin ack{}", ExternalUrl::new("", &options, &[]).access.flags)
        };
        assert!(command("unix:tocsin.sock").contains("unix:/"));
        assert_eq!(command("unix:/run/a.sock"), "tocsin ack --tocsin.url=unix:/run/a.sock");
        assert_eq!(command("unix:/a b.sock"), "tocsin ack --tocsin.url='unix:/a b.sock'");
    }

    #[test]
    fn a_phone_cannot_open_a_local_address() {
        let opens = |host| can_phone_open(&Url::parse(&format!("http://{host}:9095")).unwrap());
        let local = ["localhost", "127.0.0.2", "[::1]", "0.0.0.0", "a.b.svc", "a.cluster.local."];
        assert_eq!(local.map(opens), [false; 6]);
        assert_eq!(["tocsin.example.org", "192.0.2.1", "mysvc"].map(opens), [true; 3]);
    }
}
