//! The metrics reference lists exactly the metrics that tocsin has: its own by name, and those
//! that it shares with Prometheus and Alertmanager by family.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::assert_documented;
use super::markdown::{Page, code_spans, files, is_test, read, root};
use crate::harness::{LOOPBACK, Sink, TocsinBuilder, firing, free_addr, self_signed};

const PAGE: &str = "docs/reference/metrics.md";
/// A key of test files, and the labels of the alerts that tocsin raises.
const NOT_METRICS: [&str; 5] =
    ["tocsin_file", "tocsin_host", "tocsin_batch", "tocsin_receiver", "tocsin_route"];

/// The metrics of a running tocsin with forwarding, local delivery and a TLS cluster.
async fn exposition() -> String {
    let alertmanager = Sink::start().await;
    let pair = self_signed(LOOPBACK, false);
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("alertmanager.yml", "route: {receiver: none}\nreceivers: [{name: none}]\n")
        .file("cert.pem", &pair.cert)
        .file("key.pem", &pair.key)
        .file(
            "tls.yml",
            "tls_server_config: {cert_file: cert.pem, key_file: key.pem}\n\
             tls_client_config: {ca_file: cert.pem}\n",
        )
        .flag("--config.file=alertmanager.yml")
        .flag("--enable-feature=event-recorder")
        .flag("--cluster.tls-config=tls.yml")
        .flag(format!("--cluster.listen-address={}", free_addr()))
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    tocsin.wait_for_metric("prometheus_notifications_sent_total", 1.0).await;
    tocsin.get("/metrics").await.expect("metrics")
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

/// The label names of the first sample of a metric, if it has one.
fn labels(exposition: &str, name: &str) -> Option<BTreeSet<String>> {
    let sample = Regex::new(&format!(r"(?m)^{name}(?:_count)?(\{{.*\}}|) ")).expect("a regex");
    let label = Regex::new(r#"(\w+)="[^"]*""#).expect("a regex");
    let labels = sample.captures(exposition)?.get(1)?.as_str();
    Some(label.captures_iter(labels).map(|found| found[1].to_owned()).collect())
}

/// The shared metrics in a family such as `prometheus_sd_*`. A name without `*` stands for itself,
/// and so does an empty family, which is then reported as stale.
fn members(family: &str, existing: &BTreeSet<String>) -> Vec<String> {
    let is_member = |name: &&String| {
        !name.starts_with("tocsin_")
            && family.strip_suffix('*').is_some_and(|prefix| name.starts_with(prefix))
    };
    let members: Vec<String> = existing.iter().filter(is_member).cloned().collect();
    if members.is_empty() { vec![family.to_owned()] } else { members }
}

#[tokio::test]
async fn the_metrics_reference_lists_every_metric() {
    let exposition = exposition().await;
    let types: BTreeMap<&str, &str> = exposition
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '))
        .collect();
    let mut existing = names_in_the_code();
    existing.extend(types.keys().map(ToString::to_string));

    let page = Page::read(PAGE);
    let rows = page.table("| Metric | Type | Labels |");
    let list_items = page.prose.iter().filter(|line| line.starts_with("- "));
    let families = list_items.flat_map(|line| code_spans(line));
    let shared = families.flat_map(|family| members(family, &existing));
    let documented =
        rows.iter().map(|row| code_spans(&row[0])[0].to_owned()).chain(shared).collect();
    assert_documented(PAGE, &existing, &documented);

    for row in &rows {
        let name = code_spans(&row[0])[0];
        if let Some(actual) = labels(&exposition, name) {
            assert_eq!(row[1], types[name], "the type of {name}");
            let documented = code_spans(&row[2]).into_iter().map(str::to_owned).collect();
            assert_eq!(actual, documented, "the labels of {name}");
        }
    }
}
