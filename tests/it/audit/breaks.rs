//! Breaks one link of a healthy setup at a time, with real programs. The alert then reaches no one,
//! and both the audit and the check must name the cause.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Printed, audit, run};
use crate::harness::{
    Alertmanager, Api, DEADLINE, Prometheus, Release, Reply, Sink, Tocsin, TocsinBuilder, free_addr,
};
use crate::protection::{pages, prove, wait_for_pages};

/// The rules, `prometheus.yml` and `alertmanager.yml`. The label `team` comes from the series.
const HEALTHY: &str = r#"groups: [{name: all, rules: [
  {alert: Watchdog, expr: vector(1)},
  {alert: SiteDown, expr: vector(0) > 0, labels: {severity: page}},
  {alert: DiskFull, expr: 'label_replace(vector(VALUE) > 0, "team", "web", "", "")', labels: {severity: critical}}]}]
---
global: {evaluation_interval: 1s}
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: ['ALERTMANAGER']}]}, {static_configs: [{targets: ['TOCSIN']}]}]}
---
route: {receiver: nobody, group_by: [alertname], group_wait: 0s, group_interval: 1s, routes: [
  {matchers: [severity=critical], receiver: oncall}, {matchers: [severity=page], receiver: oncall}]}
receivers: [{name: nobody}, {name: oncall, webhook_configs: [{url: 'http://SINK/pager'}]}]
"#;

/// Replacements in the files, and the cause that both commands print. `…` is any text.
type Break = (&'static [(&'static str, &'static str)], &'static str);

