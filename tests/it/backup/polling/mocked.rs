//! What tocsin requests, and its advice for responses that only a mock can give.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;

use crate::backup::protection::{flags, paging};
use crate::harness::{
    MockResponse, MockServer, RecordedRequest, Sink, Tocsin, TocsinBuilder, ago, eventually, ok,
    pages, wait_for_check, wait_for_finding, wait_for_pages,
};

const CONFIG: &str = "/api/v1/status/config";

/// What the mock reports.
#[derive(Default)]
struct Facts {
    listed: Vec<String>,
    host: Option<&'static str>,
    /// Further keys of its one entry.
    entry: &'static str,
    reloads: u32,
    /// The health of each rule.
    rules: Vec<&'static str>,
    /// Whether it is like vmalert, and its rules fire.
    has_no_list: bool,
    /// Further lines of its metrics.
    metrics: &'static str,
    denies_config: bool,
    denies_metrics: bool,
    /// How many bytes are added to its metrics.
    padding: usize,
}

impl Facts {
    fn respond(&self, path: &str) -> MockResponse {
        let data = match path {
            "/-/ready" => return ok("Ready"),
            "/metrics" if self.denies_metrics => return (403, Vec::new(), String::new()),
            "/metrics" => {
                return ok(format!(
                    "prometheus_config_last_reload_success_timestamp_seconds {}\n\
                     prometheus_config_last_reload_successful 1\n\
                     prometheus_notifications_queue_capacity 10000\n{}\n# {}\n",
                    self.reloads,
                    self.metrics,
                    "-".repeat(self.padding)
                ));
            }
            _ if self.has_no_list && path != "/api/v1/rules" => {
                return (400, Vec::new(), String::new());
            }
            CONFIG if self.denies_config => return (403, Vec::new(), String::new()),
            CONFIG => {
                let entry = self.entry;
                json!({ "yaml": format!("global: {{}}\nalerting: {{alertmanagers: [{{{entry}}}]}}") })
            }
            "/api/v1/alertmanagers" => {
                let target = |address| json!({ "url": format!("http://{address}/api/v2/alerts") });
                json!({ "activeAlertmanagers": Vec::from_iter(self.listed.iter().map(target)) })
            }
            "/api/v1/status/flags" => json!({ "web.listen-address": ":9090" }),
            "/api/v1/status/runtimeinfo" => json!({ "hostname": self.host }),
            _ => {
                let state = if self.has_no_list { "firing" } else { "inactive" };
                let rule = |health| json!({ "type": "alerting", "name": "A", "state": state, "health": health, "lastError": "EOF" });
                json!({ "groups": [{ "rules": Vec::from_iter(self.rules.iter().map(rule)) }] })
            }
        };
        ok(json!({ "data": data }).to_string())
    }
}

struct Mock {
    facts: Arc<Mutex<Facts>>,
    server: MockServer,
}

impl Mock {
    async fn start() -> Self {
        let facts = Arc::<Mutex<Facts>>::default();
        let shared = Arc::clone(&facts);
        let server = MockServer::start(move |request| {
            shared.lock().expect("an unpoisoned lock").respond(request.uri.path())
        });
        Self { facts, server: server.await }
    }

    fn change(&self, change: impl FnOnce(&mut Facts)) {
        change(&mut self.facts.lock().expect("an unpoisoned lock"));
    }

    fn reads(&self, path: &str) -> usize {
        self.server.requests().iter().filter(|request| request.uri.path() == path).count()
    }

    async fn wait_for_polls(&self, count: usize) {
        let wanted = self.reads("/-/ready") + count;
        eventually("more polls", || async { (self.reads("/-/ready") >= wanted).then_some(()) })
            .await;
    }
}

async fn start_tocsin(prometheus: &MockServer, sink: &Sink) -> Tocsin {
    let changed = ["--prometheus.poll-interval=50ms", "--delivery.fallback-after=1s"];
    let builder = TocsinBuilder::new(&paging(sink, "/fallback"));
    flags(&prometheus.address(), &changed)
        .into_iter()
        .fold(builder, TocsinBuilder::flag)
        .start()
        .await
}

