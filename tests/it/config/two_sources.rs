//! Two of each source of configuration, with changes in quick succession.

use serde_json::{Value, json};

use crate::harness::{Sink, Tocsin, TocsinBuilder, eventually};

/// A target group whose push URL has this path prefix.
fn target(sink: &Sink, prefix: &str) -> Value {
    let labels = json!({ "__alerts_path__": format!("/{prefix}/api/v2/alerts") });
    json!([{ "targets": [sink.address()], "labels": labels }])
}

fn alerting(entry: &Value) -> String {
    json!({ "alerting": { "alertmanagers": [entry] } }).to_string()
}

async fn wait_for_targets(tocsin: &Tocsin, prefixes: &[&str]) {
    eventually(&format!("the targets {prefixes:?}"), || async {
        let listed = tocsin.json("/api/v1/alertmanagers").await;
        let mut found = Vec::new();
        for target in listed["data"]["activeAlertmanagers"].as_array()? {
            found.push(target["url"].as_str()?.split('/').nth(3)?);
        }
        found.sort_unstable();
        (found == prefixes).then_some(())
    })
    .await;
}

async fn wait_for_missing(tocsin: &Tocsin, names: &[&str]) {
    let are_missing = || async { (tocsin.firing("expected").await == names).then_some(()) };
    eventually(&format!("only {names:?} are missing"), are_missing).await;
}

fn expecting(names: &[&str], within: &str) -> String {
    let entry = |it| json!({ "name": it, "matchers": [format!("job={it}")], "within": within });
    json!({ "expected_alerts": Vec::from_iter(names.iter().map(entry)) }).to_string()
}

#[tokio::test]
async fn every_directory_of_every_file_sd_section_is_followed() {
    let sink = Sink::start().await;
    let sections = json!([{ "files": ["a/t.json", "b/t.json"] }, { "files": ["c/t.json"] }]);
    let mut tocsin = TocsinBuilder::new(&alerting(&json!({ "file_sd_configs": sections }))).build();
    for directory in ["a", "b", "c"] {
        std::fs::create_dir(tocsin.directory().join(directory)).expect("a directory");
    }
    tocsin.start().await;

    // Each target is written to the directory with which its name begins.
    for (changes, expected) in [
        (&["a1", "b1", "c1"][..], ["a1", "b1", "c1"]),
        (&["b2", "b3"], ["a1", "b3", "c1"]),
        (&["c2", "a2"], ["a2", "b3", "c2"]),
    ] {
        for name in changes {
            tocsin.set_file(&format!("{}/t.json", &name[..1]), &target(&sink, name).to_string());
        }
        wait_for_targets(&tocsin, &expected).await;
    }
}

#[tokio::test]
async fn both_config_files_are_reloaded_at_their_last_version() {
    let sink = Sink::start().await;
    let forwarding = |prefix| alerting(&json!({ "static_configs": target(&sink, prefix) }));
    let tocsin = TocsinBuilder::new(&forwarding("first"))
        .file("tocsin.yml", expecting(&["first"], "1h"))
        .flag("--config.file=tocsin.yml")
        .start()
        .await;

    for version in ["second", "third"] {
        tocsin.set_config(&forwarding(version));
        tocsin.set_file("tocsin.yml", &expecting(&[version], "1s"));
    }
    wait_for_targets(&tocsin, &["third"]).await;
    wait_for_missing(&tocsin, &["third"]).await;

    tocsin.set_file("tocsin.yml", &expecting(&["fourth"], "1s"));
    wait_for_missing(&tocsin, &["fourth"]).await;
}

#[tokio::test]
async fn one_push_counts_for_each_expected_alert_that_it_matches() {
    let (sink, all) = (Sink::start().await, ["asia", "eu", "us"]);
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()])
        .file("tocsin.yml", expecting(&all, "1s"))
        .flag("--config.file=tocsin.yml")
        .start()
        .await;
    wait_for_missing(&tocsin, &all).await;

    tocsin.set_file("tocsin.yml", &expecting(&all, "1h"));
    assert_eq!(tocsin.reload().await.0, 200);
    let alerts = json!([{ "labels": { "job": "us" } }, { "labels": { "job": "asia" } }]);
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
    wait_for_missing(&tocsin, &["eu"]).await;
}
