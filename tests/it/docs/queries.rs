//! The manual's SQL examples give true answers, whichever program sends the notifications.

use std::collections::BTreeMap;

use rusqlite::Connection;
use serde_json::json;
use tokio::time::{Duration, Instant, sleep};

use super::markdown::Page;
use crate::harness::{
    Api, BACKUP_TIMERS, DEADLINE, Release, Sink, Site, Tocsin, TocsinBuilder, ago, backup, silence,
};

/// The heading of each query, and the one alert that it finds.
const EXPECTED: [(&str, &str); 5] = [
    ("### The last 12 hours", "Paged"),
    ("### The noisiest alerts", "Paged"),
    ("### Short-lived alerts", "Short"),
    ("### What each silence suppressed", "Silenced"),
    ("### Critical alerts never notified", "Silenced"),
];

fn alertmanager_yml(sink: &Sink) -> String {
    format!(
        "
route:
  receiver: nobody
  group_by: [alertname]
  group_wait: 0s
  routes: [{{matchers: [severity=critical], receiver: pager}}]
receivers: [{{name: nobody}}, {{name: pager, webhook_configs: [{{url: 'http://{}/'}}]}}]
",
        sink.address()
    )
}

/// Runs each query on a new export, and returns its column `name`.
async fn answers(tocsin: &Tocsin) -> BTreeMap<String, Vec<String>> {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("copy.db");
    let output = tocsin.command(&["history", "export", &path.to_string_lossy()]).await;
    assert!(output.status.success(), "{output:?}");
    let copy = Connection::open(path).expect("the export");

    let mut answers = BTreeMap::new();
    let blocks = Page::read("docs/reference/history.md").blocks;
    for block in blocks.into_iter().filter(|block| block.language == "sql") {
        let mut query = copy.prepare(&block.text).expect("a valid query");
        let names = query.query_map([], |row| row.get::<_, String>("name")).expect("rows");
        answers.insert(block.introduction, names.map(|name| name.expect("a name")).collect());
    }
    answers
}

/// `notifier` is the program that has the routes and the silences.
async fn assert_true_answers(tocsin: &Tocsin, notifier: &Api) {
    silence(notifier, "Silenced", false).await;
    let start = ago(60);
    for (name, severity, end) in [
        ("Paged", "critical", ago(-3600)),
        ("Silenced", "critical", ago(-3600)),
        ("Short", "info", ago(-3600)),
        ("Short", "info", ago(1)),
    ] {
        let labels = json!({ "alertname": name, "severity": severity });
        let alerts = json!([{ "labels": labels, "startsAt": start, "endsAt": end }]);
        assert_eq!(tocsin.push_over_socket(&alerts).await, 200);
    }

    let expected = EXPECTED.map(|(heading, name)| (heading.to_owned(), vec![name.to_owned()]));
    let expected = BTreeMap::from(expected);
    let deadline = Instant::now() + DEADLINE;
    loop {
        sleep(Duration::from_secs(1)).await;
        let found = answers(tocsin).await;
        if found == expected {
            return;
        }
        assert!(Instant::now() < deadline, "{found:#?}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn the_queries_find_tocsins_own_notifications() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
    assert_true_answers(&tocsin, &tocsin).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_queries_find_alertmanagers_notifications() {
    let mut site = Site::new().await;
    site.add_alertmanager(Release::Newest, &alertmanager_yml(&site.sink), &[]).await;
    let tocsin = TocsinBuilder::forwarding_to(&site.addresses())
        .file("fallback.yml", backup(&site.sink, BACKUP_TIMERS))
        .flag("--config.file=fallback.yml")
        .flag("--delivery.pagers=webhook")
        .flag("--delivery.confirm-interval=1s")
        .start()
        .await;
    assert_true_answers(&tocsin, &site.alertmanagers[0].api()).await;
}
