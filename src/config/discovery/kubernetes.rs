//! `kubernetes_sd_configs`.

use std::path::PathBuf;

use serde::Serialize;

use super::selector;
use crate::config::http::HttpClientConfig;
use crate::config::position::Position;
use crate::config::url::Url;
use crate::config::yaml::{Decode, Fields, Value};

/// Targets from the API of a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct KubernetesSdConfig {
    /// `role`.
    pub role: KubernetesRole,
    pub access: KubernetesAccess,
    /// `namespaces.names`, deduplicated. Empty means all, unless `own_namespace` is set.
    pub namespaces: Vec<String>,
    /// `namespaces.own_namespace`: also watch the namespace that tocsin runs in.
    pub own_namespace: bool,
    /// `selectors`: at most one for each kind of object.
    pub selectors: Vec<KubernetesSelector>,
    /// `attach_metadata`.
    pub attach_metadata: AttachMetadata,
    #[serde(skip)]
    pub position: Position,
}

/// The kind of object that becomes a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum KubernetesRole {
    Node,
    Pod,
    Service,
    Endpoints,
    EndpointSlice,
    Ingress,
}

/// How to reach and authenticate to the API server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum KubernetesAccess {
    /// With the service account of tocsin's pod.
    InCluster,
    /// `kubeconfig_file`.
    Kubeconfig(PathBuf),
    /// `api_server`, with the inline HTTP client settings.
    Server { api_server: Url, http_client: Box<HttpClientConfig> },
}

/// A server-side filter for one kind of object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct KubernetesSelector {
    pub role: KubernetesRole,
    /// `label`, such as `app=alertmanager`; may be empty.
    pub label: String,
    /// `field`, such as `metadata.name=alertmanager`; may be empty.
    pub field: String,
}

/// The related objects whose metadata is attached to targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct AttachMetadata {
    pub node: bool,
    pub namespace: bool,
    pub deployment: bool,
    pub job: bool,
    pub cronjob: bool,
}

impl KubernetesSdConfig {
    pub(super) fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        let has_role = !fields.present(&["role"]).is_empty();
        let role = fields.get_if_set("role");
        if !has_role {
            let roles = "pod, service, endpoints, endpointslice, node, ingress";
            fields.value().error(format!("role missing (one of: {roles})"));
        }

        let access = KubernetesAccess::decode(fields);

        let (mut namespaces, own_namespace) = fields
            .block("namespaces", |fields| {
                (
                    fields.get_or_default::<Vec<String>>("names"),
                    fields.get_or_default("own_namespace"),
                )
            })
            .unwrap_or_default();
        namespaces.sort();
        namespaces.dedup();
        if own_namespace {
            let message = "cannot be used together with 'namespaces.own_namespace'";
            fields.error_at_keys(&["api_server", "kubeconfig_file"], message);
        }

        let selectors = role.map(|role| KubernetesSelector::decode_all(fields, role));
        let attach_metadata =
            fields.block("attach_metadata", AttachMetadata::decode).unwrap_or_default();

        // `?` comes last, so that one invalid key does not hide the errors in the others.
        Some(Self {
            role: role?,
            access: access?,
            namespaces,
            own_namespace,
            selectors: selectors?,
            attach_metadata,
            position: fields.position(),
        })
    }

    /// The selector for the objects of a kind.
    #[must_use]
    pub fn selector(&self, role: KubernetesRole) -> Option<&KubernetesSelector> {
        self.selectors.iter().find(|selector| selector.role == role)
    }
}

impl KubernetesAccess {
    fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        let api_server = fields.text("api_server");
        let kubeconfig: Option<PathBuf> = fields.get_if_set("kubeconfig_file");
        let http_client = HttpClientConfig::decode(fields);
        let is_custom = http_client != HttpClientConfig::default();