async fn start_alertmanager() -> MockServer {
    let respond = |request: &RecordedRequest| {
        if request.method == "GET" { (404, Vec::new(), String::new()) } else { ok("") }
    };
    MockServer::start(respond).await
}

#[tokio::test]
async fn the_configuration_is_read_only_after_a_reload_and_for_a_new_target() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    let tocsin = start_tocsin(&mock.server, &sink).await;
    mock.wait_for_polls(30).await;
    tocsin.command(&["check"]).await;
    assert_eq!(mock.reads(CONFIG), 1);
    mock.change(|facts| facts.reloads += 1);
    mock.wait_for_polls(5).await;
    assert_eq!(mock.reads(CONFIG), 2);
    mock.change(|facts| facts.listed.push(tocsin.address()));
    mock.wait_for_polls(5).await;
    assert_eq!(mock.reads(CONFIG), 3);
}

#[tokio::test]
async fn large_metrics_are_read_less_often() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    mock.change(|facts| facts.padding = 1 << 20);
    let builder = TocsinBuilder::new(&paging(&sink, "/fallback"));
    let builder = builder.flag(format!("--prometheus.url=http://{}", mock.server.address()));
    let _tocsin = builder.flag("--prometheus.poll-interval=1s").start().await;
    eventually("a poll without the metrics", || async {
        (mock.reads("/-/ready") > mock.reads("/metrics") + 1).then_some(())
    })
    .await;
    eventually("a second read", || async { (mock.reads("/metrics") > 1).then_some(()) }).await;
}

#[tokio::test]
async fn the_last_configuration_stays_in_use_while_it_cannot_be_read() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    let (old, new) = (start_alertmanager().await, start_alertmanager().await);
    mock.change(|facts| facts.listed = vec![old.address()]);
    let tocsin = start_tocsin(&mock.server, &sink).await;
    wait_for_finding(&tocsin, "1 of 1 accept alerts").await;
    mock.change(|facts| {
        facts.denies_config = true;
        facts.listed = vec![new.address()];
    });
    eventually("a probe", || async { new.requests().into_iter().find(|it| it.is_probe()) }).await;
    wait_for_check(&tocsin, 1, &["an earlier copy", "403"]).await;
    wait_for_finding(&tocsin, "1 of 1 accept alerts").await;
}

#[tokio::test]
async fn new_client_settings_withdraw_the_proof() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    let alertmanager = start_alertmanager().await;
    mock.change(|facts| facts.listed = vec![alertmanager.address()]);
    let tocsin = start_tocsin(&mock.server, &sink).await;
    wait_for_finding(&tocsin, "1 of 1 accept alerts").await;
    mock.wait_for_polls(2).await;
    drop(alertmanager);
    mock.change(|facts| {
        facts.entry = "timeout: 5s";
        facts.reloads += 1;
    });
    mock.wait_for_polls(2).await;
    wait_for_check(&tocsin, 1, &["only the backup can be paged"]).await;
    mock.change(|facts| {
        facts.entry = "basic_auth: {username: a}";
        facts.reloads += 1;
    });
    wait_for_check(&tocsin, 1, &["the backup is not paged until forwarding has worked"]).await;
}

#[tokio::test]
async fn a_prometheus_in_another_container_gets_advice_about_the_address() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    mock.change(|facts| facts.host = Some("other-container"));
    let tocsin = start_tocsin(&mock.server, &sink).await;
    let listen = format!("Set --web.listen-address=:{}", tocsin.port());
    wait_for_check(&tocsin, 1, &["✗ Prometheus     it runs on other-container", &listen]).await;

    let elsewhere = format!("127.0.0.2:{}", tocsin.port());
    mock.change(|facts| facts.listed = vec![elsewhere.clone()]);
    wait_for_check(&tocsin, 1, &[&format!("it lists {elsewhere}, but"), &listen]).await;

    mock.change(|facts| facts.listed = vec![tocsin.address()]);
    wait_for_check(&tocsin, 1, &["? Prometheus", "may not be this tocsin", "empty receiver"]).await;
    mock.change(|facts| facts.host = None);
    wait_for_check(&tocsin, 1, &["✓ Prometheus", "has had no alert to push yet"]).await;
}

