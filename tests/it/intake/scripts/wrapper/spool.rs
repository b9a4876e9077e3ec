//! The spool: a job's result outlives the wrapper and tocsin. Each test has its own port 9095 and
//! its own `/var/spool`.

mod files;
mod kills;
mod order;

use std::ops::RangeInclusive;
use std::process::{Output, Stdio};

use reqwest::Method;
use tokio::process::{Child, Command};

use super::{ROUTING, job_command, only_alert};
use crate::harness::{
    Sink, Tocsin, TocsinBuilder, compile_library, eventually, in_own_network, shell,
};

const SPOOL: &str = "/var/spool/tocsin";

async fn with_spool(module: &str, function: &str, body: impl Future<Output = ()>) {
    in_own_network(module, function, async {
        shell(&format!("mount -t tmpfs -o mode=755 none /var/spool; mkdir -m 3733 {SPOOL}")).await;
        body.await;
    })
    .await;
}

fn on_default_port(builder: TocsinBuilder) -> TocsinBuilder {
    builder.flag("--web.listen-address=127.0.0.1:9095")
}

/// Runs a shell script in which `$WRAP` is the wrapper of the job `Export`.
fn script(tocsin: &Tocsin, line: &str) -> Command {
    let mut command = job_command(tocsin, "sh");
    command.env_remove("TOCSIN_URL").env("WRAP", "tocsin alert-on-failure Export --");
    command.args(["-c", line]).current_dir(tocsin.directory());
    command
}

async fn run(tocsin: &Tocsin, line: &str) -> Output {
    script(tocsin, line).output().await.expect("a shell")
}

/// Returns the wrapper once its job has started. The job runs until its stdin is closed.
async fn start_job(tocsin: &Tocsin) -> Child {
    let mut command = script(tocsin, "exec $WRAP sh -c ': >started; cat'");
    let child = command.stdin(Stdio::piped()).spawn().expect("a shell");
    let started = tocsin.directory().join("started");
    eventually("the job", || async { std::fs::remove_file(&started).ok() }).await;
    child
}

/// The names of the spool's entries, apart from tickets and boots.
fn spooled() -> Vec<String> {
    let entries = std::fs::read_dir(SPOOL).expect("the spool");
    let names = entries.map(|entry| entry.expect("an entry").file_name().display().to_string());
    names.filter(|name| !name.ends_with(".ticket") && !name.ends_with(".boot")).collect()
}

async fn wait_until_taken() {
    eventually("the spool is empty", || async { spooled().is_empty().then_some(()) }).await;
}

/// Returns once tocsin has taken the results that it can, for which a job's push waits.
async fn wait_for_scan(tocsin: &Tocsin) {
    let output = run(tocsin, "tocsin alert-on-failure Other -- true").await;
    assert!(output.status.success(), "{output:?}");
}

fn now_millis() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Runs a script, and returns when it ran.
async fn timed(tocsin: &Tocsin, line: &str) -> RangeInclusive<i64> {
    let began = now_millis();
    run(tocsin, line).await;
    began..=now_millis()
}

/// The start and the end of each firing in the history.
async fn firings(tocsin: &Tocsin) -> Vec<(i64, Option<i64>)> {
    let directory = tempfile::tempdir().expect("a directory");
    let copy = directory.path().join("copy.db");
    let output = tocsin.command(&["history", "export", copy.to_str().expect("UTF-8")]).await;
    assert!(output.status.success(), "{output:?}");

    let history = rusqlite::Connection::open(copy).expect("the copy");
    let query = "SELECT starts_at, resolved_at FROM firings WHERE name = 'Export' ORDER BY 1";
    let mut query = history.prepare(query).expect("a query");
    let rows = query.query_map([], |row| Ok((row.get(0)?, row.get(1)?))).expect("the rows");
    rows.map(|row| row.expect("a row")).collect()
}

