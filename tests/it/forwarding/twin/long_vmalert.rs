//! Twins with vmalert, which has no list of Alertmanagers and forgets its alerts in a restart.

use std::path::Path;

use serde_json::json;
use tokio::process::{Child, Command};
use tokio::time::sleep;

use super::setup::Setup;
use super::traffic::start_alertmanager;
use crate::harness::{
    Prometheus, Sink, TocsinBuilder, eventually, free_addr, pages, program, prove, spawn_logged,
    wait_for_pages,
};

const SETUP: Setup = Setup::USUAL;

/// Its one rule fires after `minutes`.
fn start_vmalert(directory: &Path, flags: &[String], minutes: u32) -> Child {
    let minute = SETUP.timers.minute.as_secs();
    let wait = format!("{}s", minute * u64::from(minutes));
    let rule = json!({ "alert": "Page", "expr": "vector(1)", "for": wait });
    let group = json!({ "name": "site", "interval": format!("{minute}s"), "rules": [rule] });
    let rules = json!({ "groups": [group] }).to_string();
    std::fs::write(directory.join("rules.yml"), rules).expect("the rule file");
    let mut command = Command::new(program("victoria-metrics", "", "vmalert"));
    spawn_logged(command.arg("-rule=rules.yml").args(flags), directory)
}

/// Returns what the pager and the backup have received.
async fn restart_both(database: &Prometheus, has_tocsin: bool) -> [Vec<String>; 2] {
    let (sink, address) = (Sink::start().await, free_addr());
    let mut alertmanager = start_alertmanager(&SETUP, &sink, "/pager").await;
    let mut flags = vec![
        format!("-httpListenAddr={address}"),
        format!("-datasource.url={}", database.api().url("")),
        format!("-notifier.url=http://{}", alertmanager.address()),
    ];
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .file("fallback.yml", SETUP.fallback_yml(sink.address(), "backup", "first"))
        .flag("--config.file=fallback.yml");
    let tocsin_flags = SETUP.tocsin_flags(&format!("http://{address}"));
    let mut tocsin = tocsin_flags.into_iter().fold(builder, TocsinBuilder::flag).build();
    if has_tocsin {
        tocsin.start().await;
        flags.push(format!("-notifier.url={}", tocsin.url("")));
    }
    let directory = tempfile::tempdir().expect("a directory");
    let mut vmalert = start_vmalert(directory.path(), &flags, 0);
    wait_for_pages(&sink, "/pager", &["+Page"]).await;
    if has_tocsin {
        prove(&tocsin).await;
    }
    sleep(SETUP.timers.minute).await;

    vmalert.kill().await.expect("a process to kill");
    alertmanager.stop().await;
    alertmanager.start_again().await;
    let _vmalert = start_vmalert(directory.path(), &flags, 6);
    sleep(SETUP.timers.minute * 6).await;
    eventually("the new firing", || async { alertmanager.alerts().await.pop() }).await;
    sleep(SETUP.timers.minute).await;
    ["/pager", "/backup"].map(|path| pages(&sink, path))
}

#[tokio::test]
#[ignore = "long"]
async fn a_restart_of_vmalert_and_alertmanager_changes_no_page() {
    let database = Prometheus::start(SETUP.prometheus, "{}", "groups: []").await;
    let (plain, with_tocsin) =
        tokio::join!(restart_both(&database, false), restart_both(&database, true));
    assert_eq!(with_tocsin, plain);
}
