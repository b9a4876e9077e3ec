//! Reloads: an invalid config changes nothing and is reported with its position, and a valid one
//! leaves the queues intact.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::time::Duration;

use serde_json::Value;

use crate::harness::{
    Received, Reply, Sink, Tocsin, TocsinBuilder, eventually, firing, free_port, numbers,
    swap_config_map,
};

const SUCCESSFUL: &str = "prometheus_config_last_reload_successful";

/// A `prometheus.yml` with one Alertmanager, and an external label that identifies the version.
fn config(version: &str, target: &str) -> String {
    format!(
        "global:\n  external_labels:\n    version: {version}\nalerting:\n  alertmanagers:\n    - static_configs:\n        - targets: ['{target}']\n"
    )
}

/// Invalid configs, each with the strings that its error must contain.
fn invalid_configs(target: &str) -> [(String, &'static [&'static str]); 3] {
    let good = config("bad", target);
    [
        (
            good.replace("    - static_configs", "    - tiemout: 3s\n      static_configs"),
            &["prometheus.yml:6:7: alerting.alertmanagers[0].tiemout", "timeout"],
        ),
        (
            good.replace(
                "    - static_configs",
                "    - tls_config:\n        ca_file: missing.pem\n      static_configs",
            ),
            &["prometheus.yml:", "missing.pem"],
        ),
        (
            good.replace("    - static_configs", "    - basic_auth: [\n      static_configs"),
            &["prometheus.yml:"],
        ),
    ]
}

