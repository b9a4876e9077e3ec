//! The `--cluster.*` flags, under Alertmanager's names.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::cluster;
use super::membership::Config;
use super::peer::{Clock, PeerOptions};
use super::{GossipError, fallback_name, ulid};
use crate::model::{PathFlag, Timestamp, parse_flag_duration as parse_duration};
use crate::net::PeerTls;

/// Set on each flag, because `next_help_heading` would also apply to the flags that follow these.
const HEADING: &str = "Cluster";

/// The `--cluster.*` flags.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ClusterOptions {
    /// IP:PORT to listen on for cluster traffic. An empty value disables clustering. Default:
    /// 0.0.0.0:9094 with --cluster.peer, or in standalone mode if another --cluster flag differs
    /// from its default. Otherwise disabled.
    #[arg(long = "cluster.listen-address", help_heading = HEADING, value_name = "ADDRESS")]
    pub listen_address: Option<String>,

    /// IP:PORT at which peers reach this instance. Default: the listen address, or a private IP of
    /// this host if that is a wildcard.
    #[arg(
        long = "cluster.advertise-address",
        help_heading = HEADING,
        value_name = "ADDRESS",
        default_value = "",
        hide_default_value = true
    )]
    pub advertise_address: String,

    /// HOST:PORT of a peer to join. Repeatable.
    #[arg(long = "cluster.peer", help_heading = HEADING, value_name = "ADDRESS")]
    pub peers: Vec<String>,

    /// Unique name of this instance. Peers notify in order of their names. Default: a ULID
    /// generated at startup, so the oldest instance notifies first.
    #[arg(
        long = "cluster.peer-name",
        help_heading = HEADING,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    pub peer_name: String,

    /// Cluster name. Traffic from peers with a different label is ignored.
    #[arg(
        long = "cluster.label",
        help_heading = HEADING,
        value_name = "LABEL",
        default_value = "",
        hide_default_value = true
    )]
    pub label: String,

    /// How long to delay a notification for each peer that is ahead of this one.
    #[arg(
        long = "cluster.peer-timeout",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "15s",
        value_parser = parse_duration
    )]
    pub peer_timeout: Duration,

    /// How long to retry DNS lookups of --cluster.peer at startup.
    #[arg(
        long = "cluster.peers-resolve-timeout",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "15s",
        value_parser = parse_duration
    )]
    pub peers_resolve_timeout: Duration,

    /// Interval between gossip messages, which carry changes to a few random peers.
    #[arg(
        long = "cluster.gossip-interval",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "200ms",
        value_parser = parse_duration
    )]
    pub gossip_interval: Duration,

    /// Interval between full state syncs with a random peer.
    #[arg(
        long = "cluster.pushpull-interval",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "1m",
        value_parser = parse_duration
    )]
    pub push_pull_interval: Duration,

    /// Timeout for a TCP exchange with a peer, from connecting to the response.
    #[arg(
        long = "cluster.tcp-timeout",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "10s",
        value_parser = parse_duration
    )]
    pub tcp_timeout: Duration,

    /// How long to wait for a peer to respond to a health probe.
    #[arg(
        long = "cluster.probe-timeout",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "500ms",
        value_parser = parse_duration
    )]
    pub probe_timeout: Duration,

    /// Interval between health probes. Each probe checks one peer.
    #[arg(
        long = "cluster.probe-interval",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "1s",
        value_parser = parse_duration
    )]
    pub probe_interval: Duration,

    /// Maximum time to delay notifications at startup while the number of peers stabilizes.
    #[arg(
        long = "cluster.settle-timeout",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "1m",
        value_parser = parse_duration
    )]
    pub settle_timeout: Duration,

    /// Interval between attempts to reconnect to a failed peer.
    #[arg(
        long = "cluster.reconnect-interval",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "10s",
        value_parser = parse_duration
    )]
    pub reconnect_interval: Duration,

    /// How long to keep trying to reconnect to a failed peer.
    #[arg(
        long = "cluster.reconnect-timeout",
        help_heading = HEADING,
        value_name = "DURATION",
        default_value = "6h",
        value_parser = parse_duration
    )]
    pub reconnect_timeout: Duration,

    /// Config file that enables mutual TLS for all cluster traffic.
    #[arg(long = "cluster.tls-config", help_heading = HEADING, value_name = "FILE",
        value_parser = PathFlag::MayBeEmpty)]
    pub tls_config: Option<PathBuf>,

    /// Advertise a public IP if this host has no private one. Without --cluster.tls-config, cluster
    /// traffic is not authenticated.
    #[arg(
        long = "cluster.allow-insecure-public-advertise-address-discovery",
        help_heading = HEADING,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        default_value_t = false,
        action = clap::ArgAction::Set,
        value_name = "BOOL"
    )]
    pub allow_public_advertise: bool,
}

