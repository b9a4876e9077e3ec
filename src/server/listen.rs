//! The server's listen addresses, host names and external URL.

use std::path::{Path, PathBuf};

use crate::flags::{Options, SIDECAR_ADDRESS};
use crate::model::complete_url;
use crate::net::{ConnectionLimit, ListenAddress, Listener, SocketOptions, systemd_listeners};

/// Binds the sockets without accepting connections yet.
pub(crate) async fn bind(options: &Options) -> anyhow::Result<Vec<Listener>> {
    let limit = ConnectionLimit::new(options.web.max_connections);
    if options.web.systemd_socket {
        let listeners = systemd_listeners(&limit)?;
        anyhow::ensure!(!listeners.is_empty(), "--web.systemd-socket: systemd passed no sockets");
        return Ok(listeners);
    }

    let socket =
        SocketOptions { mode: options.web.socket_mode, group: options.web.socket_group.clone() };
    let addresses = if options.web.listen_addresses.is_empty() {
        default_addresses(options)
    } else {
        options.web.listen_addresses.clone()
    };

    let mut listeners = Vec::with_capacity(addresses.len());
    for address in &addresses {
        match Listener::bind(address, &socket, &limit).await {
            Ok(listener) => listeners.push(listener),
            // Loki and Mimir use the default port too.
            Err(error) if options.web.listen_addresses.is_empty() => {
                anyhow::bail!("{error}; choose another address with --web.listen-address")
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(listeners)
}

/// Standalone, tocsin listens on Alertmanager's port. A sidecar listens on loopback, and on a Unix
/// socket if the socket's directory is writable.
fn default_addresses(options: &Options) -> Vec<ListenAddress> {
    if options.is_standalone() {
        return vec![ListenAddress::Tcp { host: String::new(), port: 9093 }];
    }
    let mut addresses = vec![ListenAddress::Tcp {
        host: SIDECAR_ADDRESS.ip().to_string(),
        port: SIDECAR_ADDRESS.port(),
    }];
    let directory = std::env::var_os("RUNTIME_DIRECTORY")
        .map_or_else(|| PathBuf::from("/run/tocsin"), PathBuf::from);
    let writable = std::fs::create_dir_all(&directory).is_ok()
        && write_probe(&directory).is_ok_and(|probe| std::fs::remove_file(probe).is_ok());
    if writable {
        addresses.push(ListenAddress::Unix(directory.join("tocsin.sock")));
    } else {
        tracing::info!(
            directory = %directory.display(),
            "Not listening on the default Unix socket: its directory is not writable"
        );
    }
    addresses
}

fn write_probe(directory: &Path) -> std::io::Result<PathBuf> {
    let probe = directory.join(format!(".probe-{}", std::process::id()));
    std::fs::write(&probe, b"")?;
    Ok(probe)
}

fn host_name() -> String {
    crate::net::host_name().unwrap_or_else(|| "localhost".to_owned())
}

/// The host names that browsers are known to reach this server by.
pub(super) fn own_names(external_url: &str) -> Vec<String> {
    let external =
        url::Url::parse(external_url).ok().and_then(|url| url.host_str().map(str::to_owned));
    external.into_iter().chain([host_name()]).collect()
}

/// The base of links in notifications, without a trailing slash: `--web.external-url`, or else the
/// host name and the listening port.
pub(super) fn external_url(options: &Options, listeners: &[Listener]) -> String {
    if let Some(external) = &options.web.external_url {
        let url = complete_url(external).unwrap_or_else(|err| {
            tracing::warn!(
                %err,
                "--web.external-url is invalid, so the links in notifications do not work"
            );
            external.clone()
        });
        return url.trim_end_matches('/').to_owned();
    }
    let host = host_name();
    match listeners.iter().find_map(Listener::local_addr) {
        Some(address) => format!("http://{host}:{}", address.port()),
        None => format!("http://{host}"),
    }
}

/// `--web.route-prefix`, or else the path of `--web.external-url`, with a leading slash and no
/// trailing one.
pub(super) fn route_prefix(options: &Options) -> String {
    let prefix = match (&options.web.route_prefix, &options.web.external_url) {
        (Some(prefix), _) => prefix.clone(),
        (None, Some(external)) => {
            // An invalid URL has no prefix, and `external_url` warns about it.
            let url = complete_url(external).ok().and_then(|url| parse_ignoring_host(&url));
            url.map(|url| url.path().to_owned()).unwrap_or_default()
        }
        (None, None) => String::new(),
    };
    format!("/{}", prefix.trim_matches('/'))
}

/// Parses a URL for its path. The `url` crate rejects hosts that Alertmanager accepts,
/// such as an empty one or a container ID of only digits.
fn parse_ignoring_host(text: &str) -> Option<url::Url> {
    let (scheme, rest) = text.split_once("://")?;
    let path = rest.trim_start_matches(|letter| !matches!(letter, '/' | '?' | '#'));
    url::Url::parse(&format!("{scheme}://host{path}")).ok()
}
