//! Query latency on a month of history, in which 10,000 alerts a day fire, are forwarded, are
//! notified and resolve.
//!
//!     cargo bench --bench history [-- different]
//!
//! It queries a running tocsin as `history`, `explain` and `report` do, then runs the SQL in
//! `docs/reference/history.md` on an export. Each alert fires ten times; with `different`, all alerts are
//! distinct. `--test` uses a hundredth of the data.

#[expect(dead_code, reason = "other benches use the rest")]
mod support;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use support::Server;
use tocsin::engine::{
    DecisionReason, FiringDecision, GroupOrigin, NotifyRequest, Report, RequestStatus,
};
use tocsin::history::{ExportWriter, History, HistoryEvent, Rules, Settings, recorded_until};
use tocsin::model::{
    Alert, Change, ChangeOutcome, DeliveryId, Destination, Fingerprint, IntegrationId, LabelSet,
    NotificationReason, Receipt, Timestamp, hash_labels,
};
use tokio::time::Instant;

const DAYS: u64 = 30;
const ALERTS: u64 = 10_000 * DAYS;
/// Each query runs seven times. `TIME` is the middle of the month, and `FINGERPRINT` belongs to the
/// alert that fires then.
const QUERIES: [(&str, &str); 13] = [
    ("latest events", "history"),
    ("web UI, last 24h", "history?hours=24"),
    ("by receiver", "history?receiver=team-3"),
    ("by alert name", "history?filter=alertname=%22Alert7%22"),
    ("by text", "history?text=node-0007"),
    ("explain by alert name", "explain?filter=alertname=%22Alert7%22"),
    ("explain by instance", "explain?filter=instance=%22node-0007:9100%22"),
    ("explain by regex", "explain?filter=instance=~%22node-0007.*%22"),
    ("explain by severity", "explain?filter=severity=%22warning%22"),
    ("explain by fingerprint", "explain/FINGERPRINT"),
    ("explain the past, verbose", "explain?filter=alertname=%22Alert7%22&at=TIME&verbose=true"),
    ("explain an unknown alert", "explain?filter=alertname=%22Never%22"),
    ("report, 7d", "report?tz=Europe/Berlin"),
];

fn main() {
    let has_argument = |wanted: &str| std::env::args().any(|argument| argument == wanted);
    let count = if has_argument("--test") { ALERTS / 100 } else { ALERTS };
    let instances = if has_argument("different") { u64::MAX } else { 600 };
    let configuration = "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n";
    let server = Server::start(Command::new(support::program()), configuration, &[]);
    let data = server.directory.join("data");
    // The server's own history writer is idle meanwhile.
    let history = record(&data, count, instances);
    let files = ["history.db", "history.db-wal"].map(|name| std::fs::metadata(data.join(name)));
    let bytes: u64 = files.iter().flatten().map(std::fs::Metadata::len).sum();
    println!("{count} alerts, {:.0} MB", bytes as f64 / 1e6);
    let middle = (jiff::Timestamp::now() - Duration::from_hours(24 * DAYS / 2)).to_string();
    let fingerprint = Fingerprint::of(&labels(count / 2, instances)).to_string();
    for (name, path) in QUERIES {
        let path = path.replace("TIME", &middle).replace("FINGERPRINT", &fingerprint);
        let mut times: Vec<Duration> =
            (0..7).map(|_time| time_query(&server, &path, count)).collect();
        times.sort_unstable();
        println!("{name:<28} {:>8.1?} {:>8.1?}", times[0], times[3]);
    }
    println!("memory: {} KiB", server.resident_kib());
    commands(&server, count);
    let copy = server.directory.join("copy.db");
    let began = Instant::now();
    let (mut rows, mut export) = (history.rows(), ExportWriter::create(&copy).expect("a copy"));
    while let Some(chunk) = rows.next_chunk().expect("a chunk") {
        export.write_chunk(&chunk).expect("rows");
    }
    export.finish().expect("a copy");
    println!("{:<28} {:>8.1?}", "export", began.elapsed());
    let copy = rusqlite::Connection::open(copy).expect("the copy");
    let markdown =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/history.md"))
            .expect("the page");
    for text in markdown.split("```sql\n").skip(1).filter_map(|rest| rest.split("```").next()) {
        let began = Instant::now();
        let mut query = copy.prepare(text).expect("a query");
        let mut rows = query.query([]).expect("rows");
        while rows.next().expect("a row").is_some() {}
        println!("{:>8.1?} {}", began.elapsed(), text.lines().next().unwrap_or_default());
    }
}

