//! Detects whether a file is a `prometheus.yml`, an `alertmanager.yml` or a `tocsin.yml`.

use std::path::Path;

use super::alertmanager::{AlertmanagerFile, GlobalConfig};
use super::error::{ConfigError, read_file};
use super::prometheus::PrometheusConfig;
use super::suggest::nearest;
use super::tocsin::TocsinFile;
use super::web::WebConfig;
use super::yaml::{NodeKind, Value, known_keys, read_with_remarks};
use crate::model::MatcherMode;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    /// A `prometheus.yml`.
    Prometheus,
    /// An `alertmanager.yml`.
    Alertmanager,
    /// A `tocsin.yml`.
    Tocsin,
}

const HELP: &str = "an alertmanager.yml has `route` and `receivers`, a prometheus.yml has `alerting`, \
     a tocsin.yml has `flags`, `escalations` or `expected_alerts`";

impl FileKind {
    /// Detects the kind from keys that only one format has, first at the top level and then in
    /// `global`. An empty or truncated file without such keys is an error, because a wrong guess
    /// would turn off all notifications.
    pub fn of(path: &Path, text: &str) -> Result<Self, ConfigError> {
        let mut kind = None;
        let result = read_with_remarks(path, text.into(), None, |root| {
            kind = Self::of_root(root);
            kind
        });
        // Other errors are reported when the file is parsed as its kind.
        kind.map_or_else(|| result.map(|(kind, _)| kind), Ok)
    }

    /// The kind of a regular file, if it can be read and detected. A pipe can be read only once,
    /// so it is left to the loader.
    #[must_use]
    pub fn of_file(path: &Path) -> Option<Self> {
        let text = path.is_file().then(|| read_file(path))?.ok()?;
        Self::of(path, &text).ok()
    }

    /// The conventional file name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Prometheus => "prometheus.yml",
            Self::Alertmanager => "alertmanager.yml",
            Self::Tocsin => "tocsin.yml",
        }
    }

    fn of_root(root: &Value<'_>) -> Option<Self> {
        if root.is_null() {
            root.error_with_help("the file is empty", HELP);
            return None;
        }
        if matches!(root.kind(), NodeKind::Sequence(_)) {
            let help =
                "for a discovery file, name the prometheus.yml that lists it in file_sd_configs";
            root.error_with_help("a list is not a configuration file", help);
            return None;
        }
        let entries = root.entries();
        let keys: Vec<&str> = entries.iter().map(|(key, _)| *key).collect();
        let global = entries.iter().find(|(key, _)| *key == "global");
        let kind = Self::by_top_level(&keys).or_else(|| Self::by_global(&global?.1));
        if kind.is_none() && matches!(root.kind(), NodeKind::Mapping(_)) {
            root.error_with_help("neither a prometheus.yml nor an alertmanager.yml", HELP);
        }
        kind
    }

    /// Misspelled keys are considered only if no exact key decides.
    fn by_top_level(keys: &[&str]) -> Option<Self> {
        let alertmanager =
            known_keys(|fields| AlertmanagerFile::decode(fields, MatcherMode::default()));
        let prometheus = known_keys(|fields| PrometheusConfig::decode(fields, &|_variable| None));
        let (shared, alertmanager): (Vec<_>, Vec<_>) =
            alertmanager.into_iter().partition(|key| prometheus.contains(key));
        let prometheus: Vec<_> =
            prometheus.into_iter().filter(|key| !shared.contains(key)).collect();
        let tocsin =
            known_keys(|fields| TocsinFile::default().decode(fields, MatcherMode::default(), &[]));
        let kinds = [
            (Self::Alertmanager, alertmanager),
            (Self::Prometheus, prometheus),
            (Self::Tocsin, tocsin),
        ];
        let known = kinds.iter().flat_map(|(_, known)| known.iter().copied());
        let corrected: Vec<&str> =
            keys.iter().filter_map(|key| nearest(key, known.clone())).collect();
        let find_kind = |keys: &[&str]| {
            let found =
                kinds.iter().find(|(_, known)| known.iter().any(|known| keys.contains(known)));
            found.map(|(kind, _)| *kind)
        };
        find_kind(keys).or_else(|| find_kind(&corrected))
    }

    /// Treats keys that Alertmanager lacks as Prometheus's, because Prometheus adds global keys
    /// with every release.
    fn by_global(global: &Value<'_>) -> Option<Self> {
        let alertmanager = known_keys(GlobalConfig::decode);
        let entries = global.entries();
        let is_alertmanager = entries.iter().any(|(key, _)| alertmanager.contains(key));
        (!entries.is_empty()).then_some(if is_alertmanager {
            Self::Alertmanager
        } else {
            Self::Prometheus
        })
    }
}

