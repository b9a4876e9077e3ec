use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use hickory_resolver::Resolver;
use hickory_resolver::config::{
    ResolveHosts, ResolverConfig, ResolverOpts, ServerOrderingStrategy,
};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError, NoRecords};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};

use super::failures::Listed;
use super::metrics::{Metrics, RefreshMetrics};
use super::refresh::{Updates, poll};
use super::target_group::{ADDRESS, TargetGroup, join_host_port};
use crate::config::{DnsRecordType, DnsSdConfig};
use crate::model::LabelSet;
use crate::net::blocking::run_blocking;

const META: &str = "__meta_dns_name";
const META_SRV_TARGET: &str = "__meta_dns_srv_record_target";
const META_SRV_PORT: &str = "__meta_dns_srv_record_port";
const META_MX_TARGET: &str = "__meta_dns_mx_record_target";
const META_NS_TARGET: &str = "__meta_dns_ns_record_target";

/// Returns the name servers and the search list. Tests replace it.
type ReadConfig = dyn Fn() -> Result<(ResolverConfig, ResolverOpts), NetError> + Send + Sync;

/// Discovers targets from DNS records (`dns_sd_configs`).
#[derive(Clone)]
pub(super) struct DnsDiscovery {
    config: Arc<DnsSdConfig>,
    metrics: Metrics,
    read_config: Arc<ReadConfig>,
    /// The errors of the last refresh.
    listed: Arc<Mutex<Vec<Listed>>>,
}

impl fmt::Debug for DnsDiscovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DnsDiscovery").field("config", &self.config).finish_non_exhaustive()
    }
}

impl DnsDiscovery {
    /// Uses the servers in `/etc/resolv.conf`, which is reread on every refresh.
    pub(super) fn new(config: &DnsSdConfig, metrics: Metrics) -> Self {
        Self::with_servers(
            config,
            metrics,
            Arc::new(|| -> Result<_, NetError> {
                // On macOS, the error has another type.
                let (config, options) = hickory_resolver::system_conf::read_system_conf()?;
                Ok((config, options))
            }),
        )
    }

    pub(super) fn with_servers(
        config: &DnsSdConfig,
        metrics: Metrics,
        read_config: Arc<ReadConfig>,
    ) -> Self {
        Self { config: Arc::new(config.clone()), metrics, read_config, listed: Arc::default() }
    }

    pub(super) async fn run(self, refresh: RefreshMetrics, updates: Updates) {
        poll(self.config.refresh_interval, refresh, updates, || async { Ok(self.refresh().await) })
            .await;
    }

    /// Looks up all names concurrently. A failed name is omitted, so it keeps its previous targets.
    pub(super) async fn refresh(&self) -> Vec<TargetGroup> {
        let mut lookups = tokio::task::JoinSet::new();
        for (index, name) in self.config.names.iter().enumerate() {
            let (discovery, name) = (self.clone(), name.clone());
            lookups.spawn(async move { (index, discovery.name(&name).await) });
        }
        let mut groups: Vec<(usize, TargetGroup)> = Vec::new();
        let mut listed = Vec::new();
        while let Some(done) = lookups.join_next().await {
            match done {
                Ok((index, Ok(group))) => groups.push((index, group)),
                Ok((_, Err(error))) => listed.push(error),
                Err(_panicked) => {}
            }
        }
        *self.listed.lock().unwrap_or_else(PoisonError::into_inner) = listed;
        groups.sort_by_key(|(index, _)| *index);
        groups.into_iter().map(|(_, group)| group).collect()
    }

    async fn name(&self, name: &str) -> Result<TargetGroup, Listed> {
        self.metrics.dns_lookups.inc();
        match self.lookup(name).await {
            Ok(records) => Ok(group(&self.config, name, &records)),
            Err(error) => {
                self.metrics.dns_lookup_failures.inc();
                tracing::error!(
                    component = "discovery manager notify",
                    name = %name,
                    err = %error,
                    "Error refreshing DNS targets"
                );
                Err(self.metrics.failures.list(&format!("dns {name}"), &error))
            }
        }
    }

