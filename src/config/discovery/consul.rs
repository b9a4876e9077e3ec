//! `consul_sd_configs`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::config::duration::{refresh_interval, serialize_duration};
use crate::config::http::{Authentication, BasicAuth, HttpClientConfig, Source};
use crate::config::position::Position;
use crate::config::secret::Secret;
use crate::config::url::Url;
use crate::config::yaml::Fields;

/// Targets from the Consul catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ConsulSdConfig {
    /// `scheme`, `server` and `path_prefix` together; `http://localhost:8500` by default.
    pub url: Url,
    /// `token`; may be empty.
    pub token: Secret,
    /// `datacenter`. Empty means the server's own.
    pub datacenter: String,
    /// `namespace` and `partition` apply to Consul Enterprise. Both may be empty.
    pub namespace: String,
    pub partition: String,
    /// `tag_separator`, a comma by default.
    pub tag_separator: String,
    /// `services`. Empty means all.
    pub services: Vec<String>,
    /// `tags`: a service must have all of them.
    pub tags: Vec<String>,
    /// `node_meta`: a node must have all of them.
    pub node_meta: BTreeMap<String, String>,
    /// `filter` for the list of services, `health_filter` for their instances.
    pub filter: String,
    pub health_filter: String,
    /// `allow_stale`: whether a non-leader server may respond. Defaults to true.
    pub allow_stale: bool,
    /// `refresh_interval`: the minimum time between queries. Defaults to 30s.
    #[serde(serialize_with = "serialize_duration")]
    pub refresh_interval: Duration,
    /// The inline HTTP client settings.
    pub http_client: HttpClientConfig,
    #[serde(skip)]
    pub position: Position,
}

impl ConsulSdConfig {
    pub(super) fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        let url = url(fields);
        let token: Secret = fields.get_or_default("token");
        let mut http_client = HttpClientConfig::decode(fields);

        let (username, password): (String, Secret) =
            (fields.get_or_default("username"), fields.get_or_default("password"));
        if !username.is_empty() || !password.is_empty() {
            if http_client.authentication.is_some() {
                let message = "username and password cannot be combined with other authentication";
                fields.error_at_keys(&["username", "password"], message);
            }
            http_client.authentication = Some(Authentication::BasicAuth(BasicAuth {
                username: Source::Inline(username),
                password: Source::Inline(password),
                position: fields.position(),
            }));
        }

        let is_basic =
            matches!(http_client.authentication, None | Some(Authentication::BasicAuth(_)));
        if !token.is_empty() && !is_basic {
            let message = "set only one of token, authorization and oauth2";
            fields.error_at_keys(&["token"], message);
        }

        Some(Self {
            token,
            datacenter: fields.get_or_default("datacenter"),
            namespace: fields.get_or_default("namespace"),
            partition: fields.get_or_default("partition"),
            tag_separator: fields.get_or("tag_separator", ",".to_owned()),
            services: fields.get_or_default("services"),
            tags: fields.get_or_default("tags"),
            node_meta: fields.get_or_default("node_meta"),
            filter: fields.get_or_default("filter"),
            health_filter: fields.get_or_default("health_filter"),
            allow_stale: fields.get_or("allow_stale", true),
            refresh_interval: refresh_interval(fields, Duration::from_secs(30)),
            http_client,
            position: fields.position(),
            url: url?,
        })
    }
}

/// Builds the server URL. A scheme in `server` overrides `scheme`.
fn url(fields: &mut Fields<'_>) -> Option<Url> {
    let server: String = fields.get_or("server", "localhost:8500".to_owned());
    let scheme: String = fields.get_or("scheme", "http".to_owned());
    let prefix: String = fields.get_or_default("path_prefix");
    if server.trim().is_empty() {
        fields.error_at_value("server", "consul SD configuration requires a server address");
        return None;
    }
    let server = if server.contains("://") { server } else { format!("{scheme}://{server}") };
    let prefix = prefix.trim_matches('/');
    let url = Url::parse(&format!("{}/{prefix}", server.trim_end_matches('/')));
    let url = url
        .ok()
        .filter(|url| matches!(url.parsed().scheme(), "http" | "https") && url.parsed().has_host());
    if url.is_none() {
        fields.error_at_value("server", "must be host:port of an HTTP server");
    }
    url
}