/// A file that `--config.file` rejects, but that `check-config` can check alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoneFile {
    /// A file of `file_sd_configs`.
    Targets,
    /// That of `--web.config.file`.
    Web,
}

impl LoneFile {
    /// Like [`FileKind::of_file`].
    #[must_use]
    pub fn of_file(path: &Path) -> Option<Self> {
        let text = path.is_file().then(|| read_file(path))?.ok()?;
        if FileKind::of(path, &text).is_ok() {
            return None;
        }

        let web = known_keys(WebConfig::decode);
        let is_web = |(key, _): &(&str, Value<'_>)| nearest(key, web.iter().copied()).is_some();
        let mut kind = None;
        // The file's errors are reported when it is parsed as its kind.
        drop(read_with_remarks(path, (&text).into(), None, |root| {
            kind = match root.kind() {
                NodeKind::Sequence(_) => Some(Self::Targets),
                _ => root.entries().iter().any(is_web).then_some(Self::Web),
            };
            kind
        }));
        kind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(text: &str) -> Result<FileKind, String> {
        FileKind::of(Path::new("a.yml"), text).map_err(|error| error.to_string())
    }

    #[test]
    fn detects_the_kind_from_keys() {
        for text in [
            "route: {}",
            "global: {}\nreceivers: []",
            "inhibit_rules:",
            "templates: []",
            "global: {resolve_timeout: 5m}",
            "global: {smtp_from: a, http_config: {}}",
            "reciever: []",
            "route: 1\nroute: 2",
        ] {
            assert_eq!(kind(text), Ok(FileKind::Alertmanager), "{text}");
        }
        for text in [
            "alerting: {route: 1}",
            "scrape_configs:",
            "global: {external_labels: {a: b}}",
            "global: {scrape_interval: 15s}",
            "alertng: {}",
        ] {
            assert_eq!(kind(text), Ok(FileKind::Prometheus), "{text}");
        }
        for text in [
            "flags:",
            "escalations: []",
            "extra_receivers: []",
            "expected_alerts: []",
            "expected_alert: []",
            "receiver_test: []",
        ] {
            assert_eq!(kind(text), Ok(FileKind::Tocsin), "{text}");
        }
    }

    #[test]
    fn ambiguous_file_is_an_error() {
        for text in ["", "# route: {}\n", "null"] {
            let error = kind(text).unwrap_err();
            assert!(
                error.starts_with("a.yml:1:1: the file is empty (an alertmanager"),
                "{text}: {error}"
            );
        }
        for text in ["{}", "global:", "global: {}", "tracing: {}", "slack_api_url: x"] {
            let error = kind(text).unwrap_err();
            assert!(
                error.starts_with("a.yml:1:1: neither a prometheus.yml nor an alert"),
                "{text}: {error}"
            );
        }
        let error = kind("- targets: ['am:9093']").unwrap_err();
        assert!(
            error.starts_with("a.yml:1:1: a list is not a configuration file (for a disc"),
            "{error}"
        );
        assert!(kind("[").is_err() && kind("route").is_err());
    }
}
