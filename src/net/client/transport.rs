//! Connection pools, rebuilt when certificates rotate.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ::http::HeaderValue;
use tokio::time::Instant;
use url::{Host, Origin, Position, Url};

use super::connect_guard::ConnectGuard;
use super::dns::Resolver;
use super::error::{SendError, describe};
use super::lenient::{self, MalformedServers};
use super::pool::{MAX_STREAMS, Pool, PooledClient};
use super::proxy::ProxyRule;
use super::tls::{self, TlsMaterial};
use crate::config::{NUMERIC_HOST_SUFFIX, Proxy, TlsConfig};
use crate::net::NetError;

/// Same as in Prometheus.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// An HTTP/2 connection with a request in flight is pinged after this long without data, and closed
/// if there is no reply within [`PING_TIMEOUT`]. An idle connection is not pinged.
const PING_INTERVAL: Duration = Duration::from_secs(60);
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// The size limit of `Current::servers`.
const MAX_SERVERS: usize = 1024;

/// The connection pools of one TLS and proxy config. When a certificate file changes, they are
/// replaced and their idle connections close.
#[derive(Debug)]
pub(in crate::net) struct Transport {
    tls: TlsConfig,
    proxy: Option<ProxyRule>,
    pub(super) options: ConnectOptions,
    has_files: bool,
    /// Never held across an await.
    current: Mutex<Current>,
    pub(super) malformed: MalformedServers,
}

/// How a [`Transport`] connects, apart from TLS and proxies.
#[derive(Debug, Clone, Default)]
pub(in crate::net) struct ConnectOptions {
    pub(in crate::net) http2: bool,
    pub(in crate::net) unix_socket: Option<PathBuf>,
    /// Whether the connector has a [`ConnectGuard`].
    pub(in crate::net) guards_connections: bool,
}

#[derive(Debug)]
struct Current {
    material: TlsMaterial,
    rustls: rustls::ClientConfig,
    servers: HashMap<Origin, Server>,
}

#[derive(Debug)]
struct Server {
    pool: Pool,
    /// Its clients share a resolver, so that they share lookups.
    resolver: Arc<Resolver>,
    used_at: Instant,
}

/// The client to use for a request, and the URL to give it.
pub(super) struct Route {
    pub(super) client: Arc<PooledClient>,
    pub(super) url: Url,
    /// The `Host` header, if `url` does not have the real host.
    pub(super) host: Option<HeaderValue>,
}

impl Transport {
    /// Reads and validates the TLS files.
    ///
    /// # Errors
    ///
    /// A file is unreadable or invalid, or the TLS versions, server name or proxy are unsupported.
    pub(in crate::net) fn new(
        tls: &TlsConfig,
        proxy: Option<&Proxy>,
        options: ConnectOptions,
    ) -> Result<Self, NetError> {
        let setup = |message| NetError::Setup { position: tls.position.clone(), message };
        let env = |name: &str| std::env::var(name).ok();
        let proxy = proxy.map(|proxy| ProxyRule::new(proxy, &env)).transpose().map_err(setup)?;
        let material = TlsMaterial::read(tls).map_err(|unreadable| unreadable.at(&tls.position))?;
        let current = Current::new(tls, material, &options).map_err(setup)?;
        let has_files = tls::has_files(tls);
        Ok(Self {
            tls: tls.clone(),
            proxy,
            options,
            has_files,
            current: Mutex::new(current),
            malformed: MalformedServers::default(),
        })
    }

    /// Checks the certificate files for changes and returns the route for `url`.
    pub(super) async fn route(&self, url: &Url) -> Result<Route, SendError> {
        if self.has_files {
            self.refresh().await?;
        }
        let client = self.checkout(url).map_err(|error| SendError::Request(describe(&error)))?;
        let routed = match self.sni_override(url) {
            None => url.clone(),
            Some((_, name)) => with_host(url, name).ok_or_else(|| {
                SendError::Request("server_name is not a valid host name".to_owned())
            })?,
        };
        if !self.is_renamed(url) {
            return Ok(Route { client, url: routed, host: None });
        }
        let host = HeaderValue::from_str(&authority(url))
            .map_err(|error| SendError::Request(error.to_string()))?;
        Ok(Route { client, url: routed, host: Some(host) })
    }

