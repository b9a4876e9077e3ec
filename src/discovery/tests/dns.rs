use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use hickory_resolver::config::{NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::rdata::{A, AAAA, CNAME, MX, NS, SRV};
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use tokio::net::UdpSocket;

use super::*;
use crate::config::{DnsRecordType, DnsSdConfig};
use crate::discovery::dns::DnsDiscovery;

fn name(text: &str) -> Name {
    Name::from_ascii(text).unwrap()
}

/// Records by name. Any other name is NXDOMAIN.
type Zone = HashMap<&'static str, Vec<RData>>;

/// One name with records of every type, as a headless service might have, and a few special cases.
fn zone() -> Zone {
    let a = |last| RData::A(A(Ipv4Addr::new(127, 0, 7, last)));
    let srv = |priority, port| RData::SRV(SRV::new(priority, 5, port, name("pod.example.")));
    let records = vec![
        a(1),
        a(2),
        RData::AAAA(AAAA(Ipv6Addr::LOCALHOST)),
        srv(10, 7001),
        srv(20, 7002),
        RData::MX(MX::new(30, name("relay.example."))),
        RData::NS(NS(name("auth.example."))),
    ];
    HashMap::from([
        ("am.example.", records),
        ("alias.example.", vec![RData::CNAME(CNAME(name("pod.example."))), a(3)]),
        ("short.search.", vec![a(4)]),
        ("empty.example.", vec![]),
    ])
}

const HEALTHY: u8 = 0;
const BROKEN: u8 = 1;
const EMPTIED: u8 = 2;

/// Starts a DNS server on loopback. Returns its address and a switch for its mode.
async fn serve(zone: Zone) -> (SocketAddr, Arc<AtomicU8>) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let mode = Arc::new(AtomicU8::new(HEALTHY));
    let switch = Arc::clone(&mode);
    tokio::spawn(async move {
        let mut buffer = [0; 4096];
        while let Ok((length, peer)) = socket.recv_from(&mut buffer).await {
            let requested = Message::from_vec(&buffer[..length]).unwrap();
            let query = requested.queries[0].clone();
            let mut response = Message::response(requested.metadata.id, requested.metadata.op_code);
            response.add_query(query.clone());
            let known = zone.get(query.name().to_ascii().to_lowercase().as_str());
            match (switch.load(Ordering::Relaxed), known) {
                (BROKEN, _) => response.metadata.response_code = ResponseCode::ServFail,
                (HEALTHY, Some(records)) => {
                    let types = [query.query_type(), RecordType::CNAME];
                    for data in records.iter().filter(|data| types.contains(&data.record_type())) {
                        response.add_answer(Record::from_rdata(
                            query.name().clone(),
                            60,
                            data.clone(),
                        ));
                    }
                }
                (_, _) => response.metadata.response_code = ResponseCode::NXDomain,
            }
            socket.send_to(&response.to_vec().unwrap(), peer).await.unwrap();
        }
    });
    (address, mode)
}

fn discovery(
    server: SocketAddr,
    record_type: DnsRecordType,
    names: &[&str],
    metrics: Metrics,
) -> DnsDiscovery {
    let config = DnsSdConfig {
        names: names.iter().map(|&name| name.to_owned()).collect(),
        record_type,
        port: 9093,
        refresh_interval: NEVER,
        position: Position::default(),
    };
    let read = move || {
        let mut nameserver = NameServerConfig::udp_and_tcp(IpAddr::from([127, 0, 0, 1]));
        for connection in &mut nameserver.connections {
            connection.port = server.port();
        }
        let servers = ResolverConfig::from_parts(None, vec![name("search.")], vec![nameserver]);
        let mut options = ResolverOpts::default();
        options.timeout = Duration::from_secs(5);
        options.attempts = 1;
        Ok((servers, options))
    };
    DnsDiscovery::with_servers(&config, metrics, Arc::new(read))
}

/// Looks up one name. Returns each target as its address followed by its record-specific labels.
async fn lookup(server: SocketAddr, record_type: DnsRecordType, name: &str) -> Vec<String> {
    let groups = discovery(server, record_type, &[name], metrics().0).refresh().await;
    assert_eq!((groups.len(), groups[0].source.as_str()), (1, name));
    let format = |target: &LabelSet| {
        assert_eq!(target.get("__meta_dns_name"), Some(name));
        let labels = target.iter().filter(|(label, _)| *label != "__meta_dns_name");
        let labels: Vec<_> = labels.map(|(label, value)| format!("{label}={value}")).collect();
        labels.join(" ").replace("__address__=", "").replace("__meta_dns_", "")
    };
    groups[0].targets.iter().map(format).collect()
}

#[tokio::test]
async fn the_record_type_selects_addresses_ports_and_labels() {
    let (server, _) = serve(zone()).await;
    let of_type = |record_type| lookup(server, record_type, "am.example.");
    let srv = |port: u16| {
        format!("pod.example:{port} srv_record_port={port} srv_record_target=pod.example.")
    };
    assert_eq!(of_type(DnsRecordType::Srv).await, [srv(7001), srv(7002)]);
    assert_eq!(of_type(DnsRecordType::A).await, ["127.0.7.1:9093", "127.0.7.2:9093"]);
    assert_eq!(of_type(DnsRecordType::Aaaa).await, ["[::1]:9093"]);
    assert_eq!(
        of_type(DnsRecordType::Mx).await,
        ["relay.example:9093 mx_record_target=relay.example."]
    );
    assert_eq!(
        of_type(DnsRecordType::Ns).await,
        ["auth.example:9093 ns_record_target=auth.example."]
    );
}

#[tokio::test]
async fn names_resolve_through_aliases_and_search_domains() {
    let (server, _) = serve(zone()).await;
    let addresses = |name| lookup(server, DnsRecordType::A, name);
    assert_eq!(addresses("alias.example").await, ["127.0.7.3:9093"]);
    assert_eq!(addresses("short").await, ["127.0.7.4:9093"]);
    for name in ["short.", "empty.example.", "unknown.example"] {
        assert!(addresses(name).await.is_empty(), "{name}");
    }
}

#[tokio::test]
async fn a_failing_server_keeps_the_targets() {
    let (server, mode) = serve(zone()).await;
    let (metrics, registry) = metrics();
    let discovery = discovery(server, DnsRecordType::A, &["am.example", "short"], metrics);
    assert_eq!(discovery.refresh().await.len(), 2);
    mode.store(BROKEN, Ordering::Relaxed);
    assert_eq!(discovery.refresh().await, []);
    assert_eq!(
        metric_lines(&registry, "prometheus_sd_dns_lookup_failures"),
        "prometheus_sd_dns_lookup_failures_total 2"
    );
    assert_eq!(
        metric_lines(&registry, "prometheus_sd_dns_lookups"),
        "prometheus_sd_dns_lookups_total 4"
    );
    mode.store(EMPTIED, Ordering::Relaxed);
    let groups = discovery.refresh().await;
    assert!(groups.len() == 2 && groups.iter().all(|group| group.targets.is_empty()), "{groups:?}");

    mode.store(HEALTHY, Ordering::Relaxed);
    let groups = discovery.refresh().await;
    assert_eq!(Vec::from_iter(groups.iter().map(|group| group.targets.len())), [2, 1]);
}

#[tokio::test]
async fn an_invalid_name_costs_no_other() {
    let (server, _) = serve(zone()).await;
    for names in [["am..example", "short"], ["short", "am..example"]] {
        let groups = discovery(server, DnsRecordType::A, &names, metrics().0).refresh().await;
        assert!(matches!(&groups[..], [group] if group.targets.len() == 1), "{groups:?}");
    }
}
