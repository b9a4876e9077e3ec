//! Nothing that blocks around tocsin stops the paging: not an unread log, and not a hung disk.

mod blocking_calls;

use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::unix::pipe;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::{
    DEADLINE, Reply, Sink, Tocsin, TocsinBuilder, compile_library, eventually, firing, free_addr,
    numbers, wait_for_check,
};

/// It must outlast the minute after which a peer first records its contact.
const OUTAGE: Duration = Duration::from_mins(3);

/// Makes standard error a full pipe that nothing reads.
const UNREAD_LOG: [&str; 4] =
    ["sh", "-ec", "mkfifo log; exec 2<>log; yes '' | head -c 65536 >&2; exec \"$@\"", "sh"];

/// Makes each sync take 2.5s while the file `slow` exists.
const SLOW_DISK: &str = r#"
int access(const char *, int), usleep(unsigned);
int fsync(int file) { return access("slow", 0) ? 0 : usleep(2500000); }
int fdatasync(int file) { return fsync(file); }
"#;

/// Blocks calls on the data directory while the file `hung` exists.
const HUNG_DISK: &str = r#"
void *dlsym(void *, const char *);
char *strstr(const char *, const char *);
long readlink(const char *, char *, unsigned long);
int access(const char *, int), usleep(unsigned), sprintf(char *, const char *, ...);

static void on_path(long path) {
    while (strstr((char *)path, "data") && !access("hung", 0)) usleep(100000);
}
static void on_file(long file) {
    char link[40], path[400] = {0};
    sprintf(link, "/proc/self/fd/%d", (int)file);
    if (readlink(link, path, sizeof path - 1) > 0) on_path((long)path);
}
#define HANG(name, wait) long name(long a, long b, long c, long d) { \
    wait(a); \
    return ((long (*)(long, long, long, long))dlsym((void *)-1, #name))(a, b, c, d); \
}
HANG(open, on_path) HANG(open64, on_path) HANG(opendir, on_path) HANG(mkdir, on_path)
HANG(rename, on_path) HANG(unlink, on_path) HANG(stat64, on_path)
HANG(write, on_file) HANG(pwrite64, on_file) HANG(pread64, on_file)
HANG(fsync, on_file) HANG(fdatasync, on_file)
"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Forward,
    Standalone,
    /// Its Alertmanager is down.
    Backup,
    Shadow,
}

/// Instances in one mode, and the Alertmanager or receiver that their pages must reach.
struct Deployment {
    mode: Mode,
    tocsins: Vec<Tocsin>,
    sink: Sink,
    pages: usize,
}

fn builder(mode: Mode, sink: &Sink) -> TocsinBuilder {
    let routes = format!(
        "route: {{receiver: team, group_by: [alertname], group_wait: 0s}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}/hook'}}]}}]\n",
        sink.address()
    );
    let sidecar = || TocsinBuilder::forwarding_to(&[sink.address().to_string()]);
    let with_routes = || sidecar().file("am.yml", &routes).flag("--config.file=am.yml");
    match mode {
        Mode::Forward => sidecar(),
        Mode::Standalone => TocsinBuilder::new(&routes),
        Mode::Backup => {
            sink.set_reply_at("/api/v2/alerts", Reply::Status(503));
            with_routes().flag("--delivery.fallback-after=1s")
        }
        Mode::Shadow => with_routes().flag("--delivery.local=shadow"),
    }
}

impl Deployment {
    async fn start(
        mode: Mode,
        size: usize,
        prepare: impl Fn(TocsinBuilder) -> TocsinBuilder,
    ) -> Self {
        let (sink, mut tocsins) = (Sink::start().await, Vec::new());
        let peers: Vec<_> = (0..size).map(|_| free_addr()).collect();
        for own in &peers {
            let mut builder = prepare(builder(mode, &sink));
            if size > 1 {
                builder = builder
                    .flag(format!("--cluster.listen-address={own}"))
                    .flag(format!("--cluster.peer={}", peers[0]))
                    .flag("--cluster.peer-timeout=1s");
            }
            tocsins.push(builder.start().await);
        }
        Self { mode, tocsins, sink, pages: 0 }
    }