#[tokio::test]
async fn a_push_does_not_vouch_for_a_later_url() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    let tocsin = start_tocsin(&mock.server, &sink).await;
    mock.change(|facts| facts.listed = vec![tocsin.address()]);
    wait_for_check(&tocsin, 1, &["✓ Prometheus", "has had no alert to push yet"]).await;
    let alert = json!([{ "labels": { "alertname": "A" }, "generatorURL": "http://p:9090/graph" }]);
    assert_eq!(tocsin.push(&alert).await, Ok(200));
    wait_for_check(&tocsin, 1, &["✓ Prometheus     ready, and last pushed"]).await;
    mock.change(|facts| facts.listed = vec![format!("{}/wrong", tocsin.address())]);
    wait_for_check(&tocsin, 1, &["? Prometheus", "or at that path"]).await;
}

#[tokio::test]
async fn a_rule_engine_is_silent_while_all_its_rules_fail() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    mock.change(|facts| facts.rules = vec!["err", "err"]);
    let tocsin = start_tocsin(&mock.server, &sink).await;
    let is_silent = async || tocsin.firing("alertname").await == ["RuleEngineSilent"];
    eventually("the alert", || async { is_silent().await.then_some(()) }).await;
    tocsin.wait_for_log(&["cannot evaluate its rules"]).await;
    wait_for_check(&tocsin, 1, &["all its rules fail: EOF", "Check the database"]).await;
    mock.change(|facts| facts.rules = vec!["err", "ok"]);
    eventually("its resolve", || async { (!is_silent().await).then_some(()) }).await;
}

#[tokio::test]
async fn the_alert_about_a_polled_tenant_has_that_tenant() {
    let mock = Mock::start().await;
    let header = |tenant: &str| format!("http_headers: {{X-Scope-OrgID: {{values: [{tenant}]}}}}");
    let config = format!("alerting: {{alertmanagers: [{{{}}}, {{{}}}]}}", header("a"), header("b"));
    let tocsin = TocsinBuilder::new(&config)
        .file("client.yml", header("old"))
        .flag("--prometheus.http.config.file=client.yml")
        .flag("--alerts.rename-tenant=old=a")
        .flag(format!("--prometheus.url=http://{}", mock.server.address()))
        .flag("--prometheus.poll-interval=50ms")
        .start()
        .await;
    mock.wait_for_polls(3).await;
    drop(mock);

    let alert = eventually("the alert", || async {
        tocsin.json("/api/v2/alerts?filter=alertname=RuleEngineSilent").await.get(0).cloned()
    });
    assert_eq!(alert.await["labels"]["__tenant__"], "a");
}