    /// Whether reqwest gets a URL without the real host, which the `Host` header must then carry.
    fn is_renamed(&self, url: &Url) -> bool {
        self.sni_override(url).is_some()
            || url.host_str().is_some_and(|host| host.ends_with(NUMERIC_HOST_SUFFIX))
    }

    fn checkout(&self, url: &Url) -> reqwest::Result<Arc<PooledClient>> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let Current { rustls, servers, .. } = &mut *current;
        let (origin, now) = (url.origin(), Instant::now());
        if !servers.contains_key(&origin) {
            // A new address usually replaces another, whose connections close when they are idle.
            servers.retain(|_, server| now < server.used_at + IDLE_TIMEOUT);
        }
        if servers.len() > MAX_SERVERS {
            servers.clear();
        }

        let new = || Server { pool: Pool::default(), resolver: self.resolver(url), used_at: now };
        let Server { pool, resolver, used_at } = servers.entry(origin).or_insert_with(new);
        *used_at = now;

        // HTTP/2 would send the URL's host beside the `Host` header, and nginx rejects that.
        let http2 = self.options.http2 && !self.is_renamed(url);
        // With HTTP/1.1, a client opens a connection for each concurrent request by itself. The
        // forwarder sends few, and must find the connection that it has checked.
        let may_multiplex = http2 && url.scheme() == "https" && !self.options.guards_connections;
        pool.checkout(if may_multiplex { MAX_STREAMS } else { usize::MAX }, || {
            let builder =
                builder(rustls.clone(), &ConnectOptions { http2, ..self.options.clone() });
            self.routed(builder, url).dns_resolver(Arc::clone(resolver)).build()
        })
    }

    /// A builder for HTTP/1.1 connections like those of [`Self::route`].
    pub(super) fn http1_builder(&self, url: &Url) -> reqwest::ClientBuilder {
        let rustls = self.current.lock().unwrap_or_else(PoisonError::into_inner).rustls.clone();
        let builder = builder(rustls, &ConnectOptions { http2: false, ..self.options.clone() });
        self.routed(builder, url).dns_resolver(self.resolver(url))
    }

    fn resolver(&self, url: &Url) -> Arc<Resolver> {
        Arc::new(match self.sni_override(url) {
            Some((host, _)) => Resolver::pinned_to(host.trim_matches(['[', ']'])),
            None => Resolver::default(),
        })
    }

    /// Adds the Unix socket or the proxy through which `url` is reached.
    fn routed(&self, builder: reqwest::ClientBuilder, url: &Url) -> reqwest::ClientBuilder {
        if let Some(path) = &self.options.unix_socket {
            return builder.unix_socket(path.as_path());
        }
        let Some(rule) = &self.proxy else { return builder };
        let Some(address) = rule.select(url) else { return builder };
        let proxy = reqwest::Proxy::custom(move |_| Some(address.clone()));
        // Only a tunnel has a CONNECT request. reqwest would add the headers to any other.
        let is_tunnel = url.scheme() == "https";
        builder.proxy(if is_tunnel { proxy.headers(rule.connect_header().clone()) } else { proxy })
    }

    /// The proxy for `url`, and the setting that selects it.
    pub(super) fn proxy_for(&self, url: &Url) -> Option<(Url, &'static str)> {
        if self.options.unix_socket.is_some() {
            return None;
        }
        let rule = self.proxy.as_ref()?;
        Some((rule.select(url)?, rule.setting))
    }

    /// Returns the real host and `server_name` if the URL must be rewritten for SNI.
    ///
    /// reqwest takes SNI from the URL, so the request is addressed to `server_name` and a pinned
    /// resolver maps that to the real host. This is skipped behind a proxy, which would connect to
    /// the wrong name, and for an IP address, which SNI cannot carry. There, `server_name` affects
    /// only verification.
    fn sni_override<'a>(&'a self, url: &'a Url) -> Option<(&'a str, &'a str)> {
        let name = self.tls.server_name.as_deref()?;
        let host = url.host_str()?;
        let direct = self.options.unix_socket.is_none()
            && self.proxy.as_ref().is_none_or(|proxy| proxy.select(url).is_none());
        let domain = matches!(Host::parse(name), Ok(Host::Domain(_)));
        if url.scheme() == "https" && direct && domain && host != name {
            Some((host, name))
        } else {
            None
        }
    }

    async fn refresh(&self) -> Result<(), SendError> {
        let tls = self.tls.clone();
        let read = tokio::task::spawn_blocking(move || TlsMaterial::read(&tls)).await;
        let material =
            read.map_err(|error| SendError::Request(error.to_string()))?.map_err(|file| {
                SendError::AuthFile { what: file.what, path: file.path, source: file.source }
            })?;
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if current.material == material {
            return Ok(());
        }
        *current = Current::new(&self.tls, material, &self.options).map_err(SendError::Tls)?;
        drop(current);
        tracing::info!(
            component = "http_client",
            "TLS files changed; reloaded them for new connections"
        );
        Ok(())
    }
}

