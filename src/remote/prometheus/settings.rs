//! What Prometheus's configuration says about alerts.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Map, Value, json};

use super::rule_labels::RuleLabels;
use super::targets::address;
use crate::config::yaml::reinterpret;
use crate::config::{IntakeRules, PrometheusConfig};
use crate::engine::EntryDefinition;
use crate::model::RelabelAction;
use crate::net::Redirect;

/// The keys of an entry that choose its targets and alerts, and not how to connect.
const NOT_CLIENT_KEYS: [&str; 6] = [
    "static_configs",
    "relabel_configs",
    "alert_relabel_configs",
    "api_version",
    "path_prefix",
    "timeout",
];

/// The keys of an entry's HTTP client that cannot get it past a login.
const NOT_LOGIN_KEYS: [&str; 5] =
    ["scheme", "follow_redirects", "enable_http2", "no_proxy", "tls_config"];

#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// The external labels and all alert relabeling, as the text of a `prometheus.yml`.
    pub(crate) text: String,
    /// Its `alertmanagers` are only the entries that have `alert_relabel_configs`.
    pub(crate) config: PrometheusConfig,
    /// A hash of each entry's HTTP client settings. Empty for settings that were restored.
    pub(crate) clients: BTreeSet<String>,
    /// Empty for settings that were restored.
    entries: Vec<Entry>,
}

/// An entry of `alertmanagers`.
#[derive(Debug)]
struct Entry {
    /// `None` if discovery or relabeling decides them.
    addresses: Option<Vec<String>>,
    /// Whether it has credentials, a client certificate, headers or a proxy.
    may_log_in: bool,
    relabels_alerts: bool,
}

impl Entry {
    fn of(entry: &Value) -> Self {
        let keys = || entry.as_object().into_iter().flatten().filter(|(_, value)| is_set(value));
        let is_dynamic = keys().any(|(key, _)| key == "relabel_configs" || is_discovery(key));
        let groups = entry["static_configs"].as_array().into_iter().flatten();
        let targets = groups.filter_map(|group| group["targets"].as_array()).flatten();
        let addresses = targets.filter_map(Value::as_str).map(str::to_owned);
        let has_certificate =
            ["cert", "cert_file", "cert_ref"].iter().any(|key| is_set(&entry["tls_config"][key]));
        Self {
            addresses: (!is_dynamic).then(|| addresses.collect()),
            may_log_in: has_certificate
                || keys().any(|(key, _)| is_client_key(key) && !NOT_LOGIN_KEYS.contains(&&**key)),
            relabels_alerts: is_set(&entry["alert_relabel_configs"]),
        }
    }

    fn may_list(&self, url: &str) -> bool {
        // Prometheus 2 adds the scheme's port.
        let host = address(url).trim_end_matches(":80").trim_end_matches(":443");
        let is_target = |target: &String| target == address(url) || target == host;
        self.addresses.as_ref().is_none_or(|all| host.is_empty() || all.iter().any(is_target))
    }
}

impl Settings {
    /// Takes the data of `/api/v1/status/config`. Reads only what tocsin needs, because the rest
    /// may be huge and may use any kind of discovery.
    pub(super) fn from_status(status: Value) -> Result<Self, String> {
        let mut file =
            reinterpret(global_and_alerting(status["yaml"].as_str().unwrap_or_default()));
        if !file["global"].is_object() {
            return Err("not a Prometheus configuration".to_owned());
        }

        let mut labels = file["global"]["external_labels"].take();
        for (_, value) in labels.as_object_mut().into_iter().flatten() {
            // Prometheus has already expanded the variables.
            if let Value::String(text) = value {
                *text = text.replace('$', "$$");
            }
        }

        let alerting = &file["alerting"];
        let mut relabeling_entries = Vec::new();
        let mut entries = Vec::new();
        let mut clients = BTreeSet::new();
        for entry in alerting["alertmanagers"].as_array().into_iter().flatten() {
            clients.insert(client_hash(entry));
            let rules = relabel_rules(entry);
            entries.push(Entry::of(entry));
            if !rules.is_empty() {
                relabeling_entries.push(json!({ "alert_relabel_configs": rules }));
            }
        }

        let text = json!({
            "global": { "external_labels": labels },
            "alerting": {
                "alert_relabel_configs": relabel_rules(alerting),
                "alertmanagers": relabeling_entries,
            },
        });
        Ok(Self { clients, entries, ..Self::parse(text.to_string())? })
    }

