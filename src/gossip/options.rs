//! The `--cluster.*` flags under Alertmanager's names, and what they come to.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::cluster;
use super::membership::Config;
use super::peer::{Clock, PeerOptions};
use super::{GossipError, fallback_name, ulid};
use crate::model::{
    Timestamp, parse_flag_duration as parse_duration, parse_positive_duration as parse_positive,
};
use crate::net::PeerTls;

/// How a cluster is taken part in.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(next_help_heading = "Cluster")]
pub struct ClusterOptions {
    /// Where peers reach us: IP:PORT; empty for no cluster. Default: 0.0.0.0:9094 with nothing but an
    /// alertmanager.yml or if there is a --cluster.peer, else no cluster.
    #[arg(long = "cluster.listen-address", value_name = "ADDRESS")]
    pub listen_address: Option<String>,

    /// The address by which peers reach this one: IP:PORT. Default: the one that is listened on.
    #[arg(
        long = "cluster.advertise-address",
        value_name = "ADDRESS",
        default_value = "",
        hide_default_value = true
    )]
    pub advertise_address: String,

    /// A peer to join: HOST:PORT. May be repeated.
    #[arg(long = "cluster.peer", value_name = "ADDRESS")]
    pub peers: Vec<String>,

    /// Our name among the peers. Default: a new one with every start, which sorts behind those of older processes.
    #[arg(
        long = "cluster.peer-name",
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    pub peer_name: String,

    /// A name of the cluster: only members with the same one meet.
    #[arg(
        long = "cluster.label",
        value_name = "LABEL",
        default_value = "",
        hide_default_value = true
    )]
    pub label: String,

    /// How long each member waits for those before it to notify.
    #[arg(long = "cluster.peer-timeout", value_name = "DURATION", default_value = "15s", value_parser = parse_duration)]
    pub peer_timeout: Duration,

    /// How long the names of peers may take to resolve at the start.
    #[arg(long = "cluster.peers-resolve-timeout", value_name = "DURATION", default_value = "15s",
        value_parser = parse_duration)]
    pub peers_resolve_timeout: Duration,

    /// How often changes are sent to some of the members.
    #[arg(long = "cluster.gossip-interval", value_name = "DURATION", default_value = "200ms", value_parser = parse_positive)]
    pub gossip_interval: Duration,

    /// How often everything is exchanged with one of the members.
    #[arg(long = "cluster.pushpull-interval", value_name = "DURATION", default_value = "1m", value_parser = parse_positive)]
    pub push_pull_interval: Duration,

    /// How long a connection to a member may take.
    #[arg(long = "cluster.tcp-timeout", value_name = "DURATION", default_value = "10s", value_parser = parse_positive)]
    pub tcp_timeout: Duration,

    /// How long a member may take to answer a probe.
    #[arg(long = "cluster.probe-timeout", value_name = "DURATION", default_value = "500ms", value_parser = parse_positive)]
    pub probe_timeout: Duration,

    /// How often a member is probed.
    #[arg(long = "cluster.probe-interval", value_name = "DURATION", default_value = "1s", value_parser = parse_positive)]
    pub probe_interval: Duration,

    /// How long to wait at most for the number of members to hold still before anything is notified.
    #[arg(long = "cluster.settle-timeout", value_name = "DURATION", default_value = "1m", value_parser = parse_duration)]
    pub settle_timeout: Duration,

    /// How often a member that is lost is dialled.
    #[arg(long = "cluster.reconnect-interval", value_name = "DURATION", default_value = "10s", value_parser = parse_positive)]
    pub reconnect_interval: Duration,

    /// For how long a member that is lost is dialled.
    #[arg(long = "cluster.reconnect-timeout", value_name = "DURATION", default_value = "6h", value_parser = parse_duration)]
    pub reconnect_timeout: Duration,

    /// A file that says how members prove to each other who they are.
    #[arg(long = "cluster.tls-config", value_name = "FILE")]
    pub tls_config: Option<PathBuf>,

    /// Tell peers a public address if there is no private one.
    #[arg(long = "cluster.allow-insecure-public-advertise-address-discovery", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = false, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub allow_public_advertise: bool,
}

/// What a node needs besides its flags.
#[derive(Clone)]
pub struct Context {
    /// The calendar.
    pub clock: Clock,
    /// What decides names, and whom the node probes and tells.
    pub seed: u64,
    /// From `--cluster.tls-config`.
    pub tls: Option<PeerTls>,
    /// `--data.retention`
    pub retention: Duration,
    /// When states were last exchanged with a peer, as the last run left it.
    pub last_contact: Option<Timestamp>,
    /// Whether this member delivers as a fallback only (`--delivery.local=fallback`): its name then sorts last, so
    /// that nobody waits for it.
    pub comes_last: bool,
}

impl ClusterOptions {
    /// Alertmanager's default of `--cluster.listen-address`.
    pub const LISTEN_ADDRESS: &str = "0.0.0.0:9094";