impl Current {
    fn new(
        tls: &TlsConfig,
        material: TlsMaterial,
        options: &ConnectOptions,
    ) -> Result<Self, String> {
        let rustls = tls::client_config(tls, &material, options.http2)?;
        Ok(Self { material, rustls, servers: HashMap::new() })
    }
}

fn builder(mut rustls: rustls::ClientConfig, options: &ConnectOptions) -> reqwest::ClientBuilder {
    if !options.http2 {
        rustls.alpn_protocols.retain(|protocol| protocol != b"h2");
    }

    let mut builder = reqwest::Client::builder()
        // Ignore proxy environment variables. Configured proxies are added afterwards.
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .referer(false)
        .tls_backend_preconfigured(rustls)
        .pool_max_idle_per_host(idle_per_host())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .tcp_nodelay(true)
        // Tolerate malformed headers, as Go does. Otherwise a service that accepted a notification
        // would get it again on every retry.
        .http1_allow_obsolete_multiline_headers_in_responses(true)
        .http1_allow_spaces_after_header_name_in_responses(true)
        .http1_ignore_invalid_headers_in_responses(true)
        .http1_max_headers(lenient::MAX_HEADERS);
    if options.guards_connections {
        builder = builder.connector_layer(ConnectGuard);
    }
    if options.http2 {
        builder.http2_keep_alive_interval(PING_INTERVAL).http2_keep_alive_timeout(PING_TIMEOUT)
    } else {
        builder.http1_only()
    }
}

fn with_host(url: &Url, host: &str) -> Option<Url> {
    let mut url = url.clone();
    url.set_host(Some(host)).ok()?;
    Some(url)
}

/// The host, with the port unless it is the scheme's default.
pub(crate) fn authority(url: &Url) -> String {
    url[Position::BeforeHost..Position::AfterPort].replace(NUMERIC_HOST_SUFFIX, "")
}

/// Scales the idle pool with the file limit. After an alert storm, the idle connections of dozens
/// of receivers must leave file descriptors for intake.
fn idle_per_host() -> usize {
    let files = rlimit::Resource::NOFILE.get_hard().unwrap_or(1024);
    (files / 128).clamp(2, 512) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_clients_of_replaced_addresses_are_freed() {
        let transport =
            Transport::new(&TlsConfig::default(), None, ConnectOptions::default()).unwrap();
        let client = |port: u16| {
            let url = Url::parse(&format!("http://127.0.0.1:{port}")).unwrap();
            Arc::downgrade(&transport.checkout(&url).unwrap())
        };
        let (lasting, replaced) = (client(1), client(2));
        for port in 3..6 {
            tokio::time::advance(IDLE_TIMEOUT / 2).await;
            client(1);
            client(port);
        }
        assert_eq!((lasting.strong_count(), replaced.strong_count()), (1, 0));
    }
}
