//! Finds an Alertmanager's cluster port, and pulls its state from there.

use std::net::SocketAddr;
use std::time::Duration;

use url::{Host, Url};

use super::status::Status;
use crate::config::{NUMERIC_HOST_SUFFIX, parse_url};
use crate::engine::UnknownReason;
use crate::gossip::{PulledState, StateReader};
use crate::model::truncate_for_display;

/// The port of Alertmanager's default `--cluster.listen-address`.
const DEFAULT_PORT: u16 = 9094;
const DNS_TIMEOUT: Duration = Duration::from_secs(5);
/// Further addresses of the Alertmanager's host name are not tried.
const MAX_HOST_ADDRESSES: usize = 3;

const WRONG_ADDRESS_FIX: &str =
    "set the Alertmanager's --cluster.advertise-address to an address that tocsin can reach";
const WEB_PORT_FIX: &str = "the Alertmanager advertises its web port: set its \
    --cluster.advertise-address to the port of its --cluster.listen-address";

/// Where an address comes from, in the order in which they are tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    /// The host of the push URL, with the advertised port.
    AdvertisedPort,
    AdvertisedAddress,
    /// The host of the push URL, with [`DEFAULT_PORT`].
    DefaultPort,
}

impl Origin {
    const fn describe(self) -> &'static str {
        match self {
            Self::AdvertisedPort => "the advertised port",
            Self::AdvertisedAddress => "the advertised address",
            Self::DefaultPort => "the default port",
        }
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FailedPull {
    origin: Origin,
    address: SocketAddr,
    error: String,
    fix: &'static str,
}

#[derive(Debug, Default)]
pub(super) struct ClusterPort {
    /// The address that last responded. It is tried first.
    known: Option<SocketAddr>,
}

impl ClusterPort {
    pub(super) async fn pull(
        &mut self,
        push_url: &str,
        reader: &StateReader,
        status: &Status,
    ) -> Result<PulledState, UnknownReason> {
        let url = parse_url(push_url).ok();
        let on_host = match &url {
            Some(url) => host_addresses(url, status.address.port()).await,
            None => Vec::new(),
        };
        let mut candidates = candidates(&on_host, status.address);
        candidates.sort_by_key(|(_, address)| Some(*address) != self.known);
        let mut failures = Vec::new();
        for (origin, address) in candidates {
            let (error, fix) = match reader.pull(address).await {
                // A mapped port can lead to another Alertmanager with a valid, empty log.
                Ok(state) if state.nodes.contains(&status.name) => {
                    self.known = Some(address);
                    return Ok(state);
                }
                Ok(_) => ("it belongs to another Alertmanager".to_owned(), WRONG_ADDRESS_FIX),
                Err(error) => (error.to_string(), error.fix()),
            };
            failures.push(FailedPull { origin, address, error, fix });
        }
        let web_port = url.and_then(|url| url.port_or_known_default());
        Err(reason(failures, web_port == Some(status.address.port())))
    }
}

/// `on_host` has the addresses of the push URL's host, with the advertised port.
fn candidates(on_host: &[SocketAddr], advertised: SocketAddr) -> Vec<(Origin, SocketAddr)> {
    let mut all: Vec<_> =
        on_host.iter().map(|&address| (Origin::AdvertisedPort, address)).collect();
    if !on_host.contains(&advertised) {
        all.push((Origin::AdvertisedAddress, advertised));
    }
    if advertised.port() != DEFAULT_PORT {
        for &(mut address) in on_host {
            address.set_port(DEFAULT_PORT);
            all.push((Origin::DefaultPort, address));
        }
    }
    all
}

/// Names every address that was tried. The fix is that of the first one.
fn reason(mut failures: Vec<FailedPull>, advertises_web_port: bool) -> UnknownReason {
    // DNS rotates addresses, and a changed reason is logged.
    failures.sort();
    let mut causes = Vec::new();
    for FailedPull { origin, address, error, .. } in &failures {
        let origin = origin.describe();
        causes.push(format!("cluster port {address} ({origin}): {}", truncate_for_display(error)));
    }
    let fix = match failures.first() {
        _ if advertises_web_port => WEB_PORT_FIX,
        Some(first) => first.fix,
        None => WRONG_ADDRESS_FIX,
    };
    UnknownReason::new(causes.join(", and "), fix)
}

async fn host_addresses(url: &Url, port: u16) -> Vec<SocketAddr> {
    match url.host() {
        None => Vec::new(),
        Some(Host::Ipv4(ip)) => vec![(ip, port).into()],
        Some(Host::Ipv6(ip)) => vec![(ip, port).into()],
        Some(Host::Domain(name)) => {
            let name = name.trim_end_matches(NUMERIC_HOST_SUFFIX);
            let found = tokio::time::timeout(DNS_TIMEOUT, tokio::net::lookup_host((name, port)));
            let found = found.await.ok().and_then(Result::ok);
            found.into_iter().flatten().take(MAX_HOST_ADDRESSES).collect()
        }
    }
}