#[tokio::test]
async fn a_ruler_that_is_down_is_not_asked_for_prometheus_settings() {
    let (mock, alertmanager) = (Mock::start().await, start_alertmanager().await);
    mock.change(|facts| facts.has_no_list = true);
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .flag(format!("--prometheus.url=http://{}", mock.server.address()))
        .flag("--prometheus.poll-interval=50ms")
        .start()
        .await;
    mock.wait_for_polls(3).await;
    assert!(mock.reads(CONFIG) > 0);

    drop(mock);
    let printed = wait_for_check(&tocsin, 1, &["is not ready"]).await;
    assert!(!printed.contains(CONFIG), "{printed}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_ruler_that_rarely_resends_is_silent_only_once_its_alert_times_out() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    mock.change(|facts| {
        facts.has_no_list = true;
        facts.rules = vec!["ok"];
        facts.metrics = "vmalert_config_last_reload_successful 0";
    });
    let tocsin = start_tocsin(&mock.server, &sink).await;
    let push = async |seconds: i64| {
        let labels = json!({ "alertname": "A" });
        let alert =
            json!({ "labels": labels, "endsAt": ago(-seconds), "generatorURL": "http://vm/" });
        assert_eq!(tocsin.push(&json!([alert])).await, Ok(200));
    };
    push(3).await;
    tocsin.wait_for_log(&["has stopped sending alerts"]).await;
    push(7200).await;
    // `RuleEngineSilent` takes 48 polls.
    mock.wait_for_polls(100).await;
    assert_eq!(tocsin.firing("alertname").await, ["A"]);
    let lines = ["! Prometheus     vmalert's last reload failed"];
    assert!(!wait_for_check(&tocsin, 1, &lines).await.contains("pushed nothing lately"));
    wait_for_finding(&tocsin, "ready, and last pushed").await;
    drop(mock);
    tocsin.wait_for_log(&["is down"]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_redirect_pages_the_backup_unless_prometheus_may_pass_a_login() {
    let open = "dns_sd_configs: [{}]";
    let login = "dns_sd_configs: [{}], basic_auth: {username: a}";
    for (entry, path, is_outage) in
        [(login, "/api/v2/alerts", true), (open, "/login", true), (login, "/login", false)]
    {
        let (mock, sink) = (Mock::start().await, Sink::start().await);
        let location = format!("https://127.0.0.1:1{path}");
        let secret = format!("{location}?token=hunter2");
        let proxy =
            MockServer::start(move |_| (302, vec![("location", secret.clone())], secret.clone()));
        let proxy = proxy.await;
        mock.change(|facts| (facts.entry, facts.listed) = (entry, vec![proxy.address()]));
        let tocsin = start_tocsin(&mock.server, &sink).await;
        let alert = json!([{ "labels": { "alertname": "DiskFull", "severity": "critical" } }]);
        assert_eq!(tocsin.push(&alert).await, Ok(200));
        let state =
            if is_outage { "only the backup can be paged" } else { "the backup is not paged" };
        let printed = wait_for_check(&tocsin, 1, &[state, &location]).await;
        assert_eq!(printed.contains("with its credentials"), !is_outage, "{printed}");
        if is_outage {
            wait_for_pages(&sink, "/fallback", &["+DiskFull"]).await;
        } else {
            mock.wait_for_polls(60).await;
            assert_eq!(pages(&sink, "/fallback"), [""; 0]);
        }
        assert!(!printed.contains("hunter2") && !tocsin.log().contains("hunter2"));
    }
}

#[tokio::test]
async fn an_entry_that_changes_labels_is_a_warning_before_prometheus_3_7() {
    let mock = Mock::start().await;
    let alertmanager = start_alertmanager().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .flag(format!("--prometheus.url=http://{}", mock.server.address()))
        .flag("--prometheus.poll-interval=50ms")
        .start()
        .await;
    let replace = "alert_relabel_configs: [{target_label: a, replacement: b, action: replace}]";
    let drop = "alert_relabel_configs: [{source_labels: [a], regex: b, action: drop}]";
    let old = "prometheus_build_info{version=\"3.5.3\"} 1";
    let new = "prometheus_build_info{version=\"3.7.0\"} 1";
    for (entry, metrics, is_leaking) in
        [(replace, old, true), (drop, old, false), (replace, new, false)]
    {
        mock.change(|facts| {
            (facts.entry, facts.metrics) = (entry, metrics);
            facts.reloads += 1;
        });
        mock.wait_for_polls(3).await;
        let printed = tocsin.printed(&["check"]).await;
        assert_eq!(printed.contains("older versions leak"), is_leaking, "{printed}");
    }
}

#[tokio::test]
async fn polling_thanos_query_fails_the_check() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    mock.change(|facts| {
        facts.has_no_list = true;
        facts.metrics = "thanos_status{check=\"ready\",component=\"query\"} 1";
    });
    let tocsin = start_tocsin(&mock.server, &sink).await;
    wait_for_check(&tocsin, 1, &["✗ Prometheus", "is Thanos Query", "Thanos Ruler's"]).await;
    mock.change(|facts| facts.metrics = "thanos_status{check=\"ready\",component=\"rule\"} 1");
    wait_for_check(&tocsin, 1, &["? Prometheus", "has had no alert to push"]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_backups_incident_stays_open_while_its_rule_fails() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    let alertmanager = start_alertmanager().await;
    mock.change(|facts| (facts.listed, facts.rules) = (vec![alertmanager.address()], vec!["err"]));
    let tocsin = start_tocsin(&mock.server, &sink).await;
    wait_for_finding(&tocsin, "1 of 1 accept alerts").await;
    drop(alertmanager);

    let push = async |names: &[&str]| {
        let alert = |name: &&str| {
            let labels = json!({ "alertname": name, "severity": "critical" });
            json!({ "labels": labels, "endsAt": ago(-3), "generatorURL": "http://p:9090/graph" })
        };
        assert_eq!(tocsin.push(&names.iter().map(alert).collect()).await, Ok(200));
    };
    let push_until = async |names: &[&str], page: &str| {
        eventually(page, || async {
            push(names).await;
            pages(&sink, "/fallback").iter().any(|it| it.contains(page)).then_some(())
        })
        .await;
    };
    push_until(&["A"], "+A").await;

    // `Removed` has no rule, so its resolve shows when pushes alone would have resolved `A`.
    push_until(&["Watchdog", "Removed"], "+Removed").await;
    push_until(&["Watchdog"], "-Removed").await;
    assert!(pages(&sink, "/fallback").iter().all(|it| !it.contains("-A")));

    mock.change(|facts| facts.rules = vec!["ok"]);
    push_until(&["Watchdog"], "-A").await;
}

#[tokio::test]
async fn blocked_metrics_are_a_warning() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    mock.change(|facts| facts.denies_metrics = true);
    let tocsin = start_tocsin(&mock.server, &sink).await;
    wait_for_check(&tocsin, 1, &["403", "whether it stores samples"]).await;
}