    /// Whether there is to be a cluster at all.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.listen_address().is_some_and(|address| !address.is_empty())
    }

    /// The same, listening on Alertmanager's address if nothing is said about it.
    #[must_use]
    pub fn or_by_default(mut self) -> Self {
        self.listen_address.get_or_insert_with(|| Self::LISTEN_ADDRESS.to_owned());
        self
    }

    fn listen_address(&self) -> Option<&str> {
        let default = (!self.peers.is_empty()).then_some(Self::LISTEN_ADDRESS);
        self.listen_address.as_deref().or(default)
    }

    /// What a node is started with.
    ///
    /// # Errors
    ///
    /// An address that is none, or an interval of nothing.
    pub fn peer_options(&self, context: &Context) -> Result<PeerOptions, GossipError> {
        let listen =
            parse_addr("--cluster.listen-address", self.listen_address().unwrap_or_default())?;
        let advertise = match self.advertise_address.as_str() {
            "" => None,
            text => Some(parse_addr("--cluster.advertise-address", text)?),
        };
        if let Some(peer) = self.peers.iter().find(|peer| !is_host_and_port(peer)) {
            return Err(GossipError::BadPeer(peer.clone()));
        }
        for (flag, interval) in [
            ("--cluster.gossip-interval", self.gossip_interval),
            ("--cluster.pushpull-interval", self.push_pull_interval),
            ("--cluster.probe-interval", self.probe_interval),
            ("--cluster.probe-timeout", self.probe_timeout),
            ("--cluster.tcp-timeout", self.tcp_timeout),
            ("--cluster.reconnect-interval", self.reconnect_interval),
        ] {
            if interval.is_zero() {
                return Err(GossipError::NoInterval(flag));
            }
        }
        let mut rng = fastrand::Rng::with_seed(context.seed);
        let name = match self.peer_name.as_str() {
            "" => ulid((context.clock)(), &mut rng),
            name => name.to_owned(),
        };
        let name = if context.comes_last { fallback_name(&name) } else { name };
        let mut options = PeerOptions::new(&name, listen, context.clock.clone(), rng.u64(..));
        options.cluster = cluster::Options {
            membership: self.membership(),
            peers: self.peers.clone(),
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

    fn membership(&self) -> Config {
        Config {
            probe_interval: self.probe_interval,
            probe_timeout: self.probe_timeout,
            gossip_interval: self.gossip_interval,
            push_pull_interval: self.push_pull_interval,
            tcp_timeout: self.tcp_timeout,
            label: self.label.clone(),
            ..Config::default()
        }
    }
}

/// `ip:port`, or `:port` for all addresses.
fn parse_addr(flag: &'static str, text: &str) -> Result<SocketAddr, GossipError> {
    let bad = || GossipError::BadAddress { flag, text: text.to_owned() };
    if let Some(port) = text.strip_prefix(':') {
        return Ok(SocketAddr::new(
            IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            port.parse().map_err(|_error| bad())?,
        ));
    }
    text.parse().map_err(|_error| bad())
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

    fn context() -> Context {
        Context {
            clock: Arc::new(|| Timestamp::from_unix(1_795_251_708, 0)),
            seed: 7,
            tls: None,
            retention: Duration::from_hours(120),
            last_contact: None,
            comes_last: false,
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
        assert!(ClusterOptions::default().or_by_default().is_enabled());
        assert!(
            ClusterOptions { peers: vec!["a:1".into()], ..ClusterOptions::default() }.is_enabled()
        );
        assert!(!listening("").or_by_default().is_enabled());
    }

    #[test]
    fn names_are_kept_and_those_of_fallbacks_sort_last() {
        let named = ClusterOptions { peer_name: "a".to_owned(), ..listening(":9094") };
        assert_eq!(named.peer_options(&context()).unwrap().cluster.name, "a");
        let fallback = Context { comes_last: true, ..context() };
        assert_eq!(named.peer_options(&fallback).unwrap().cluster.name, "~a");
    }

    #[test]
    fn what_is_no_address_is_refused() {
        let refused =
            |options: ClusterOptions| options.peer_options(&context()).unwrap_err().to_string();
        assert_eq!(
            refused(listening("localhost:9094")),
            "--cluster.listen-address \"localhost:9094\" is not IP:PORT"
        );
        let advertise =
            ClusterOptions { advertise_address: "10.0.0.1".into(), ..listening(":9094") };
        assert_eq!(refused(advertise), "--cluster.advertise-address \"10.0.0.1\" is not IP:PORT");
        for peer in ["a", "a:", ":1", "a:b", "a:65536", "::1:9094"] {
            let options = ClusterOptions { peers: vec![peer.to_owned()], ..listening(":9094") };
            assert_eq!(refused(options), format!("--cluster.peer {peer:?} is not host:port"));
        }
        let peers = ["a:1", "10.0.0.1:9094", "[::1]:9094"].map(str::to_owned).to_vec();
        ClusterOptions { peers, ..listening(":9094") }.peer_options(&context()).unwrap();
        let idle = ClusterOptions { probe_interval: Duration::ZERO, ..listening(":9094") };
        assert_eq!(refused(idle), "--cluster.probe-interval must be longer than nothing");
    }
}