/// What a node needs besides its flags.
#[derive(Clone)]
pub struct PeerContext {
    /// The wall clock.
    pub clock: Clock,
    /// Seeds the generated name and the choice of peers to probe and gossip to.
    pub seed: u64,
    /// From `--cluster.tls-config`.
    pub tls: Option<PeerTls>,
    /// `--data.retention`
    pub retention: Duration,
    /// The time of the last push/pull in the previous run.
    pub last_contact: Option<Timestamp>,
    /// Makes the name sort last, so that no peer waits for this one. Set with
    /// `--delivery.local=fallback`.
    pub sorts_last: bool,
}

impl ClusterOptions {
    /// Alertmanager's default of `--cluster.listen-address`.
    pub const LISTEN_ADDRESS: &str = "0.0.0.0:9094";

    /// Whether clustering is enabled.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.listen_address().is_some_and(|address| !address.is_empty())
    }

    /// Uses Alertmanager's default listen address if the flag is not set.
    #[must_use]
    pub fn with_default_listen_address(mut self) -> Self {
        self.listen_address.get_or_insert_with(|| Self::LISTEN_ADDRESS.to_owned());
        self
    }

    fn listen_address(&self) -> Option<&str> {
        let default = (!self.peers.is_empty()).then_some(Self::LISTEN_ADDRESS);
        self.listen_address.as_deref().or(default)
    }

    /// Validates the flags and converts them to [`PeerOptions`].
    ///
    /// # Errors
    ///
    /// Fails on an invalid address.
    pub fn peer_options(&self, context: &PeerContext) -> Result<PeerOptions, GossipError> {
        let listen =
            parse_addr("--cluster.listen-address", self.listen_address().unwrap_or_default())?;
        let advertise = match self.advertise_address.as_str() {
            "" => None,
            text => Some(parse_addr("--cluster.advertise-address", text)?),
        };
        if let Some(peer) = self.peers.iter().find(|peer| !is_host_and_port(peer)) {
            return Err(GossipError::BadPeer(peer.clone()));
        }

        let mut rng = fastrand::Rng::with_seed(context.seed);
        let name = match self.peer_name.as_str() {
            "" => ulid((context.clock)(), &mut rng),
            name => name.to_owned(),
        };
        let name = if context.sorts_last { fallback_name(&name) } else { name };

        let mut options = PeerOptions::new(&name, listen, context.clock.clone(), rng.u64(..));
        options.cluster = cluster::Options {
            membership: self.membership(),
            peers: self.peers.iter().map(|peer| without_needless_brackets(peer)).collect(),
            reconnect_interval: self.reconnect_interval,
            reconnect_timeout: self.reconnect_timeout,
            retention: context.retention,
            last_contact: context.last_contact,
            ..options.cluster
        };
        options.advertise = advertise;
        options.allow_public_advertise = self.allow_public_advertise;
        options.resolve_timeout = self.peers_resolve_timeout;
        options.tls = context.tls.clone();
        Ok(options)
    }

    /// `--cluster.tcp-timeout`. With zero, Alertmanager starts but every exchange times out.
    #[must_use]
    pub fn tcp_timeout(&self) -> Duration {
        if self.tcp_timeout.is_zero() { Config::default().tcp_timeout } else { self.tcp_timeout }
    }

    fn membership(&self) -> Config {
        let defaults = Config::default();
        let tcp_timeout = self.tcp_timeout();
        Config {
            probe_interval: self.probe_interval,
            probe_timeout: self.probe_timeout,
            gossip_interval: self.gossip_interval,
            push_pull_interval: self.push_pull_interval,
            tcp_timeout,
            label: self.label.clone(),
            ..defaults
        }
    }
}

/// Parses `ip:port`, or `:port` for all interfaces.
fn parse_addr(flag: &'static str, text: &str) -> Result<SocketAddr, GossipError> {
    let bad = || GossipError::BadAddress { flag, text: text.to_owned() };
    let address = without_needless_brackets(text);
    if let Some(port) = address.strip_prefix(':') {
        return Ok(SocketAddr::new(
            IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            port.parse().map_err(|_error| bad())?,
        ));
    }
    address.parse().map_err(|_error| bad())
}