#[tokio::test]
async fn a_login_page_is_named() {
    let proxy = MockServer::start(|request| match request.uri.path() {
        "/login" => ok("<!DOCTYPE html><title>Sign in</title>"),
        _ => (302, vec![("location", "/login".to_owned())], String::new()),
    });
    let (proxy, sink) = (proxy.await, Sink::start().await);
    let tocsin = start_tocsin(&proxy, &sink).await;
    wait_for_check(&tocsin, 1, &["✗ Prometheus", "a login page", "Prometheus's own port"]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_list_that_never_had_an_alertmanager_pages_once_prometheus_has_had_time_to_start() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    let began = tokio::time::Instant::now();
    let tocsin = start_tocsin(&mock.server, &sink).await;
    mock.change(|facts| facts.listed = vec![tocsin.address()]);
    let alert = json!([{ "labels": { "alertname": "DiskFull", "severity": "critical" } }]);
    assert_eq!(tocsin.push(&alert).await, Ok(200));
    wait_for_pages(&sink, "/fallback", &["+DiskFull"]).await;
    assert!(began.elapsed() >= Duration::from_secs(10));

    // The first Alertmanager gets the alert, and the backup's incident stays open.
    let alertmanager = start_alertmanager().await;
    mock.change(|facts| facts.listed.push(alertmanager.address()));
    alertmanager.wait_for(1).await;
    mock.wait_for_polls(50).await;
    assert_eq!(pages(&sink, "/fallback"), ["+DiskFull"]);
}

#[tokio::test]
async fn the_drill_fails_right_after_tocsin_has_replaced_the_alertmanager_in_the_list() {
    let (mock, sink) = (Mock::start().await, Sink::start().await);
    let alertmanager = start_alertmanager().await;
    mock.change(|facts| facts.listed = vec![alertmanager.address()]);
    let builder = TocsinBuilder::new(&paging(&sink, "/fallback"));
    let tocsin =
        builder.flag(format!("--prometheus.url=http://{}", mock.server.address())).start().await;
    wait_for_finding(&tocsin, "1 of 1 accept alerts").await;
    mock.change(|facts| facts.listed = vec![tocsin.address()]);
    let printed = tocsin.printed(&["check", "--drill"]).await;
    assert!(printed.contains("✗ Alertmanagers  Prometheus has no Alertmanagers"), "{printed}");
}