/// Pushes an alert, and returns the `version` label with which it arrives at the sink.
async fn version_at(tocsin: &Tocsin, sink: &Sink, number: usize) -> String {
    let wanted = number.to_string();
    assert_eq!(tocsin.push(&firing(number..number + 1)).await, Ok(200));
    let alert = eventually("the alert at the sink", || async {
        sink.accepted().into_iter().find(|alert| alert["labels"]["n"] == *wanted)
    })
    .await;
    alert["labels"]["version"].as_str().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn an_invalid_file_changes_nothing_and_errors_have_a_position() {
    let sink = Sink::start().await;
    let target = sink.address().to_string();
    let tocsin =
        TocsinBuilder::new(&config("a", &target)).flag("--no-config.auto-reload").start().await;
    assert_eq!(version_at(&tocsin, &sink, 0).await, "a");
    let (started, mut number) = (tocsin.json("/api/v2/status").await, 1);
    for (text, expected) in invalid_configs(&target) {
        tocsin.set_config(&text);
        let (status, response) = tocsin.reload().await;
        assert_eq!(status, 500);
        assert!(response.starts_with("failed to reload config: "), "{response}");
        let position = response.split("prometheus.yml:").nth(1).expect("the file");
        let mut position = position.split(':').map(str::trim);
        assert!(
            position.by_ref().take(2).all(|number| number.parse::<u32>().is_ok()),
            "{response}"
        );
        assert!(expected.iter().all(|part| response.contains(part)), "{response}");
        assert_eq!(tocsin.metric(SUCCESSFUL, &[]).await, Some(0.0));
        let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
        assert!(
            ready.starts_with("OK\n") && ready.contains("the previous one is active: "),
            "{ready}"
        );
        let queues = tocsin.json("/api/v1/queues").await;
        assert!(
            queues["data"]["reloadError"]
                .as_str()
                .is_some_and(|error| error.contains("prometheus.yml:"))
        );
        assert_eq!(tocsin.json("/api/v2/status").await, started);
        assert_eq!(
            version_at(&tocsin, &sink, number).await,
            "a",
            "the old config is still in effect"
        );

        tocsin.set_config(&config("a", &target));
        assert_eq!(tocsin.reload().await, (200, String::new()));
        assert_eq!(tocsin.metric(SUCCESSFUL, &[]).await, Some(1.0));
        number += 1;
    }
    tocsin.set_config(&config("b", &target));
    assert_eq!(tocsin.reload().await.0, 200);
    assert_eq!(version_at(&tocsin, &sink, number).await, "b");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_broken_web_configuration_fails_the_reload() {
    let tocsin = TocsinBuilder::new(&config("a", "127.0.0.1:9"))
        .file("web.yml", "http_server_config: {http2: true}")
        .flag("--web.config.file=web.yml")
        .start()
        .await;
    assert_eq!(tocsin.reload().await, (200, String::new()));
    tocsin.set_file("web.yml", "tls_server_config: {cert_file: 1");
    tocsin.set_config(&config("b", "127.0.0.1:9"));
    let (status, response) = tocsin.reload().await;
    assert!(status == 500 && response.contains("web.yml"), "{status} {response}");
    assert_eq!(tocsin.metric(SUCCESSFUL, &[]).await, Some(0.0));
    tocsin.set_file("web.yml", "http_server_config: {http2: true}");
    assert_eq!(tocsin.reload().await, (200, String::new()));
    assert_eq!(tocsin.metric(SUCCESSFUL, &[]).await, Some(1.0));
    tocsin.set_file("web.yml", "tls_server_config: {cert_file: 1");
    tocsin.wait_for_metric(SUCCESSFUL, 0.0).await;
}

#[tokio::test]
async fn tocsin_is_ready_without_a_discovered_alertmanager() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(ready.starts_with("OK\n") && ready.contains("nothing notifies meanwhile"), "{ready}");
    tocsin.wait_for_log(&["level=WARN", "No Alertmanager discovered"]).await;
}

#[tokio::test]
async fn sighup_reloads() {
    let sink = Sink::start().await;
    let target = sink.address().to_string();
    let tocsin =
        TocsinBuilder::new(&config("a", &target)).flag("--no-config.auto-reload").start().await;
    for (number, (text, expected)) in invalid_configs(&target).into_iter().enumerate() {
        tocsin.set_config(&text);
        tocsin.signal("HUP").await;
        tocsin.wait_for_metric(SUCCESSFUL, 0.0).await;
        let mut parts =
            vec!["level=ERROR", "Loading configuration file failed", "component=configuration"];
        parts.extend(expected);
        tocsin.wait_for_log(&parts).await;
        assert_eq!(version_at(&tocsin, &sink, number).await, "a");
        tocsin.set_config(&config("a", &target));
        tocsin.signal("HUP").await;
        tocsin.wait_for_metric(SUCCESSFUL, 1.0).await;
    }
    tocsin.set_config(&config("b", &target));
    tocsin.signal("HUP").await;
    wait_for_version(&tocsin, &sink, 10, "b").await;
    tocsin.assert_balance().await;
}

/// Waits until pushed alerts carry this version.
async fn wait_for_version(tocsin: &Tocsin, sink: &Sink, first: usize, version: &str) {
    for number in first..first + 500 {
        if version_at(tocsin, sink, number).await == version {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("version {version} did not take effect");
}

#[tokio::test]
async fn a_replaced_file_is_reloaded() {
    let sink = Sink::start().await;
    let target = sink.address().to_string();
    let tocsin = TocsinBuilder::new(&config("a", &target)).start().await;
    tocsin.set_config(&invalid_configs(&target)[0].0);
    tocsin.wait_for_metric(SUCCESSFUL, 0.0).await;
    assert_eq!(version_at(&tocsin, &sink, 0).await, "a");
    tocsin.set_config(&config("b", &target));
    wait_for_version(&tocsin, &sink, 10, "b").await;
    tocsin.assert_balance().await;
}

/// Half a file may be a valid config. A slow machine can only lengthen the wait, and the watcher's
/// own tests show in virtual time that each further write restarts it.
#[tokio::test]
async fn a_file_is_loaded_only_after_it_has_stayed_unchanged() {
    let sink = Sink::start().await;
    let target = sink.address().to_string();
    let tocsin = TocsinBuilder::new(&config("a", &target)).start().await;
    let written = tokio::time::Instant::now();
    std::fs::write(tocsin.directory().join("prometheus.yml"), config("b", &target))
        .expect("a file");
    tocsin.wait_for_log(&["Loading configuration file"]).await;
    assert!(written.elapsed() >= Duration::from_secs(2), "{:?}", written.elapsed());
    wait_for_version(&tocsin, &sink, 0, "b").await;
}

#[tokio::test]
async fn a_swapped_config_map_is_reloaded() {
    let sink = Sink::start().await;
    let target = sink.address().to_string();
    let builder = TocsinBuilder::new("");
    std::fs::remove_file(builder.directory().join("prometheus.yml")).expect("the file");
    swap_config_map(builder.directory(), "prometheus.yml", "1", &config("a", &target));
    symlink("..data/prometheus.yml", builder.directory().join("prometheus.yml")).expect("a link");
    let tocsin = builder.start().await;
    assert_eq!(version_at(&tocsin, &sink, 0).await, "a");

    swap_config_map(tocsin.directory(), "prometheus.yml", "2", &config("b", &target));
    wait_for_version(&tocsin, &sink, 10, "b").await;
    std::fs::remove_dir_all(tocsin.directory().join("..1")).expect("the old directory");
    swap_config_map(tocsin.directory(), "prometheus.yml", "3", &invalid_configs(&target)[0].0);
    tocsin.wait_for_metric(SUCCESSFUL, 0.0).await;
    assert_eq!(version_at(&tocsin, &sink, 1).await, "b");
    swap_config_map(tocsin.directory(), "prometheus.yml", "4", &config("c", &target));
    wait_for_version(&tocsin, &sink, 600, "c").await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_truncated_file_is_rejected_and_the_old_config_keeps_notifying() {
    let sink = Sink::start().await;
    let routing = format!(
        "global: {{resolve_timeout: 5m}}\nroute: {{receiver: team, group_by: [n], group_wait: 0s}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        sink.address()
    );
    let tocsin = TocsinBuilder::new(&routing)
        .flag("--no-config.auto-reload")
        .flag("--cluster.listen-address=")
        .start()
        .await;
    for (number, (text, received)) in [
        ("", "prometheus.yml:1:1: the file is empty"),
        ("global:\n", "neither a prometheus.yml nor an alertmanager.yml"),
        ("global: {resolve_timeout: 5m}\n", "no route provided in config"),
        ("alerting: {}\n", "was alertmanager.yml and is now prometheus.yml"),
    ]
    .into_iter()
    .enumerate()
    {
        tocsin.set_config(text);
        let (status, response) = tocsin.reload().await;
        assert!(status == 500 && response.contains(received), "{status} {response}");
        assert_eq!(
            tocsin.metric("alertmanager_config_last_reload_successful", &[]).await,
            Some(0.0)
        );
        assert_eq!(tocsin.push(&firing(number..number + 1)).await, Ok(200));
        eventually("the alert is notified", || async {
            (sink.received().len() == number + 1).then_some(())
        })
        .await;
    }
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_config_whose_only_alertmanager_is_tocsin_itself_is_rejected() {
    let sink = Sink::start().await;
    let target = sink.address().to_string();
    let mut tocsin =
        TocsinBuilder::new(&config("a", &target)).flag("--no-config.auto-reload").start().await;
    tocsin.set_config(&config("b", &tocsin.address()));
    let (status, response) = tocsin.reload().await;
    assert_eq!(status, 500);
    let received = "prometheus.yml:7:11: the only Alertmanager is this tocsin itself";
    assert!(
        response.contains(received) && response.contains("its own prometheus.yml"),
        "{response}"
    );
    assert_eq!(version_at(&tocsin, &sink, 0).await, "a");
    tocsin.assert_balance().await;
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.spawn();
    assert_eq!(tocsin.exit_code().await, Some(1));
    assert!(tocsin.log().contains(received));
}

#[tokio::test]
async fn a_config_without_a_destination_causes_a_warning() {
    let tocsin = TocsinBuilder::new("global: {external_labels: {a: b}}").start().await;
    tocsin.wait_for_log(&["level=WARN", "alerts are not delivered anywhere"]).await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(
        ready.contains("\nconfiguration: loaded; alerts are not delivered anywhere: "),
        "{ready}"
    );
}

/// The entry of `target` in a list of Alertmanagers.
fn entry(target: &str, more: &str) -> String {
    format!("    - static_configs:\n        - targets: ['{target}']\n{more}")
}

fn alerting(entries: &[String]) -> String {
    format!("alerting:\n  alertmanagers:\n{}", entries.concat())
}

/// The queue between two attempts: `length` and `oldest` leave out the alerts in flight.
async fn queue(tocsin: &Tocsin, url: &str) -> Option<Value> {
    eventually("no request in flight", || async {
        let queues = tocsin.json("/api/v1/queues").await;
        let mut queues = queues["data"]["alertmanagers"].as_array()?.iter();
        let queue = queues.find(|queue| queue["alertmanager"] == url);
        queue.is_none_or(|queue| queue["inFlight"] == 0).then(|| queue.cloned())
    })
    .await
}

#[tokio::test]
async fn a_queue_survives_when_its_entry_moves() {
    let address = format!("127.0.0.1:{}", free_port());
    let other = Sink::start().await;
    let url = format!("http://{address}/api/v2/alerts");
    let tocsin = TocsinBuilder::new(&alerting(&[entry(&address, "")])).start().await;
    assert_eq!(tocsin.push(&firing(0..50)).await, Ok(200));
    let before = eventually("a failed request", || async {
        queue(&tocsin, &url)
            .await
            .filter(|queue| queue["length"] == 50 && queue["lastAnswer"].is_object())
    })
    .await;

    tocsin.set_config(&alerting(&[entry(&other.address().to_string(), ""), entry(&address, "")]));
    assert_eq!(tocsin.reload().await.0, 200);
    other.wait_for(50).await;
    let after = queue(&tocsin, &url).await.expect("the queue");
    for field in ["oldest", "capacity"] {
        assert_eq!(after[field], before[field], "{field}");
    }
    assert_eq!(tocsin.push(&firing(50..60)).await, Ok(200));
    let sink = Sink::start_at(address.parse().expect("an address")).await;
    sink.wait_for(60).await;
    assert_eq!(sink.accepted_labels("n"), numbers(0..60));
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn all_firing_alerts_are_sent_to_a_changed_path() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Slow(Duration::from_millis(300)));
    let address = sink.address().to_string();
    let tocsin = TocsinBuilder::new(&alerting(&[entry(&address, "")]))
        .flag("--alertmanager.notification-batch-size=10")
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..100)).await, Ok(200));
    sink.wait_for(10).await;
    tocsin.set_config(&alerting(&[entry(&address, "      path_prefix: /new\n")]));
    assert_eq!(tocsin.reload().await.0, 200);
    eventually("100 alerts at the new path", || async {
        let received = sink.received();
        let new = received.iter().filter(|request| request.path == "/new/api/v2/alerts");
        let found: BTreeSet<_> = new
            .flat_map(Received::alerts)
            .filter_map(|alert| alert["labels"]["n"].as_str())
            .collect();
        (found.len() == 100).then_some(())
    })
    .await;
    let old = format!("http://{address}/api/v2/alerts");
    eventually("the old queue is gone", || async {
        queue(&tocsin, &old).await.is_none().then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn changing_an_entrys_settings_loses_no_alerts() {
    let address = format!("127.0.0.1:{}", free_port());
    let tocsin = TocsinBuilder::new(&alerting(&[entry(&address, "")])).start().await;
    assert_eq!(tocsin.push(&firing(0..50)).await, Ok(200));
    tocsin.set_config(&alerting(&[entry(&address, "      timeout: 7s\n")]));
    assert_eq!(tocsin.reload().await.0, 200);
    let sink = Sink::start_at(address.parse().expect("an address")).await;
    sink.wait_for(50).await;
    assert_eq!(sink.accepted_labels("n"), numbers(0..50));
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn two_identical_entries_share_one_queue() {
    let address = format!("127.0.0.1:{}", free_port());
    let url = format!("http://{address}/api/v2/alerts");
    let same = || entry(&address, "");
    let tocsin = TocsinBuilder::new(&alerting(&[same(), same()])).start().await;
    tocsin
        .wait_for_log(&["level=WARN", "Two entries of alerting.alertmanagers are the same"])
        .await;
    assert_eq!(tocsin.push(&firing(0..50)).await, Ok(200));
    let before = eventually("a failed request", || async {
        queue(&tocsin, &url)
            .await
            .filter(|queue| queue["length"] == 50 && queue["lastAnswer"].is_object())
    })
    .await;
    let other = Sink::start().await;
    let queues = tocsin.json("/api/v1/queues").await;
    assert_eq!(queues["data"]["alertmanagers"].as_array().map(Vec::len), Some(1), "{queues}");
    // The queue survives the removal of either copy.
    for entries in
        [vec![entry(&other.address().to_string(), ""), same()], vec![same(), same()], vec![same()]]
    {
        tocsin.set_config(&alerting(&entries));
        assert_eq!(tocsin.reload().await.0, 200);
        let after = queue(&tocsin, &url).await.expect("the queue");
        assert_eq!((&after["oldest"], &after["length"]), (&before["oldest"], &before["length"]));
    }
    let sink = Sink::start_at(address.parse().expect("an address")).await;
    sink.wait_for(50).await;
    assert_eq!(tocsin.push(&firing(50..60)).await, Ok(200));
    sink.wait_for(60).await;
    assert_eq!(sink.accepted_labels("n"), numbers(0..60), "each once");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn template_files_are_reloaded_when_they_change() {
    let sink = Sink::start().await;
    let config = |pattern: &str| {
        format!(
            "templates: ['{pattern}']\nroute: {{receiver: a, group_by: [alertname], group_wait: 0s}}\n\
             receivers: [{{name: a, webhook_configs: [{{url: 'http://{}/', \
             payload: {{text: '{{{{ template `text` . }}}}'}}}}]}}]",
            sink.address()
        )
    };
    let template = |text: &str| format!("{{{{ define `text` }}}}{text}{{{{ end }}}}");
    let builder = TocsinBuilder::new(&config("*.tmpl")).file("text.tmpl", template("first"));
    let tocsin = builder.start().await;
    let assert_next_text = async |reloads: usize, text: &str| {
        eventually("a reload", || async {
            (tocsin.log().matches("Completed loading").count() >= reloads).then_some(())
        })
        .await;
        // The engine may take the push before the new configuration, so push until it shows.
        let pushes = std::cell::Cell::new(reloads * 10_000);
        eventually(text, || async {
            let number = pushes.replace(pushes.get() + 1);
            assert_eq!(tocsin.push(&firing(number..number + 1)).await, Ok(200));
            sink.bodies().iter().any(|body| body["text"] == text).then_some(())
        })
        .await;
    };
    assert_next_text(0, "first").await;
    tocsin.set_file("text.tmpl", &template("second"));
    assert_next_text(1, "second").await;

    // The configuration is rejected because of a file that only its new pattern matches.
    tocsin.set_file("text.new", "{{ end }}");
    tocsin.set_config(&config("*.new"));
    assert_eq!(tocsin.reload().await.0, 500);
    tocsin.set_file("text.new", &template("third"));
    assert_next_text(2, "third").await;
}
