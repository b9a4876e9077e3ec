//! `consul_sd_configs`, using blocking queries: the server responds when something has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderValue, Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};
use url::Url;

use super::failures::Listed;
use super::metrics::Metrics;
use super::outage::{Outage, Severity};
use super::refresh::Updates;
use super::target_group::{ADDRESS, TargetGroup, join_host_port};
use crate::config::ConsulSdConfig;
use crate::model::{LabelSet, to_legacy_label_name};
use crate::net::blocking::run_sized;
use crate::net::{ClientOptions, HttpClient, NetError, Request};

/// How long the server may block a query. It adds up to 1/16 of this as jitter.
const BLOCKING_WAIT: Duration = Duration::from_secs(120);
/// Added to [`BLOCKING_WAIT`] to get the request timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_BODY_BYTES: usize = 64 << 20;
/// Limit on watched services. Each needs its own connection.
const MAX_SERVICES: usize = 10_000;
/// How much of an error response is shown.
const MAX_ERROR_CHARS: usize = 200;

/// Discovers targets in Consul's catalog. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct ConsulDiscovery {
    config: Arc<ConsulSdConfig>,
    client: HttpClient,
    metrics: Metrics,
}

/// A repeated blocking query. The server responds once its index exceeds `index`.
#[derive(Debug)]
struct Query {
    /// The query's name in metrics and logs.
    call: &'static str,
    url: Url,
    index: u64,
    /// The earliest time for the next request.
    due: Instant,
    outage: Outage,
    /// Set while the result is empty although it should not be.
    empty: Option<Listed>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Agent {
    config: AgentConfig,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AgentConfig {
    datacenter: String,
}

/// An instance of a service.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Instance {
    node: Node,
    service: Service,
    checks: Option<Vec<Check>>,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "PascalCase")]
struct Node {
    node: String,
    address: String,
    tagged_addresses: Option<BTreeMap<String, String>>,
    meta: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "PascalCase")]
struct Service {
    #[serde(rename = "ID")]
    id: String,
    tags: Option<Vec<String>>,
    address: String,
    port: u16,
    namespace: String,
    partition: String,
    meta: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "PascalCase")]
struct Check {
    #[serde(rename = "CheckID")]
    id: String,
    status: String,
}

impl ConsulDiscovery {
    pub(super) fn new(config: &ConsulSdConfig, metrics: Metrics) -> Result<Self, NetError> {
        let client = HttpClient::new(&config.http_client, ClientOptions::default())?;
        Ok(Self { config: Arc::new(config.clone()), client, metrics })
    }

    pub(super) async fn run(self, updates: Updates) {
        let datacenter = self.datacenter().await;
        // Dropping the set aborts its tasks.
        let mut tasks = JoinSet::new();
        let watch_service = |service: &str| {
            self.clone().watch_service(service.to_owned(), datacenter.clone(), updates.clone())
        };

        let config = &self.config;
        // The catalog is needed only to find the services that match.
        if !config.services.is_empty() && config.tags.is_empty() && config.filter.is_empty() {
            for service in &config.services {
                tasks.spawn(watch_service(service));
            }
            while tasks.join_next().await.is_some() {}
            return;
        }

        let mut watched: BTreeMap<String, AbortHandle> = BTreeMap::new();
        let mut catalog = self.query("services", &["catalog", "services"], &config.filter);
        loop {
            let wanted = self.selected(self.next(&mut catalog).await);
            self.note_empty(&mut catalog, wanted.is_empty(), "services");

            let gone = watched.extract_if(.., |service, _| !wanted.contains(service));
            let gone = gone.map(|(service, task)| {
                task.abort();
                TargetGroup::gone(service)
            });
            let gone = gone.collect();
            updates.send(gone).await;

            // The set keeps an aborted task until it is joined.
            while tasks.try_join_next().is_some() {}
            for service in wanted {
                watched
                    .entry(service)
                    .or_insert_with_key(|service| tasks.spawn(watch_service(service)));
            }
        }
    }

