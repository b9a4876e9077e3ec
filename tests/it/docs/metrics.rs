//! Generates the table of tocsin's own metrics from `# HELP`, and checks that the page lists the
//! families of those that it shares with Prometheus and Alertmanager.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;
use serde_json::json;
use tokio::time::{Duration, Instant, sleep};

use super::assert_documented;
use super::markdown::{Page, code_spans, files, is_test, read, root};
use crate::harness::{
    BACKUP_TIMERS, DEADLINE, LOOPBACK, Reply, Sink, Tocsin, TocsinBuilder, ago, backup, firing,
    free_addr, self_signed,
};

const PAGE: &str = "docs/reference/metrics.md";
const UPDATE: &str = "UPDATE_DOCS=1 cargo test --test it docs::metrics";
const TABLE_HEADER: &str = "| Metric | Type | Labels | Help |\n|---|---|---|---|\n";
/// A key of test files, the labels of the alerts that tocsin raises, and a late alert's annotation.
const NOT_METRICS: [&str; 7] = [
    "tocsin_file",
    "tocsin_host",
    "tocsin_batch",
    "tocsin_receiver",
    "tocsin_route",
    "tocsin_ended_at",
    "tocsin_last_reported_at",
];

/// A standalone tocsin whose receiver fails and is escalated, and whose rule engine falls silent.
async fn start_standalone(sink: &Sink) -> Tocsin {
    sink.set_reply_at("/fallback", Reply::Status(403));
    let tocsin_yml = format!(
        "extra_receivers: [{{name: lead, webhook_configs: [{{url: 'http://{}/lead'}}]}}]\n\
         escalations: [{{from: [backup], to: lead, when: undelivered, after: 1s}}]\n\
         expected_alerts: [{{name: job, matchers: [alertname=Job], within: 1h}}]\n",
        sink.address()
    );
    let builder = TocsinBuilder::new(&backup(sink, BACKUP_TIMERS)).file("tocsin.yml", tocsin_yml);
    let tocsin = builder.flag("--config.file=tocsin.yml").start().await;

    // Only a sender that has resent an alert is expected to keep resending.
    for _ in 0..2 {
        let link = "http://prometheus:9090/graph?g0.expr=up";
        let alert =
            json!({ "labels": { "alertname": "Down" }, "endsAt": ago(-3), "generatorURL": link });
        assert_eq!(tocsin.push(&json!([alert])).await, Ok(200));
    }
    tocsin
}

/// A sidecar with a backup, relabeling and a TLS cluster.
async fn start_sidecar(sink: &Sink, alertmanager: &Tocsin) -> Tocsin {
    let prometheus_yml = format!(
        "alerting:\n  alertmanagers: [{{static_configs: [{{targets: ['{}']}}]}}]\n  \
         alert_relabel_configs: [{{action: drop, source_labels: [alertname], regex: Noise}}]\n",
        alertmanager.address()
    );
    let pair = self_signed(LOOPBACK, false);
    let tocsin = TocsinBuilder::new(&prometheus_yml)
        .file("fallback.yml", backup(sink, BACKUP_TIMERS))
        .file("cert.pem", &pair.cert)
        .file("key.pem", &pair.key)
        .file(
            "tls.yml",
            "tls_server_config: {cert_file: cert.pem, key_file: key.pem}\n\
             tls_client_config: {ca_file: cert.pem}\n",
        )
        .flag("--config.file=fallback.yml")
        .flag("--delivery.pagers=webhook")
        .flag("--delivery.confirm-interval=1s")
        .flag("--enable-feature=event-recorder")
        .flag("--cluster.tls-config=tls.yml")
        .flag(format!("--cluster.listen-address={}", free_addr()))
        .start()
        .await;
    assert_eq!(tocsin.push(&json!([{ "labels": { "alertname": "Noise" } }])).await, Ok(200));
    tocsin
}

async fn start_shadow(sink: &Sink) -> Tocsin {
    TocsinBuilder::forwarding_to(&[sink.address().to_string()])
        .file("alertmanager.yml", backup(sink, BACKUP_TIMERS))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.local=shadow")
        .start()
        .await
}

