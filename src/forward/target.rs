//! Turns discovered targets into push URLs.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::config::SetConfig;
use super::view::TargetRule;
use crate::config::parse_url;
use crate::discovery::TargetGroup;
use crate::model::{LabelSet, LabelSetBuilder, percent_encode, relabel_builder};
use crate::net::clean_path;

const ADDRESS: &str = "__address__";
const SCHEME: &str = "__scheme__";
const ALERTS_PATH: &str = "__alerts_path__";

/// A target that no alert can be sent to. The address has no credentials.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The target is skipped. Prometheus skips its whole group, which would end the firing alerts at
    /// its neighbors.
    #[error(
        "{0:?} is not a valid hostname, so it is skipped; write host:port, and set scheme \
         and path_prefix in the entry"
    )]
    Url(String),
    /// As in Prometheus, the target stays active.
    #[error(
        "{0:?} is not a valid address; write one host:port, with an IPv6 address in brackets and \
         without a zone"
    )]
    Unusable(String),
}

/// What a target group yields.
#[derive(Debug, Default)]
pub struct GroupTargets {
    pub active: Vec<Arc<str>>,
    /// The URLs from before relabeling.
    pub dropped: Vec<Arc<str>>,
    pub dropped_by: BTreeSet<TargetRule>,
    pub errors: Vec<AddressError>,
}

/// Relabels and tests the targets of a group, whether it is static or discovered.
#[must_use]
pub fn alertmanagers_from_group(group: &TargetGroup, config: &SetConfig) -> GroupTargets {
    let path = post_path(&config.path_prefix);
    let defaults = [(SCHEME, &*config.scheme), (ALERTS_PATH, path.as_str())];

    let mut urls = GroupTargets::default();
    for target in &group.targets {
        let inherited = group.labels.iter().filter(|(name, _)| target.get(name).is_none());
        let mut builder = LabelSetBuilder::new(target);
        defaults.into_iter().chain(inherited).for_each(|(name, value)| builder.set(name, value));
        let original_url = push_url(&builder.build());

        match relabel_builder(&config.relabel_configs, &mut builder) {
            None => {
                let target = builder.build();
                let url = push_url(&target);
                let error = address_error(target.get(ADDRESS).unwrap_or_default(), &url);
                if !matches!(error, Some(AddressError::Url(_))) {
                    urls.active.push(url);
                }
                urls.errors.extend(error);
            }
            Some(index) => {
                urls.dropped_by.insert(TargetRule { entry: config.position.clone(), index });
                urls.dropped.push(original_url);
            }
        }
    }
    urls
}

/// Parses the push URL as the HTTP client will.
fn address_error(address: &str, url: &str) -> Option<AddressError> {
    let shown = || match address.rsplit_once('@') {
        Some((_credentials, host)) => format!("xxxxx@{host}"),
        None => address.to_owned(),
    };
    if address.contains('/') {
        return Some(AddressError::Url(shown()));
    }
    let is_usable = parse_url(url).is_ok_and(|url| url.as_str().parse::<http::Uri>().is_ok());
    (!is_usable).then(|| AddressError::Unusable(shown()))
}

/// Appends `api/v2/alerts` to `prefix`, and removes empty, `.` and `..` segments.
#[must_use]
pub fn post_path(prefix: &str) -> String {
    clean_path(&format!("{prefix}/api/v2/alerts"))
}

/// Formats a target's push URL as Prometheus does, because it also identifies the Alertmanager in
/// metrics and logs.
fn push_url(labels: &LabelSet) -> Arc<str> {
    let part = |name| labels.get(name).unwrap_or_default();
    let (scheme, host, path) = (part(SCHEME), part(ADDRESS), part(ALERTS_PATH));
    let mut url = String::new();
    if !scheme.is_empty() {
        url.push_str(scheme);
        url.push(':');
    }
    if !(host.is_empty() && (path.is_empty() || scheme.is_empty())) {
        url.push_str("//");
    }
    url.push_str(&percent_encode(host.as_bytes(), b"!$&'()*+,;=:[]<>\""));
    if !path.is_empty() && !path.starts_with('/') && !host.is_empty() {
        url.push('/');
    }
    if path == "*" {
        url.push('*');
    } else {
        url.push_str(&percent_encode(path.as_bytes(), b"$&+,/:;=@"));
    }
    Arc::from(url)
}

