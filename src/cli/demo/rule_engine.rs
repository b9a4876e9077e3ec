//! The demo's rule engine. It plays one day at a small online shop, at twelve seconds per hour.

use std::ops::Range;
use std::time::Duration;

use super::prometheus::{EXTERNAL_URL, Prometheus};
use crate::client::{Alert, AlertState, Client, PushError, generator_url};
use crate::model::{LabelSet, Timestamp};

/// How often the rules are evaluated.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
/// Each evaluation advances the simulated day by five minutes.
const EVALUATIONS_PER_DAY: u32 = 24 * 60 / 5;
const HOUR: Duration = Duration::from_secs(3600);

/// An alert, and when it fires.
struct Incident {
    name: &'static str,
    severity: &'static str,
    labels: &'static [(&'static str, &'static str)],
    expression: &'static str,
    summary: &'static str,
    /// The hours of the day during which it fires. With a negative start, it is already firing when
    /// the demo begins.
    hours: Range<f32>,
}

const INCIDENTS: [Incident; 14] = [
    Incident {
        name: "DebugLoggingEnabled",
        // The demo's configuration drops this severity.
        severity: "debug",
        labels: &[],
        expression: "log_level{level=\"debug\"} == 1",
        summary: "A service logs at the debug level",
        hours: -24.0..24.0,
    },
    Incident {
        name: "CertificateExpiresSoon",
        severity: "warning",
        labels: &[("service", "shop"), ("host", "shop.example.org")],
        expression: "probe_ssl_earliest_cert_expiry - time() < 14 * 86400",
        summary: "The certificate of shop.example.org expires in 12 days",
        hours: -31.0..24.0,
    },
    Incident {
        name: "DiskAlmostFull",
        severity: "warning",
        labels: &[("service", "database"), ("node", "db-1"), ("mountpoint", "/var/lib/postgresql")],
        expression: "node_filesystem_avail_bytes / node_filesystem_size_bytes < 0.05",
        summary: "/var/lib/postgresql on db-1 has 4% free",
        hours: -2.5..9.0,
    },
    // A bad release that is rolled back at once. It is only a warning, because the demo breaks the
    // pager now, and a page this short would resolve before the backup's deadline.
    Incident {
        name: "SlowRequests",
        severity: "warning",
        labels: &[("service", "search")],
        expression: "histogram_quantile(0.99, rate(http_request_duration_seconds_bucket[5m])) > 2",
        summary: "p99 latency of search is 2.1s",
        hours: 0.1..0.4,
    },
    Incident {
        name: "NodeDown",
        severity: "critical",
        labels: &[("service", "cluster"), ("node", "worker-3")],
        expression: "up{job=\"node\"} == 0",
        summary: "worker-3 has been unreachable for 5 minutes",
        hours: 2.0..5.0,
    },
    pod_not_ready(&[("service", "catalogue"), ("node", "worker-3"), ("pod", "catalogue-7d9f")]),
    pod_not_ready(&[("service", "checkout"), ("node", "worker-3"), ("pod", "checkout-58c4")]),
    pod_not_ready(&[("service", "mail"), ("node", "worker-3"), ("pod", "mail-6b7d")]),
    Incident {
        name: "SlowRequests",
        severity: "warning",
        labels: &[("service", "checkout")],
        expression: "histogram_quantile(0.99, rate(http_request_duration_seconds_bucket[5m])) > 2",
        summary: "p99 latency of checkout is 2.3s",
        hours: 8.5..11.0,
    },
    Incident {
        name: "PaymentsFailing",
        severity: "critical",
        labels: &[("service", "checkout")],
        expression: "rate(payments_failed_total[5m]) / rate(payments_total[5m]) > 0.05",
        summary: "7% of payments are failing",
        hours: 9.2..10.5,
    },
    Incident {
        name: "ReplicationLag",
        severity: "warning",
        labels: &[("service", "database"), ("node", "db-2")],
        expression: "pg_replication_lag_seconds > 30",
        summary: "db-2 is 48s behind db-1",
        hours: 13.0..14.0,
    },
    Incident {
        name: "QueueGrowing",
        severity: "warning",
        labels: &[("service", "mail"), ("queue", "outgoing")],
        expression: "deriv(queue_messages[30m]) > 0 and queue_messages > 1000",
        summary: "12,000 emails are waiting to be sent",
        hours: 16.5..20.0,
    },
    Incident {
        name: "DiskAlmostFull",
        severity: "warning",
        labels: &[("service", "search"), ("node", "search-1"), ("mountpoint", "/data")],
        expression: "node_filesystem_avail_bytes / node_filesystem_size_bytes < 0.05",
        summary: "/data on search-1 has 3% free",
        hours: 18.0..23.0,
    },
    Incident {
        name: "DatabaseDown",
        severity: "critical",
        labels: &[("service", "database"), ("node", "db-1")],
        expression: "pg_up == 0",
        summary: "db-1 does not accept connections",
        hours: 22.0..23.5,
    },
];

