//! Cluster counters and gauges, under Alertmanager's names.

use std::collections::HashMap;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;

use super::peer::{Peer, Snapshot};
use super::transport::TlsCounters;
use crate::metrics::Families;

const MEMBERS_HELP: &str = "Peers in the cluster as this instance sees it, including itself.";

/// Reads a node's counters and gauges at scrape time.
#[derive(Debug)]
pub struct ClusterCollector {
    peer: Peer,
    desc: Desc,
}

impl ClusterCollector {
    /// Creates a collector for `peer`. The caller registers it.
    pub fn new(peer: Peer) -> Result<Self, prometheus::Error> {
        let desc = Desc::new(
            "alertmanager_cluster_members".into(),
            MEMBERS_HELP.into(),
            vec![],
            HashMap::new(),
        )?;
        Ok(Self { peer, desc })
    }
}

impl Collector for ClusterCollector {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let snapshot = self.peer.snapshot();
        let mut families = Families::default();
        families.gauge(
            "alertmanager_cluster_enabled",
            "1 if this instance runs with clustering.",
            1.0,
        );
        let help = "Always 1. The peer label holds this instance's name in the cluster.";
        families
            .gauges("alertmanager_cluster_peer_info", help, &["peer"])
            .add(&[&self.peer.view().name], 1.0);
        gauges(&mut families, &snapshot);
        messages(&mut families, &snapshot);
        peers(&mut families, &snapshot);
        states(&mut families, &snapshot);
        if let Some(tls) = &snapshot.tls {
            transport(&mut families, tls);
        }
        families.0
    }
}

fn gauges(families: &mut Families, snapshot: &Snapshot) {
    let gauges = [
        ("cluster_members", MEMBERS_HELP, snapshot.members as f64),
        (
            "cluster_failed_peers",
            "Unreachable peers that this instance is trying to reconnect to.",
            snapshot.failed_peers as f64,
        ),
        (
            "cluster_health_score",
            "Rises when this instance misses probe responses or is suspected. 0 is healthy.",
            f64::from(snapshot.health_score),
        ),
        (
            "cluster_messages_queued",
            "State changes waiting to be gossiped.",
            snapshot.messages_queued as f64,
        ),
        (
            "peer_position",
            "Peers ahead of this one. Each delays notifications by --cluster.peer-timeout.",
            snapshot.position as f64,
        ),
    ];

    for (name, help, value) in gauges {
        families.gauge(&format!("alertmanager_{name}"), help, value);
    }
}

fn messages(families: &mut Families, snapshot: &Snapshot) {
    let (cluster, membership) = (&snapshot.cluster, &snapshot.membership);
    let updates_sent = membership.user_sent + cluster.oversize_updates_sent;
    let update_bytes_sent = membership.user_sent_bytes + cluster.oversize_update_bytes_sent;
    let metrics = [
        (
            "received_total",
            "Full states and single updates that arrived from peers.",
            cluster.full_states_received,
            cluster.updates_received,
        ),
        (
            "received_size_total",
            "Bytes of the full states and single updates that arrived from peers.",
            cluster.full_state_bytes_received,
            cluster.update_bytes_received,
        ),
        (
            "sent_total",
            "Full states and single updates sent to peers.",
            cluster.full_states_sent,
            updates_sent,
        ),
        (
            "sent_size_total",
            "Bytes of the full states and single updates sent to peers.",
            cluster.full_state_bytes_sent,
            update_bytes_sent,
        ),
    ];

    for (name, help, full_state, update) in metrics {
        let values = [("full_state", full_state), ("update", update)];
        families.by_label(
            &format!("alertmanager_cluster_messages_{name}"),
            help,
            "msg_type",
            &values,
        );
    }

    let help = "State changes discarded from the gossip queue because it was full.";
    families.counter("alertmanager_cluster_messages_pruned_total", help, snapshot.messages_pruned);
}

