//! Workloads from a push to a receiver, which runs in this process.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use tokio::time::Instant;

use super::mix::{self, CLUSTER, Mix};
use super::support::Sink;
use super::{Figure, Program, Size, configuration, configuration_with, mail, webhook_to};

/// How long a workload waits for its notifications.
const NOTIFICATION_TIMEOUT: Duration = Duration::from_secs(200);

/// The latency from POST to webhook at 1,000 new groups per second, one per request.
pub(super) fn page(program: &Program, size: Size) -> Vec<Figure> {
    const CONNECTIONS: usize = 8;
    let count = size.of(5_000);
    let mix = Mix::firing();
    let (inbox, sink) = Inbox::webhook();
    let server = program.start(&configuration(&sink, "group_by: [instance], group_wait: 0s", ""));
    let before = server.cpu_seconds();
    let first = Instant::now();
    let posted: HashMap<usize, Instant> = thread::scope(|scope| {
        let senders: Vec<_> = (0..CONNECTIONS)
            .map(|sender| {
                let mut connection = server.connect();
                let mix = &mix;
                scope.spawn(move || {
                    let mut posted = Vec::new();
                    for number in (sender..count).step_by(CONNECTIONS) {
                        let body = format!("[{}]", mix.alert(number));
                        let due = first + Duration::from_millis(number as u64);
                        thread::sleep(due.saturating_duration_since(Instant::now()));
                        posted.push((number, Instant::now()));
                        connection.post("/api/v2/alerts", &body);
                    }
                    posted
                })
            })
            .collect();
        senders.into_iter().flat_map(|sender| sender.join().expect("a sender")).collect()
    });
    inbox.wait(count);
    server.settle();
    let cpu = server.cpu_seconds() - before;
    let received = inbox.received();
    let mut latencies: Vec<f64> = received
        .iter()
        .filter_map(|(number, at)| {
            Some(at.duration_since(*posted.get(number)?).as_secs_f64() * 1000.0)
        })
        .collect();
    latencies.sort_by(f64::total_cmp);
    let percentile = |share: f64| latencies[((latencies.len() - 1) as f64 * share) as usize];
    vec![
        Figure::new("p50, ms", percentile(0.5)),
        Figure::new("p99, ms", percentile(0.99)),
        Figure::new("CPU ms per notification", cpu * 1e3 / count as f64),
        Figure::new("missing", (count - latencies.len()) as f64),
    ]
}

/// 50,000 groups of one alert are received and notified.
pub(super) fn groups(program: &Program, size: Size) -> Vec<Figure> {
    let (inbox, sink) = Inbox::webhook();
    storm(program, &webhook_to(&sink), &inbox, size.of(50_000), 0)
}

/// A tenth of [`groups`], which shows how the cost per group grows with their number.
pub(super) fn few_groups(program: &Program, size: Size) -> Vec<Figure> {
    let (inbox, sink) = Inbox::webhook();
    storm(program, &webhook_to(&sink), &inbox, size.of(5_000), 0)
}

/// 10,000 groups of one alert, spread over 5,000 routes.
pub(super) fn routes(program: &Program, size: Size) -> Vec<Figure> {
    let (inbox, sink) = Inbox::webhook();
    storm(program, &webhook_to(&sink), &inbox, size.of(10_000), size.of(5_000))
}

/// 5,000 groups of one alert, with the default Slack templates.
pub(super) fn slack(program: &Program, size: Size) -> Vec<Figure> {
    let inbox = Inbox::default();
    let record = inbox.recorder();
    let sink = Sink::responding(move |request| {
        record(request);
        "ok"
    });
    let slack = format!("slack_configs: [{{api_url: 'http://127.0.0.1:{}/'}}]", sink.port);
    storm(program, &slack, &inbox, size.of(5_000), 0)
}

/// 5,000 groups of one alert, with the default email templates and without TLS.
pub(super) fn email(program: &Program, size: Size) -> Vec<Figure> {
    let inbox = Inbox::default();
    let email = format!(
        "email_configs: [{{to: oncall@example.net, from: alerts@example.net, \
         smarthost: '127.0.0.1:{}', require_tls: false}}]",
        mail::start(inbox.recorder()).port
    );
    storm(program, &email, &inbox, size.of(5_000), 0)
}

