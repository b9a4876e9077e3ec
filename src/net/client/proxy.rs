//! Proxy selection and `no_proxy` matching.

use std::net::IpAddr;

use ::http::{HeaderMap, HeaderName, HeaderValue};
use ipnet::IpNet;
use url::{Host, Url};

use crate::config::{Proxy, ProxyAddress, parse_url};

/// Selects the proxy for a request, with the semantics of Go's `httpproxy`.
#[derive(Debug, Clone)]
pub(super) struct ProxyRule {
    http: Option<Url>,
    https: Option<Url>,
    /// `None` for a `proxy_url` without `no_proxy`, which proxies everything, including loopback.
    exceptions: Option<NoProxy>,
    connect_header: HeaderMap,
    /// What selects the proxy, for error messages.
    pub(super) setting: &'static str,
}

/// A parsed `no_proxy`.
#[derive(Debug, Clone, Default)]
struct NoProxy {
    everything: bool,
    hosts: Vec<(Pattern, Option<u16>)>,
}

#[derive(Debug, Clone)]
enum Pattern {
    Ip(IpAddr),
    Network(IpNet),
    /// A domain without its leading dot, and whether it matches itself as well as its subdomains.
    Domain(String, bool),
}

impl ProxyRule {
    /// Builds the rule. `env` looks up an environment variable.
    pub(super) fn new(
        config: &Proxy,
        env: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, String> {
        let connect_header = connect_header(config)?;
        match &config.address {
            ProxyAddress::Url { proxy_url, no_proxy } => {
                let proxy = check_scheme(proxy_url.parsed().clone())
                    .map_err(|error| format!("proxy_url: {error}"))?;
                let exceptions = (!no_proxy.is_empty()).then(|| NoProxy::parse(no_proxy));
                Ok(Self {
                    http: Some(proxy.clone()),
                    https: Some(proxy),
                    exceptions,
                    connect_header,
                    setting: "proxy_url",
                })
            }
            ProxyAddress::Environment => {
                let get = |name: &str| env(name).filter(|text| !text.is_empty());
                let any = |upper: &str| get(upper).or_else(|| get(&upper.to_lowercase()));
                let proxy = |name: &str| {
                    any(name)
                        .map(|text| {
                            parse_env_proxy(&text).map_err(|error| format!("{name}: {error}"))
                        })
                        .transpose()
                };

                let exceptions =
                    any("NO_PROXY").map(|text| NoProxy::parse(&text)).unwrap_or_default();
                Ok(Self {
                    http: proxy("HTTP_PROXY")?,
                    https: proxy("HTTPS_PROXY")?,
                    exceptions: Some(exceptions),
                    connect_header,
                    setting: "HTTP_PROXY and HTTPS_PROXY",
                })
            }
        }
    }

    /// Returns the proxy for `url`, or `None` to connect directly.
    pub(super) fn select(&self, url: &Url) -> Option<Url> {
        let proxy = if url.scheme() == "https" { &self.https } else { &self.http };
        let proxy = proxy.as_ref()?;
        let direct = self.exceptions.as_ref().is_some_and(|exceptions| exceptions.covers(url));
        (!direct).then(|| proxy.clone())
    }

    /// Headers of the CONNECT request for a tunnel.
    pub(super) fn connect_header(&self) -> &HeaderMap {
        &self.connect_header
    }
}

/// Parses a proxy environment variable, where `http://` is optional.
fn parse_env_proxy(text: &str) -> Result<Url, String> {
    let known = |url: &Url| matches!(url.scheme(), "http" | "https" | "socks5" | "socks5h");
    let url = match parse_url(text) {
        Ok(url) if known(&url) => url,
        _ => parse_url(&format!("http://{text}"))
            .map_err(|error| format!("invalid proxy address: {error}"))?,
    };
    check_scheme(url)
}

fn check_scheme(mut url: Url) -> Result<Url, String> {
    match url.scheme() {
        "http" | "https" | "socks5h" => Ok(url),
        // As in Go, the proxy resolves host names. Often only the proxy can.
        "socks5" => url.set_scheme("socks5h").map(|()| url).map_err(|()| "invalid URL".to_owned()),
        other => {
            Err(format!("unsupported proxy scheme {other:?}: use http, https, socks5 or socks5h"))
        }
    }
}

fn connect_header(config: &Proxy) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, values) in &config.connect_header {
        let header = HeaderName::from_bytes(name.as_bytes()).map_err(|_error| {
            format!("proxy_connect_header: {name:?} is not a valid header name")
        })?;
        for value in values {
            let mut value = HeaderValue::from_str(value.expose()).map_err(|_error| {
                format!("proxy_connect_header: the value of {name} is not a valid header value")
            })?;
            value.set_sensitive(true);
            headers.append(&header, value);
        }
    }
    Ok(headers)
}

impl NoProxy {
    fn parse(text: &str) -> Self {
        let mut exceptions = Self::default();
        for item in
            text.split(',').map(|item| item.trim().to_lowercase()).filter(|item| !item.is_empty())
        {
            if item == "*" {
                return Self { everything: true, hosts: Vec::new() };
            }

            if let Ok(network) = item.parse() {
                exceptions.hosts.push((Pattern::Network(network), None));
                continue;
            }
            if let Ok(ip) = item.trim_start_matches('[').trim_end_matches(']').parse() {
                exceptions.hosts.push((Pattern::Ip(ip), None));
                continue;
            }

            let (host, port) = match item.rsplit_once(':') {
                Some((host, port)) => match port.parse() {
                    Ok(port) => (host, Some(port)),
                    Err(_) => continue,
                },
                None => (item.as_str(), None),
            };
            if let Ok(ip) = host.trim_start_matches('[').trim_end_matches(']').parse() {
                exceptions.hosts.push((Pattern::Ip(ip), port));
                continue;
            }

            let host = host.strip_prefix('*').filter(|rest| rest.starts_with('.')).unwrap_or(host);
            let (domain, matches_apex) =
                host.strip_prefix('.').map_or((host, true), |domain| (domain, false));
            if !domain.is_empty() {
                exceptions.hosts.push((Pattern::Domain(domain.to_owned(), matches_apex), port));
            }
        }
        exceptions
    }