    pub(crate) fn parse(text: String) -> Result<Self, String> {
        let config = PrometheusConfig::parse(Path::new("prometheus.yml"), text.as_str(), &|_| None);
        let config = config.map_err(|error| error.to_string())?;
        Ok(Self { text, config, ..Self::default() })
    }

    pub(crate) fn relabels_per_entry(&self) -> bool {
        !self.config.alerting.alertmanagers.is_empty()
    }

    /// Returns true if such relabeling does more than drop alerts.
    pub(crate) fn changes_labels_per_entry(&self) -> bool {
        use RelabelAction::{Drop, DropEqual, Keep, KeepEqual};
        let entries = self.config.alerting.alertmanagers.iter();
        let mut rules = entries.flat_map(|entry| entry.alert_relabel_configs.configured().0);
        rules.any(|rule| !matches!(rule.action, Some(Keep | Drop | KeepEqual | DropEqual)))
    }

    /// Returns true if Prometheus's pushes to `url` must get this redirect too. It follows with a
    /// GET, and counts the alerts as sent. Any other redirect may lead to a login that it passes.
    pub(crate) fn loses_pushes(&self, url: &str, redirect: &Redirect) -> bool {
        let mut listing = self.entries.iter().filter(|entry| entry.may_list(url)).peekable();
        redirect.keeps_api_path || (listing.peek().is_some() && listing.all(|it| !it.may_log_in))
    }

    /// One entry for each distinct way in which alerts are relabeled on their way to the
    /// Alertmanagers at `urls`. Never empty.
    pub(crate) fn entries(&self, urls: &BTreeSet<String>) -> Vec<EntryDefinition> {
        let mut plain = self.entries.iter().filter(|entry| !entry.relabels_alerts);
        let has_plain_entry = plain.any(|entry| urls.iter().any(|url| entry.may_list(url)));
        let relabeling = self.config.alerting.alertmanagers.iter();
        let mut entries = Vec::from_iter(relabeling.map(EntryDefinition::from));
        if has_plain_entry || entries.is_empty() {
            entries.push(EntryDefinition::new([0; 16], &[], self.config.name_validation));
        }
        let mut seen = BTreeSet::new();
        entries.retain(|entry| seen.insert(entry.key()));
        entries
    }

    /// Returns true if every entry gets all alerts of a rule. `labels` are globally relabeled.
    pub(super) fn sends_all(&self, labels: &RuleLabels) -> bool {
        let mut entries = self.config.alerting.alertmanagers.iter();
        !labels.may_be_dropped && entries.all(|it| labels.is_kept_by(&it.alert_relabel_configs))
    }

    /// The rules that label an alert as Prometheus would.
    pub(crate) fn intake_rules(&self) -> IntakeRules {
        IntakeRules {
            external_labels: self.config.external_labels.clone(),
            relabel: self.config.alerting.alert_relabel_configs.rules().to_vec(),
            ..IntakeRules::default()
        }
    }
}

/// Cuts two sections out of the file. Prometheus prints only the top-level keys, and the dashes of
/// their lists, without indentation.
fn global_and_alerting(yaml: &str) -> String {
    let mut sections = String::new();
    let mut is_wanted = false;
    for line in yaml.split_inclusive('\n') {
        if line.starts_with(char::is_alphabetic) {
            is_wanted = line.starts_with("global:") || line.starts_with("alerting:");
        }
        if is_wanted {
            sections.push_str(line);
        }
    }
    sections
}