    /// The configured datacenter, or else the agent's.
    async fn datacenter(&self) -> String {
        if !self.config.datacenter.is_empty() {
            return self.config.datacenter.clone();
        }
        let agent: Agent = self.next(&mut self.query("agent", &["agent", "self"], "")).await;
        agent.config.datacenter
    }

    /// Filters the catalog by the configured `services` and `tags`.
    fn selected(&self, services: BTreeMap<String, Option<Vec<String>>>) -> BTreeSet<String> {
        let config = &self.config;
        let selected = services.into_iter().filter(|(name, tags)| {
            let has = |tag: &String| tags.as_ref().is_some_and(|tags| tags.contains(tag));
            (config.services.is_empty() || config.services.contains(name))
                && config.tags.iter().all(has)
        });
        let selected: BTreeSet<String> = selected.map(|(name, _)| name).collect();
        if selected.len() > MAX_SERVICES {
            tracing::error!(
                component = "discovery manager notify",
                services = selected.len(),
                followed = MAX_SERVICES,
                "Too many Consul services; narrow them down with services, tags or filter"
            );
        }
        selected.into_iter().take(MAX_SERVICES).collect()
    }

    /// Sends the instances of a service each time they change. Never returns.
    async fn watch_service(self, service: String, datacenter: String, updates: Updates) {
        let mut query =
            self.query("service", &["health", "service", &service], &self.config.health_filter);
        query.url.query_pairs_mut().extend_pairs(self.config.tags.iter().map(|tag| ("tag", tag)));

        let labels = LabelSet::from_iter([
            ("__meta_consul_service", &service),
            ("__meta_consul_dc", &datacenter),
        ]);
        // A service that only the catalog names may well have no instance that passes the filters.
        let is_expected = self.config.services.contains(&service);

        loop {
            let instances: Vec<Instance> = self.next(&mut query).await;
            let name = format!("service {service}");
            self.note_empty(&mut query, is_expected && instances.is_empty(), &name);

            let targets = instances
                .iter()
                .map(|instance| instance.target(&self.config.tag_separator))
                .collect();
            updates
                .send(vec![TargetGroup {
                    source: service.clone(),
                    targets,
                    labels: labels.clone(),
                }])
                .await;
        }
    }

    /// Reports an empty result. Consul returns one, and no error, for what the token may not read.
    fn note_empty(&self, query: &mut Query, is_empty: bool, name: &str) {
        if !is_empty {
            query.empty = None;
            return;
        }
        // A change of the token's policy does not advance the index, so poll instead of blocking.
        query.index = 0;
        if query.empty.is_none() {
            let source = format!("consul {name}");
            let hint = "nothing found; check services, tags and filters, and that the token has \
                        service:read and node:read";
            tracing::warn!(
                component = "discovery manager notify",
                source,
                hint,
                "Consul returned no targets"
            );
            query.empty = Some(self.metrics.failures.list(&source, hint));
        }
    }