fn peers(families: &mut Families, snapshot: &Snapshot) {
    let (cluster, membership) = (&snapshot.cluster, &snapshot.membership);
    let counters = [
        (
            "peers_joined_total",
            "Times that a peer joined or rejoined the cluster.",
            cluster.peers_joined,
        ),
        (
            "peers_left_total",
            "Times that a peer left the cluster or was declared dead.",
            cluster.peers_left,
        ),
        ("peers_update_total", "Times that a peer announced new metadata.", cluster.peers_updated),
        (
            "reconnections_total",
            "Attempts to rejoin a failed peer that succeeded.",
            cluster.reconnections,
        ),
        (
            "reconnections_failed_total",
            "Attempts to rejoin a failed peer that did not succeed.",
            cluster.reconnections_failed,
        ),
        (
            "refresh_join_total",
            "Successful joins of addresses found by resolving --cluster.peer again.",
            cluster.refresh_joins,
        ),
        (
            "refresh_join_failed_total",
            "Failed joins of addresses found by resolving --cluster.peer again.",
            cluster.refresh_joins_failed,
        ),
        (
            "peer_name_conflicts_total",
            "Announcements of a known peer name from a different address.",
            membership.name_conflicts,
        ),
    ];
    for (name, help, value) in counters {
        families.counter(&format!("alertmanager_cluster_{name}"), help, value);
    }

    let alive: Vec<(&str, u64)> =
        membership.alive_messages.iter().map(|(peer, count)| (&**peer, *count)).collect();
    let help = "Announcements that a peer is alive, by the peer that they name.";
    families.by_label("alertmanager_cluster_alive_messages_total", help, "peer", &alive);

    let own = [
        (
            "tocsin_cluster_packets_dropped_total",
            "Inbound packets dropped because the receive queue was full.",
            snapshot.packets_dropped,
        ),
        (
            "tocsin_cluster_packets_refused_total",
            "Inbound packets and messages that were invalid or had another cluster's label.",
            membership.packets_rejected,
        ),
        (
            "tocsin_cluster_nodes_refused_total",
            "Peer announcements rejected for their version or address, or at the peer limit.",
            membership.nodes_rejected,
        ),
        (
            "tocsin_cluster_probes_failed_total",
            "Probes that got no response, directly or through other peers.",
            membership.probes_failed,
        ),
    ];
    for (name, help, value) in own {
        families.counter(name, help, value);
    }
}

fn states(families: &mut Families, snapshot: &Snapshot) {
    let of = |value: fn(&super::cluster::StateCounters) -> u64| -> Vec<(&'static str, u64)> {
        let states = snapshot.cluster.states.iter();
        states.map(|(key, counters)| (key.as_str(), value(counters))).collect()
    };

    for (name, help, values) in [
        (
            "alertmanager_oversized_gossip_message_sent_total",
            "TCP sends of changes too large for UDP, one per change and peer.",
            of(|state| state.oversize_sent),
        ),
        (
            "alertmanager_oversized_gossip_message_failure_total",
            "TCP sends of changes too large for UDP that ended in an error.",
            of(|state| state.oversize_failed),
        ),
        (
            "alertmanager_oversized_gossip_message_dropped_total",
            "Changes too large for UDP that were left to the next full sync: the queue was full.",
            of(|state| state.oversize_dropped),
        ),
        (
            "tocsin_cluster_entries_refused_total",
            "Entries from peers that were invalid or exceeded the state's size limit.",
            of(|state| state.rejected),
        ),
    ] {
        families.by_label(name, help, "key", &values);
    }
}

fn transport(families: &mut Families, tls: &TlsCounters) {
    let counters = [
        (
            "packet_bytes_sent_total",
            "Bytes of gossip packets written over TLS, including framing.",
            tls.packet_bytes_sent,
        ),
        (
            "packet_bytes_received_total",
            "Bytes of gossip packets read over TLS, excluding framing.",
            tls.packet_bytes_received,
        ),
        (
            "stream_connections_sent_total",
            "TLS connections opened to peers for a request, such as a full sync.",
            tls.stream_connections_sent,
        ),
        (
            "stream_connections_received_total",
            "TLS connections that peers opened for a request, such as a full sync.",
            tls.stream_connections_received,
        ),
        ("read_errors_total", "Inbound TLS connections that ended in an error.", tls.read_errors),
    ];
    for (name, help, value) in counters {
        families.counter(&format!("alertmanager_tls_transport_{name}"), help, value);
    }

    let help = "Failures to send a packet or open a stream to a peer over TLS.";
    let values = [("packet", tls.packet_write_errors), ("stream", tls.stream_write_errors)];
    families.by_label(
        "alertmanager_tls_transport_write_errors_total",
        help,
        "connection_type",
        &values,
    );
}