/// Turns the `alert_relabel_configs` of a section, as Prometheus prints them, into rules that it
/// would load.
fn relabel_rules(section: &Value) -> Vec<Map<String, Value>> {
    let printed = section["alert_relabel_configs"].as_array().into_iter().flatten();
    let mut rules = Vec::new();
    for mut rule in printed.filter_map(Value::as_object).cloned() {
        if matches!(rule.get("action").and_then(Value::as_str), Some("keepequal" | "dropequal")) {
            // Prometheus 2 prints the default regex, which these actions do not accept.
            rule.remove("regex");
        }
        // Prometheus prints their defaults, and omits them if they are empty.
        rule.entry("separator").or_insert("".into());
        rule.entry("replacement").or_insert("".into());
        rules.push(rule);
    }
    rules
}

/// Prometheus prints some keys even if the file omits them.
fn is_set(value: &Value) -> bool {
    !(value.is_null()
        || value == false
        || value == ""
        || value.as_array().is_some_and(Vec::is_empty))
}

fn is_discovery(key: &str) -> bool {
    key.ends_with("_sd_configs")
}

fn is_client_key(key: &str) -> bool {
    !is_discovery(key) && !NOT_CLIENT_KEYS.contains(&key)
}

fn client_hash(entry: &Value) -> String {
    let mut keys = entry.as_object().cloned().unwrap_or_default();
    keys.retain(|key, _| is_client_key(key));
    format!("{:x}", md5::compute(Value::Object(keys).to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(yaml: &str) -> Settings {
        Settings::from_status(json!({ "yaml": yaml })).unwrap()
    }

    fn with_entries(entries: &str) -> Settings {
        read(&format!("global: {{}}\nalerting: {{alertmanagers: [{entries}]}}"))
    }

    #[test]
    fn the_other_sections_are_not_parsed() {
        let settings = read(
            "global:\n  external_labels:\n    site: eu\nscrape_configs:\n- job_name: [&a\n\
             alerting:\n  alertmanagers:\n  - scheme: http\nremote_write:\n- url: ]\n",
        );
        assert_eq!(settings.config.external_labels.get("site"), Some("eu"));
        assert_eq!(settings.clients.len(), 1);
    }

    #[test]
    fn an_entrys_relabeling_is_stored_and_applied() {
        let rule = "{source_labels: [alertname], regex: Private, action: drop}";
        let read = with_entries(&format!("{{scheme: http}}, {{alert_relabel_configs: [{rule}]}}"));
        let restored = Settings::parse(read.text).unwrap();
        assert!(restored.relabels_per_entry());
        let is_sent = |name| restored.sends_all(&RuleLabels::written(name, [].into_iter()));
        assert_eq!([is_sent("Public"), is_sent("Private")], [true, false]);
        assert!(!with_entries("{alert_relabel_configs: []}").relabels_per_entry());
    }

    #[test]
    fn a_redirect_elsewhere_loses_pushes_only_if_the_entry_cannot_log_in() {
        let loses = |entries: &str, keeps_api_path| {
            let redirect = Redirect { status: 302, target: String::new(), keeps_api_path };
            with_entries(entries).loses_pushes("http://am:80/api/v2/alerts", &redirect)
        };
        let own = "{static_configs: [{targets: [tocsin]}], basic_auth: {username: a}}";
        for (keys, expected) in [
            ("http_headers: null, follow_redirects: true, tls_config: {ca_file: a}", true),
            ("basic_auth: {username: a}", false),
            ("sigv4: {}", false),
            ("tls_config: {cert_file: a}", false),
            ("http_headers: {A: {values: [b]}}", false),
            ("proxy_from_environment: true", false),
        ] {
            for targets in ["static_configs: [{targets: [am]}]", "dns_sd_configs: [{names: [a]}]"] {
                let entries = format!("{{{targets}, {keys}}}, {own}");
                assert_eq!(
                    [loses(&entries, false), loses(&entries, true)],
                    [expected, true],
                    "{keys}"
                );
            }
        }
        assert!(!loses("", false));
    }

    #[test]
    fn only_the_way_to_connect_changes_an_entrys_hash() {
        let usual = with_entries("{scheme: http, static_configs: [{targets: [a]}]}").clients;
        let moved = with_entries("{scheme: http, dns_sd_configs: [{names: [b]}], timeout: 5s}");
        assert_eq!(moved.clients, usual);
        assert_ne!(with_entries("{scheme: http, proxy_url: 'http://c'}").clients, usual);
    }
}