const fn pod_not_ready(labels: &'static [(&'static str, &'static str)]) -> Incident {
    Incident {
        name: "PodNotReady",
        severity: "warning",
        labels,
        expression: "kube_pod_status_ready{condition=\"true\"} == 0",
        summary: "The pod has not been ready for 10 minutes",
        hours: 2.2..4.7,
    }
}

impl Incident {
    fn labels(&self) -> LabelSet {
        let own = [("alertname", self.name), ("severity", self.severity)];
        own.into_iter().chain(self.labels.iter().copied()).collect()
    }

    /// Creates the firing alert.
    fn fire(&self, now: Timestamp) -> Alert {
        let since = now - HOUR.mul_f32((-self.hours.start).max(0.0));
        let annotations = LabelSet::from_iter([("summary", self.summary)]);
        let mut alert = Alert::pending(self.labels(), annotations, since);
        alert.fire(since);
        alert
    }
}

pub(super) struct RuleEngine {
    client: Client,
    evaluations: u32,
    alerts: [Option<Alert>; INCIDENTS.len()],
}

impl RuleEngine {
    pub(super) fn new(client: Client) -> Self {
        Self { client, evaluations: 0, alerts: Default::default() }
    }

    /// Evaluates all rules and sends the alerts that are due.
    pub(super) async fn evaluate(
        &mut self,
        now: Timestamp,
        api: &Prometheus,
    ) -> Result<(), PushError> {
        let hour = (self.evaluations % EVALUATIONS_PER_DAY) as f32 / 12.0;
        self.evaluations += 1;
        for (incident, alert) in INCIDENTS.iter().zip(&mut self.alerts) {
            let fires = incident.hours.contains(&hour);
            api.evaluated(incident.labels(), fires);
            match alert {
                Some(alert) if !fires && alert.state == AlertState::Firing => alert.resolve(now),
                Some(alert) if !fires || alert.state == AlertState::Firing => {}
                _ if fires => *alert = Some(incident.fire(now)),
                _ => {}
            }
        }
        for (incident, alert) in INCIDENTS.iter().zip(&mut self.alerts) {
            let url = generator_url(EXTERNAL_URL, incident.expression);
            let alert = alert.as_mut_slice();
            self.client.send_alerts(now, INTERVAL, &url, alert).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incidents_have_different_labels() {
        for (number, one) in INCIDENTS.iter().enumerate() {
            let others = &INCIDENTS[number + 1..];
            assert!(others.iter().all(|other| other.labels() != one.labels()), "{}", one.name);
        }
    }

    /// The backup needs about 7s, and an hour of the demo's day takes 12s.
    #[test]
    fn every_page_lasts_until_the_backup_sends_it() {
        for page in INCIDENTS.iter().filter(|incident| incident.severity == "critical") {
            assert!(page.hours.end - page.hours.start >= 1.0, "{}", page.name);
        }
    }
}
