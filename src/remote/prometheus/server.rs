//! What Prometheus's flags and runtime information say about its pushes.

use std::time::Duration;

use serde_json::Value;

use crate::model::{Alert, Timestamp, parse_duration};

#[derive(Debug, Clone, Default)]
pub(crate) struct Server {
    /// How the name under which it pushes ends. That tells its pushes from another replica's.
    pub(crate) sender_suffix: String,
    /// Prometheus reports its host name since 3.2.
    pub(crate) host: Option<String>,
    /// `--rules.alert.resend-delay`
    pub(crate) resend_delay: Duration,
    /// `--rules.alert.for-grace-period`
    pub(super) for_grace_period: Duration,
    pub(crate) started_at: Option<Timestamp>,
}

impl Server {
    /// Takes the data of `/api/v1/status/flags` and `/api/v1/status/runtimeinfo`.
    pub(crate) fn new(flags: &Value, runtime: &Value) -> Self {
        let flag = |name: &str| flags[name].as_str().unwrap_or_default();
        let host = runtime["hostname"].as_str();
        Self {
            sender_suffix: sender_suffix(
                flag("web.external-url"),
                flag("web.listen-address"),
                host,
            ),
            host: host.map(str::to_owned),
            started_at: runtime["startTime"].as_str().and_then(|at| Timestamp::parse(at).ok()),
            for_grace_period: parse_duration(flag("rules.alert.for-grace-period"))
                .unwrap_or_default(),
            resend_delay: parse_duration(flag("rules.alert.resend-delay")).unwrap_or_default(),
        }
    }
}

/// Without an external URL, Prometheus forms one from its host name and its first port.
fn sender_suffix(external_url: &str, listen_addresses: &str, host: Option<&str>) -> String {
    if !external_url.is_empty() {
        let generator_url = format!("{}/graph", external_url.trim_end_matches('/'));
        return Alert::sender_of(&generator_url).unwrap_or_default().to_owned();
    }
    let first = listen_addresses.split(',').next().unwrap_or_default();
    match (host, first.rsplit_once(':')) {
        (Some(host), Some((_, port))) => format!("//{host}:{port}"),
        (None, Some((_, port))) => format!(":{port}"),
        (_, None) => String::new(),
    }
}

/// The only name that Prometheus can have with this suffix. `None` if its host is unknown. `url` is
/// where tocsin reads it.
pub(crate) fn sender_with_suffix(
    suffix: &str,
    url: &str,
    version: Option<(u32, u32)>,
) -> Option<Box<str>> {
    if suffix.is_empty() || suffix.starts_with(':') {
        return None;
    }

    // Before 3.16, it links to `http://` even if it serves TLS.
    let own_scheme =
        if url.starts_with("https:") && version >= Some((3, 16)) { "https:" } else { "http:" };
    let scheme = if suffix.starts_with("//") { own_scheme } else { "" };
    Some(format!("{scheme}{suffix}").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suffix_follows_the_generator_url() {
        for (external_url, host, expected) in [
            ("", Some("a"), "//a:9090"),
            ("", None, ":9090"),
            ("https://example.com/prometheus/", Some("a"), "https://example.com"),
            ("/prometheus/", Some("a"), "/prometheus"),
            ("/", None, "/"),
        ] {
            assert_eq!(sender_suffix(external_url, "[::1]:9090,:9091", host), expected);
        }
    }

    #[test]
    fn a_port_alone_names_no_sender() {
        for (suffix, expected) in [
            ("//a:9090", Some("http://a:9090")),
            ("https://example.com", Some("https://example.com")),
            (":9090", None),
            ("", None),
        ] {
            assert_eq!(sender_with_suffix(suffix, "http://a", None).as_deref(), expected);
        }
    }

    #[test]
    fn a_prometheus_with_tls_links_to_https_from_3_16() {
        for (suffix, url, minor, expected) in [
            ("//a:9090", "https://b", 15, "http://a:9090"),
            ("//a:9090", "https://b", 16, "https://a:9090"),
            ("//a:9090", "http://b", 16, "http://a:9090"),
            ("http://external", "https://b", 16, "http://external"),
        ] {
            assert_eq!(
                sender_with_suffix(suffix, url, Some((3, minor))).as_deref(),
                Some(expected)
            );
        }
    }
}
