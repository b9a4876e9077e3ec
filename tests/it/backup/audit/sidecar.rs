//! The running sidecar beside a real Alertmanager: its table of rules, and a stale
//! `--delivery.pagers`.

use serde_json::json;

use super::{CRITICAL, Printed, Setup, audit, config, run};
use crate::harness::{
    Alertmanager, MockServer, Release, Site, TocsinBuilder, backup, free_addr, prove,
    wait_for_check, wait_for_finding,
};

const RULES: [&str; 2] = ["DiskFull severity=critical team=web", "ReplicaLag team=db"];

/// Returns the site, and the mock Prometheus that its tocsin polls.
async fn start(routes: &[&str], rules: &[&str], flags: &[&str]) -> (Site, MockServer) {
    let (mut site, setup) = (Site::new().await, Setup::new("nobody", routes, rules));
    site.add_alertmanager(Release::Newest, &setup.config, &[]).await;
    let prometheus =
        setup.prometheus(&[site.alertmanagers[0].address(), site.tocsin.address()]).await;
    let backup = backup(&site.sink, "").replace("{url:", "{send_resolved: false, url:");
    let url = format!("--prometheus.url=http://{}", prometheus.address());
    let usual = [&url, "--prometheus.poll-interval=1s", "--delivery.fallback-after=2m"];
    site.start_sidecar(&backup, &[&usual, flags].concat()).await;
    (site, prometheus)
}

async fn run_at(site: &Site, arguments: &[&str]) -> Printed {
    let [url, timeout] = site.tocsin.connection_flags();
    run(&[arguments, &[&url, &timeout]].concat()).await
}

