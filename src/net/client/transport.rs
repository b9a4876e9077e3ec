//! Connection pools, rebuilt when certificates rotate.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ::http::HeaderValue;
use url::{Host, Position, Url};

use super::connect_guard::ConnectGuard;
use super::dns::Resolver;
use super::error::{SendError, describe};
use super::lenient::{self, MalformedServers};
use super::proxy::ProxyRule;
use super::tls::{self, TlsMaterial};
use crate::config::{Proxy, TlsConfig};
use crate::net::NetError;

/// Same as in Prometheus.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// An HTTP/2 connection idle for this long is pinged, and closed if there is no reply within
/// [`PING_TIMEOUT`].
const PING_INTERVAL: Duration = Duration::from_secs(60);
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// The size limit of `Current::by_host`.
const MAX_HOST_CLIENTS: usize = 256;

/// A connection pool for one TLS and proxy config. When a certificate file changes, the reqwest
/// client is replaced and its idle connections close.
#[derive(Debug)]
pub(in crate::net) struct Transport {
    tls: TlsConfig,
    proxy: Option<Arc<ProxyRule>>,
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
    client: reqwest::Client,
    /// One client per real host, used when SNI must carry `server_name`.
    by_host: HashMap<String, reqwest::Client>,
}

/// The client to use for a request, and the URL to give it.
pub(super) struct Route {
    pub(super) client: reqwest::Client,
    pub(super) url: Url,
    /// The `Host` header, if `url` was rewritten to `server_name`.
    pub(super) host: Option<HeaderValue>,
}

impl Transport {
    /// Reads the TLS files and builds the first client.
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
        let proxy = proxy
            .map(|proxy| ProxyRule::new(proxy, &env))
            .transpose()
            .map_err(setup)?
            .map(Arc::new);
        let material = TlsMaterial::read(tls).map_err(|unreadable| unreadable.at(&tls.position))?;
        let current = Current::new(tls, material, proxy.as_ref(), &options).map_err(setup)?;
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
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        match self.sni_override(url) {
            None => Ok(Route { client: current.client.clone(), url: url.clone(), host: None }),
            Some((host, name)) => {
                let renamed = with_host(url, &name).ok_or_else(|| {
                    SendError::Request("server_name is not a valid host name".to_owned())
                })?;
                let client = current.for_host(&host, &self.options)?;
                let host = HeaderValue::from_str(&authority(url))
                    .map_err(|error| SendError::Request(error.to_string()))?;
                Ok(Route { client, url: renamed, host: Some(host) })
            }
        }
    }

    /// A builder for HTTP/1.1 connections like those of [`Self::route`].
    pub(super) fn http1_builder(&self, url: &Url) -> reqwest::ClientBuilder {
        let mut rustls = self.current.lock().unwrap_or_else(PoisonError::into_inner).rustls.clone();
        rustls.alpn_protocols = vec![b"http/1.1".to_vec()];
        let builder = builder(rustls, &ConnectOptions { http2: false, ..self.options.clone() });
        match self.sni_override(url) {
            Some((host, _)) => pinned_to(builder, &host),
            None => routed(builder, self.proxy.as_ref(), self.options.unix_socket.as_ref()),
        }
    }

    /// The proxy for `url`, and the setting that selects it.
    pub(super) fn proxy_for(&self, url: &Url) -> Option<(Url, &'static str)> {
        let rule = self.proxy.as_ref().filter(|_| self.options.unix_socket.is_none())?;
        Some((rule.select(url)?, rule.setting))
    }

    /// Returns the real host and `server_name` if the URL must be rewritten for SNI.
    ///
    /// reqwest takes SNI from the URL, so the request is addressed to `server_name` and a pinned
    /// resolver maps that to the real host. This is skipped behind a proxy, which would connect to
    /// the wrong name, and for an IP address, which SNI cannot carry. There, `server_name` affects
    /// only verification.
    fn sni_override(&self, url: &Url) -> Option<(String, String)> {
        let name = self.tls.server_name.as_deref()?;
        let host = url.host_str()?;
        let direct = self.options.unix_socket.is_none()
            && self.proxy.as_ref().is_none_or(|proxy| proxy.select(url).is_none());
        let domain = matches!(Host::parse(name), Ok(Host::Domain(_)));
        (url.scheme() == "https" && direct && domain && host != name)
            .then(|| (host.to_owned(), name.to_owned()))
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
        *current = Current::new(&self.tls, material, self.proxy.as_ref(), &self.options)
            .map_err(SendError::Tls)?;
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
        proxy: Option<&Arc<ProxyRule>>,
        options: &ConnectOptions,
    ) -> Result<Self, String> {
        let rustls = tls::client_config(tls, &material, options.http2)?;
        let builder = routed(builder(rustls.clone(), options), proxy, options.unix_socket.as_ref());
        let client = builder.build().map_err(|error| describe(&error))?;
        Ok(Self { material, rustls, client, by_host: HashMap::new() })
    }

    fn for_host(
        &mut self,
        host: &str,
        options: &ConnectOptions,
    ) -> Result<reqwest::Client, SendError> {
        if let Some(client) = self.by_host.get(host) {
            return Ok(client.clone());
        }
        if self.by_host.len() >= MAX_HOST_CLIENTS {
            self.by_host.clear();
        }
        let client = pinned_to(builder(self.rustls.clone(), options), host)
            .build()
            .map_err(|error| SendError::Request(describe(&error)))?;
        self.by_host.insert(host.to_owned(), client.clone());
        Ok(client)
    }
}