        match (api_server, kubeconfig) {
            (Some(_), Some(_)) => {
                let message = "cannot use 'kubeconfig_file' and 'api_server' simultaneously";
                fields.error_at_keys(&["kubeconfig_file"], message);
                None
            }
            (None, Some(_)) if is_custom => {
                let message = "set either kubeconfig_file or HTTP client settings, not both";
                fields.error_at_keys(&["kubeconfig_file"], message);
                None
            }
            (None, Some(path)) => Some(Self::Kubeconfig(path)),
            (None, None) if is_custom => {
                let message = "HTTP client settings need api_server";
                fields.value().error(message);
                None
            }
            (None, None) => Some(Self::InCluster),
            (Some(text), None) => {
                // Kubernetes clients treat a bare host as plain HTTP.
                let text = if text.contains("://") { text } else { format!("http://{text}") };
                let url = Url::parse(&text).ok().filter(|url| {
                    matches!(url.parsed().scheme(), "http" | "https") && url.parsed().has_host()
                });
                if url.is_none() {
                    fields.error_at_keys(&["api_server"], "must be the URL of an HTTP server");
                }
                Some(Self::Server { api_server: url?, http_client: Box::new(http_client) })
            }
        }
    }
}

impl AttachMetadata {
    fn decode(fields: &mut Fields<'_>) -> Self {
        Self {
            node: fields.get_or_default("node"),
            namespace: fields.get_or_default("namespace"),
            deployment: fields.get_or_default("deployment"),
            job: fields.get_or_default("job"),
            cronjob: fields.get_or_default("cronjob"),
        }
    }
}

impl KubernetesSelector {
    fn decode_all(fields: &mut Fields<'_>, role: KubernetesRole) -> Vec<Self> {
        let mut selectors: Vec<Self> = Vec::new();
        for item in fields.items("selectors") {
            let Some(selector) = item.fields(|fields| Self::decode(fields, role)).flatten() else {
                continue;
            };
            if selectors.iter().any(|other| other.role == selector.role) {
                item.error(format!("duplicated selector role: {}", selector.role.name()));
            }
            selectors.push(selector);
        }
        selectors
    }

    fn decode(fields: &mut Fields<'_>, of: KubernetesRole) -> Option<Self> {
        let role: Option<KubernetesRole> = fields.get_if_set("role");
        let (label, field): (String, String) =
            (fields.get_or_default("label"), fields.get_or_default("field"));
        let allowed = of.selectable();
        if role.is_none_or(|role| !allowed.contains(&role)) {
            let allowed: Vec<_> = allowed.iter().map(|role| role.name()).collect();
            let message =
                format!("{} role supports only {} selectors", of.name(), allowed.join(", "));
            fields.error_at_value("role", &message);
        }
        if let Err(message) = selector::check_labels(&label) {
            fields.error_at_value("label", &message);
        }
        if let Err(message) = selector::check_fields(&field) {
            fields.error_at_value("field", &message);
        }
        Some(Self { role: role?, label, field })
    }
}

impl KubernetesRole {
    /// The name in the configuration, in labels and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Pod => "pod",
            Self::Service => "service",
            Self::Endpoints => "endpoints",
            Self::EndpointSlice => "endpointslice",
            Self::Ingress => "ingress",
        }
    }

    /// The roles that `selectors` may name for this role.
    fn selectable(self) -> &'static [Self] {
        match self {
            Self::Node => &[Self::Node],
            Self::Pod => &[Self::Pod, Self::Node],
            Self::Service => &[Self::Service],
            Self::Endpoints => &[Self::Pod, Self::Service, Self::Endpoints],
            Self::EndpointSlice => &[Self::Pod, Self::Service, Self::EndpointSlice],
            Self::Ingress => &[Self::Ingress],
        }
    }
}

impl Decode for KubernetesRole {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let text = String::decode(value)?;
        let all = [
            Self::Pod,
            Self::Service,
            Self::Endpoints,
            Self::EndpointSlice,
            Self::Node,
            Self::Ingress,
        ];
        value.choose(&text, &all.map(|role| (role.name(), role)), format!("{text:?} is not a role"))
    }
}
