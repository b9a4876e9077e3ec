//! Checks the verdict against the truth, with real programs. The unit tests of the check run the same
//! setups in virtual time.

#[path = "../../../../src/check/tests/model.rs"]
mod model;

use std::time::Duration;

use self::model::{Backup, Program, Route, Setup};
use super::{start_listed, start_prometheus};
use crate::harness::{
    NO_CLUSTERING, Release, Reply, Sink, Site, Tocsin, eventually, eventually_within, pages,
};

fn config(routes: &Route, sink: &Sink) -> String {
    routes.yaml(&format!("http://{}", sink.address()), "group_wait: 0s, group_interval: 1s,")
}

fn rules(setup: &Setup, is_firing: bool) -> String {
    let mut rules = vec!["{alert: Watchdog, expr: vector(1)}".to_owned()];
    for rule in &setup.rules {
        let labels = rule.written().into_iter().map(|(name, value)| format!("{name}: '{value}'"));
        rules.push(format!(
            r#"{{alert: {}, expr: 'label_replace(vector({}) > 0, "team", "{}", "", "")', labels: {{{}}}}}"#,
            rule.labels.name,
            u8::from(is_firing),
            rule.labels.team,
            labels.collect::<Vec<_>>().join(", "),
        ));
    }
    format!("groups: [{{name: all, rules: [{}]}}]", rules.join(", "))
}

/// Runs the setup's history up to the verdict.
async fn drift(setup: &Setup) -> Site {
    let mut site = Site::new().await;
    let [alertmanager, backup] = &setup.earlier;
    let release = if setup.is_old { Release::Oldest } else { Release::Newest };
    let clustering = if setup.is_clustered { &[][..] } else { &[NO_CLUSTERING] };
    site.add_alertmanager(release, &config(alertmanager, &site.sink), clustering).await;
    start_prometheus(&mut site, "3.", "", &rules(setup, false)).await;
    let flags = setup.flags();
    let flags = Vec::from_iter(flags.iter().map(String::as_str));
    start_listed(&mut site, |sink| config(backup, sink), &flags).await;
    let drill = ["check", "--drill", "--receiver=backup"];
    if setup.backup != Backup::Untried {
        site.tocsin.command(&drill).await;
    }
    if setup.backup != Backup::Drilled {
        site.sink.set_reply_at("/backup", Reply::Status(401));
    }
    if setup.backup == Backup::Revoked {
        site.tocsin.command(&drill).await;
    }
    let mut backup = config(&setup.backup_routes, &site.sink);
    if setup.backup == Backup::Rekeyed {
        backup = backup.replace("/backup'", "/backup?key=second'");
    }
    site.tocsin.set_config(&backup);
    assert_eq!(site.tocsin.reload().await.0, 200);
    site.alertmanagers[0].set_config(&config(&setup.alertmanager, &site.sink));
    assert_eq!(site.alertmanagers[0].api().reload().await.0, 200);
    if setup.restarts {
        site.tocsin.stop().await;
        site.tocsin.start().await;
    }
    site
}

/// The output of `tocsin check`, once tocsin has read everything since the drift.
async fn settled_check(tocsin: &Tocsin) -> String {
    let read_at =
        async || tocsin.json("/api/v1/queues").await["data"]["confirmation"]["readAt"].clone();
    for _ in 0..2 {
        let before = read_at().await;
        eventually("a round", || async { (read_at().await != before).then_some(()) }).await;
    }
    eventually("the links that need no drill", || async {
        // The text omits the healthy findings of a link with a warning.
        let findings = tocsin.get("/api/v1/check").await?;
        let evidence = ["logs are readable", "failure counters", "clustering is off"];
        let is_read = evidence.iter().any(|part| findings.contains(part));
        let is_settled = is_read && findings.contains("1 of 1 accept alerts");
        let printed = tocsin.printed(&["check"]).await;
        (is_settled && printed.contains("✓ Prometheus     ready")).then_some(printed)
    })
    .await
}

/// Returns true if the setup is PROTECTED. Panics if it then loses a page.
async fn is_protected(seed: u64, setup: &Setup) -> bool {
    let mut site = drift(setup).await;
    let printed = settled_check(&site.tocsin).await;
    println!("seed {seed}: {}", printed.lines().next().unwrap_or_default());
    // A stale item of the flag passes, with a warning in the first line.
    if !printed.starts_with("PROTECTED") || printed.contains("oncall/pagerduty") {
        return false;
    }
    let promised = setup.promised(|name| model::doubts(&printed, name));
    for pager in ["oncall", "dba", "chat"].into_iter().filter(|it| setup.is_broken(it)) {
        site.sink.set_reply_at(&format!("/{pager}"), Reply::Status(403));
    }
    if setup.has_outage {
        site.alertmanagers[0].kill().await;
    }
    site.prometheus.set_rules(&rules(setup, true)).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    if setup.crashes == Some(Program::Tocsin) {
        site.tocsin.crash_and_restart().await;
    } else if setup.crashes == Some(Program::Alertmanager) && !setup.has_outage {
        site.alertmanagers[0].kill().await;
        site.alertmanagers[0].start_again().await;
    }
    let what = format!("seed {seed}: pages for {promised:?}, after\n{printed}");
    eventually_within(Duration::from_mins(2), &what, || async {
        let paged = pages(&site.sink, "/backup");
        promised.iter().all(|name| paged.contains(&format!("+{name}"))).then_some(())
    })
    .await;
    true
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_protected_setup_loses_no_page() {
    let (mut protected, mut unprotected, mut without_cause) = (0, 0, Vec::new());
    for seed in 0..50 {
        let setup = Setup::generate(seed);
        if is_protected(seed, &setup).await {
            protected += 1;
        } else {
            unprotected += 1;
            if setup.flaw().is_none() {
                without_cause.push(seed);
            }
        }
    }
    println!("{protected} protected, {unprotected} not, without a cause: {without_cause:?}");
    assert!(protected * 2 >= unprotected && without_cause.len() * 20 < unprotected);
}