/// Whether a push URL points to one of `listeners`, judging by its address alone. `localhost` and
/// loopback addresses also match a wildcard listener. A DNS name that resolves to this tocsin is
/// detected later, from the response.
#[must_use]
pub fn is_own(url: &str, listeners: &[SocketAddr]) -> bool {
    let Ok(url) = parse_url(url) else { return false };
    let Some(port) = url.port_or_known_default() else { return false };
    let ip: Option<IpAddr> = match url.host() {
        Some(url::Host::Ipv4(ip)) => Some(ip.into()),
        Some(url::Host::Ipv6(ip)) => Some(ip.into()),
        Some(url::Host::Domain("localhost")) => None,
        Some(url::Host::Domain(_)) | None => return false,
    };
    listeners.iter().any(|listener| {
        listener.port() == port
            && match ip {
                Some(ip) => {
                    listener.ip() == ip
                        || (listener.ip().is_unspecified()
                            && (ip.is_loopback() || ip.is_unspecified()))
                }
                None => listener.ip().is_loopback() || listener.ip().is_unspecified(),
            }
    })
}

/// The expected URLs are those that Prometheus 3.5.3 lists in `/api/v1/alertmanagers`.
#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::PrometheusConfig;

    fn config(path_prefix: &str, relabel_configs: &str) -> SetConfig {
        let entry =
            format!("{{path_prefix: '{path_prefix}', relabel_configs: [{relabel_configs}]}}");
        let text = format!("alerting: {{alertmanagers: [{entry}]}}");
        let config =
            PrometheusConfig::parse(Path::new("prometheus.yml"), &text, &|_| None).unwrap();
        SetConfig::from(&config.alerting.alertmanagers[0])
    }

    fn set_label(name: &str, value: &str) -> String {
        format!("{{target_label: {name}, replacement: '{value}'}}")
    }

    fn group(addresses: &[&str], labels: &[(&str, &str)]) -> TargetGroup {
        let addresses = Vec::from_iter(addresses.iter().map(ToString::to_string));
        TargetGroup::new(String::new(), &addresses, labels.iter().copied().collect())
    }

    fn discover(config: &SetConfig, labels: &[(&str, &str)]) -> GroupTargets {
        alertmanagers_from_group(&group(&["localhost:7100"], labels), config)
    }

    #[test]
    fn path_prefixes_are_normalized_and_escaped() {
        for (prefix, expected) in [
            ("team/db", "/team/db"),
            ("/eu//west/", "/eu/west"),
            ("/ops/old/../new", "/ops/new"),
            ("../..", ""),
            ("./edge/./1", "/edge/1"),
            ("/on call", "/on%20call"),
            ("/büro", "/b%C3%BCro"),
            ("/50%", "/50%25"),
            ("/find?q=1#top", "/find%3Fq=1%23top"),
            ("/v=2;a,b@c:d", "/v=2;a,b@c:d"),
            ("/[blue]*", "/%5Bblue%5D%2A"),
        ] {
            let active = discover(&config(prefix, ""), &[]).active;
            assert_eq!(*active[0], format!("http://localhost:7100{expected}/api/v2/alerts"));
        }
    }

    #[test]
    fn relabeling_replaces_each_part_of_the_url() {
        for (label, value, expected) in [
            (SCHEME, "https", "https://localhost:7100/api/v2/alerts"),
            (ALERTS_PATH, "hooks//in/../x", "http://localhost:7100/hooks//in/../x"),
            (ALERTS_PATH, "", "http://localhost:7100"),
            (ADDRESS, "localhost", "http://localhost/api/v2/alerts"),
            (ADDRESS, "[::1]:7300", "http://[::1]:7300/api/v2/alerts"),
            (ADDRESS, "ops@localhost:7200", "http://ops%40localhost:7200/api/v2/alerts"),
        ] {
            let active = discover(&config("", &set_label(label, value)), &[]).active;
            assert_eq!(&*active[0], expected);
        }
    }

    #[test]
    fn group_labels_override_the_scheme_and_path() {
        let labels = [(SCHEME, "https"), (ALERTS_PATH, "/from/group")];
        let active = discover(&config("", ""), &labels).active;
        assert_eq!(&*active[0], "https://localhost:7100/from/group");
    }

    #[test]
    fn a_dropped_target_is_listed_with_its_original_url() {
        let drop = "{action: drop, source_labels: [__address__], regex: '.*:7500'}";
        let rules = format!("{}, {drop}", set_label(ADDRESS, "localhost:7500"));
        let found = discover(&config("/gone", &rules), &[]);
        assert!(found.active.is_empty());
        assert_eq!(&*found.dropped[0], "http://localhost:7100/gone/api/v2/alerts");
    }

    #[test]
    fn a_target_is_an_error_if_its_push_url_does_not_parse() {
        let errors =
            |address| alertmanagers_from_group(&group(&[address], &[]), &config("", "")).errors;
        for address in ["am", "am_1.example.org.:9093", "[fd00::1]:9093", ":9093", "123456:9093"] {
            assert_eq!(errors(address), [], "{address}");
        }
        for address in
            ["${HOST}:9093", "a:9093,b:9093", "a:9093 ", "fd00::1:9093", "[fe80::1%lo]:9093", ""]
        {
            assert_eq!(errors(address), [AddressError::Unusable(address.to_owned())]);
        }
        assert_eq!(errors("http://me:s3cret@am"), [AddressError::Url("xxxxx@am".to_owned())]);
    }

    #[test]
    fn a_kept_target_with_a_path_is_skipped_alone() {
        let add_path = "{source_labels: [__address__], regex: '(.*:710[35])', \
                        target_label: __address__, replacement: '$1/am'}";
        let drop = "{action: drop, source_labels: [__address__], regex: '.*:7103/am'}";
        let config = config("", &format!("{add_path}, {drop}"));
        let url = |port: u16| Arc::<str>::from(format!("http://localhost:{port}/api/v2/alerts"));
        let error = AddressError::Url("localhost:7105/am".to_owned());
        for (addresses, expected) in [
            (["localhost:7102", "localhost:7103"], (vec![url(7102)], vec![url(7103)], vec![])),
            (["localhost:7104", "localhost:7105"], (vec![url(7104)], vec![], vec![error])),
        ] {
            let found = alertmanagers_from_group(&group(&addresses, &[]), &config);
            assert_eq!((found.active, found.dropped, found.errors), expected);
        }
    }

    #[test]
    fn own_listeners_are_detected() {
        let any: Vec<SocketAddr> = vec!["0.0.0.0:9095".parse().expect("an address")];
        let one: Vec<SocketAddr> = vec!["127.0.0.1:9095".parse().expect("an address")];
        for (url, on_any, on_one) in [
            ("http://127.0.0.1:9095/api/v2/alerts", true, true),
            ("http://localhost:9095/api/v2/alerts", true, true),
            ("http://127.0.0.1:9093/api/v2/alerts", false, false),
            ("http://10.0.0.1:9095/api/v2/alerts", false, false),
            ("http://am:9095/api/v2/alerts", false, false),
        ] {
            assert_eq!((is_own(url, &any), is_own(url, &one)), (on_any, on_one), "{url}");
        }
    }
}