    fn query(&self, call: &'static str, path: &[&str], filter: &str) -> Query {
        let config = &self.config;
        let mut url = config.url.parsed().clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().push("v1").extend(path);
        }
        let named = [
            ("dc", config.datacenter.as_str()),
            ("ns", &config.namespace),
            ("partition", &config.partition),
            ("filter", filter),
        ];
        url.query_pairs_mut()
            .extend_pairs(named.iter().filter(|(_, value)| !value.is_empty()))
            .extend_pairs(config.allow_stale.then_some(("stale", "")))
            .extend_pairs(
                config.node_meta.iter().map(|(key, value)| ("node-meta", format!("{key}:{value}"))),
            );
        let outage = Outage::new(format!("consul {call}"), self.metrics.failures.clone());
        Query { call, url, index: 0, due: Instant::now(), outage, empty: None }
    }

    /// Repeats the query until its result changes.
    async fn next<T: DeserializeOwned>(&self, query: &mut Query) -> T {
        loop {
            sleep_until(query.due).await;
            let begin = Instant::now();
            query.due = begin + self.config.refresh_interval;
            let response = self.fetch(query).await;
            self.metrics
                .consul_duration
                .observe(&["catalog", query.call], begin.elapsed().as_secs_f64());

            match response {
                Ok((index, response)) => {
                    query.outage.succeeded();
                    let is_new = index == 0 || index != query.index;
                    // An index that goes backwards means the server lost its state. Start over.
                    query.index = if index < query.index { 0 } else { index };
                    if is_new {
                        return response;
                    }
                }
                Err(error) => {
                    self.metrics.consul_failures.inc();
                    query.due = Instant::now() + query.outage.failed(&error, Severity::Transient);
                }
            }
        }
    }

    async fn fetch<T: DeserializeOwned>(&self, query: &Query) -> Result<(u64, T), String> {
        let mut url = query.url.clone();
        // A retry does not block, so that the recovery shows at once.
        if query.index > 0 && !query.outage.is_ongoing() {
            let wait = format!("{}s", BLOCKING_WAIT.as_secs());
            url.query_pairs_mut()
                .extend_pairs([("index", query.index.to_string()), ("wait", wait)]);
        }

        let mut request = Request::new(Method::GET, url, BLOCKING_WAIT + RESPONSE_TIMEOUT);
        request.max_response_bytes = MAX_BODY_BYTES;
        if !self.config.token.is_empty() {
            let mut token =
                HeaderValue::from_str(self.config.token.expose()).map_err(|_error| {
                    "the token contains a character that is invalid in an HTTP header".to_owned()
                })?;
            token.set_sensitive(true);
            request.headers.insert("x-consul-token", token);
        }

        let response = self.client.send(request).await.map_err(|error| error.to_string())?;
        if response.status != StatusCode::OK {
            let body = String::from_utf8_lossy(&response.body);
            let reason: String = body.trim().chars().take(MAX_ERROR_CHARS).collect();
            let colon = if reason.is_empty() { "" } else { ": " };
            return Err(format!(
                "server returned HTTP status {}{colon}{reason}",
                response.status_text()
            ));
        }
        if response.truncated {
            return Err(format!("the response is larger than {} MiB", MAX_BODY_BYTES >> 20));
        }

        let index = response
            .headers
            .get("x-consul-index")
            .and_then(|index| index.to_str().ok()?.parse().ok());
        let decoded = run_sized(response.body.len(), || serde_json::from_slice(&response.body));
        Ok((index.unwrap_or(0), decoded.map_err(|error| error.to_string())?))
    }
}

impl Instance {
    fn target(&self, separator: &str) -> LabelSet {
        let Self { node, service, .. } = self;
        let host = if service.address.is_empty() { &node.address } else { &service.address };
        let mut labels = vec![(ADDRESS.to_owned(), join_host_port(host, service.port))];
        let mut add = |name: &str, value: &str| {
            labels.push((format!("__meta_consul_{name}"), value.to_owned()))
        };

        // Separators at both ends let a regex match a tag in any position.
        let tags = service.tags.as_deref().unwrap_or_default().join(separator);
        add("tags", &format!("{separator}{tags}{separator}"));
        add("address", &node.address);
        add("node", &node.node);
        add("namespace", &service.namespace);
        add("partition", &service.partition);
        add("service_address", &service.address);
        add("service_port", &service.port.to_string());
        add("service_id", &service.id);
        add("health", self.health());

        for (prefix, values) in [
            ("metadata", &node.meta),
            ("service_metadata", &service.meta),
            ("tagged_address", &node.tagged_addresses),
        ] {
            for (name, value) in values.iter().flatten() {
                add(&format!("{prefix}_{}", to_legacy_label_name(name)), value);
            }
        }

        LabelSet::from_pairs(&mut labels)
    }

    /// The worst status among the checks. Maintenance takes precedence.
    fn health(&self) -> &'static str {
        let checks = || self.checks.iter().flatten();
        let is_maintenance = |check: &Check| {
            check.id == "_node_maintenance" || check.id.starts_with("_service_maintenance:")
        };
        if checks().any(is_maintenance) {
            return "maintenance";
        }
        let worst = ["critical", "warning"]
            .into_iter()
            .find(|status| checks().any(|check| check.status == *status));
        worst.unwrap_or("passing")
    }
}
