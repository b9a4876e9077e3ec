//! Targets of the `endpoints` and `endpointslice` roles.

use super::cluster::Cluster;
use super::labels::Labels;
use super::object::{
    Address, Endpoint, EndpointSlice, Endpoints, Metadata, Pod, Port, Reference, Service,
};
use super::{pod, service};

/// The EndpointSlice label that names its service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// Returns a target for each port of each address, ready or not, and for each remaining port of the
/// backing pods.
pub(super) fn targets(
    cluster: &Cluster,
    metadata: &Metadata,
    endpoints: &Endpoints,
    group: &mut Labels,
) -> Vec<Labels> {
    if let Some((object, service)) = cluster.find_service(&metadata.namespace, &metadata.name) {
        service::add(group, &object.metadata, service);
    }
    group.object("endpoints", metadata);

    let mut collector = TargetCollector::default();
    for subset in &endpoints.subsets {
        for port in &subset.ports {
            for (addresses, ready) in
                [(&subset.addresses, true), (&subset.not_ready_addresses, false)]
            {
                for address in addresses {
                    let target = address_labels(address, port, ready);
                    collector.add(
                        cluster,
                        port,
                        target,
                        address.target_ref.as_ref(),
                        address.node_name.as_deref(),
                    );
                }
            }
        }
    }
    collector.finish(cluster)
}

fn address_labels(address: &Address, port: &Port, ready: bool) -> Labels {
    let mut target = Labels::of_target(&address.ip, port.port);
    target.meta("endpoint_port_name", port.name.as_deref().unwrap_or_default());
    target.meta("endpoint_port_protocol", port.protocol.as_deref().unwrap_or_default());
    target.meta("endpoint_ready", ready.to_string());
    target.meta_if("endpoint_node_name", address.node_name.as_deref());
    target.meta_if(
        "endpoint_hostname",
        Some(address.hostname.as_str()).filter(|name| !name.is_empty()),
    );
    if let Some(to) = &address.target_ref {
        target.meta("endpoint_address_target_kind", to.kind.as_str());
        target.meta("endpoint_address_target_name", to.name.as_str());
    }
    target
}

/// Like [`targets`], for an EndpointSlice. Of a dual-stack service, only slices of the primary IP
/// family have targets.
pub(super) fn slice_targets(
    cluster: &Cluster,
    metadata: &Metadata,
    slice: &EndpointSlice,
    group: &mut Labels,
) -> Vec<Labels> {
    group.meta("endpointslice_address_type", slice.address_type.as_str());
    group.object("endpointslice", metadata);

    let name = metadata.labels.get(SERVICE_NAME);
    if let Some((object, service)) =
        name.and_then(|name| cluster.find_service(&metadata.namespace, name))
    {
        service::add(group, &object.metadata, service);
        if is_secondary_family(service, slice) {
            return Vec::new();
        }
    }

    let mut collector = TargetCollector::default();
    for endpoint in &slice.endpoints {
        for port in &slice.ports {
            for address in &endpoint.addresses {
                let target = endpoint_labels(address, endpoint, port);
                let node = endpoint.node_name.as_deref();
                collector.add(cluster, port, target, endpoint.target_ref.as_ref(), node);
            }
        }
    }
    collector.finish(cluster)
}

fn is_secondary_family(service: &Service, slice: &EndpointSlice) -> bool {
    let is_dual =
        ["PreferDualStack", "RequireDualStack"].contains(&service.spec.ip_family_policy.as_str());
    is_dual && service.spec.ip_families.first().is_some_and(|first| *first != slice.address_type)
}

fn endpoint_labels(address: &str, endpoint: &Endpoint, port: &Port) -> Labels {
    let mut target = Labels::of_target(address, port.port);
    let mut add =
        |name: &str, value: Option<String>| target.meta_if(&format!("endpointslice_{name}"), value);
    add("port_name", port.name.clone());
    add("port_protocol", port.protocol.clone());
    add("port", port.port.map(|port| port.to_string()));
    add("port_app_protocol", port.app_protocol.clone());
    let conditions = &endpoint.conditions;
    add("endpoint_conditions_ready", conditions.ready.map(|ready| ready.to_string()));
    add("endpoint_conditions_serving", conditions.serving.map(|serving| serving.to_string()));
    add("endpoint_conditions_terminating", conditions.terminating.map(|ending| ending.to_string()));
    add("endpoint_hostname", endpoint.hostname.clone());
    add("endpoint_node_name", endpoint.node_name.clone());
    add("endpoint_zone", endpoint.zone.clone());
    add("address_target_kind", endpoint.target_ref.as_ref().map(|to| to.kind.clone()));
    add("address_target_name", endpoint.target_ref.as_ref().map(|to| to.name.clone()));
    for (name, value) in &endpoint.deprecated_topology {
        let name = crate::model::to_legacy_label_name(name);
        add(&format!("endpoint_topology_{name}"), Some(value.clone()));
        add(&format!("endpoint_topology_present_{name}"), Some("true".to_owned()));
    }
    target
}

/// Collects targets and their backing pods.
#[derive(Default)]
struct TargetCollector<'a> {
    targets: Vec<Labels>,
    pods: Vec<BackingPod<'a>>,
}

/// A backing pod, and those of its ports that are targets already.
struct BackingPod<'a> {
    metadata: &'a Metadata,
    pod: &'a Pod,
    ports: Vec<u16>,
}

impl<'a> TargetCollector<'a> {
    /// Adds a target with the labels of its node and pod.
    fn add(
        &mut self,
        cluster: &'a Cluster,
        port: &Port,
        mut target: Labels,
        to: Option<&Reference>,
        node: Option<&str>,
    ) {
        let node = to.filter(|to| to.kind == "Node").map(|to| to.name.as_str()).or(node);
        if let Some(node) = node.filter(|_| cluster.attach.node) {
            cluster.add_node(node, &mut target);
        }

        let pod = to
            .filter(|to| to.kind == "Pod")
            .and_then(|to| cluster.find_pod(&to.namespace, &to.name));
        if let Some((object, pod)) = pod {
            target.extend(&pod::labels(cluster, &object.metadata, pod));
            for (container, is_init) in pod::containers(pod) {
                let own = container.ports.iter().find(|own| Some(own.container_port) == port.port);
                if own.is_some() {
                    pod::add_container(&mut target, container, is_init, own);
                }
            }

            let backing = self.pods.iter_mut().find(|backing| std::ptr::eq(backing.pod, pod));
            match backing {
                Some(backing) => backing.ports.extend(port.port),
                None => {
                    let ports = port.port.into_iter().collect();
                    self.pods.push(BackingPod { metadata: &object.metadata, pod, ports });
                }
            }
        }

        self.targets.push(target);
    }

    /// Adds targets for the remaining ports of the backing pods, and returns all targets.
    fn finish(mut self, cluster: &Cluster) -> Vec<Labels> {
        for BackingPod { metadata, pod, ports } in self.pods {
            if pod.status.pod_ip.is_empty() {
                continue;
            }
            for (container, is_init) in pod::containers(pod) {
                for port in
                    container.ports.iter().filter(|port| !ports.contains(&port.container_port))
                {
                    let mut target =
                        Labels::of_target(&pod.status.pod_ip, Some(port.container_port));
                    pod::add_container(&mut target, container, is_init, Some(port));
                    target.extend(&pod::labels(cluster, metadata, pod));
                    self.targets.push(target);
                }
            }
        }
        self.targets
    }
}
