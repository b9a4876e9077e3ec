//! The alerts of the benchmarks: eleven alerting rules with different label sets and texts, as
//! Prometheus encodes them.
//!
//! Consecutive alerts come from different rules, so nothing is gained from the previous alert of a
//! request. The number of rules is prime, so a group of every nth alert contains all of them.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

/// The label that every alert has, as an external label of its Prometheus.
pub(super) const CLUSTER: &str = "eu-west-1-prod";

/// `#` in any string stands for the alert's number. Every description names the node, by which a
/// webhook recognises the alert.
struct Rule {
    name: &'static str,
    expression: &'static str,
    labels: &'static [(&'static str, &'static str)],
    description: &'static str,
    summary: Option<&'static str>,
    has_runbook: bool,
}

const RULES: [Rule; 11] = [
    Rule {
        name: "DiskFullSoon",
        expression: "predict_linear(node_filesystem_avail_bytes[6h], 14400) < 0",
        labels: &[
            ("device", "/dev/nvme1n1p1"),
            ("fstype", "ext4"),
            ("job", "hosts"),
            ("mountpoint", "/var/lib/data#"),
            ("namespace", "monitoring"),
            ("severity", "warning"),
        ],
        description: "At the write rate of the last six hours, /var/lib/data# on node-# fills up before the next shift \
                      begins. 4.2% of the volume is free.",
        summary: Some("A volume on node-# has less than four hours of space"),
        has_runbook: true,
    },
    Rule {
        name: "ScrapeFailing",
        expression: "up == 0",
        labels: &[("job", "edge-proxy"), ("severity", "critical")],
        description: "No scrape of node-# has succeeded for 5m.",
        summary: None,
        has_runbook: false,
    },
    Rule {
        name: "ContainerRestartLoop",
        expression: "increase(kube_pod_container_status_restarts_total[15m]) > 3",
        labels: &[
            ("container", "worker"),
            ("endpoint", "http-metrics"),
            ("job", "kube-state"),
            ("namespace", "payments"),
            ("pod", "settlement-worker-7c9d5f6b8-#"),
            ("reason", "OOMKilled"),
            ("service", "kube-state"),
            ("severity", "warning"),
            ("uid", "5f0c2a1e-83b4-4d17-9a66-c41e07#"),
        ],
        description: "On node-#, the container \"worker\" of payments/settlement-worker-7c9d5f6b8-# restarted 6 times in \
                      15m.\nCompare its memory limit with the working set before the last exit.",
        summary: Some("A container keeps restarting"),
        has_runbook: true,
    },
    Rule {
        name: "CheckoutErrorBudgetBurn",
        expression: "slo:errors:ratio_rate1h{service=\"checkout\"} > 14.4 * 0.001 and \
                     slo:errors:ratio_rate5m{service=\"checkout\"} > 14.4 * 0.001",
        labels: &[
            ("long_window", "1h"),
            ("namespace", "storefront"),
            ("service", "checkout"),
            ("severity", "critical"),
            ("short_window", "5m"),
            ("slo", "availability"),
        ],
        description: "2.31% of the checkout requests served by node-# fail (objective: < 0.1%). At this rate the budget \
                      for 30 days lasts another 31 hours.",
        summary: Some("Checkout is burning its error budget"),
        has_runbook: true,
    },
    Rule {
        name: "ReplicaBehindPrimary",
        expression: "pg_replication_lag_seconds > 120",
        labels: &[
            ("database", "orders"),
            ("job", "postgres"),
            ("namespace", "databases"),
            ("role", "replica"),
            ("severity", "warning"),
            ("slot", "standby_#"),
        ],
        description: "The standby on node-# replays WAL 3m 41s late. Reports that read from it show stale orders, and a \
                      failover would have to wait for it.",
        summary: Some("Replication of orders lags on slot standby_#"),
        has_runbook: true,
    },
    Rule {
        name: "CertificateNearExpiry",
        expression: "probe_ssl_earliest_cert_expiry - time() < 14 * 86400",
        labels: &[
            ("job", "probes"),
            ("module", "https_2xx"),
            ("severity", "info"),
            ("site", "https://shop-#.example.org/healthz"),
        ],
        description: "The certificate that node-# presents for shop-#.example.org is valid for 9 more days. Automatic \
                      renewal should have replaced it.",
        summary: Some("Renew the certificate of shop-#.example.org"),
        has_runbook: false,
    },
    Rule {
        name: "ConsumerBacklogGrowing",
        expression: "deriv(kafka_consumergroup_lag[10m]) > 0 and kafka_consumergroup_lag > 50000",
        labels: &[
            ("consumergroup", "search-indexer"),
            ("job", "brokers"),
            ("namespace", "streaming"),
            ("partition", "#"),
            ("severity", "warning"),
            ("source_topic", "catalog.product-updates.v3"),
        ],
        description: "search-indexer on node-# is 182,407 messages behind on partition # and falls back further. Price \
                      changes reach the search results late.",
        summary: Some("The search indexer cannot keep up"),
        has_runbook: true,
    },
    Rule {
        name: "InletTooWarm",
        expression: "ipmi_temperature_celsius{sensor=\"Inlet\"} > 32",
        labels: &[
            ("datacenter", "dub2"),
            ("job", "ipmi"),
            ("rack", "r17"),
            ("sensor", "Inlet"),
            ("serial", "CZ#K"),
            ("severity", "warning"),
        ],
        description: "The air that enters node-# is at 34.5 °C. If its neighbours in r17 are warm too, call the site.",
        summary: Some("Inlet temperature above 32 °C"),
        has_runbook: false,
    },
    Rule {
        name: "SlowApiResponses",
        expression: "histogram_quantile(0.99, sum by (le, instance, handler, method) \
                     (rate(http_request_duration_seconds_bucket[5m]))) > 1.5",
        labels: &[
            ("handler", "/v2/customers/:id/invoices"),
            ("job", "billing-api"),
            ("method", "GET"),
            ("namespace", "payments"),
            ("pod", "billing-api-58b6d7c49-#"),
            ("revision", "2f9e41c"),
            ("severity", "warning"),
        ],
        description: "p99 latency of GET /v2/customers/:id/invoices on node-# has been 2.87s for 10m.\n\nCheck, in this \
                      order:\n- whether revision 2f9e41c was rolled out in the last hour\n- the wait time of the \
                      connection pool\n- slow queries on the invoices table",
        summary: Some("The billing API is slow"),
        has_runbook: true,
    },
    Rule {
        name: "BackupOverdue",
        expression: "time() - backup_last_success_timestamp_seconds > 26 * 3600",
        labels: &[
            ("bucket", "backups-eu-cold"),
            ("job", "batch"),
            ("schedule", "nightly"),
            ("severity", "ticket"),
        ],
        description: "The last complete backup of node-# is 1d 7h old.",
        summary: Some("A nightly backup was missed"),
        has_runbook: true,
    },
    Rule {
        name: "UplinkDroppingFrames",
        expression: "rate(ifInErrors[5m]) / rate(ifHCInUcastPkts[5m]) > 0.001",
        labels: &[
            ("ifAlias", "uplink to spine-04"),
            ("ifIndex", "#"),
            ("ifName", "Ethernet49/1"),
            ("job", "snmp"),
            ("namespace", "network"),
            ("severity", "critical"),
        ],
        description: "Ethernet49/1 of node-# discards 0.6% of incoming frames as corrupt. Drain the link, then have the \
                      optic and the fibre inspected.",
        summary: Some("Input errors on an uplink to spine-04"),
        has_runbook: true,
    },
];

