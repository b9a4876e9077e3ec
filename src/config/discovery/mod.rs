//! The service discovery sections of a `prometheus.yml`.

mod consul;
mod kubernetes;
mod selector;

use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;

pub use self::consul::ConsulSdConfig;
pub use self::kubernetes::{AttachMetadata, KubernetesAccess, KubernetesRole, KubernetesSdConfig};

use super::duration::{refresh_interval, serialize_duration};
use super::http::HttpClientConfig;
use super::position::Position;
use super::url::Url;
use super::yaml::{Decode, Fields, Value};
use crate::model::LabelSet;

/// One source of targets. `static_configs` of one entry are together one source; every element of
/// another section is a source of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SdConfig {
    /// `static_configs`: the groups in the order of the file; each one's source is its index.
    Static(Vec<StaticConfig>),
    /// An element of `file_sd_configs`.
    File(FileSdConfig),
    /// An element of `http_sd_configs`.
    Http(Box<HttpSdConfig>),
    /// An element of `dns_sd_configs`.
    Dns(DnsSdConfig),
    /// An element of `kubernetes_sd_configs`.
    Kubernetes(Box<KubernetesSdConfig>),
    /// An element of `consul_sd_configs`.
    Consul(Box<ConsulSdConfig>),
}

/// A group of targets written in the configuration itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct StaticConfig {
    /// `targets`: addresses, which become each target's `__address__`.
    pub targets: Vec<String>,
    /// `labels` of all targets of the group.
    pub labels: LabelSet,
    #[serde(skip)]
    pub position: Position,
}

/// Targets from watched files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FileSdConfig {
    /// `files`: patterns ending in .json, .yml or .yaml, with wildcards in the last segment only.
    /// Resolved against the config's directory. Never empty.
    pub files: Vec<PathBuf>,
    /// `refresh_interval`: how often the files are reread even without a change event. Defaults to
    /// 5m.
    #[serde(serialize_with = "serialize_duration")]
    pub refresh_interval: Duration,
    #[serde(skip)]
    pub position: Position,
}

/// Targets from an HTTP server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HttpSdConfig {
    /// `url`: http or https, with a host.
    pub url: Url,
    /// `refresh_interval`, which is also the request timeout. Defaults to 1m.
    #[serde(serialize_with = "serialize_duration")]
    pub refresh_interval: Duration,
    /// The inline HTTP client settings.
    pub http_client: HttpClientConfig,
    #[serde(skip)]
    pub position: Position,
}

/// Targets from DNS records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DnsSdConfig {
    /// `names` to look up; never empty.
    pub names: Vec<String>,
    /// `type` of the records, SRV by default.
    pub record_type: DnsRecordType,
    /// `port` of the targets. Ignored for SRV records and non-zero for all other types.
    pub port: u16,
    /// `refresh_interval`. Defaults to 30s.
    #[serde(serialize_with = "serialize_duration")]
    pub refresh_interval: Duration,
    #[serde(skip)]
    pub position: Position,
}

/// The kinds of DNS records that name targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum DnsRecordType {
    /// Service records: host and port.
    Srv,
    /// IPv4 addresses.
    A,
    /// IPv6 addresses.
    Aaaa,
    /// Mail exchangers.
    Mx,
    /// Name servers.
    Ns,
}

/// The Prometheus discovery mechanisms that tocsin does not support.
const UNSUPPORTED_SECTIONS: [&str; 31] = [
    "aws_sd_configs",
    "azure_sd_configs",
    "digitalocean_sd_configs",
    "docker_sd_configs",
    "dockerswarm_sd_configs",
    "ec2_sd_configs",
    "ecs_sd_configs",
    "elasticache_sd_configs",
    "eureka_sd_configs",
    "gce_sd_configs",
    "hetzner_sd_configs",
    "ionos_sd_configs",
    "kuma_sd_configs",
    "lightsail_sd_configs",
    "linode_sd_configs",
    "marathon_sd_configs",
    "msk_sd_configs",
    "nerve_sd_configs",
    "nomad_sd_configs",
    "oci_sd_configs",
    "openstack_sd_configs",
    "outscale_sd_configs",
    "ovhcloud_sd_configs",
    "puppetdb_sd_configs",
    "rds_sd_configs",
    "scaleway_sd_configs",
    "serverset_sd_configs",
    "stackit_sd_configs",
    "triton_sd_configs",
    "uyuni_sd_configs",
    "vultr_sd_configs",
];

impl SdConfig {
    /// Returns true if this discovery can be built only in a Kubernetes pod.
    #[must_use]
    pub fn needs_service_account(&self) -> bool {
        matches!(self, Self::Kubernetes(config) if config.access == KubernetesAccess::InCluster)
    }

    /// Reads all discovery sections of a mapping: static first, then file, HTTP, DNS, Kubernetes
    /// and Consul.
    pub(super) fn decode_all(fields: &mut Fields<'_>) -> Vec<Self> {
        let statics = section(fields, "static_configs", StaticConfig::decode);
        let mut sources = if statics.is_empty() { Vec::new() } else { vec![Self::Static(statics)] };
        let files = section(fields, "file_sd_configs", FileSdConfig::decode);
        sources.extend(files.into_iter().map(Self::File));
        let servers = section(fields, "http_sd_configs", HttpSdConfig::decode);
        sources.extend(servers.into_iter().map(|config| Self::Http(Box::new(config))));
        sources.extend(
            section(fields, "dns_sd_configs", DnsSdConfig::decode).into_iter().map(Self::Dns),
        );
        let clusters = section(fields, "kubernetes_sd_configs", KubernetesSdConfig::decode);
        sources.extend(clusters.into_iter().map(|config| Self::Kubernetes(Box::new(config))));
        let catalogs = section(fields, "consul_sd_configs", ConsulSdConfig::decode);
        sources.extend(catalogs.into_iter().map(|config| Self::Consul(Box::new(config))));
        for key in UNSUPPORTED_SECTIONS {
            if let Some(value) = fields.value_of(key).filter(|value| !value.items().is_empty()) {
                let kind = key.trim_end_matches("_sd_configs");
                value.key_error_with_help(
                    format!("{kind} service discovery is not supported by tocsin"),
                    "use kubernetes_sd_configs, consul_sd_configs, dns_sd_configs, http_sd_configs, file_sd_configs or static_configs; or omit this file and pass --prometheus.url, which works with any discovery",
                );
            }
        }
        sources
    }
}