#[tokio::test]
#[ignore = "needs root"]
async fn results_from_a_downtime_apply_in_order_with_their_own_times() {
    let name = "results_from_a_downtime_apply_in_order_with_their_own_times";
    with_spool(module_path!(), name, async {
        let mut tocsin = on_default_port(TocsinBuilder::new(ROUTING)).build();
        let output = run(&tocsin, "$WRAP true").await;
        let warning = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && warning.lines().count() == 1, "{output:?}");
        assert!(warning.contains("The result waits in /var/spool/tocsin"), "{warning}");
        assert!(!warning.contains(&spooled()[0]), "{warning}");

        let mut runs = Vec::new();
        for job in ["false", "true", "false", "true", "false"] {
            runs.push(timed(&tocsin, &format!("$WRAP {job}")).await);
        }
        tocsin.start().await;
        runs.push(timed(&tocsin, "$WRAP true").await);
        wait_until_taken().await;

        let firings = eventually("three failures have ended", || async {
            Some(firings(&tocsin).await).filter(|all| all.len() == 3 && all[2].1.is_some())
        })
        .await;
        for ((start, end), runs) in firings.iter().zip(runs.chunks(2)) {
            let is_exact = runs[0].contains(start) && end.is_some_and(|at| runs[1].contains(&at));
            assert!(is_exact, "{start} to {end:?}, for the runs {runs:?}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_running_job_pages_only_once_its_wrapper_is_killed() {
    with_spool(module_path!(), "a_running_job_pages_only_once_its_wrapper_is_killed", async {
        let alertmanager = Sink::start().await;
        let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]);
        let tocsin = on_default_port(builder).start().await;
        let mut wrapper = start_job(&tocsin).await;
        wait_for_scan(&tocsin).await;
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);

        // The job survives, and must not hold the lock.
        let _input = wrapper.stdin.take();
        wrapper.kill().await.expect("the wrapper");
        wait_until_taken().await;
        assert_eq!(only_alert(&tocsin).await["annotations"]["summary"], "The job did not finish");
        let is_forwarded = || alertmanager.accepted_labels("alertname").contains(&"Export".into());
        eventually("Alertmanager has it", || async { is_forwarded().then_some(()) }).await;
    })
    .await;
}