/// Scrapes tocsins in three modes, until each of `names` has appeared in one of them.
async fn exposition(names: &BTreeSet<String>) -> String {
    let sink = Sink::start().await;
    let standalone = start_standalone(&sink).await;
    let (sidecar, shadow) = tokio::join!(start_sidecar(&sink, &standalone), start_shadow(&sink));
    let tocsins = [standalone, sidecar, shadow];
    for tocsin in &tocsins {
        assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    }

    let mut exposition = String::new();
    let deadline = Instant::now() + DEADLINE;
    loop {
        sleep(Duration::from_millis(500)).await;
        for tocsin in &tocsins {
            exposition += &tocsin.get("/metrics").await.expect("metrics");
        }

        let helps = comments(&exposition, "# HELP ");
        let missing =
            Vec::from_iter(names.iter().filter(|name| !helps.contains_key(name.as_str())));
        if missing.is_empty() {
            return exposition;
        }
        assert!(Instant::now() < deadline, "let a tocsin in this file export {missing:?}");
    }
}

/// The text of each line that starts with `prefix`, such as `# TYPE `, by metric name.
fn comments<'a>(exposition: &'a str, prefix: &str) -> BTreeMap<&'a str, &'a str> {
    exposition.lines().filter_map(|line| line.strip_prefix(prefix)?.split_once(' ')).collect()
}

/// Metric names in string literals. This finds those that appear only after their first event.
fn names_in_the_code() -> BTreeSet<String> {
    let name = Regex::new(r#""((tocsin|alertmanager|prometheus)_[a-z0-9_]+)""#).expect("a regex");
    let mut names = BTreeSet::new();
    for file in files(&root().join("src"), "rs").into_iter().filter(|file| !is_test(file)) {
        let source = read(&file);
        let code = source.split("\nmod tests {").next().unwrap_or_default();
        // Other strings, such as the names of recorded events, also use the upstream prefixes.
        let defines_metrics = file.ends_with("metrics.rs") || code.contains("use prometheus::");
        let found = name.captures_iter(code).filter(|at| defines_metrics || &at[2] == "tocsin");
        let found = found.map(|found| found[1].to_owned());
        names.extend(
            found.filter(|name| !name.ends_with("_event") && !NOT_METRICS.contains(&name.as_str())),
        );
    }
    names
}

/// The label names of the first sample of a metric, as a table cell.
fn labels(exposition: &str, name: &str) -> String {
    let sample = Regex::new(&format!(r"(?m)^{name}(?:_count)?(\{{.*\}}|) ")).expect("a regex");
    let label = Regex::new(r#"(\w+)="[^"]*""#).expect("a regex");
    let labels = &sample.captures(exposition).expect("a sample")[1];
    Vec::from_iter(label.captures_iter(labels).map(|found| format!("`{}`", &found[1]))).join(", ")
}

/// Returns the page with a new table of `names`.
fn with_table(page: &str, names: &BTreeSet<String>, exposition: &str) -> String {
    let (types, helps) = (comments(exposition, "# TYPE "), comments(exposition, "# HELP "));
    let rows = names.iter().map(String::as_str).map(|name| {
        format!("| `{name}` | {} | {} | {} |", types[name], labels(exposition, name), helps[name])
    });

    let (before, table) = page.split_once(TABLE_HEADER).expect("the table");
    let (_, after) = table.split_once("\n\n").expect("its end");
    format!("{before}{TABLE_HEADER}{}\n\n{after}", Vec::from_iter(rows).join("\n"))
}

/// The shared metrics in a family such as `prometheus_sd_*`. A name without `*` stands for itself,
/// and so does an empty family, which is then reported as stale.
fn members(family: &str, existing: &BTreeSet<String>) -> Vec<String> {
    let is_member =
        |name: &&String| family.strip_suffix('*').is_some_and(|prefix| name.starts_with(prefix));
    let members: Vec<String> = existing.iter().filter(is_member).cloned().collect();
    if members.is_empty() { vec![family.to_owned()] } else { members }
}

#[tokio::test]
async fn the_page_of_metrics_is_current() {
    let is_own = |name: &String| name.starts_with("tocsin_");
    let own = names_in_the_code().into_iter().filter(is_own).collect();
    let exposition = exposition(&own).await;
    let exported = comments(&exposition, "# TYPE ").into_keys().map(String::from);
    let (own, shared): (BTreeSet<_>, BTreeSet<_>) =
        names_in_the_code().into_iter().chain(exported).partition(is_own);

    let generated = with_table(&read(PAGE), &own, &exposition);
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(root().join(PAGE), &generated).expect("the page");
    }
    assert!(read(PAGE) == generated, "{PAGE} differs from /metrics. Run: {UPDATE}");

    let page = Page::read(PAGE);
    let list_items = page.prose.iter().filter(|line| line.starts_with("- "));
    let families = list_items.flat_map(|line| code_spans(line));
    let documented = families.flat_map(|family| members(family, &shared)).collect();
    assert_documented(PAGE, &shared, &documented);
}