fn builder(rustls: rustls::ClientConfig, options: &ConnectOptions) -> reqwest::ClientBuilder {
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
        .http1_max_headers(lenient::MAX_HEADERS)
        .dns_resolver(Arc::new(Resolver::default()));
    if options.guards_connections {
        builder = builder.connector_layer(ConnectGuard);
    }
    if options.http2 {
        builder.http2_keep_alive_interval(PING_INTERVAL).http2_keep_alive_timeout(PING_TIMEOUT)
    } else {
        builder.http1_only()
    }
}

fn routed(
    mut builder: reqwest::ClientBuilder,
    proxy: Option<&Arc<ProxyRule>>,
    unix_socket: Option<&PathBuf>,
) -> reqwest::ClientBuilder {
    for proxy in proxy.into_iter().flat_map(proxies) {
        builder = builder.proxy(proxy);
    }
    match unix_socket {
        Some(path) => builder.unix_socket(path.as_path()),
        None => builder,
    }
}

/// Connects to `host`, whatever the URL says.
fn pinned_to(builder: reqwest::ClientBuilder, host: &str) -> reqwest::ClientBuilder {
    builder.dns_resolver(Arc::new(Resolver::pinned_to(host.trim_matches(['[', ']']))))
}

/// Converts the rule to two reqwest proxies, so that CONNECT headers are not added to plain HTTP
/// requests.
fn proxies(rule: &Arc<ProxyRule>) -> [reqwest::Proxy; 2] {
    let tunnelled = Arc::clone(rule);
    let plain = Arc::clone(rule);
    let tunnelled =
        reqwest::Proxy::custom(
            move |url| if url.scheme() == "https" { tunnelled.select(url) } else { None },
        );
    let plain =
        reqwest::Proxy::custom(
            move |url| if url.scheme() == "http" { plain.select(url) } else { None },
        );
    [tunnelled.headers(rule.connect_header().clone()), plain]
}

fn with_host(url: &Url, host: &str) -> Option<Url> {
    let mut url = url.clone();
    url.set_host(Some(host)).ok()?;
    Some(url)
}

/// The host, with the port unless it is the scheme's default.
pub(crate) fn authority(url: &Url) -> String {
    url[Position::BeforeHost..Position::AfterPort].to_owned()
}

/// Scales the idle pool with the file limit. After an alert storm, the idle connections of dozens
/// of receivers must leave file descriptors for intake.
fn idle_per_host() -> usize {
    let files = rlimit::Resource::NOFILE.get_hard().unwrap_or(1024);
    (files / 128).clamp(2, 512) as usize
}