/// Times `tocsin replay` on five days (100,000 changes), and `tocsin test` on 200 cases.
fn commands(server: &Server, count: u64) {
    let write =
        |name: &str, text: &str| std::fs::write(server.directory.join(name), text).expect("a file");
    let receivers = "receivers: [{name: team, webhook_configs: [url: 'http://team/']}]";
    for (name, wait) in [("old.yml", "30s"), ("new.yml", "1m")] {
        write(
            name,
            &format!(
                "route: {{receiver: team, group_by: [alertname], group_wait: {wait}}}\n{receivers}"
            ),
        );
    }
    let case = |number| {
        format!(
            "- name: case {number}\n  alerts: [{{labels: {{alertname: A}}, from: 0m, until: 1h}}]\n  \
             expected_notifications:\n  - {{at: 30s, receiver: team, firing: [alertname: A]}}\n  \
             - {{at: 1h30s, receiver: team, resolved: [alertname: A]}}\n"
        )
    };
    write(
        "cases.yml",
        &format!("config_file: old.yml\ntests:\n{}", (0..200).map(case).collect::<String>()),
    );
    for (name, arguments) in [
        (
            &*format!("replay of {} changes", count / DAYS * 5 * 2),
            "replay --since=5d --old.file=old.yml --config.file=new.yml",
        ),
        ("test of 200 cases", "test cases.yml"),
    ] {
        let began = Instant::now();
        let output = Command::new(support::program())
            .current_dir(&server.directory)
            .args(arguments.split(' '))
            .output();
        assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
        println!("{name:<28} {:>8.1?}", began.elapsed());
    }
}