/// Decodes the elements of a discovery section. A null element is an error.
fn section<T>(
    fields: &mut Fields<'_>,
    key: &'static str,
    decode: impl Fn(&mut Fields<'_>) -> Option<T>,
) -> Vec<T> {
    let message = format!("empty or null section in {key}");
    fields.non_null_items(key, &message).filter_map(|item| item.fields(&decode)?).collect()
}

impl StaticConfig {
    fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        Some(Self {
            targets: fields.get_or_default("targets"),
            labels: decode_labels(fields),
            position: fields.position(),
        })
    }

    /// Rejects targets that are URLs or contain credentials. Credentials would leak wherever the
    /// target is shown.
    pub(super) fn check_addresses(fields: &mut Fields<'_>) {
        for group in fields.items("static_configs") {
            let targets = group.entries().into_iter().filter(|(key, _)| *key == "targets");
            for target in targets.flat_map(|(_, targets)| targets.items()) {
                if target.scalar().is_some_and(|scalar| scalar.text.contains('@')) {
                    target.secret_error("not a valid hostname: move the credentials to basic_auth");
                } else if let Some(scalar) =
                    target.scalar().filter(|scalar| scalar.text.contains('/'))
                {
                    let message = format!("{:?} is not a valid hostname", scalar.text);
                    target.error_with_help(
                        message,
                        "write host:port; scheme and path_prefix are keys of the entry",
                    );
                }
            }
        }
    }
}

/// Decodes a label mapping. Any non-empty name is valid.
fn decode_labels(fields: &mut Fields<'_>) -> LabelSet {
    let entries = fields.labels("labels").into_iter().filter_map(|(name, value)| {
        if name.is_empty() {
            value.key_error("\"\" is not a valid label name");
        }
        String::decode(&value).map(|text| (name, text))
    });
    entries.collect()
}

impl FileSdConfig {
    fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        let patterns = fields.items("files");
        if patterns.is_empty() {
            fields.value().error("file_sd_configs needs a path in files");
        }
        for pattern in &patterns {
            let text = pattern.scalar().map_or("", |scalar| scalar.text.as_str());
            if !is_file_pattern(text) {
                pattern.error_with_help(
                    format!("path name {text:?} is not valid for file discovery"),
                    "the name must end in .json, .yml or .yaml, and * is allowed only in the last path segment",
                );
            }
        }
        Some(Self {
            files: fields.get_or_default("files"),
            refresh_interval: refresh_interval(fields, Duration::from_secs(300)),
            position: fields.position(),
        })
    }
}

/// Returns true if the pattern has a supported extension and wildcards only in its last segment.
fn is_file_pattern(pattern: &str) -> bool {
    let suffixes = ["json", "yml", "yaml", "JSON", "YML", "YAML"];
    let suffixed = pattern.rsplit_once('.').is_some_and(|(_, suffix)| suffixes.contains(&suffix));
    let wild = pattern.find('*').map_or("", |star| &pattern[star..]);
    suffixed && !wild.contains('/')
}

impl HttpSdConfig {
    fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        let configured = !fields.present(&["url"]).is_empty();
        let url: Option<Url> = fields.get_if_set("url");
        match url.as_ref().map(Url::parsed) {
            None if configured => {}
            None => fields.value().error("URL is missing"),
            Some(url) if !matches!(url.scheme(), "http" | "https") => {
                fields.error_at_keys(&["url"], "URL scheme must be 'http' or 'https'");
            }
            Some(url) if url.host_str().is_none_or(str::is_empty) => {
                fields.error_at_keys(&["url"], "host is missing in URL");
            }
            Some(_) => {}
        }
        let refresh_interval = refresh_interval(fields, Duration::from_secs(60));
        let http_client = HttpClientConfig::decode(fields);
        Some(Self { url: url?, refresh_interval, http_client, position: fields.position() })
    }
}

impl DnsSdConfig {
    fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        let names: Vec<String> = fields.get_or_default("names");
        if names.is_empty() {
            fields.value().error("dns_sd_configs needs a DNS name in names");
        }
        let record_type = fields.get_or("type", DnsRecordType::Srv);
        let port = fields.get_or_default("port");
        if record_type != DnsRecordType::Srv && port == 0 {
            let message = "missing port: only SRV records provide their own";
            fields.value().error(message);
        }
        let refresh_interval = refresh_interval(fields, Duration::from_secs(30));
        Some(Self { names, record_type, port, refresh_interval, position: fields.position() })
    }
}

impl Decode for DnsRecordType {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let text = String::decode(value)?;
        let types = [
            ("SRV", Self::Srv),
            ("A", Self::A),
            ("AAAA", Self::Aaaa),
            ("MX", Self::Mx),
            ("NS", Self::Ns),
        ];
        let unknown = format!("invalid DNS-SD records type {text}");
        value.choose(&text.to_ascii_uppercase(), &types, unknown)
    }
}