/// Pushes `count` alerts, each a group of its own, and waits until `integration` has sent them to
/// `inbox`. They take turns among the child routes, if there are any.
fn storm(
    program: &Program,
    integration: &str,
    inbox: &Inbox,
    count: usize,
    routes: usize,
) -> Vec<Figure> {
    let children: Vec<_> =
        (0..routes).map(|team| format!("{{matchers: [unit=team-{team}]}}")).collect();
    let route = format!("group_by: [instance], group_wait: 1s, routes: [{}]", children.join(", "));
    let server = program.start(&configuration_with(integration, &route, ""));
    let (idle_kib, mix, mut notified) = (server.resident_kib(), Mix::firing(), 0);
    let cpu = server.cost(|| {
        server.connect().post_alerts(count, |number| match number.checked_rem(routes) {
            Some(team) => mix.labelled(number, &[("unit", &format!("team-{team}"))]),
            None => mix.alert(number),
        });
        notified = inbox.wait(count);
    });
    let bytes = server.resident_kib().saturating_sub(idle_kib) * 1024;
    vec![
        Figure::new("CPU ms per group", cpu * 1e3 / count as f64).at_most(0.8),
        Figure::new("resident bytes per group", bytes as f64 / count as f64),
        Figure::new("missing", (count - notified) as f64),
    ]
}

/// 50,000 alerts and 10,000 silences. Each silence has two matchers, one of which matches every
/// alert, and a tenth of them use a regex. tocsin matches silences on arrival, not at the flush.
pub(super) fn silences(program: &Program, size: Size) -> Vec<Figure> {
    let (count, alerts) = (size.of(10_000), size.of(50_000));
    let wait = size.seconds(if program.is_tocsin() { 3 } else { 10 });
    let (inbox, sink) = Inbox::webhook();
    let route = format!("group_by: [zone], group_wait: {wait}s, group_interval: 1h");
    let server = program.start(&configuration(&sink, &route, ""));
    let mut connection = server.connect();
    for number in 0..count {
        let (operator, value) = match number % 10 {
            0 => ("true", format!("node-{number:06}.*")),
            _ => ("false", mix::instance(format_args!("{number:06}"))),
        };
        let matchers = format!(
            r#"{{"name":"cluster","value":"{CLUSTER}","isRegex":false,"isEqual":true}},
            {{"name":"instance","value":"{value}","isRegex":{operator},"isEqual":true}}"#
        );
        connection.post("/api/v2/silences", &silence(&matchers));
    }
    // A hundred groups; the first hundred alerts of each are silenced.
    let mix = Mix::firing();
    let empty = server.cpu_seconds();
    connection.post_alerts(alerts, |number| {
        mix.labelled(number, &[("zone", &format!("zone-{}", number % 100))])
    });
    let flush = server.cost(|| {
        inbox.wait(100);
    });
    vec![
        Figure::new("first flush, CPU s", flush),
        Figure::new("including intake, CPU s", server.cpu_seconds() - empty),
    ]
}