async fn reload_routes(site: &Site, routes: &[&str]) {
    site.alertmanagers[0].set_config(&config("nobody", routes));
    assert_eq!(site.alertmanagers[0].api().reload().await.0, 200);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_sidecar_gives_the_audits_answers_and_names_the_backup() {
    let many = Vec::from_iter((0..600).map(|n| format!("Note{n} severity=info team=web")));
    let mut rules = vec!["DiskFull severity=critical", "Typo severity=Critical team=web"];
    rules.extend(many.iter().map(String::as_str));
    let flag = "--delivery.pagers=pagerduty";
    let (site, prometheus) =
        start(&["{matchers: [team=db], receiver: chat}", CRITICAL], &rules, &[flag]).await;
    prove(&site.tocsin).await;
    let lines = [
        "✓ Pagers watching oncall (pagerduty); not watching chat (slack)",
        "DiskFull (critical) may page backup oncall (pagerduty) chat (slack) if team=\"db\"",
    ];
    run_at(&site, &["check", "--rules"]).await.assert(0, &lines);
    wait_for_finding(&site.tocsin, "1 of 602 rules may page").await;
    let explained = "Alertmanager would route DiskFull (critical) to oncall (pagerduty). Other labels \
                     lead to chat (slack) if team=\"db\". If a page is missed, tocsin pages backup.";
    run_at(&site, &["explain", "DiskFull"]).await.assert(3, &[explained]);

    let mut checked = run_at(&site, &["check", "--rules", "--json"]).await.json();
    assert_eq!(checked["rules"][1]["backups"].take(), json!(["backup"]));
    let audited = audit(&prometheus.address(), &[flag, "--json"]).await.json();
    assert_eq!(checked["rules"], audited["rules"]);

    reload_routes(&site, &[CRITICAL]).await;
    wait_for_check(&site.tocsin, 0, &[]).await;
    wait_for_finding(&site.tocsin, "1 of 602 rules page\"").await;
    let found = site.tocsin.json("/api/v1/check/rules?text=ONCALL+disk").await;
    assert_eq!((&found["matching"], &found["rules"][0]["outcome"]), (&json!(1), &json!("pages")));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_item_that_matches_nothing_is_in_the_first_line_and_the_log() {
    for (receiver, item, choice) in
        [("db-sms", "db_sms/webhook", "db-sms/webhook"), ("teams", "msteams", "teams/msteamsv2")]
    {
        let route = format!("{{matchers: [team=db], receiver: {receiver}}}");
        let flag = format!("--delivery.pagers=pagerduty,{item}");
        let (site, _prometheus) = start(&[&route, CRITICAL], &RULES, &[&flag]).await;
        prove(&site.tocsin).await;
        let first = format!("tocsin does. Warning: {item} in --delivery.pagers matches no routed");
        let choices = format!("among these: {choice}, oncall/pagerduty.");
        wait_for_check(&site.tocsin, 0, &[&first, "! Pagers", &choices]).await;
        site.tocsin.wait_for_log(&["level=WARN", "matches no routed integration", item]).await;
        assert_eq!(site.tocsin.log().matches("An item of --delivery.pagers").count(), 1);
        assert_eq!(site.tocsin.metric("tocsin_pages_at_risk", &["stale_pagers"]).await, Some(1.0));
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_suggested_pair_works_and_a_new_on_call_service_is_noticed() {
    let phones = "{matchers: [severity=critical], receiver: Phones (EU)}";
    let (wrong, _prometheus) = start(&[phones], &RULES, &["--delivery.pagers=victorops"]).await;
    wait_for_check(&wrong.tocsin, 1, &["✗ Pagers", "among these: Phones (EU)/webhook."]).await;

    let (site, _prometheus) =
        start(&[phones], &RULES, &["--delivery.pagers=Phones (EU)/webhook"]).await;
    prove(&site.tocsin).await;
    wait_for_check(&site.tocsin, 0, &["✓ Pagers         watching Phones (EU) (webhook)\n"]).await;
    reload_routes(&site, &["{matchers: [team=db], receiver: dba}", phones]).await;
    wait_for_check(&site.tocsin, 0, &["! Pagers", "Add opsgenie to --delivery.pagers."]).await;
    assert_eq!(site.tocsin.metric("tocsin_pages_at_risk", &["unwatched_service"]).await, Some(1.0));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_rule_that_misses_its_pager_by_accident_puts_pages_at_risk() {
    let emptied = "{matchers: [severity=critical], receiver: nobody}";
    let other_team = "{matchers: [team=db], receiver: oncall}";
    let flags = ["--delivery.pagers=pagerduty", "--delivery.must-page=severity=critical"];
    for (routes, rule, warning) in [
        (&[CRITICAL, "{receiver: chat}"][..], "Typo severity=Critical", "from paging: Typo"),
        (&[other_team, emptied], "Lag severity=critical", "Lag is not notified. The receiver"),
    ] {
        let (site, _prometheus) =
            start(routes, &[rule, "Up severity=critical team=db"], &flags).await;
        wait_for_check(&site.tocsin, 1, &[warning, "watching oncall"]).await;
        assert_eq!(site.tocsin.metric("tocsin_pages_at_risk", &["no_pager"]).await, Some(1.0));
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn coverage_warns_of_needless_pages_and_of_case_but_not_of_an_excluded_name() {
    let rules = [RULES[0], "PipelineAlive severity=critical", "Typo severity=Critical", "Watchdog"];
    let flag = "--delivery.must-page={severity=critical,alertname!=PipelineAlive}";
    let (site, _prometheus) = start(&[CRITICAL], &rules, &[flag]).await;
    let lines = [
        "case keeps these from paging: Typo\n",
        "an outage would page for rules that Alertmanager discards: Watchdog\n",
        "Name your pagers with --delivery.pagers",
    ];
    wait_for_check(&site.tocsin, 1, &lines).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_audit_asks_for_receiver_names_only_if_shared_counters_would_decide() {
    let feature = "--enable-feature=receiver-name-in-metrics";
    let (off, on) =
        ("--cluster.listen-address=", format!("--cluster.listen-address={}", free_addr()));
    for (root, flags, is_asked) in [
        ("db-sms", &[off][..], true),
        ("db-sms", &[off, feature], false),
        ("db-sms", &[on.as_str()], false),
        ("chat", &[off], false),
    ] {
        let setup =
            Setup::new(root, &["{matchers: [severity=critical], receiver: Phones (EU)}"], &RULES);
        let flags = Vec::from_iter(flags.iter().map(ToString::to_string));
        let alertmanager = Alertmanager::start_with(Release::Newest, &setup.config, &flags).await;
        let prometheus = setup.prometheus(&[alertmanager.address()]).await;
        let text = audit(&prometheus.address(), &[]).await.text;
        assert_eq!(text.contains(feature), is_asked, "{flags:?}: {text}");
        let before = text.split(feature).next().expect("a text");
        assert_eq!(before.contains("--cluster.listen-address=127.0.0.1:9094"), flags[0] == off);
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_unlisted_peer_and_a_failed_reload_are_warnings() {
    let (mut site, prometheus) = start(&[CRITICAL], &RULES, &["--delivery.pagers=pagerduty"]).await;
    prove(&site.tocsin).await;
    wait_for_check(&site.tocsin, 0, &["✓ Alertmanagers"]).await;
    site.add_alertmanager(Release::Newest, &config("nobody", &[]), &[]).await;
    // The status is read again after a reload.
    reload_routes(&site, &[CRITICAL]).await;
    site.alertmanagers[0].set_config(&config("undefined", &[]));
    assert_eq!(site.alertmanagers[0].api().reload().await.0, 500);
    let failed = "Alertmanager's last reload failed";
    wait_for_check(&site.tocsin, 0, &["has 2 peers", "false resolves", failed]).await;
    audit(&prometheus.address(), &[]).await.assert(0, &[failed]);
}

#[tokio::test]
async fn the_audit_follows_a_tocsin_with_local_routes_to_its_alertmanagers() {
    let setup = Setup::new("nobody", &[CRITICAL], &RULES);
    let alertmanager = setup.alertmanager().await;
    let routes = "route: {receiver: local}\n\
                  receivers: [{name: local, webhook_configs: [{url: 'http://127.0.0.1:1/'}]}]";
    let builder =
        TocsinBuilder::forwarding_to(&[alertmanager.address()]).file("routes.yml", routes);
    let tocsin =
        builder.flag("--config.file=routes.yml").flag("--delivery.local=always").start().await;
    let prometheus = setup.prometheus(&[tocsin.address()]).await;

    let printed = audit(&prometheus.address(), &[]).await;
    printed.assert(0, &["oncall (pagerduty) 1 DiskFull", "ReplicaLag may reach no one"]);
    assert!(
        !printed.text.contains("local") && !printed.text.contains("--delivery"),
        "{}",
        printed.text
    );
}

#[tokio::test]
async fn a_tocsin_that_hides_its_configuration_says_who_may_read_it() {
    let status = json!({
        "config": { "original": "" },
        "tocsin": {
            "configHidden": "The configuration is hidden. Join the group tocsin.",
            "integrations": {}, "notifies": "always", "relabels": false,
        },
    });
    let tocsin = MockServer::start(move |request| match request.uri.path() {
        "/api/v2/status" => (200, Vec::new(), status.to_string()),
        _ => (403, Vec::new(), String::new()),
    })
    .await;
    let prometheus =
        Setup::new("nobody", &[CRITICAL], &RULES).prometheus(&[tocsin.address()]).await;
    let printed = audit(&prometheus.address(), &[]).await;
    printed.assert(3, &["status: The configuration is hidden. Join the group tocsin."]);
}
