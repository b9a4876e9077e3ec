use url::Url;

use crate::config::{KubernetesRole, KubernetesSdConfig};

/// The kinds of objects that are watched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    Pod,
    Endpoints,
    EndpointSlice,
    Service,
    Node,
    Ingress,
    Namespace,
    ReplicaSet,
    Job,
}

impl Kind {
    /// The kind whose objects become the targets of `role`.
    pub(super) fn of_role(role: KubernetesRole) -> Self {
        match role {
            KubernetesRole::Node => Self::Node,
            KubernetesRole::Pod => Self::Pod,
            KubernetesRole::Service => Self::Service,
            KubernetesRole::Endpoints => Self::Endpoints,
            KubernetesRole::EndpointSlice => Self::EndpointSlice,
            KubernetesRole::Ingress => Self::Ingress,
        }
    }

    /// The role whose selector applies to this kind.
    fn role(self) -> Option<KubernetesRole> {
        match self {
            Self::Pod => Some(KubernetesRole::Pod),
            Self::Endpoints => Some(KubernetesRole::Endpoints),
            Self::EndpointSlice => Some(KubernetesRole::EndpointSlice),
            Self::Service => Some(KubernetesRole::Service),
            Self::Node => Some(KubernetesRole::Node),
            Self::Ingress => Some(KubernetesRole::Ingress),
            Self::Namespace | Self::ReplicaSet | Self::Job => None,
        }
    }

    /// The API group path and the resource name.
    fn path(self) -> (&'static str, &'static str) {
        match self {
            Self::Pod => ("api/v1", "pods"),
            Self::Endpoints => ("api/v1", "endpoints"),
            Self::EndpointSlice => ("apis/discovery.k8s.io/v1", "endpointslices"),
            Self::Service => ("api/v1", "services"),
            Self::Node => ("api/v1", "nodes"),
            Self::Ingress => ("apis/networking.k8s.io/v1", "ingresses"),
            Self::Namespace => ("api/v1", "namespaces"),
            Self::ReplicaSet => ("apis/apps/v1", "replicasets"),
            Self::Job => ("apis/batch/v1", "jobs"),
        }
    }

    /// The name in logs and metrics: the role, or else the resource name.
    pub(super) fn name(self) -> &'static str {
        self.role().map_or_else(|| self.path().1, KubernetesRole::name)
    }
}

/// The objects of one kind, as one list or watch URL returns them.
#[derive(Debug, Clone)]
pub(super) struct Collection {
    pub(super) kind: Kind,
    url: Url,
}

impl Collection {
    /// The collections that the role needs in one namespace, or in all. The first provides the
    /// targets, and the others add labels.
    pub(super) fn all(
        config: &KubernetesSdConfig,
        server: &Url,
        namespace: Option<&str>,
    ) -> Vec<Self> {
        let main = Kind::of_role(config.role);
        let attach = config.attach_metadata;
        let has_pods = matches!(main, Kind::Pod | Kind::Endpoints | Kind::EndpointSlice);
        let is_needed = |kind| match kind {
            Kind::Service | Kind::Pod => has_pods && main != Kind::Pod,
            Kind::Node => has_pods && attach.node,
            Kind::Namespace => main != Kind::Node && attach.namespace,
            Kind::ReplicaSet => has_pods && attach.deployment,
            Kind::Job => has_pods && attach.cronjob,
            Kind::Endpoints | Kind::EndpointSlice | Kind::Ingress => false,
        };
        let others =
            [Kind::Service, Kind::Pod, Kind::Node, Kind::Namespace, Kind::ReplicaSet, Kind::Job]
                .into_iter();
        let kinds = std::iter::once(main).chain(others.filter(|kind| is_needed(*kind)));
        kinds.map(|kind| Self { kind, url: url(config, server, namespace, kind) }).collect()
    }

    /// The collection's URL with extra query parameters.
    pub(super) fn url(&self, parameters: &[(&str, &str)]) -> Url {
        let mut url = self.url.clone();
        url.query_pairs_mut().extend_pairs(parameters);
        url
    }
}

fn url(config: &KubernetesSdConfig, server: &Url, namespace: Option<&str>, kind: Kind) -> Url {
    let (group, name) = kind.path();
    let mut url = server.clone();
    if let Ok(mut path) = url.path_segments_mut() {
        path.pop_if_empty().extend(group.split('/'));
        if let Some(namespace) = namespace.filter(|_| !matches!(kind, Kind::Node | Kind::Namespace))
        {
            path.extend(["namespaces", namespace]);
        }
        path.push(name);
    }
    if let Some(selector) = kind.role().and_then(|role| config.selector(role)) {
        let parts = [("labelSelector", &selector.label), ("fieldSelector", &selector.field)];
        url.query_pairs_mut().extend_pairs(parts.iter().filter(|(_, part)| !part.is_empty()));
    }
    url
}
