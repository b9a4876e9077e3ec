//! Finds an Alertmanager's cluster port, and pulls its state from there.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;
use url::{Host, Url};

use crate::config::{NUMERIC_HOST_SUFFIX, parse_url};
use crate::confirm::{NoLog, UnknownReason};
use crate::gossip::{PulledState, StateReader};
use crate::model::truncate_for_display;
use crate::net::host_name;
use crate::remote::alertmanager::internal_error;
use crate::remote::alertmanager::status::Member;

/// The port of Alertmanager's default `--cluster.listen-address`.
const DEFAULT_PORT: u16 = 9094;
const ON_LOOPBACK: &str = "127.0.0.1:9094";
const DNS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a round waits for a port that failed last time. A firewall that drops packets would
/// otherwise delay every page by a timeout for each address.
const RETRY_WAIT: Duration = Duration::from_secs(2);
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

/// The state and the address that it came from.
type Pulled = Result<(PulledState, SocketAddr), UnknownReason>;

#[derive(Debug, Default)]
pub(super) struct ClusterPort {
    /// The address that last responded. It is tried first.
    known: Option<SocketAddr>,
    /// Why the last pull failed.
    failure: Option<UnknownReason>,
    /// A pull that has outlasted its round. It only shows whether the port works again.
    retry: Option<AbortOnDropHandle<Pulled>>,
}

impl ClusterPort {
    pub(super) async fn pull(
        &mut self,
        push_url: &str,
        reader: &Arc<StateReader>,
        member: Option<&Member>,
    ) -> Result<PulledState, NoLog> {
        let url = parse_url(push_url).ok();
        let member = member.ok_or_else(|| clustering_off(url.as_ref()))?;
        let Some(advertised) = member.address else {
            return Err(NoLog::Unreadable(UnknownReason::new(
                "/api/v2/status does not list the Alertmanager's own cluster address",
                "check its --cluster.advertise-address",
            )));
        };

        if let Some(retry) = self.retry.take_if(|retry| retry.is_finished())
            && let Ok(pulled) = retry.await
        {
            drop(self.record(pulled));
        }

        let pull = pull_any(url, Arc::clone(reader), member.name.clone(), advertised, self.known);
        let Some(failure) = self.failure.clone() else {
            let pulled = pull.await;
            return self.record(pulled);
        };

        if self.retry.is_none() {
            let mut retry = AbortOnDropHandle::new(tokio::spawn(pull));
            if let Ok(joined) = tokio::time::timeout(RETRY_WAIT, &mut retry).await {
                return self.record(joined.unwrap_or_else(|error| Err(internal_error(error))));
            }
            self.retry = Some(retry);
        }
        Err(NoLog::Unreadable(failure))
    }

    fn record(&mut self, pulled: Pulled) -> Result<PulledState, NoLog> {
        self.failure = pulled.as_ref().err().cloned();
        let (state, address) = pulled.map_err(NoLog::Unreadable)?;
        self.known = Some(address);
        Ok(state)
    }
}

/// The default, `0.0.0.0:9094`, is bad advice: Alertmanager then exits on a host without a private
/// address.
pub(crate) fn cluster_listen_address(url: Option<&Url>) -> &'static str {
    let is_local = match url.and_then(Url::host) {
        Some(Host::Domain(name)) => name == "localhost" || host_name().as_deref() == Some(name),
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        None => false,
    };
    if is_local { ON_LOOPBACK } else { "PRIVATE_IP:9094" }
}

fn clustering_off(url: Option<&Url>) -> NoLog {
    let address = cluster_listen_address(url);
    let mut fix = format!("restart the Alertmanager with --cluster.listen-address={address}");
    if address != ON_LOOPBACK {
        fix.push_str(
            ", or with forceEnableClusterMode under the operator; that port has no authentication",
        );
    }
    let cause = "clustering is off, so there is no port to read the notification log from";
    NoLog::ClusteringOff(UnknownReason::new(cause, &fix))
}

/// Tries each address at which the peer `name` may listen, beginning with the `known` one.
async fn pull_any(
    url: Option<Url>,
    reader: Arc<StateReader>,
    name: String,
    advertised: SocketAddr,
    known: Option<SocketAddr>,
) -> Pulled {
    let on_host = match &url {
        Some(url) => host_addresses(url, advertised.port()).await,
        None => Vec::new(),
    };
    let mut candidates = candidates(&on_host, advertised);
    candidates.sort_by_key(|(_, address)| Some(*address) != known);

    let mut failures = Vec::new();
    for (origin, address) in candidates {
        let (error, fix) = match reader.pull(address).await {
            // A mapped port can lead to another Alertmanager with a valid, empty log.
            Ok(state) if state.nodes.contains(&name) => return Ok((state, address)),
            Ok(_) => ("it belongs to another Alertmanager".to_owned(), WRONG_ADDRESS_FIX),
            Err(error) => (error.to_string(), error.fix()),
        };
        failures.push(FailedPull { origin, address, error, fix });
    }

    let web_port = url.and_then(|url| url.port_or_known_default());
    Err(reason(failures, web_port == Some(advertised.port())))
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
