//! Strict parsing of the configuration files. Values keep their position, so that errors found
//! later can still name the file, line and column. Secrets have a type that cannot be printed.

mod alerting;
pub mod alertmanager;
mod cluster_tls;
mod coordinator;
mod discovery;
mod duration;
mod error;
mod expand;
mod files;
pub mod flags;
pub(crate) mod glob;
mod hash;
mod http;
pub(crate) mod intake_rules;
mod kind;
pub(crate) mod label_name;
mod load;
mod pager_list;
mod paths;
mod position;
mod prometheus;
mod relabel;
mod secret;
mod suggest;
mod tenant;
pub mod text_file;
mod tocsin;
mod url;
mod variables;
mod warning;
mod watch;
mod web;
pub mod yaml;

#[cfg(test)]
mod tests;

pub use self::intake_rules::IntakeRules;
pub use alerting::AlertmanagerConfig;
pub use alertmanager::AlertmanagerFile;
pub(crate) use alertmanager::Purpose;
pub use cluster_tls::ClusterTls;
pub use coordinator::{Coordinator, ReloadStatus, SubscriberError};
pub use discovery::{
    AttachMetadata, ConsulSdConfig, DnsRecordType, DnsSdConfig, FileSdConfig, HttpSdConfig,
    KubernetesAccess, KubernetesRole, KubernetesSdConfig, SdConfig, StaticConfig,
};
pub use error::ConfigError;
pub use files::Config;
pub use hash::ConfigHash;
#[cfg(test)]
pub use http::AwsKeys;
pub use http::{
    Authentication, Authorization, BasicAuth, ClientCertificate, Grant, HeaderValue,
    HttpClientConfig, HttpHeader, JwtBearer, OAuth2, Proxy, ProxyAddress, SigV4Config,
    SignatureAlgorithm, Source, TlsConfig, TlsVersion,
};
pub use kind::{FileKind, LoneFile};
pub use load::StandIn;
pub use pager_list::PagerList;
pub use position::Position;
pub use prometheus::PrometheusConfig;
pub(crate) use relabel::RelabelConfigs;
pub use secret::Secret;
pub(crate) use suggest::nearest;
pub use tenant::TenantRename;
#[cfg(test)]
pub(crate) use tenant::rules as tenant_rules;
pub(crate) use tenant::{
    TENANT_HEADER, TENANT_LABEL, TENANT_RULE, sent_by as tenant_sent_by, set_tenant,
};
pub use tocsin::{EscalationConfig, ExpectedAlertConfig, ReceiverTestConfig, TocsinFile};
pub(crate) use url::{NUMERIC_HOST_SUFFIX, parse_url};
pub use url::{SecretUrl, ServiceUrl, Url};
pub use warning::{FileReference, FileRole, Warning, WarningCode};
pub use watch::FileWatcher;
pub(crate) use watch::POLL_INTERVAL as FILE_POLL_INTERVAL;
pub use web::{ClientAuth, RateLimit, ServerTls, WebConfig};