const EMPTY_ROOT: Break = (
    &[("[severity=critical]", "[severity=critical, team=db]")],
    "DiskFull is firing, and reaches no one. team=\"web\" matches no route",
);
const BREAKS: [Break; 12] = [
    (&[("[rules.yml]", "['*.yaml']")], "Prometheus has no alerting rules"),
    (&[("label_replace", "label_replce")], "Prometheus's last reload failed"),
    (
        &[("expr: 'label", r#"expr: 'label_replace(vector(1), "te-am", "", "", "(") or label"#)],
        "DiskFull cannot fire. Prometheus reports:",
    ),
    (
        &[("severity: critical", "severity: Critical")],
        "DiskFull reaches no one. severity=\"Critical\"",
    ),
    (
        &[(
            "alerting: {",
            "alerting: {alert_relabel_configs: [{action: labeldrop, regex: severity}], ",
        )],
        "DiskFull is firing, and reaches no one",
    ),
    (&[("'ALERTMANAGER'", ""), ("'TOCSIN'", "")], "Prometheus has no Alertmanagers"),
    (&[("'ALERTMANAGER'", "")], "Prometheus has no Alertmanagers"),
    (&[("ALERTMANAGER", "CLOSED")], "Prometheus's pushes to"),
    (
        &[("['ALERTMANAGER']}]", "['ALERTMANAGER']}], path_prefix: /wrong")],
        "Prometheus's pushes to",
    ),
    EMPTY_ROOT,
    (
        &[
            ("severity: critical", "severity: high"),
            ("critical], receiver: oncall", "high], receiver: on-call"),
        ],
        "Alertmanager's last reload failed",
    ),
    (&[("/pager", "/revoked")], "webhook… fail"),
];

struct Site {
    sink: Sink,
    alertmanager: Alertmanager,
    prometheus: Prometheus,
    tocsin: Tocsin,
}

impl Site {
    async fn start(version: &str, is_clustered: bool) -> Self {
        let sink = Sink::start().await;
        sink.set_reply_at("/revoked", Reply::Status(403));
        let port = if is_clustered { free_addr().to_string() } else { String::new() };
        let flags =
            [format!("--cluster.listen-address={port}"), "--cluster.settle-timeout=0s".to_owned()];
        let empty = "{route: {receiver: a}, receivers: [{name: a}]}";
        let alertmanager = Alertmanager::start_with(Release::Newest, empty, &flags).await;
        let prometheus = Prometheus::start(version, "{}", "{}").await;
        let fallback = format!(
            "route: {{receiver: backup, group_by: [alertname], group_wait: 0s, group_interval: 1s}}\n\
             receivers: [{{name: backup, webhook_configs: [{{url: 'http://{}/backup'}}]}}]",
            sink.address()
        );
        let tocsin = TocsinBuilder::new(&fallback)
            .flag(format!("--prometheus.url={}", prometheus.api().url("")))
            .flag("--delivery.pagers=webhook")
            .flag("--prometheus.poll-interval=500ms")
            .flag("--delivery.confirm-interval=500ms")
            .flag("--delivery.fallback-after=8s")
            .start()
            .await;
        let site = Self { sink, alertmanager, prometheus, tocsin };
        site.load(HEALTHY, false).await;
        // Prometheus has not discovered its Alertmanagers yet.
        site.audit().await.assert(0, &[]);
        prove(&site.tocsin).await;
        site.wait_for_both("no warning", |it| {
            it.problems().is_empty() && !it.text.contains("\n? ")
        })
        .await;
        site
    }

    /// A reload may fail.
    async fn load(&self, files: &str, is_firing: bool) {
        let files = files
            .replace("VALUE", if is_firing { "1" } else { "0" })
            .replace("ALERTMANAGER", &self.alertmanager.address())
            .replace("TOCSIN", &self.tocsin.address())
            .replace("CLOSED", &free_addr().to_string())
            .replace("SINK", &self.sink.address().to_string());
        let files = Vec::from_iter(files.split("---\n"));
        self.prometheus.write_rules(files[0]);
        self.prometheus.write_config(files[1]);
        self.alertmanager.set_config(files[2]);
        Api::new(self.alertmanager.port()).reload().await;
        self.prometheus.api().reload().await;
    }

    async fn audit(&self) -> Printed {
        audit(&self.prometheus.api().address(), &[]).await
    }

    async fn wait_for_both(&self, what: &str, is_wanted: impl Fn(&Printed) -> bool) {
        let [url, timeout] = self.tocsin.connection_flags();
        let prometheus = format!("--prometheus.url={}", self.prometheus.api().url(""));
        for command in [&["check", &url, &timeout][..], &["audit", &prometheus]] {
            let deadline = Instant::now() + DEADLINE;
            loop {
                let printed = run(command).await;
                if is_wanted(&printed) {
                    break;
                }
                assert!(Instant::now() < deadline, "wanted {what:?}:\n{}", printed.text);
                sleep(Duration::from_secs(1)).await;
            }
        }
    }

    async fn assert_named(&self, (edits, cause): Break) {
        let files =
            edits.iter().fold(HEALTHY.to_owned(), |files, (old, new)| files.replace(old, new));
        if edits.iter().any(|(old, _)| old.contains("ALERTMANAGER")) {
            // tocsin would still forward a new alert to the Alertmanager of the old list.
            self.load(&files, false).await;
            self.wait_for_both(cause, |it| it.text.contains(cause)).await;
        }
        self.load(&files, true).await;
        let is_named = |line: &str| cause.split('…').all(|part| line.contains(part));
        self.wait_for_both(cause, |it| it.text.lines().any(is_named)).await;
        assert!(!pages(&self.sink, "/pager").contains(&"+DiskFull".to_owned()), "{cause}");
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alert_that_falls_to_the_empty_root_is_named_until_its_route_is_repaired() {
    let site = Site::start("3.", false).await;
    let risk = async || site.tocsin.metric("tocsin_pages_at_risk", &["no_receiver"]).await;
    site.assert_named(EMPTY_ROOT).await;
    assert_eq!(risk().await, Some(1.0));
    site.load(HEALTHY, true).await;
    wait_for_pages(&site.sink, "/pager", &["+DiskFull"]).await;
    site.wait_for_both("no warning", |it| it.problems().is_empty()).await;
    assert_eq!(risk().await, Some(0.0));
}

#[tokio::test]
#[ignore = "long"]
async fn long_both_commands_name_each_break() {
    let break_each = async |version, is_clustered| {
        for one in BREAKS {
            Site::start(version, is_clustered).await.assert_named(one).await;
        }
    };
    tokio::join!(break_each("3.", false), break_each("2.", true));
}

#[tokio::test]
#[ignore = "long"]
async fn long_the_backup_hears_of_routes_that_are_reset_and_of_their_repair() {
    let site = Site::start("3.", false).await;
    let (prometheus, _) = HEALTHY.split_once("route:").expect("the routes");
    let reset = "route: {receiver: nobody, group_wait: 0s, group_interval: 1s}\nreceivers: [{name: nobody}]";
    site.load(&format!("{prometheus}{reset}"), false).await;
    site.tocsin.wait_for_log(&["to no pager"]).await;
    wait_for_pages(&site.sink, "/backup", &["+ProtectionLost"]).await;
    site.load(HEALTHY, false).await;
    wait_for_pages(&site.sink, "/backup", &["+ProtectionLost", "-ProtectionLost"]).await;
}