/// The latency of one query.
fn time_query(server: &Server, path: &str, count: u64) -> Duration {
    let began = Instant::now();
    let response =
        String::from_utf8(server.raw_get(&format!("/api/v1/{path}")).expect("a response"))
            .expect("UTF-8");
    let took = began.elapsed();
    let is_expected = match path {
        "history" => {
            response.contains(&format!(r#""counts":{{"notified":{count},"resolved":{count}}}"#))
        }
        _ if path.starts_with("report") => response.contains(r#""name":"team-3""#),
        _ if path.contains("Never") => response.starts_with("HTTP/1.1 404"),
        _ if path.starts_with("explain") => response.contains(r#""verdict":"#),
        _ => response.starts_with("HTTP/1.1 200"),
    };
    assert!(is_expected, "{path}: {}", &response[..response.len().min(400)]);
    took
}

fn record(directory: &Path, count: u64, instances: u64) -> History {
    let clock = || Timestamp::from_unix_millis(jiff::Timestamp::now().as_millisecond());
    let settings = Settings {
        directory: directory.to_owned(),
        retention_time: Duration::MAX,
        retention_bytes: u64::MAX,
        rebuild_memory_bytes: 0,
        clock,
    };
    let history = History::start(&settings, Rules::default(), false).expect("a thread");
    let begin = clock() - Duration::from_hours(24 * DAYS);
    for number in 0..count {
        let at = begin
            + Duration::from_hours(24 * DAYS) * u32::try_from(number).unwrap_or(0) / count as u32;
        history.record(events(number, at, instances));
        // Wait for the writer, so that its queue does not overflow. The upper limit excludes the
        // server's startup event, which has the current time.
        let (before, after) = (at - Duration::from_hours(1), at + Duration::from_hours(24));
        let is_written =
            || recorded_until(directory).is_some_and(|until| (before..after).contains(&until));
        while number % 2000 == 0 && !is_written() {
            thread::sleep(Duration::from_millis(10));
        }
    }
    history.stop();
    assert_eq!(history.health().dropped, 0);
    history
}

/// The labels of an alert. There are 50 rules, each with `instances` instances.
fn labels(number: u64, instances: u64) -> LabelSet {
    let (name, instance) =
        (format!("Alert{}", number % 50), format!("node-{:04}:9100", number * 7 / 50 % instances));
    let severity = if number % 50 < 5 { "critical" } else { "warning" };
    LabelSet::from_iter([
        ("alertname", &*name),
        ("cluster", "eu-west-1-prod"),
        ("instance", &instance),
        ("job", "node-exporter"),
        ("namespace", "monitoring"),
        ("prometheus", "monitoring/k8s"),
        ("severity", severity),
    ])
}

/// The events of one alert, from firing to the notification of its resolve.
fn events(number: u64, at: Timestamp, instances: u64) -> [HistoryEvent; 7] {
    let labels = labels(number, instances);
    let [name, instance] =
        ["alertname", "instance"].map(|name| labels.get(name).unwrap_or_default());
    let text =
        format!("{instance} has been at {number} of what it can bear for more than five minutes.");
    let firing = Alert {
        labels: labels.clone(),
        annotations: [("description", &*text), ("summary", name)].into_iter().collect(),
        starts_at: at,
        ends_at: at + Duration::from_hours(1),
        updated_at: at,
        generator_url: format!("http://prometheus:9090/graph?g0.expr={name}+%3D%3D+0&g0.tab=1")
            .into(),
        timeout: false,
    };
    let resolved = Alert { ends_at: at + Duration::from_mins(9), ..firing.clone() };
    let (firing, resolved) = (Arc::new(firing), Arc::new(resolved));
    let event = |seconds, report| HistoryEvent {
        at: at + Duration::from_secs(seconds),
        report,
        receipt: Some(Box::new(Receipt::new("200 OK".to_owned(), Duration::from_millis(7)))),
        push: None,
        rules: Rules::default(),
    };
    let changed = |alert: &Arc<Alert>, change| Report::Changed {
        alert: Arc::clone(alert),
        hash: hash_labels(&alert.labels),
        change,
    };
    let forwarded = |alert: &Arc<Alert>, change| Report::Forwarded {
        to: Destination { set: [1; 16], url: "http://am-1:9093/api/v2/alerts".into() },
        outcomes: vec![(Arc::clone(alert), change, ChangeOutcome::Delivered)],
    };
    let receiver: Arc<str> = format!("team-{}", number % 10).into();
    let notified = |delivery, seconds, alert: &Arc<Alert>| Report::Notify {
        request: Box::new(NotifyRequest {
            is_after_acknowledgement: false,
            fallback_reason: String::new(),
            delivery: DeliveryId(delivery),
            group: GroupOrigin {
                key: "{}:{}".into(),
                labels: LabelSet::from_iter([("alertname", name)]),
                receiver: Arc::clone(&receiver),
                route: None,
            },
            integration: IntegrationId {
                receiver: Arc::clone(&receiver),
                kind: "webhook".into(),
                index: 0,
            },
            reason: NotificationReason::FirstNotification,
            backup: false,
            attempts: 1,
            flushed_at: at + Duration::from_secs(seconds),
            alerts: vec![Arc::clone(alert)],
            newly_firing: Arc::default(),
            muted: Vec::new(),
        }),
        answer: RequestStatus::Accepted,
    };
    let waiting = FiringDecision {
        at,
        alert: hash_labels(&labels),
        receiver: Arc::clone(&receiver),
        integration: None,
        reason: DecisionReason::GroupWait,
        until: Some(at + Duration::from_secs(30)),
    };
    [
        event(0, changed(&firing, Change::Firing)),
        event(0, Report::Decided(vec![waiting])),
        event(1, forwarded(&firing, Change::Firing)),
        event(31, notified(number * 2, 30, &firing)),
        event(540, changed(&resolved, Change::Resolved)),
        event(541, forwarded(&resolved, Change::Resolved)),
        event(571, notified(number * 2 + 1, 570, &resolved)),
    ]
}