/// The longest push while five alerts are matched against the most expensive regular expressions
/// that silences may have.
pub(super) fn slow_silences(program: &Program, size: Size) -> Vec<Figure> {
    if !program.is_tocsin() {
        return Vec::new();
    }
    // Each pattern, with the length of the label value that is slowest to match.
    let worst = [
        (".*a[abc]{990}".repeat(20) + "d.*", 50),
        (".*a[abc]{990}d.*".to_owned(), 990),
        (".*a[abc]{990}d.*".to_owned(), 60_000),
        ("((a?){100}){10}x".to_owned(), 450),
        ("[abc]?".repeat(1000) + "x", 450),
    ];
    let (inbox, sink) = Inbox::webhook();
    let route = "group_wait: 10h, routes: [{matchers: ['value!=\"\"'], group_by: [instance], group_wait: 0s}]";
    let server = program.start(&configuration(&sink, route, ""));
    let mut connection = server.connect();
    for (pattern, _) in &worst {
        let matcher =
            format!(r#"{{"name":"value","value":"{pattern}","isRegex":true,"isEqual":true}}"#);
        connection.post("/api/v2/silences", &silence(&matcher));
    }
    let mix = Mix::firing();
    let mut random = fastrand::Rng::with_seed(1);
    let mut longest = Duration::ZERO;
    let mut push = |alert: String| {
        let began = Instant::now();
        connection.post("/api/v2/alerts", &format!("[{alert}]"));
        longest = longest.max(began.elapsed());
    };
    for (number, (_, length)) in worst.iter().enumerate() {
        let value: String = (0..size.of(*length)).map(|_| random.char('a'..='c')).collect();
        push(mix.labelled(number, &[("value", &value)]));
    }
    let deadline = Instant::now() + NOTIFICATION_TIMEOUT;
    while inbox.received().len() < worst.len() {
        assert!(Instant::now() < deadline, "the alerts were not notified:\n{}", server.log());
        push(mix.alert(worst.len()));
        thread::sleep(Duration::from_millis(5));
    }
    // 50ms for a step of the engine, and as much for the journal's sync.
    vec![Figure::new("slowest push, ms", longest.as_secs_f64() * 1e3).limited_to(100.0)]
}

fn silence(matchers: &str) -> String {
    format!(
        r#"{{"matchers":[{matchers}],"startsAt":"2026-08-21T10:11:12Z","endsAt":"2099-08-21T10:11:12Z",
        "createdBy":"bench","comment":"bench"}}"#
    )
}

/// Repeated flushes of one group of sources and targets. Half of the targets are inhibited.
pub(super) fn inhibition(program: &Program, size: Size) -> Vec<Figure> {
    const FLUSHES: u64 = 3;
    let (rules, sources, targets) = (100, size.of(1_000), size.of(10_000));
    let interval = size.seconds(5);
    let (inbox, sink) = Inbox::webhook();
    let mut more = String::from("inhibit_rules:\n");
    for rule in 0..rules {
        writeln!(
            more,
            "  - {{source_matchers: ['unit=\"source-{rule}\"'], target_matchers: ['unit=\"target-{rule}\"'], equal: [zone]}}"
        )
        .expect("writing to a string succeeds");
    }
    let route =
        format!("group_by: [cluster], group_wait: {interval}s, group_interval: {interval}s");
    let server = program.start(&configuration(&sink, &route, &more));
    let mix = Mix::firing();
    server.connect().post_alerts(sources + targets, |number| {
        let (rule, turn) = (number % rules, number / rules);
        let (role, zone) = if number < sources {
            ("source", turn)
        } else {
            ("target", turn % (sources / rules).max(1) * 2)
        };
        mix.labelled(
            number,
            &[("unit", &format!("{role}-{rule}")), ("zone", &format!("zone-{zone}"))],
        )
    });
    inbox.wait(1);
    thread::sleep(Duration::from_millis(interval * 1500));
    let before = server.cpu_seconds();
    thread::sleep(Duration::from_secs(interval * FLUSHES));
    let cpu = (server.cpu_seconds() - before) / FLUSHES as f64;
    vec![Figure::new("CPU ms per flush", cpu * 1e3)]
}

/// The time of the first notification of each alert, by the alert's number.
#[derive(Clone, Default)]
struct Inbox(Arc<Mutex<HashMap<usize, Instant>>>);

impl Inbox {
    fn webhook() -> (Self, Sink) {
        let inbox = Self::default();
        let sink = Sink::start(inbox.recorder());
        (inbox, sink)
    }

    /// Returns the function that a sink calls with each notification.
    fn recorder(&self) -> impl Fn(&[u8]) + Clone + Send + use<> {
        let inbox = self.clone();
        move |notification| {
            let now = Instant::now();
            if let Some(number) = mix::number_in(&String::from_utf8_lossy(notification)) {
                inbox.received().entry(number).or_insert(now);
            }
        }
    }

    fn received(&self) -> MutexGuard<'_, HashMap<usize, Instant>> {
        self.0.lock().expect("an unpoisoned lock")
    }

    /// Waits for `count` alerts or the timeout. Returns how many have arrived.
    fn wait(&self, count: usize) -> usize {
        let deadline = Instant::now() + NOTIFICATION_TIMEOUT;
        loop {
            let received = self.received().len();
            if received >= count || Instant::now() >= deadline {
                return received;
            }
            thread::sleep(Duration::from_millis(50));
        }
    }
}