    /// Pushes a new alert to every instance, and waits for its page.
    async fn page(&mut self) {
        let (mode, name) = (self.mode, format!("\"Alert{}\"", self.pages));
        for tocsin in &self.tocsins {
            assert_eq!(tocsin.push(&firing(self.pages..self.pages + 1)).await, Ok(200), "{mode:?}");
            assert_eq!(tocsin.get("/-/healthy").await.as_deref(), Some("OK"), "{mode:?}");
        }
        eventually(&format!("{name} arrives in {mode:?}"), || async {
            let mut requests = self.sink.received().into_iter().rev();
            requests.find(|request| request.accepted && request.body.to_string().contains(&name))
        })
        .await;
        self.pages += 1;
    }

    /// Pages every second, and at least once.
    async fn page_for(&mut self, length: Duration) {
        let began = Instant::now();
        self.page().await;
        while began.elapsed() < length {
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.page().await;
        }
        println!("{:?} x{}: {} pages", self.mode, self.tocsins.len(), self.pages);
    }
}

/// Runs `test` concurrently in every mode, alone and as a cluster of two.
async fn in_every_mode<F: Future<Output = ()> + Send + 'static>(test: impl Fn(Mode, usize) -> F) {
    let modes = [Mode::Forward, Mode::Standalone, Mode::Backup, Mode::Shadow];
    let tests = modes.into_iter().flat_map(|mode| [test(mode, 1), test(mode, 2)]);
    tests.collect::<JoinSet<()>>().join_all().await;
}

async fn page_with_an_unread_log(length: Duration) {
    in_every_mode(|mode, size| async move {
        let unread = |builder: TocsinBuilder| builder.launched_by(&UNREAD_LOG);
        let mut deployment = Deployment::start(mode, size, unread).await;
        deployment.page_for(length).await;
        assert_eq!(deployment.tocsins[0].stop().await, Some(0), "{mode:?}");
    })
    .await;
}