    /// Returns the records of the first candidate name that exists, or none if all are NXDOMAIN.
    async fn lookup(&self, name: &str) -> Result<Vec<Record>, String> {
        let (servers, mut options) =
            run_blocking(&*self.read_config).map_err(|error| format!("resolv.conf: {error}"))?;
        options.cache_size = 0;
        options.use_hosts_file = ResolveHosts::Never;
        options.server_ordering_strategy = ServerOrderingStrategy::UserProvidedOrder;
        let candidates = candidates(name, servers.search(), options.ndots)?;

        let mut builder = Resolver::builder_with_config(servers, TokioRuntimeProvider::default());
        *builder.options_mut() = options;
        let resolver = builder.build().map_err(|error| error.to_string())?;

        let mut failed = None;
        for candidate in candidates {
            match resolver.lookup(candidate.clone(), record_type(self.config.record_type)).await {
                Ok(found) => return Ok(found.answers().to_vec()),
                Err(NetError::Dns(DnsError::NoRecordsFound(NoRecords {
                    response_code, ..
                }))) => match response_code {
                    ResponseCode::NoError => return Ok(Vec::new()),
                    ResponseCode::NXDomain => {}
                    code => failed = Some(format!("{candidate}: {code}")),
                },
                Err(error) => failed = Some(format!("{candidate}: {error}")),
            }
        }

        failed.map_or(Ok(Vec::new()), |error| {
            Err(format!(
                "could not resolve {name:?}: at least one search domain failed on all servers: {error}"
            ))
        })
    }
}

fn record_type(kind: DnsRecordType) -> RecordType {
    match kind {
        DnsRecordType::Srv => RecordType::SRV,
        DnsRecordType::A => RecordType::A,
        DnsRecordType::Aaaa => RecordType::AAAA,
        DnsRecordType::Mx => RecordType::MX,
        DnsRecordType::Ns => RecordType::NS,
    }
}

/// The names to try, in resolv.conf(5) order: the name itself comes before the search domains if it
/// has at least `ndots` dots, and after them otherwise.
fn candidates(name: &str, search: &[Name], ndots: usize) -> Result<Vec<Name>, String> {
    let bad =
        |error: hickory_resolver::proto::ProtoError| format!("{name:?} is not a DNS name: {error}");
    // `from_utf8` rejects an underscore inside a label, which Docker Swarm's service names have.
    let parsed = if name.is_ascii() { Name::from_ascii(name) } else { Name::from_utf8(name) };
    let mut given = parsed.map_err(bad)?;
    if given.is_fqdn() {
        return Ok(vec![given]);
    }
    let mut names: Vec<Name> =
        search.iter().filter_map(|domain| given.clone().append_domain(domain).ok()).collect();
    let dots = name.matches('.').count();
    given.set_fqdn(true);
    names.insert(if dots >= ndots { 0 } else { names.len() }, given);
    names.iter_mut().for_each(|name| name.set_fqdn(true));
    Ok(names)
}

fn group(config: &DnsSdConfig, name: &str, records: &[Record]) -> TargetGroup {
    let mut targets = Vec::new();
    for record in records {
        let (host, port, labels) = match &record.data {
            RData::SRV(srv) => {
                let target = srv.target.to_ascii();
                let port = srv.port.to_string();
                (target.clone(), srv.port, vec![(META_SRV_TARGET, target), (META_SRV_PORT, port)])
            }
            RData::MX(mx) => {
                let target = mx.exchange.to_ascii();
                (target.clone(), config.port, vec![(META_MX_TARGET, target)])
            }
            RData::NS(ns) => {
                let target = ns.0.to_ascii();
                (target.clone(), config.port, vec![(META_NS_TARGET, target)])
            }
            RData::A(a) => (a.0.to_string(), config.port, Vec::new()),
            RData::AAAA(aaaa) => (aaaa.0.to_string(), config.port, Vec::new()),
            RData::CNAME(_) => continue,
            other => {
                tracing::warn!(
                    component = "discovery manager notify",
                    name = %name,
                    record = %other.record_type(),
                    "Invalid record"
                );
                continue;
            }
        };

        let labels = labels.iter().map(|(name, value)| (*name, value.as_str()));
        let address = address(&host, port);
        let own = [(ADDRESS, address.as_str()), (META, name)];
        targets.push(own.into_iter().chain(labels).collect::<LabelSet>());
    }
    TargetGroup { source: name.to_owned(), targets, labels: LabelSet::default() }
}

/// Formats `host:port` without the host's trailing dot.
fn address(host: &str, port: u16) -> String {
    join_host_port(host.strip_suffix('.').unwrap_or(host), port)
}