    fn covers(&self, url: &Url) -> bool {
        let port = url.port_or_known_default();
        let listed = |ip: Option<IpAddr>, name: Option<&str>| {
            self.everything
                || self.hosts.iter().any(|(pattern, only)| {
                    (only.is_none() || *only == port) && pattern.matches(ip, name)
                })
        };
        match url.host() {
            Some(Host::Ipv4(ip)) => ip.is_loopback() || listed(Some(IpAddr::V4(ip)), None),
            Some(Host::Ipv6(ip)) => ip.is_loopback() || listed(Some(IpAddr::V6(ip)), None),
            Some(Host::Domain(name)) => {
                let name = name.to_lowercase();
                name == "localhost" || listed(None, Some(&name))
            }
            None => false,
        }
    }
}

impl Pattern {
    fn matches(&self, ip: Option<IpAddr>, name: Option<&str>) -> bool {
        match self {
            Self::Ip(wanted) => ip.is_some_and(|ip| ip.to_canonical() == wanted.to_canonical()),
            Self::Network(network) => ip.is_some_and(|ip| network.contains(&ip.to_canonical())),
            Self::Domain(domain, matches_apex) => name.is_some_and(|name| {
                let is_subdomain =
                    name.strip_suffix(domain.as_str()).is_some_and(|rest| rest.ends_with('.'));
                is_subdomain || (*matches_apex && name == domain)
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::config;

    fn uses_proxy(no_proxy: &str, url: &str) -> bool {
        let config = Proxy {
            address: ProxyAddress::Url {
                proxy_url: config::Url::parse("http://proxy:3128").unwrap(),
                no_proxy: no_proxy.to_owned(),
            },
            connect_header: BTreeMap::new(),
        };
        let rule = ProxyRule::new(&config, &|_| None).unwrap();
        rule.select(&Url::parse(url).unwrap()).is_some()
    }

    #[test]
    fn no_proxy_entries_bypass_the_proxy() {
        for (no_proxy, url, expected) in [
            ("", "http://127.0.0.1:9093", true),
            ("x", "http://127.0.0.1:9093", false),
            ("x", "http://localhost:9093", false),
            ("example.com", "http://example.com", false),
            ("example.com", "http://am.example.com", false),
            ("example.com", "http://badexample.com", true),
            (".example.com", "http://example.com", true),
            (".example.com", "http://am.example.com", false),
            ("*.example.com", "http://AM.Example.com", false),
            ("example.com:9093", "http://example.com:9093", false),
            ("example.com:9093", "http://example.com:9094", true),
            ("example.com:443", "https://example.com", false),
            ("10.0.0.0/8", "http://10.1.2.3", false),
            ("10.0.0.0/8", "http://11.1.2.3", true),
            ("0.0.0.0/0", "http://11.1.2.3", false),
            ("10.1.2.3", "http://10.1.2.3", false),
            ("10.1.2.3:80", "http://10.1.2.3:81", true),
            ("2001:db8::/32", "http://[2001:db8::1]", false),
            ("[2001:db8::1]:80", "http://[2001:db8::1]", false),
            (" a , *", "http://anything", false),
            ("a, b", "http://b", false),
        ] {
            assert_eq!(uses_proxy(no_proxy, url), expected, "no_proxy {no_proxy:?}, {url}");
        }
    }

    #[test]
    fn environment_proxy_is_chosen_by_scheme() {
        let env = |name: &str| match name {
            "HTTP_PROXY" => Some("proxy:3128".to_owned()),
            "HTTPS_PROXY" => Some(String::new()),
            "https_proxy" => Some("https://secure:3129".to_owned()),
            "NO_PROXY" => Some("direct".to_owned()),
            _ => None,
        };
        let config = Proxy { address: ProxyAddress::Environment, connect_header: BTreeMap::new() };
        let rule = ProxyRule::new(&config, &env).unwrap();
        let select =
            |url: &str| rule.select(&Url::parse(url).unwrap()).map(|proxy| proxy.to_string());
        assert_eq!(select("http://am").as_deref(), Some("http://proxy:3128/"));
        assert_eq!(select("https://am").as_deref(), Some("https://secure:3129/"));
        assert_eq!(select("https://direct"), None);
        let none = ProxyRule::new(&config, &|_| None).unwrap();
        assert_eq!(none.select(&Url::parse("http://am").unwrap()), None);
    }

    #[test]
    fn unknown_proxy_scheme_is_rejected() {
        let config = Proxy {
            address: ProxyAddress::Url {
                proxy_url: config::Url::parse("ftp://proxy").unwrap(),
                no_proxy: String::new(),
            },
            connect_header: BTreeMap::new(),
        };
        let error = ProxyRule::new(&config, &|_| None).unwrap_err();
        assert!(error.starts_with("proxy_url: unsupported proxy scheme \"ftp\""), "{error}");
    }
}
