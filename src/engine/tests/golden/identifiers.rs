//! Values that are computed, stored, and compared with what a later release computes.

use std::path::Path;

use super::values::labels;
use crate::config::PrometheusConfig;
use crate::engine::{alert_hash, group_key};

const ALERTMANAGERS: [(&str, &str); 8] = [
    ("static", "static_configs: [{targets: ['am:9093'], labels: {zone: a}}]"),
    ("file_sd", "file_sd_configs: [{files: ['/etc/am/*.yml'], refresh_interval: 1m}]"),
    ("dns_sd", "dns_sd_configs: [{names: [am.example], type: A, port: 9093}]"),
    ("http_sd", "http_sd_configs: [{url: 'http://sd.example/am'}]"),
    ("consul_sd", "consul_sd_configs: [{server: 'consul.example:8500', services: [am]}]"),
    ("kubernetes_sd", "kubernetes_sd_configs: [{role: pod, api_server: 'https://k8s.example'}]"),
    (
        "http",
        "scheme: https, path_prefix: /am, timeout: 3s, basic_auth: {username: u, password: p}",
    ),
    ("relabel", "alert_relabel_configs: [{source_labels: [severity], regex: info, action: drop}]"),
];

pub(super) fn samples() -> Vec<(String, Vec<u8>)> {
    let labels = labels();
    let mut samples = vec![
        ("identifier/packed_labels".to_owned(), labels.as_packed().into()),
        ("identifier/alert_hash".to_owned(), alert_hash(&labels).to_be_bytes().into()),
        ("identifier/group_key".to_owned(), group_key("{}", &labels).as_bytes().into()),
    ];
    for (name, entry) in ALERTMANAGERS {
        let text = format!("alerting: {{alertmanagers: [{{{entry}}}]}}");
        let config =
            PrometheusConfig::parse(Path::new("/etc/prometheus.yml"), &text, &|_| None).unwrap();
        let hash = config.alerting.alertmanagers[0].hash();
        samples.push((format!("identifier/config_hash/{name}"), hash.as_bytes().into()));
    }
    samples
}