/// A suspended tocsin is like systemd's socket while tocsin is down: it accepts the connection.
#[tokio::test]
#[ignore = "needs root"]
async fn a_push_that_outlives_its_file_changes_nothing() {
    with_spool(module_path!(), "a_push_that_outlives_its_file_changes_nothing", async {
        let tocsin = on_default_port(TocsinBuilder::new(ROUTING)).start().await;
        tocsin.signal("STOP").await;
        assert_eq!(run(&tocsin, "$WRAP sh -c 'exit 3'").await.status.code(), Some(3));
        let name = spooled().remove(0);
        let lines = std::fs::read_to_string(format!("{SPOOL}/{name}")).expect("the file");
        tocsin.signal("CONT").await;
        wait_until_taken().await;
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);

        run(&tocsin, "$WRAP true").await;
        let push = tocsin.request(Method::POST, &format!("/api/v2/alerts?run={name}"));
        let push = push.header("user-agent", "tocsin/0.14.0 (job)");
        let failure = lines.lines().last().expect("a result").to_owned();
        assert_eq!(push.body(failure).send().await.expect("a response").status(), 410);
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_tocsin_with_another_spool_gets_the_push() {
    with_spool(module_path!(), "a_tocsin_with_another_spool_gets_the_push", async {
        let tocsin = on_default_port(TocsinBuilder::new(ROUTING)).start().await;
        let line = format!("mount -t tmpfs none {SPOOL}; $WRAP false; find {SPOOL} -type f");
        let output = run(&tocsin, &format!("unshare --mount sh -c '{line}'")).await;

        assert!(output.stdout.is_empty() && output.stderr.is_empty(), "{output:?}");
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn only_the_owner_at_the_default_address_takes_the_files() {
    with_spool(module_path!(), "only_the_owner_at_the_default_address_takes_the_files", async {
        let mut trial = on_default_port(TocsinBuilder::new(ROUTING)).build();
        run(&trial, "$WRAP false").await;

        // A job for another address neither uses the spool, nor makes that tocsin scan it.
        let second = TocsinBuilder::new(ROUTING).start().await;
        let line =
            format!("TOCSIN_URL={} tocsin alert-on-failure Other ls {SPOOL}", second.url(""));
        let listed = run(&second, &line).await.stdout;
        assert_eq!(
            String::from_utf8_lossy(&listed).lines().count(),
            3,
            "a file, its ticket and its boot"
        );

        shell(&format!("chown 1234 {SPOOL}")).await;
        trial.start().await;
        wait_for_scan(&trial).await;
        assert!(spooled().iter().any(|name| is_of_export(name)));
        wait_for_problem(&trial, "it belongs to UID 1234").await;

        shell(&format!("chown 0 {SPOOL}")).await;
        wait_until_taken().await;
        assert_eq!(trial.firing("alertname").await, ["Export"]);
        assert_eq!(second.firing("alertname").await, [""; 0]);
    })
    .await;
}

fn is_of_export(name: &str) -> bool {
    std::fs::read_to_string(format!("{SPOOL}/{name}")).is_ok_and(|text| text.contains("Export"))
}

async fn wait_for_problem(tocsin: &Tocsin, problem: &str) {
    let finding = format!("cannot use {SPOOL}: {problem}");
    eventually(&finding, || async {
        let check = tocsin.printed(&["check"]).await;
        Vec::from_iter(check.split_whitespace()).join(" ").contains(&finding).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn without_a_usable_spool_the_job_runs_and_its_push_is_retried() {
    let name = "without_a_usable_spool_the_job_runs_and_its_push_is_retried";
    with_spool(module_path!(), name, async {
        let mut tocsin = on_default_port(TocsinBuilder::new(ROUTING)).build();
        let full = format!("mount -t tmpfs -o size=4k none {SPOOL}; echo >{SPOOL}/filler");
        let tickets = format!("cd {SPOOL}; seq -f 0-%g.ticket 0 9999 | xargs touch");
        let no_size = "ulimit -f 0".to_owned();

        for (fault, warning) in [
            (no_size, "File too large"),
            (full, "No space left"),
            (format!("umount {SPOOL}; {tickets}"), "10000 runs of this user already wait"),
            (format!("rm -r {SPOOL}"), ""),
        ] {
            // The limit on file sizes does not apply to the pipes.
            let line = format!("{fault}; exec $WRAP sh -c 'echo ran; exit 3'");
            let mut command = script(&tocsin, &line);
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
            let mut wrapper = command.spawn().expect("a shell");
            let warnings = super::read_until(&mut wrapper, "retrying").await;
            assert!(warnings.contains(warning), "{warnings}");

            tocsin.start().await;
            let output = wrapper.wait_with_output().await.expect("the wrapper");
            assert_eq!((output.status.code(), &output.stdout[..]), (Some(3), &b"ran\n"[..]));
            assert_eq!(tocsin.firing("alertname").await, ["Export"], "{fault}");
            if warning.is_empty() {
                wait_for_problem(&tocsin, "it does not exist").await;
            }
            tocsin.command(&["alert", "expire", "Export"]).await;
            tocsin.stop().await;
        }
    })
    .await;
}

/// Each scan opens the file of every running job, and one is due every second.
#[tokio::test]
#[ignore = "needs root"]
async fn a_push_does_not_open_the_files_of_running_jobs() {
    use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

    with_spool(module_path!(), "a_push_does_not_open_the_files_of_running_jobs", async {
        let tocsin = on_default_port(TocsinBuilder::new(ROUTING)).start().await;
        let _running = start_job(&tocsin).await;
        let events = inotify::init(CreateFlags::NONBLOCK).expect("inotify");
        // The kernel would merge two events of the same kind.
        let flags = WatchFlags::OPEN | WatchFlags::CLOSE_NOWRITE;
        inotify::add_watch(&events, format!("{SPOOL}/{}", spooled()[0]), flags).expect("a watch");

        let began = tokio::time::Instant::now();
        run(&tocsin, "for i in $(seq 20); do $WRAP true; done").await;
        let mut buffer = [std::mem::MaybeUninit::uninit(); 4096];
        let mut reader = inotify::Reader::new(&events, &mut buffer);
        let scans = std::iter::from_fn(|| reader.next().ok().map(drop)).count() / 2;
        assert!(scans as u64 <= began.elapsed().as_secs() + 2, "{scans} scans");
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_result_for_an_invalid_url_reaches_the_local_tocsin() {
    with_spool(module_path!(), "a_result_for_an_invalid_url_reaches_the_local_tocsin", async {
        let tocsin = on_default_port(TocsinBuilder::new(ROUTING)).start().await;
        let output = run(&tocsin, "TOCSIN_URL=htp://localhost:9095 $WRAP sh -c 'exit 3'").await;
        let warning = String::from_utf8_lossy(&output.stderr);
        assert!(warning.contains("scheme") && warning.contains("The result waits"), "{warning}");
        assert_eq!(output.status.code(), Some(3));

        wait_for_scan(&tocsin).await;
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);
    })
    .await;
}

const HUNG_SYNC: &str = "#include <unistd.h>\nint fsync(int file) { for (;;) pause(); }";

#[tokio::test]
#[ignore = "needs root"]
async fn a_success_pages_no_one_although_its_syncs_hang() {
    with_spool(module_path!(), "a_success_pages_no_one_although_its_syncs_hang", async {
        let tocsin = on_default_port(TocsinBuilder::new(ROUTING)).start().await;
        let library = compile_library(tocsin.directory(), HUNG_SYNC).await;
        let output = run(&tocsin, &format!("LD_PRELOAD={library} $WRAP true")).await;
        let warnings = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && warnings.contains("timed out"), "{output:?}");

        wait_until_taken().await;
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_full_store_holds_up_only_the_job_that_it_rejects() {
    with_spool(module_path!(), "a_full_store_holds_up_only_the_job_that_it_rejects", async {
        let builder = on_default_port(TocsinBuilder::new(ROUTING));
        let tocsin = builder.flag("--alerts.max=1").start().await;
        run(&tocsin, "tocsin alert-on-failure Other -- false").await;

        run(&tocsin, "$WRAP false").await;
        let errors = run(&tocsin, "$WRAP false").await.stderr;
        assert!(String::from_utf8_lossy(&errors).contains("earlier runs in the spool"));
        assert_eq!(spooled().len(), 2);

        let output = run(&tocsin, "tocsin alert-on-failure Other -- true").await;
        assert!(output.stderr.is_empty(), "{output:?}");
        wait_until_taken().await;
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);
    })
    .await;
}
