//! Counts the instructions that a fixed piece of work takes. Other than time they depend little on the machine, and not
//! on what else it does: slower code shows on the day it comes.
//!
//!     packaging/build.sh
//!     TOCSIN_BINARY=$PWD/target/packages/tocsin cargo bench --bench against_alertmanager -- instructions [LIMIT…]
//!
//! Prints thousands of instructions for each part of the work, and fails if one is above its limit; the limits stand in
//! the order of the parts. Needs Valgrind. The history is off: how much it writes at once depends on time.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use super::support::{PLAIN, Server, Sink, alert, program};
use super::{FIRING, now};

/// Alerts that stay in one group, and alerts that each have a group of their own and are notified.
const ALERTS: usize = 5120;
const GROUPS: usize = 512;

pub(super) fn count(limits: &[String]) {
    let notified = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&notified);
    let sink = Sink::start(move |_request| {
        counter.fetch_add(1, Ordering::Relaxed);
    });
    let configuration = format!(
        "route: {{receiver: sink, group_by: [namespace], group_wait: 10h, routes: [{{matchers: ['fstype=\"own\"'], \
         group_by: [instance], group_wait: 0s}}]}}\nreceivers: [{{name: sink, webhook_configs: \
         [{{url: 'http://127.0.0.1:{}/'}}]}}]\n",
        sink.port
    );
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--callgrind-out-file=counted"]).arg(program());
    let server = Server::start(valgrind, &configuration, &["--history.enabled=false"]);
    instructions(&server);
    let mut limits = limits.iter().filter_map(|limit| limit.parse::<f64>().ok());
    let mut too_many = Vec::new();
    let mut part = |name: &str, times: usize| {
        let thousands = instructions(&server) as f64 / times as f64 / 1e3;
        println!("{name:<30} {thousands:>8.1}");
        too_many.extend(limits.next().filter(|limit| thousands > *limit).map(|_limit| name.to_owned()));
    };
    let begin = now();
    let mut connection = server.connect();
    connection.post_alerts(ALERTS, |number| alert(number, PLAIN, &begin, FIRING));
    part("a new alert", ALERTS);
    connection.post_alerts(ALERTS, |number| alert(number, PLAIN, &begin, "2099-08-21T10:12:12.345Z"));
    part("a repeat", ALERTS);
    for _time in 0..4 {
        server.get("/api/v2/alerts");
    }
    part("an alert in a list", ALERTS * 4);
    // One after the other: how many are on their way at a time would make a difference.
    for number in 0..GROUPS {
        let alert = alert(number, r#""device":"sda","fstype":"own","#, &begin, FIRING);
        connection.post("/api/v2/alerts", &format!("[{alert}]"));
        while notified.load(Ordering::Relaxed) <= number {
            thread::sleep(Duration::from_millis(1));
        }
    }
    part("a notification of one alert", GROUPS);
    // Then the journal starts anew with all alerts, which is no work of theirs.
    let log = std::fs::read_to_string(server.directory.join("log")).unwrap_or_default();
    if log.contains("kept in memory only") {
        println!("the disk was too slow: the limits do not count");
        return;
    }
    assert!(too_many.is_empty(), "more instructions than the limit: {}", too_many.join(", "));
}

/// How many instructions the process has executed since this was last asked.
fn instructions(server: &Server) -> u64 {
    server.settle();
    let dump = Command::new("callgrind_control").arg("--dump").arg(server.child.id().to_string()).output();
    assert!(dump.as_ref().is_ok_and(|output| output.status.success()), "{dump:?}");
    let dumps = std::fs::read_dir(&server.directory).expect("its directory").flatten();
    let newest = dumps
        .filter(|file| file.file_name().to_string_lossy().starts_with("counted."))
        .max_by_key(|file| file.metadata().and_then(|file| file.modified()).ok())
        .expect("a dump");
    let text = std::fs::read_to_string(newest.path()).expect("a dump");
    let total = text.lines().find_map(|line| line.strip_prefix("totals: ")?.trim().parse().ok());
    total.expect("a total")
}
