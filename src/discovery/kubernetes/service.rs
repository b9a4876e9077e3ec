use super::labels::Labels;
use super::object::{Metadata, Service};

/// Returns a target for each port, at the service's DNS name.
pub(super) fn targets(metadata: &Metadata, service: &Service, group: &mut Labels) -> Vec<Labels> {
    add(group, metadata, service);
    let host = format!("{}.{}.svc", metadata.name, metadata.namespace);
    let ports = service.spec.ports.iter().map(|port| {
        let mut target = Labels::of_target(&host, port.port);
        target.meta("service_port_name", port.name.as_deref().unwrap_or_default());
        target.meta("service_port_number", port.port.unwrap_or_default().to_string());
        target.meta("service_port_protocol", port.protocol.as_deref().unwrap_or_default());
        target
    });
    ports.collect()
}

/// Adds the labels shared by all targets of a service.
pub(super) fn add(labels: &mut Labels, metadata: &Metadata, service: &Service) {
    let spec = &service.spec;
    labels.object("service", metadata);
    labels.meta("service_type", spec.kind.as_str());
    if spec.kind == "ExternalName" {
        labels.meta("service_external_name", spec.external_name.as_str());
    } else {
        labels.meta("service_cluster_ip", spec.cluster_ip.as_str());
    }
    if spec.kind == "LoadBalancer" {
        let addresses = load_balancer(service);
        // Prometheus 3.17 moves the assigned IPs to the second label.
        labels.meta("service_loadbalancer_ip", addresses.as_str());
        labels.meta("service_loadbalancer_ips", addresses);
    }
}

/// The load balancer's assigned IPs, or else the one requested in the spec.
fn load_balancer(service: &Service) -> String {
    let addresses = service.status.load_balancer.ingress.iter().map(|ingress| ingress.ip.as_str());
    let addresses: Vec<&str> = addresses.filter(|address| !address.is_empty()).collect();
    if addresses.is_empty() { service.spec.load_balancer_ip.clone() } else { addresses.join(",") }
}
