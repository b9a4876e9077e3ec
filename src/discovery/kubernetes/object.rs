//! The fields of Kubernetes objects that discovery reads.

use std::collections::BTreeMap;

use serde::de::{Deserialize, Deserializer};

use super::collection::Kind;

#[derive(Debug, Clone)]
pub(super) struct Object {
    pub(super) metadata: Metadata,
    pub(super) body: Body,
}

/// The kind-specific part of an object.
#[derive(Debug, Clone)]
pub(super) enum Body {
    Pod(Box<Pod>),
    Endpoints(Endpoints),
    EndpointSlice(EndpointSlice),
    Service(Box<Service>),
    Node(Box<Node>),
    Ingress(Ingress),
    /// A kind of which only the metadata is needed.
    MetadataOnly,
}

impl Object {
    /// Parses an object from JSON.
    pub(super) fn read(kind: Kind, text: &str) -> Result<Self, serde_json::Error> {
        #[derive(serde::Deserialize)]
        struct Head {
            metadata: Metadata,
        }
        let body = match kind {
            Kind::Pod => Body::Pod(serde_json::from_str(text)?),
            Kind::Endpoints => Body::Endpoints(serde_json::from_str(text)?),
            Kind::EndpointSlice => Body::EndpointSlice(serde_json::from_str(text)?),
            Kind::Service => Body::Service(serde_json::from_str(text)?),
            Kind::Node => Body::Node(serde_json::from_str(text)?),
            Kind::Ingress => Body::Ingress(serde_json::from_str(text)?),
            Kind::Namespace | Kind::ReplicaSet | Kind::Job => Body::MetadataOnly,
        };
        Ok(Self { metadata: serde_json::from_str::<Head>(text)?.metadata, body })
    }

    /// `namespace/name`, or just the name of a cluster-scoped object.
    pub(super) fn key(&self) -> String {
        key(&self.metadata.namespace, &self.metadata.name)
    }
}

pub(super) fn key(namespace: &str, name: &str) -> String {
    if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") }
}

/// Deserializes null as the default value.
fn null_as_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Declares structs that deserialize from camelCase JSON. Null and missing fields get their
/// defaults.
macro_rules! json_structs {
    ($($(#[$about:meta])* $name:ident { $($(#[$how:meta])* $field:ident: $kind:ty,)* })*) => {$(
        $(#[$about])*
        #[derive(Debug, Clone, Default, PartialEq, serde::Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        pub(super) struct $name {
            $($(#[$how])* #[serde(deserialize_with = "null_as_default")] pub(super) $field: $kind,)*
        }
    )*};
}

json_structs! {
    Metadata {
        name: String,
        namespace: String,
        uid: String,
        resource_version: String,
        labels: BTreeMap<String, String>,
        annotations: BTreeMap<String, String>,
        owner_references: Vec<Owner>,
    }
    Owner {
        kind: String,
        name: String,
        controller: bool,
    }
    Pod {
        spec: PodSpec,
        status: PodStatus,
    }
    PodSpec {
        node_name: String,
        containers: Vec<Container>,
        init_containers: Vec<Container>,
    }
    Container {
        name: String,
        image: String,
        ports: Vec<ContainerPort>,
    }
    ContainerPort {
        name: String,
        container_port: u16,
        protocol: String,
    }
    PodStatus {
        phase: String,
        #[serde(rename = "podIP")]
        pod_ip: String,
        #[serde(rename = "hostIP")]
        host_ip: String,
        conditions: Vec<Condition>,
        container_statuses: Vec<ContainerStatus>,
        init_container_statuses: Vec<ContainerStatus>,
    }
    Condition {
        #[serde(rename = "type")]
        kind: String,
        status: String,
    }
    ContainerStatus {
        name: String,
        #[serde(rename = "containerID")]
        container_id: String,
    }
    Endpoints {
        subsets: Vec<Subset>,
    }
    Subset {
        addresses: Vec<Address>,
        not_ready_addresses: Vec<Address>,
        ports: Vec<Port>,
    }
    Address {
        ip: String,
        hostname: String,
        node_name: Option<String>,
        target_ref: Option<Reference>,
    }
    Reference {
        kind: String,
        namespace: String,
        name: String,
    }
    /// A port of an Endpoints, EndpointSlice or Service object.
    Port {
        name: Option<String>,
        port: Option<u16>,
        protocol: Option<String>,
        app_protocol: Option<String>,
    }
    EndpointSlice {
        address_type: String,
        endpoints: Vec<Endpoint>,
        ports: Vec<Port>,
    }
    Endpoint {
        addresses: Vec<String>,
        conditions: EndpointConditions,
        hostname: Option<String>,
        node_name: Option<String>,
        zone: Option<String>,
        target_ref: Option<Reference>,
        deprecated_topology: BTreeMap<String, String>,
    }
    EndpointConditions {
        ready: Option<bool>,
        serving: Option<bool>,
        terminating: Option<bool>,
    }
    Service {
        spec: ServiceSpec,
        status: ServiceStatus,
    }
    ServiceSpec {
        #[serde(rename = "type")]
        kind: String,
        #[serde(rename = "clusterIP")]
        cluster_ip: String,
        external_name: String,
        #[serde(rename = "loadBalancerIP")]
        load_balancer_ip: String,
        ip_families: Vec<String>,
        ip_family_policy: String,
        ports: Vec<Port>,
    }
    ServiceStatus {
        load_balancer: LoadBalancer,
    }
    LoadBalancer {
        ingress: Vec<LoadBalancerAddress>,
    }
    LoadBalancerAddress {
        ip: String,
    }
    Node {
        spec: NodeSpec,
        status: NodeStatus,
    }
    NodeSpec {
        #[serde(rename = "providerID")]
        provider_id: String,
    }
    NodeStatus {
        addresses: Vec<NodeAddress>,
        conditions: Vec<Condition>,
        daemon_endpoints: DaemonEndpoints,
    }
    NodeAddress {
        #[serde(rename = "type")]
        kind: String,
        address: String,
    }
    DaemonEndpoints {
        kubelet_endpoint: KubeletEndpoint,
    }
    KubeletEndpoint {
        #[serde(rename = "Port")]
        port: u16,
    }
    Ingress {
        spec: IngressSpec,
    }
    IngressSpec {
        ingress_class_name: Option<String>,
        rules: Vec<IngressRule>,
        tls: Vec<IngressTls>,
    }
    IngressRule {
        host: String,
        http: Option<IngressHttp>,
    }
    IngressHttp {
        paths: Vec<IngressPath>,
    }
    IngressPath {
        path: String,
    }
    IngressTls {
        hosts: Vec<String>,
    }
}

impl Metadata {
    /// The owner reference that is marked as the controller.
    pub(super) fn controller(&self) -> Option<&Owner> {
        self.owner_references.iter().find(|owner| owner.controller)
    }
}
