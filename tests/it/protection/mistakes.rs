//! A mistake in the setup fails the check, is named, and pages no one.

use serde_json::json;

use super::{
    FALLBACK_AFTER, MUST_PAGE, Site, flags, pages, paging, prove, rules, wait_for_check,
    wait_for_pages,
};
use crate::harness::{
    MockServer, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr, ok,
};

#[tokio::test]
#[ignore = "needs real peers"]
async fn each_broken_link_is_named() {
    let site = Site::start("3.", "").await;
    let mut tocsin = site.listed_tocsin(&[]).await;
    prove(&tocsin).await;
    let prometheus = site.prometheus.api().address();
    for (flag, link, cause) in [
        ("--cluster.label=other", "✗ Confirmation", "--cluster.label"),
        ("--delivery.confirm=false", "✗ Confirmation", "Remove --delivery.confirm=false"),
        ("--delivery.confirm-only=.*/pagerdty", "✗ Pagers", "one of these: pager/webhook"),
        ("--delivery.must-page=severity=critcal", "✗ Coverage", "no rule has labels that match"),
        ("--delivery.local=shadow", "NOT PROTECTED  Mode", "a shadow sends no notifications"),
    ] {
        tocsin.stop().await;
        let mut all = flags(&prometheus, &[flag]);
        // tocsin does not start with both.
        all.retain(|other| flag != "--delivery.confirm=false" || other != MUST_PAGE);
        tocsin.set_flags(&all.iter().map(String::as_str).collect::<Vec<_>>());
        tocsin.start().await;
        wait_for_check(&tocsin, 1, &[link, cause]).await;
    }
    assert_eq!(pages(&site.sink, "/fallback"), [""; 0]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_receiver_must_deliver_with_its_present_settings() {
    let site = Site::start("3.", "").await;
    let tocsin = site.listed_tocsin(&[]).await;
    prove(&tocsin).await;
    let usual = paging(&site.sink, "/fallback");
    let reload = async |config: String| {
        tocsin.set_config(&config);
        assert_eq!(tocsin.reload().await.0, 200);
    };
    let timed = usual.replace("receiver: pager}", "receiver: pager, active_time_intervals: [day]}");
    reload(timed + "time_intervals: [{name: day, time_intervals: [{weekdays: [monday]}]}]\n").await;
    wait_for_check(&tocsin, 0, &["! Coverage       time intervals can mute"]).await;
    reload(usual.replace("critical", "critcal")).await;
    let gap = "can end at the fallback's root route";
    wait_for_check(&tocsin, 1, &["✗ Coverage", gap, "✓ Receivers"]).await;

    let changed = ["? Receivers      pager (webhook) is not yet proven with its present settings"];
    let url = |path: &str| format!("http://{}{path}", site.sink.address());
    reload(usual.replace(&format!("url: '{}'", url("/fallback")), "url_file: secret")).await;
    wait_for_check(&tocsin, 1, &["✗ Receivers", "is unusable", "secret: No such file"]).await;
    tocsin.set_file("secret", &url("/one"));
    wait_for_check(&tocsin, 1, &changed).await;
    prove(&tocsin).await;
    tocsin.set_file("secret", &url("/gone"));
    wait_for_check(&tocsin, 1, &changed).await;

    site.sink.set_reply_at("/gone", Reply::Status(404));
    let printed = tocsin.printed(&["check", "--drill"]).await;
    assert!(printed.starts_with("✗ pager/webhook[0] firing failed"), "{printed}");
    wait_for_check(&tocsin, 1, &["✗ Receivers      pager (webhook) is failing", "404"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_listed_address_that_does_not_reach_tocsin_is_named() {
    let site = Site::start("3.", "").await;
    let mut tocsin =
        site.tocsin(&["--web.route-prefix=/tocsin", "--prometheus.poll-interval=200ms"]);
    site.list(&[site.alertmanager.address(), tocsin.address()]);
    tocsin.spawn();
    eventually("the cause", || async {
        let verdict = tocsin.get("/tocsin/api/v1/check").await?;
        verdict.contains("Prometheus: Watchdog is firing, but no push arrives").then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_audit_finds_a_rule_that_alertmanager_routes_to_no_pager() {
    let site = Site::start("3.", "").await;
    let config = paging(&site.sink, "/alertmanager");
    site.alertmanager.set_config(&config.replace("severity=\"critical\"", "alertname=\"Routed\""));
    let routed = "rules: [{alert: Routed, expr: 'vector(0) > 0', labels: {severity: critical}}, ";
    site.prometheus.set_rules(&rules(false).replace("rules: [", routed)).await;
    let api = crate::harness::Api::new(site.alertmanager.port());
    assert_eq!(api.reload().await.0, 200);
    let tocsin = site.listed_tocsin(&[]).await;
    prove(&tocsin).await;
    let warning =
        "! Coverage       DiskFull must page, but reaches no pager. The routes lead only to none";
    wait_for_check(&tocsin, 0, &[warning]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn relabeling_in_an_entry_stops_forwarding_and_pages_no_one() {
    let entry =
        "alert_relabel_configs: [{source_labels: [alertname], regex: Private, action: drop}]";
    let site = Site::start("3.", entry).await;
    let tocsin = site.listed_tocsin(&["--delivery.fallback-after=1s"]).await;
    wait_for_check(&tocsin, 1, &["✗ Alertmanagers", "own alert_relabel_configs"]).await;
    site.prometheus.set_rules(&rules(true)).await;
    fire(&tocsin, "Private").await;
    eventually("DiskFull", || async {
        tocsin.firing("alertname").await.contains(&"DiskFull".to_owned()).then_some(())
    })
    .await;
    assert_only_own_alerts_page(&tocsin, &site.sink).await;
    let alerts = site.alertmanager.alerts().await;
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

async fn start_following(prometheus: &str, sink: &Sink) -> Tocsin {
    let changed = ["--delivery.fallback-after=1s", "--prometheus.poll-interval=50ms"];
    let builder = TocsinBuilder::new(&paging(sink, "/fallback"));
    flags(prometheus, &changed).into_iter().fold(builder, TocsinBuilder::flag).start().await
}

#[tokio::test]
async fn a_wrong_url_pages_no_one() {
    let sink = Sink::start().await;
    let tocsin = start_following(&free_addr().to_string(), &sink).await;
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
    let tocsin = start_following(&prometheus.address(), &sink).await;
    fire(&tocsin, "DiskFull").await;
    wait_for_check(&tocsin, 1, &["✗ Alertmanagers", "401", "Pass a prometheus.yml"]).await;
    assert_only_own_alerts_page(&tocsin, &sink).await;
    drop(alertmanager);
    wait_for_pages(&sink, "/fallback", &["+ExpectedAlertMissing", "+DiskFull"]).await;
}

#[tokio::test]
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
    let tocsin = start_following(&prometheus.address(), &sink).await;
    let lines = ["! Coverage", "configs drop Hidden\n", "from paging: Typo\n", "1 of 3 rules"];
    wait_for_check(&tocsin, 1, &lines).await;
}