#[tokio::test]
async fn an_unread_log_stops_neither_pages_nor_the_exit() {
    page_with_an_unread_log(Duration::ZERO).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_an_unread_log_stops_no_page() {
    page_with_an_unread_log(OUTAGE).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn dropped_log_lines_are_counted_and_reported() {
    let tocsin = TocsinBuilder::new("route: {receiver: team}\nreceivers: [{name: team}]\n")
        .flag("--log.level=debug")
        .launched_by(&UNREAD_LOG)
        .start()
        .await;
    let long = "x".repeat(50_000);
    let alerts =
        (0..100).map(|number| json!({ "labels": { "alertname": format!("{long}{number}") } }));
    assert_eq!(tocsin.push(&alerts.collect()).await, Ok(200));
    let dropped = tocsin.metric("tocsin_log_lines_dropped_total", &[]).await.expect("a counter");
    assert!(dropped > 0.0);

    let log = pipe::OpenOptions::new().open_receiver(tocsin.directory().join("log"));
    let mut lines = BufReader::new(log.expect("a pipe")).lines();
    let reported = async {
        while !lines.next_line().await.expect("text").expect("a line").contains("Dropped log") {}
    };
    tokio::time::timeout(DEADLINE, reported).await.expect("the log reports the loss");
}

#[tokio::test]
async fn a_peer_starts_although_reading_a_state_file_hangs() {
    let script = "mkdir data; mkfifo data/cluster-contact; exec \"$@\"";
    let tocsin = TocsinBuilder::new("route: {receiver: team}\nreceivers: [{name: team}]\n")
        .flag(format!("--cluster.listen-address={}", free_addr()))
        .launched_by(&["sh", "-ec", script, "sh"])
        .start()
        .await;
    tocsin.wait_for_log(&["Cannot read the time of the last peer contact", "timed out"]).await;
}

/// The journal reports a hung disk at the moment when it stops the waiting.
async fn assert_waited_for_the_disk(tocsin: &Tocsin) {
    assert_eq!(tocsin.metric("tocsin_journal_durable", &[]).await, Some(0.0));
}

async fn start_and_hang_the_disk(builder: TocsinBuilder) -> Tocsin {
    let library = compile_library(builder.directory(), HUNG_DISK).await;
    let tocsin = builder.environment("LD_PRELOAD", library).start().await;
    tocsin.set_file("hung", "");
    tocsin
}

/// A page that a crash forgets would never be resolved.
#[tokio::test]
async fn a_page_waits_for_its_record_until_the_disk_counts_as_hung() {
    let sink = Sink::start().await;
    let tocsin = start_and_hang_the_disk(builder(Mode::Standalone, &sink)).await;
    let paged = async {
        sink.wait_for_body(|body| body["status"] == "firing").await;
        assert_waited_for_the_disk(&tocsin).await;
    };
    let alerts = firing(0..1);
    assert_eq!(tokio::join!(tocsin.push(&alerts), paged).0, Ok(200));
}

#[tokio::test]
async fn a_secret_file_on_a_hung_disk_fails_the_check_and_its_metric() {
    let sink = Sink::start().await;
    let config =
        "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url_file: data-url}]}]";
    let builder =
        TocsinBuilder::new(config).file("data-url", format!("http://{}/", sink.address()));
    let library = compile_library(builder.directory(), HUNG_DISK).await;
    let tocsin = builder.environment("LD_PRELOAD", library).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_check(&tocsin, 0, &[]).await;

    tocsin.set_file("hung", "");
    wait_for_check(&tocsin, 1, &["no result in time"]).await;
    tocsin.wait_for_metric("tocsin_protected", 0.0).await;
}

/// The engine gets this push in two parts, and accepts nothing of the second.
#[tokio::test]
async fn a_large_push_that_fills_the_store_counts_every_rejection_and_waits_for_the_disk() {
    let builder = TocsinBuilder::forwarding_to(&[]).flag("--alerts.max=10");
    let tocsin = start_and_hang_the_disk(builder).await;
    let push = tocsin.request(reqwest::Method::POST, "/api/v2/alerts").json(&firing(0..1001));
    let response = push.send().await.expect("a response").text().await.expect("a body");
    assert!(response.contains("991 new alerts were rejected"), "{response}");
    assert_waited_for_the_disk(&tocsin).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_every_alert_on_a_slow_disk_survives_a_kill() {
    let (directory, sink) = (tempfile::tempdir().expect("a directory"), Sink::start().await);
    let builder = TocsinBuilder::forwarding_to(&[sink.address().to_string()]);
    let library = compile_library(directory.path(), SLOW_DISK).await;
    let mut tocsin = builder.environment("LD_PRELOAD", library).start().await;
    tocsin.set_file("slow", "");
    for number in 0..10 {
        assert_eq!(tocsin.push(&firing(number..number + 1)).await, Ok(200));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(tocsin.metric("tocsin_journal_durable", &[]).await, Some(0.0));
    let check = tocsin.printed(&["check"]).await;
    assert!(check.contains("! Storage        not durable for "), "{check}");
    tocsin.kill().await;
    tocsin.start().await;
    assert_eq!(tocsin.firing("n").await, numbers(0..10));
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_hung_disk_stops_no_page() {
    let directory = tempfile::tempdir().expect("a directory");
    let library = compile_library(directory.path(), HUNG_DISK).await;

    in_every_mode(|mode, size| {
        let library = library.clone();
        async move {
            let mut deployment = Deployment::start(mode, size, |builder| {
                builder.environment("LD_PRELOAD", &library).flag("--data.maintenance-interval=5s")
            })
            .await;
            deployment.page().await;
            deployment.tocsins.iter().for_each(|tocsin| tocsin.set_file("hung", ""));
            deployment.page_for(OUTAGE).await;
            for tocsin in &deployment.tocsins {
                tocsin.wait_for_metric("tocsin_journal_durable", 0.0).await;
                std::fs::remove_file(tocsin.directory().join("hung")).expect("a file");
                tocsin.wait_for_metric("tocsin_journal_durable", 1.0).await;
                assert!(!tocsin.log().contains("Clock gap"), "{}", tocsin.log());
            }
        }
    })
    .await;
}