/// The alerts of one evaluation of all rules.
pub(super) struct Mix {
    starts_at: Timestamp,
    /// Each rule's JSON, without the two closing braces.
    templates: [String; RULES.len()],
}

impl Mix {
    /// Alerts that start now and end long after the benchmark.
    pub(super) fn firing() -> Self {
        Self::new(Timestamp::now(), 0)
    }

    /// The same alerts, resent `minutes` later. Only `endsAt` differs.
    pub(super) fn resent(&self, minutes: u64) -> Self {
        Self::new(self.starts_at, minutes)
    }

    fn new(starts_at: Timestamp, minutes: u64) -> Self {
        let ends_at = starts_at + Duration::from_hours(24) + Duration::from_mins(minutes);
        let templates = std::array::from_fn(|index| {
            // Each rule has its own evaluation time.
            let offset = Duration::from_millis(index as u64);
            RULES[index].template(starts_at - offset, ends_at - offset)
        });
        Self { starts_at, templates }
    }

    /// The JSON of an alert.
    pub(super) fn alert(&self, number: usize) -> String {
        self.labelled(number, &[])
    }

    /// The JSON of an alert with more labels. To keep the labels sorted, their names must sort
    /// after `uid`.
    pub(super) fn labelled(&self, number: usize, labels: &[(&str, &str)]) -> String {
        let mut json = self.templates[number % RULES.len()].replace('#', &format!("{number:06}"));
        for &(name, value) in labels {
            json.extend([",\"", name, "\":\"", value, "\""]);
        }
        json + "}}"
    }
}

/// The `instance` label of an alert.
pub(super) fn instance(number: impl std::fmt::Display) -> String {
    format!("node-{number}.eu-west-1.example.net:9100")
}

/// The number of the first alert that a notification mentions.
pub(super) fn number_in(notification: &str) -> Option<usize> {
    notification.split_once("node-")?.1.get(..6)?.parse().ok()
}

impl Rule {
    fn template(&self, starts_at: Timestamp, ends_at: Timestamp) -> String {
        let runbook = format!("https://runbooks.example.net/alerts/{}", self.name);
        let mut annotations = BTreeMap::from([("description", self.description)]);
        annotations.extend(self.summary.map(|summary| ("summary", summary)));
        annotations.extend(self.has_runbook.then_some(("runbook_url", runbook.as_str())));

        let instance = instance('#');
        let mut labels: BTreeMap<&str, &str> = self.labels.iter().copied().collect();
        labels.extend([
            ("alertname", self.name),
            ("cluster", CLUSTER),
            ("instance", instance.as_str()),
            ("prometheus", "monitoring/k8s"),
        ]);

        let expression: String =
            url::form_urlencoded::byte_serialize(self.expression.as_bytes()).collect();
        let json = format!(
            "{{\"annotations\":{},\"endsAt\":\"{ends_at:.3}\",\"startsAt\":\"{starts_at:.3}\",\"generatorURL\":\
             \"http://prometheus-0.monitoring.example.net:9090/graph?g0.expr={expression}&g0.tab=1\",\"labels\":{}",
            serde_json::json!(annotations),
            serde_json::json!(labels),
        );
        // Go's JSON encoder escapes these.
        json.trim_end_matches('}')
            .replace('&', "\\u0026")
            .replace('<', "\\u003c")
            .replace('>', "\\u003e")
    }
}
