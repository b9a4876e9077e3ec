//! `--prometheus.url` and `tocsin check`.

mod changes;
mod chores;
mod drill;
pub(crate) mod heartbeat;
mod logins;
mod mistakes;
mod modes;
mod pushes;
mod recipe;
mod secret_files;
mod setup;
mod truth;
mod verdicts;

pub(crate) use self::mistakes::mock_prometheus;
pub(crate) use crate::harness::sidecar_flags as flags;
use crate::harness::{Alertmanager, Release, Sink, Site, cluster_flags};

/// Alerts are valid for four times the delay, which a busy machine must not exceed.
const RESEND_DELAY: &str = "--rules.alert.resend-delay=3s";

/// `Watchdog` always fires. `DiskFull` pages, and fires if `is_firing`.
fn rules(is_firing: bool) -> String {
    format!(
        "groups: [{{name: all, rules: [{{alert: Watchdog, expr: vector(1)}}, \
         {{alert: DiskFull, expr: 'vector({}) > 0', labels: {{severity: critical}}}}]}}]",
        u8::from(is_firing)
    )
}

/// Pages `path` of the sink for critical alerts. It suits both an Alertmanager and the backup.
pub(crate) fn paging(sink: &Sink, path: &str) -> String {
    format!(
        "route:
  receiver: none
  group_by: [alertname]
  group_wait: 0s
  group_interval: 1s
  routes: [{{matchers: ['severity=\"critical\"'], receiver: pager}}]
receivers: [{{name: none}}, {{name: pager, webhook_configs: [{{url: 'http://{}{path}'}}]}}]
",
        sink.address()
    )
}

pub(crate) async fn start_alertmanager(sink: &Sink, flags: &[String]) -> Alertmanager {
    let config = paging(sink, "/alertmanager");
    Alertmanager::start_with(Release::Newest, &config, &cluster_flags(flags)).await
}

/// `entry` holds further keys of the entry in `alertmanagers`.
fn prometheus_yml(site: &Site, entry: &str) -> String {
    format!(
        "global: {{evaluation_interval: 1s, external_labels: {{site: eu, replica: a}}}}
rule_files: [rules.yml]
alerting:
  alert_relabel_configs: [{{action: labeldrop, regex: replica}}]
  alertmanagers: [{{{}, {entry}}}]
",
        site.discovery()
    )
}

/// Starts a Prometheus that lists the site's Alertmanagers.
async fn start_prometheus(site: &mut Site, version: &str, entry: &str, rules: &str) {
    site.list(&site.addresses());
    let config = prometheus_yml(site, entry);
    site.prometheus.launch(version, &config, rules, &[RESEND_DELAY]).await;
}

/// A Prometheus with one Alertmanager.
async fn start_site(version: &str, entry: &str) -> Site {
    let mut site = Site::new().await;
    site.alertmanagers.push(start_alertmanager(&site.sink, &[]).await);
    start_prometheus(&mut site, version, entry, &rules(false)).await;
    site
}

async fn start_tocsin(site: &mut Site, changed: &[&str]) {
    let flags = flags(&site.prometheus.api().address(), changed);
    site.start_tocsin(&paging(&site.sink, "/fallback"), &flags).await;
}

/// A site whose Prometheus lists tocsin.
async fn listed_site(changed: &[&str]) -> Site {
    let mut site = start_site("3.", "").await;
    start_tocsin(&mut site, changed).await;
    site.list_all();
    site
}

/// Starts a listed tocsin with this `fallback`. Only `changed` says what pages.
async fn start_listed(site: &mut Site, backup: impl Fn(&Sink) -> String, changed: &[&str]) {
    site.start_sidecar(&backup(&site.sink), changed).await;
    site.list_all();
}
