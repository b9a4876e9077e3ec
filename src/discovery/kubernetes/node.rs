use super::labels::Labels;
use super::object::{Metadata, Node, NodeAddress};
use crate::model::to_legacy_label_name;

/// Node address types, in order of preference.
const ADDRESS_TYPES: [&str; 6] =
    ["InternalIP", "InternalDNS", "ExternalIP", "ExternalDNS", "LegacyHostIP", "Hostname"];

/// Returns the node's kubelet as a target.
pub(super) fn targets(metadata: &Metadata, node: &Node, group: &mut Labels) -> Vec<Labels> {
    group.meta("node_provider_id", node.spec.provider_id.as_str());
    for condition in &node.status.conditions {
        let name = to_legacy_label_name(&condition.kind.to_lowercase());
        group.meta(&format!("node_condition_{name}"), condition.status.to_lowercase());
    }
    group.object("node", metadata);

    let addresses = &node.status.addresses;
    let first = |kind: &str| addresses.iter().find(|address| address.kind == kind);
    let Some(NodeAddress { address, .. }) = ADDRESS_TYPES.into_iter().find_map(first) else {
        tracing::warn!(
            component = "discovery manager notify",
            node = %metadata.name,
            "No node address found"
        );
        return Vec::new();
    };

    let mut target =
        Labels::of_target(address, Some(node.status.daemon_endpoints.kubelet_endpoint.port));
    target.plain("instance", &metadata.name);
    // The first address of each type must win, and the builder keeps the last value.
    for NodeAddress { kind, address } in addresses.iter().rev() {
        target.meta(&format!("node_address_{}", to_legacy_label_name(kind)), address.as_str());
    }
    vec![target]
}
