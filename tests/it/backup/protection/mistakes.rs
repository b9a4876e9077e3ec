//! A mistake in the setup fails the check, is named, and pages no one.

use serde_json::json;

use super::{flags, listed_site, paging, rules, start_site, start_tocsin};
use crate::harness::{
    FALLBACK_AFTER, MockServer, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr, ok,
    pages, prove, wait_for_check, wait_for_finding, wait_for_pages,
};

const MUST_PAGE: &[&str] = &["--delivery.pagers=webhook", "--delivery.must-page=severity=critical"];

#[tokio::test]
#[ignore = "needs real peers"]
async fn each_broken_link_is_named() {
    let mut site = listed_site(&[]).await;
    prove(&site.tocsin).await;
    let prometheus = site.prometheus.api().address();
    for (flag, link, cause) in [
        ("--cluster.label=other", "✗ Confirmation", "--cluster.label"),
        ("--delivery.confirm=false", "✗ Confirmation", "Remove --delivery.confirm=false"),
        ("--delivery.pagers=pagerduty", "✗ Pagers", "among these: pager/webhook"),
        ("--delivery.must-page=severity=critcal", "✗ Coverage", "no rule has labels that match"),
        ("--delivery.local=shadow", "NOT PROTECTED  Mode", "a shadow sends no notifications"),
    ] {
        site.tocsin.stop().await;
        let all = flags(&prometheus, &[flag]);
        site.start_tocsin(&paging(&site.sink, "/fallback"), &all).await;
        wait_for_check(&site.tocsin, 1, &[link, cause]).await;
    }
    assert_eq!(pages(&site.sink, "/fallback"), [""; 0]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_receiver_must_deliver_with_its_present_settings() {
    let site = listed_site(MUST_PAGE).await;
    prove(&site.tocsin).await;
    let usual = paging(&site.sink, "/fallback");
    let reload = async |config: String| {
        site.tocsin.set_config(&config);
        assert_eq!(site.tocsin.reload().await.0, 200);
    };
    let timed = usual.replace("receiver: pager}", "receiver: pager, active_time_intervals: [day]}");
    reload(timed + "time_intervals: [{name: day, time_intervals: [{weekdays: [monday]}]}]\n").await;
    wait_for_check(&site.tocsin, 0, &["! Coverage       time intervals can mute"]).await;
    reload(usual.replace("critical", "critcal")).await;
    let gap = "can end at the backup's root route";
    wait_for_check(&site.tocsin, 1, &["✗ Coverage", gap, "✗ Backup", "ago; see Coverage"]).await;

    let changed = ["? Backup         pager (webhook) is not yet proven with its present settings"];
    let url = |path: &str| format!("http://{}{path}", site.sink.address());
    reload(usual.replace(&format!("url: '{}'", url("/fallback")), "url_file: secret")).await;
    wait_for_check(&site.tocsin, 1, &["✗ Backup", "is unusable", "secret: No such file"]).await;
    site.tocsin.set_file("secret", &url("/one"));
    wait_for_check(&site.tocsin, 1, &changed).await;
    prove(&site.tocsin).await;
    site.tocsin.set_file("secret", &url("/gone"));
    wait_for_check(&site.tocsin, 1, &changed).await;

    site.sink.set_reply_at("/gone", Reply::Status(404));
    let printed = site.tocsin.printed(&["check", "--drill"]).await;
    assert!(printed.starts_with("✗ pager/webhook[0] firing failed"), "{printed}");
    wait_for_check(&site.tocsin, 1, &["✗ Backup         pager (webhook) is failing", "404"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_listed_address_that_does_not_reach_tocsin_is_named() {
    let mut site = start_site("3.", "").await;
    let changed = ["--web.route-prefix=/tocsin", "--prometheus.poll-interval=200ms"];
    let flags = flags(&site.prometheus.api().address(), &changed);
    let builder = TocsinBuilder::new(&paging(&site.sink, "/fallback"));
    site.tocsin = flags.into_iter().fold(builder, TocsinBuilder::flag).build();
    site.list_all();
    site.tocsin.spawn();
    eventually("the cause", || async {
        let verdict = site.tocsin.get("/tocsin/api/v1/check").await?;
        verdict.contains("Prometheus: Watchdog is firing, but no push arrives").then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_audit_finds_a_rule_that_alertmanager_routes_to_no_pager() {
    let mut site = start_site("3.", "").await;
    let config = paging(&site.sink, "/alertmanager");
    site.alertmanagers[0]
        .set_config(&config.replace("severity=\"critical\"", "alertname=\"Routed\""));
    let routed = "rules: [{alert: Routed, expr: 'vector(0) > 0', labels: {severity: critical}}, ";
    site.prometheus.set_rules(&rules(false).replace("rules: [", routed)).await;
    let api = site.alertmanagers[0].api();
    assert_eq!(api.reload().await.0, 200);
    start_tocsin(&mut site, MUST_PAGE).await;
    site.list_all();
    prove(&site.tocsin).await;
    let warning =
        "! Coverage       DiskFull must page, but reaches no pager. The routes lead only to none";
    wait_for_check(&site.tocsin, 0, &[warning]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn relabeling_in_an_entry_stops_forwarding_and_pages_no_one() {
    let entry =
        "alert_relabel_configs: [{source_labels: [alertname], regex: Private, action: drop}]";
    let mut site = start_site("3.", entry).await;
    start_tocsin(&mut site, &["--delivery.fallback-after=1s"]).await;
    site.list_all();
    wait_for_check(&site.tocsin, 1, &["✗ Alertmanagers", "own alert_relabel_configs"]).await;
    site.prometheus.set_rules(&rules(true)).await;
    fire(&site.tocsin, "Private").await;
    eventually("DiskFull", || async {
        site.tocsin.firing("alertname").await.contains(&"DiskFull".to_owned()).then_some(())
    })
    .await;
    assert_only_own_alerts_page(&site.tocsin, &site.sink).await;
    let alerts = site.alertmanagers[0].alerts().await;
    assert!(alerts.iter().all(|alert| alert["labels"]["alertname"] != "Private"), "{alerts:?}");
}

async fn fire(tocsin: &Tocsin, name: &str) {
    let labels = json!({ "alertname": name, "severity": "critical" });
    assert_eq!(tocsin.push(&json!([{ "labels": labels, "endsAt": ago(-3600) }])).await, Ok(200));
}

/// An alert that tocsin raises comes last, so an earlier one would be paged by then.
async fn assert_only_own_alerts_page(tocsin: &Tocsin, sink: &Sink) {
    tokio::time::sleep(FALLBACK_AFTER / 4).await;
    fire(tocsin, "ExpectedAlertMissing").await;
    wait_for_pages(sink, "/fallback", &["+ExpectedAlertMissing"]).await;
}

async fn start_following(prometheus: &str, sink: &Sink, more: &[&str]) -> Tocsin {
    let changed = ["--delivery.fallback-after=1s", "--prometheus.poll-interval=50ms"];
    let changed = [&changed[..], more].concat();
    let builder = TocsinBuilder::new(&paging(sink, "/fallback"));
    flags(prometheus, &changed).into_iter().fold(builder, TocsinBuilder::flag).start().await
}

#[tokio::test]
async fn a_wrong_url_pages_no_one() {
    let sink = Sink::start().await;
    let tocsin = start_following(&free_addr().to_string(), &sink, &[]).await;
    fire(&tocsin, "DiskFull").await;
    wait_for_check(&tocsin, 1, &["✗ Prometheus", "connection refused", "--prometheus.url"]).await;
    assert_only_own_alerts_page(&tocsin, &sink).await;
}

const DROPS_HIDDEN: &str = "global: {}
alerting: {alert_relabel_configs: [{source_labels: [alertname], regex: Hidden, action: drop}]}";

/// A Prometheus that lists `alertmanager`, and responds with `rules`.
pub(crate) async fn mock_prometheus(alertmanager: String, rules: String) -> MockServer {
    MockServer::start(move |request| {
        let data = match request.uri.path() {
            "/-/ready" => return ok(""),
            "/api/v1/rules" => return ok(rules.clone()),
            "/api/v1/status/config" => json!({ "yaml": DROPS_HIDDEN }),
            "/api/v1/alertmanagers" => {
                json!({ "activeAlertmanagers": [{ "url": format!("http://{alertmanager}/api/v2/alerts") }] })
            }
            _ => return (404, Vec::new(), String::new()),
        };
        ok(json!({ "data": data }).to_string())
    })
    .await
}

#[tokio::test]
async fn an_alertmanager_that_needs_credentials_pages_no_one_until_it_is_down() {
    let alertmanager = MockServer::start(|_request| (401, Vec::new(), String::new())).await;
    let prometheus = mock_prometheus(alertmanager.address(), "{}".to_owned()).await;
    let sink = Sink::start().await;
    let tocsin = start_following(&prometheus.address(), &sink, &[]).await;
    fire(&tocsin, "DiskFull").await;
    wait_for_check(&tocsin, 1, &["✗ Alertmanagers", "401", "Pass a prometheus.yml"]).await;
    assert_only_own_alerts_page(&tocsin, &sink).await;
    drop(alertmanager);
    wait_for_pages(&sink, "/fallback", &["+ExpectedAlertMissing", "+DiskFull"]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn rules_beyond_the_size_limit_are_unknown() {
    let prometheus = mock_prometheus(free_addr().to_string(), " ".repeat(33 << 20)).await;
    let sink = Sink::start().await;
    let builder = TocsinBuilder::new(&paging(&sink, "/fallback"));
    let tocsin = builder.flag(format!("--prometheus.url=http://{}", prometheus.address()));
    let reason = "the rules are unknown: /api/v1/rules: the response is larger than 32 MiB";
    wait_for_check(&tocsin.start().await, 1, &["? Coverage", reason]).await;
}

#[tokio::test]
async fn rules_that_only_look_as_if_they_page_are_named() {
    let rule = |name: &str, severity: &str| json!({ "type": "alerting", "name": name, "labels": { "severity": severity } });
    let rules = [rule("Full", "critical"), rule("Typo", "Critical"), rule("Hidden", "critical")];
    let rules = json!({ "data": { "groups": [{ "rules": rules }] } }).to_string();
    let prometheus = mock_prometheus(free_addr().to_string(), rules).await;
    let sink = Sink::start().await;
    let tocsin = start_following(&prometheus.address(), &sink, MUST_PAGE).await;
    let lines = ["! Coverage", "configs drop Hidden\n", "from paging: Typo\n"];
    wait_for_check(&tocsin, 1, &lines).await;
    wait_for_finding(&tocsin, "1 of 3 rules").await;
}