/// `[10.0.0.1]:9094` → `10.0.0.1:9094`. Go allows brackets around any host, and the Prometheus
/// operator always writes them.
fn without_needless_brackets(address: &str) -> String {
    match address.strip_prefix('[').and_then(|rest| rest.split_once("]:")) {
        Some((host, port)) if !host.contains(':') => format!("{host}:{port}"),
        _ => address.to_owned(),
    }
}

fn is_host_and_port(peer: &str) -> bool {
    let Some((host, port)) = peer.rsplit_once(':') else { return false };
    let is_bare_ipv6 = host.contains(':') && !(host.starts_with('[') && host.ends_with(']'));
    !host.is_empty() && !is_bare_ipv6 && port.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use clap::FromArgMatches as _;

    use super::*;

    impl Default for ClusterOptions {
        fn default() -> Self {
            let none =
                Self::augment_args(clap::Command::new("tocsin")).get_matches_from(["tocsin"]);
            Self::from_arg_matches(&none).unwrap()
        }
    }

    fn context() -> PeerContext {
        PeerContext {
            clock: Arc::new(|| Timestamp::from_unix(1_795_251_708, 0)),
            seed: 7,
            tls: None,
            retention: Duration::from_hours(120),
            last_contact: None,
            sorts_last: false,
        }
    }

    fn listening(address: &str) -> ClusterOptions {
        ClusterOptions { listen_address: Some(address.to_owned()), ..ClusterOptions::default() }
    }

    #[test]
    fn the_defaults_are_alertmanagers() {
        let options = listening(ClusterOptions::LISTEN_ADDRESS).peer_options(&context()).unwrap();
        assert_eq!(options.listen, "0.0.0.0:9094".parse().unwrap());
        assert_eq!(options.cluster.membership, Config::default());
        let defaults = cluster::Options::new("", options.listen);
        assert_eq!(options.cluster.reconnect_interval, defaults.reconnect_interval);
        assert_eq!(options.cluster.reconnect_timeout, defaults.reconnect_timeout);
        assert_eq!(options.cluster.retention, defaults.retention);
        assert_eq!(options.resolve_timeout, Duration::from_secs(15));
        assert_eq!(&options.cluster.name[..6], "01M7YN");
        assert!(!ClusterOptions::default().is_enabled());
        assert!(ClusterOptions::default().with_default_listen_address().is_enabled());
        assert!(
            ClusterOptions { peers: vec!["a:1".into()], ..ClusterOptions::default() }.is_enabled()
        );
        assert!(!listening("").with_default_listen_address().is_enabled());
    }

    #[test]
    fn explicit_names_are_used_and_fallback_names_sort_last() {
        let named = ClusterOptions { peer_name: "a".to_owned(), ..listening(":9094") };
        assert_eq!(named.peer_options(&context()).unwrap().cluster.name, "a");
        let backup = PeerContext { sorts_last: true, ..context() };
        assert_eq!(named.peer_options(&backup).unwrap().cluster.name, "~a");
    }

    #[test]
    fn any_host_may_be_in_brackets() {
        let options = ClusterOptions {
            advertise_address: "[10.0.0.2]:9094".into(),
            peers: ["[10.0.0.3]:9094", "[am]:9094", "[::1]:9094"].map(str::to_owned).to_vec(),
            ..listening("[10.0.0.1]:9094")
        };
        let options = options.peer_options(&context()).unwrap();
        assert_eq!(options.listen, "10.0.0.1:9094".parse().unwrap());
        assert_eq!(options.advertise, "10.0.0.2:9094".parse().ok());
        assert_eq!(options.cluster.peers, ["10.0.0.3:9094", "am:9094", "[::1]:9094"]);
    }

    #[test]
    fn invalid_addresses_are_rejected() {
        let error =
            |options: ClusterOptions| options.peer_options(&context()).unwrap_err().to_string();
        assert_eq!(
            error(listening("localhost:9094")),
            "--cluster.listen-address \"localhost:9094\" is not IP:PORT"
        );
        let advertise =
            ClusterOptions { advertise_address: "10.0.0.1".into(), ..listening(":9094") };
        assert_eq!(error(advertise), "--cluster.advertise-address \"10.0.0.1\" is not IP:PORT");
        for peer in ["a", "a:", ":1", "a:b", "a:65536", "::1:9094"] {
            let options = ClusterOptions { peers: vec![peer.to_owned()], ..listening(":9094") };
            assert_eq!(error(options), format!("--cluster.peer {peer:?} is not host:port"));
        }
        let peers = ["a:1", "10.0.0.1:9094", "[::1]:9094"].map(str::to_owned).to_vec();
        ClusterOptions { peers, ..listening(":9094") }.peer_options(&context()).unwrap();
    }
}
