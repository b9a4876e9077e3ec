//! A wrapped job behaves like an unwrapped one, and its end is reported.

use std::io::Write as _;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;

use serde_json::json;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;

use super::{ROUTING, SHIM, job_command, wrapper};
use crate::harness::{DEADLINE, Sink, Tocsin, TocsinBuilder, ago, eventually};

struct Case<'a> {
    /// A command line. `$1` is the wrapper with its arguments, or `env`. `$2` runs the job.
    line: &'a str,
    /// A script that follows [`PRELUDE`].
    job: &'a str,
    /// How the alert's summary ends, or `None` if nothing may fire.
    summary: Option<&'static str>,
}

/// `TIME_OUT` ends the wait of the job's `timeout`, so that no case depends on a clock. `SURVIVE`
/// does so too, and then outlives the job until the test has seen the alert.
const PRELUDE: &str = r#"
: >lock
clean_up() { echo cleaning; echo cleaned >&2; rm lock; exit $1; }
PARENT_WAITS="until grep -q '^State:.S' /proc/$PPID/status; do :; done"
TIME_OUT="$PARENT_WAITS; kill -ALRM $PPID"
SURVIVE="$TIME_OUT; while [ -e /proc/$$ ] || [ -e hold ]; do sleep 0.1; done; echo survived"
# glibc's posix_spawn ignores signals 32 and 33, which it reserves for itself.
ignored_signals() { echo $((0x$(sed -n 's/^SigIgn:.//p' /proc/self/status) & ~0x180000000)); }
show_environment() { env | grep -Ev '^(_|SHLVL)=' | sort; ignored_signals; umask; }
"#;
const PLAIN: &str = "exec $1 $2";
const WITH_TIMEOUT: &str = "exec $1 /usr/bin/timeout -k 1h 1h $2";

const CASES: &[Case<'_>] = &[
    Case { line: PLAIN, job: "clean_up 0", summary: None },
    Case {
        line: "echo input | $1 $2 3<job 4<job 9<job",
        job: "cat - /dev/fd/[349]",
        summary: None,
    },
    Case {
        line: "export name=a status=b DAY=1; exec $1 DAY=2 dry_run='a b' TOCSIN_URL=other $2",
        job: "show_environment; exit 1",
        summary: Some("1"),
    },
    // Signals to the job, and to its process group.
    Case { line: PLAIN, job: "kill -KILL $$", summary: Some("137 (killed by SIGKILL)") },
    Case { line: PLAIN, job: "kill -TERM 0", summary: Some("143 after SIGTERM (killed)") },
    Case { line: PLAIN, job: "kill -INT 0", summary: Some("130 after SIGINT (killed)") },
    Case { line: PLAIN, job: "trap 'clean_up 0' TERM; kill 0", summary: Some("0 after SIGTERM") },
    Case { line: PLAIN, job: "trap 'clean_up 1' HUP; kill -1 0", summary: Some("1 after SIGHUP") },
    Case { line: PLAIN, job: "trap 'clean_up 0' INT; kill -2 0", summary: Some("0 after SIGINT") },
    Case {
        line: PLAIN,
        job: "trap 'clean_up 0' QUIT; kill -QUIT 0",
        summary: Some("0 after SIGQUIT"),
    },
    Case { line: "exec nohup $1 $2", job: "kill -HUP 0; clean_up 0", summary: None },
    // A signal to the first process alone reaches the job, also in another process group.
    Case {
        line: "export FIRST=$$; exec $1 $2",
        job: r#"trap 'clean_up 0' TERM; sh -c "kill $FIRST"; while :; do sleep 0.1; done"#,
        summary: Some("0 after SIGTERM"),
    },
    Case {
        line: "export FIRST=$$; exec $1 /usr/bin/timeout 1h $2",
        job: r#"trap 'trap "" INT; clean_up 3' INT; eval $PARENT_WAITS; kill -INT $FIRST
                while :; do sleep 0.1; done"#,
        summary: Some("3 after SIGINT"),
    },
    Case {
        line: "exec $1 /usr/bin/timeout -k 0.01 1h $2",
        job: "trap '' TERM; eval $TIME_OUT; sleep 600",
        summary: Some("137 (killed by SIGKILL)"),
    },
    // A command that ignores SIGTERM, and one in its own session, as under `su -c`.
    Case {
        line: WITH_TIMEOUT,
        job: r#"sh -c "trap '' TERM; $SURVIVE"; echo done"#,
        summary: Some("124 (timed out)"),
    },
    Case {
        line: WITH_TIMEOUT,
        job: r#"setsid sh -c "$SURVIVE"; echo done"#,
        summary: Some("124 (timed out)"),
    },
    Case { line: PLAIN, job: "exit 137", summary: Some("137 (probably killed by SIGKILL)") },
    Case {
        line: "trap '' HUP INT QUIT TERM USR1 XFSZ; exec $1 $2",
        job: "kill -INT 0; show_environment",
        summary: None,
    },
    Case {
        line: "exec $1 bash -o pipefail -c 'sh job | gzip >dump.gz'",
        job: "exit 3",
        summary: Some("3"),
    },
    // The script has no `#!` line.
    Case { line: "cp job bare; chmod +x bare; exec $1 ./bare a", job: "echo $1", summary: None },
    Case { line: "exec env --block-signal=CHLD $1 true", job: "", summary: None },
];

/// A line and a job in which `FD` stands for a stream, and the summaries for stdout and stderr.
const OUTPUT_CASES: &[(&str, &str, [Option<&str>; 2])] = &[
    (PLAIN, r"printf '\377\000\n\n' >&FD; clean_up 3", [Some("3"); 2]),
    (PLAIN, "seq 50000 >&FD; clean_up 0", [None; 2]),
    // The output exceeds a pipe's buffer.
    (
        "exec $1 $2 >/dev/null 2>&1 FD>/dev/full",
        "for row in 1 2 3; do printf %200000s >&FD || lost=FD; done; clean_up $((lost == 1))",
        [Some("1"), None],
    ),
    ("$1 $2 FD>&1 | head -n 1", "exec yes >&FD", [Some("141 (killed by SIGPIPE)"); 2]),
];

#[derive(Debug, PartialEq)]
struct Run {
    /// As a shell reports it.
    status: Option<i32>,
    stdout: String,
    stderr: String,
    has_cleaned_up: bool,
}

async fn run(tocsin: &Tocsin, case: &Case<'_>, wrapper: &str) -> Run {
    tocsin.set_file("job", &format!("{PRELUDE}{}", case.job));

    // A test that runs in the background inherits ignored signals.
    let mut command = job_command(tocsin, "env");
    command
        .args(["--default-signal", "sh", "-c", case.line, "sh", wrapper, "/bin/sh job"])
        .current_dir(tocsin.directory())
        .stdin(Stdio::null())
        .process_group(0);
    let output = tokio::time::timeout(DEADLINE, command.output()).await;
    let output = output.expect(case.job).expect("a shell");

    Run {
        status: output.status.code().or_else(|| output.status.signal().map(|signal| 128 + signal)),
        stdout: output.stdout.escape_ascii().to_string(),
        stderr: output.stderr.escape_ascii().to_string(),
        has_cleaned_up: !tocsin.directory().join("lock").exists(),
    }
}

async fn check(tocsin: &Tocsin, program: &str, name: &str, case: &Case<'_>) {
    let path = format!("/api/v2/alerts?filter=alertname={name}");
    let alone = run(tocsin, case, "env").await;

    tocsin.set_file("hold", "");
    let release = async {
        if case.summary.is_some() {
            eventually(case.job, || async { tocsin.json(&path).await.get(0).cloned() }).await;
        }
        std::fs::remove_file(tocsin.directory().join("hold")).expect("the file");
    };
    let wrapper = format!("{program} {name} --");
    let (wrapped, ()) = tokio::join!(run(tocsin, case, &wrapper), release);
    assert_eq!(wrapped, alone, "{program}: {}", case.job);

    let alerts = tocsin.json(&path).await;
    let summary = alerts[0]["annotations"]["summary"].as_str();
    let expected = case.summary.map(|end| format!("The job exited with status {end}"));
    assert_eq!(summary, expected.as_deref(), "{program}: {}", case.job);
    if summary.is_some() {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("the host name");
        assert_eq!(alerts[0]["labels"], json!({ "alertname": name, "instance": host.trim() }));
    }
}

async fn run_cases(program: &str) {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    std::fs::copy(SHIM, tocsin.directory().join("shim")).expect("a copy");

    for (number, case) in CASES.iter().enumerate() {
        check(&tocsin, program, &format!("Job{number}"), case).await;
    }

    for (number, &(line, job, summaries)) in OUTPUT_CASES.iter().enumerate() {
        for (stream, summary) in ["1", "2"].into_iter().zip(summaries) {
            let (line, job) = (line.replace("FD", stream), job.replace("FD", stream));
            let case = Case { line: &line, job: &job, summary };
            check(&tocsin, program, &format!("Output{number}To{stream}"), &case).await;
        }
    }
}

#[tokio::test]
async fn the_wrapper_changes_nothing_and_reports_each_end() {
    tokio::join!(
        run_cases("tocsin alert-on-failure"),
        run_cases("tocsin alert-on-failure --include-stderr"),
        run_cases("sh ./shim"),
        run_cases("bash --posix ./shim"),
    );
}

#[tokio::test]
#[ignore = "needs busybox"]
async fn the_shim_changes_nothing_under_busybox() {
    run_cases("busybox sh ./shim").await;
}

/// Both streams must be the caller's own, or their lines would lose their order.
async fn assert_same_log(launch: &str) {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let job =
        "for n in $(seq 500); do echo $n; echo -$n >&2; done; [ -t 1 -a -t 2 ] && echo terminal";
    tocsin.set_file("job", job);

    let mut logs = Vec::new();
    for wrapper in ["env", "tocsin alert-on-failure Export --"] {
        let mut command = job_command(&tocsin, "sh");
        command.args(["-c", launch]).env("JOB", format!("{wrapper} sh job"));
        command.current_dir(tocsin.directory()).stdin(Stdio::null());
        command.status().await.expect("a shell");
        logs.push(std::fs::read_to_string(tocsin.directory().join("log")).expect("the log"));
    }
    assert!(logs[0] == logs[1] && logs[0].lines().count() >= 1_000, "{logs:?}");
}

#[tokio::test]
async fn a_shared_log_keeps_its_order() {
    assert_same_log("$JOB >log 2>&1").await;
}

#[tokio::test]
#[ignore = "needs script"]
async fn a_terminal_stays_a_terminal() {
    assert_same_log(r#"script -qec "$JOB" /dev/null >log"#).await;
}

#[tokio::test]
async fn a_background_process_does_not_hold_the_wrapper() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    tocsin.set_file("hold", "");
    let job = "while [ -e ~/hold ]; do sleep 0.1; done &";

    let status = wrapper(&tocsin, &["Start", "sh", "-c", job]).status();
    let status = tokio::time::timeout(DEADLINE, status).await.expect("the wrapper's end");
    assert!(status.expect("the wrapper").success());
}

/// Stderr is full before the job starts, and is read only after the push.
async fn run_with_slow_reader(is_non_blocking: bool) {
    let (tocsin, server) = (TocsinBuilder::new(ROUTING).build(), Sink::start().await);
    let (mut reader, writer) = UnixStream::pair().expect("a socket");
    let mut writer = writer.into_std().expect("a socket");
    while writer.write_all(b".").is_ok() {}
    writer.set_nonblocking(is_non_blocking).expect("a socket");

    let mut command =
        wrapper(&tocsin, &["--include-stderr", "Export", "sh", "-c", "echo rows >&2"]);
    command.env("TOCSIN_URL", format!("http://{}", server.address())).stderr(OwnedFd::from(writer));
    let mut child = command.spawn().expect("the wrapper");
    drop(command);

    server.wait_for(1).await;
    let mut output = String::new();
    reader.read_to_string(&mut output).await.expect("the output");
    assert_eq!(output.trim_start_matches('.'), "rows\n");
    assert!(child.wait().await.expect("the wrapper").success());
    let alerts = server.accepted();
    assert!(
        alerts.len() == 1 && alerts[0]["endsAt"].as_str() < Some(ago(0).as_str()),
        "{alerts:?}"
    );
}

#[tokio::test]
async fn a_slow_reader_gets_all_output_and_causes_no_page() {
    tokio::join!(run_with_slow_reader(false), run_with_slow_reader(true));
}

/// With a new PATH, starting the job takes two more descriptors.
#[tokio::test]
async fn too_few_file_descriptors_do_not_stop_the_job() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let line =
        r#"ulimit -n $0; exec tocsin alert-on-failure Limit$0 -- $1 sh -c 'echo ran; exit 3'"#;

    for limit in 6..=20 {
        for variable in ["", "PATH=/usr/bin:/bin"] {
            let mut command = job_command(&tocsin, "bash");
            command.args(["-c", line, &limit.to_string(), variable]).stdin(Stdio::null());
            let output = command.output().await.expect("a shell");

            let has_panicked = String::from_utf8_lossy(&output.stderr).contains("panicked");
            let result = (output.status.code(), &output.stdout[..], has_panicked);
            assert_eq!(result, (Some(3), &b"ran\n"[..], false), "{limit}: {output:?}");
        }
    }
    assert!(tocsin.firing("alertname").await.contains(&"Limit20".to_owned()));
}

#[tokio::test]
async fn without_tocsin_the_shim_warns_and_runs_the_job() {
    let tocsin = TocsinBuilder::new(ROUTING).build();
    for (line, printed) in [
        ("Export", ",,set"),
        ("Export ENV=a team=b --", ",,set"),
        ("Export -- ENV=a team=b DAY=c", "a,b,c"),
        ("Export ENV=a team=b DAY=c", "a,,c"),
        ("--include-stderr Export ENV=a --include-stderr --", ",,set"),
        ("--tocsin.url=http://a --include-stderr Export ENV=a", "a,,set"),
        ("--tocsin.url http://a Export ENV=a --tocsin.url http://b --", ",,set"),
    ] {
        let mut shim = job_command(&tocsin, SHIM);
        shim.args(line.split(' ')).args(["/bin/sh", "-c", "printf %s $ENV,$team,$DAY; exit 3"]);
        let output = shim.env("PATH", "/missing").env("DAY", "set").output().await.unwrap();

        assert_eq!((output.status.code(), &output.stdout[..]), (Some(3), printed.as_bytes()));
        assert!(String::from_utf8_lossy(&output.stderr).contains("not on PATH"), "{output:?}");
    }

    let mut shim = job_command(&tocsin, SHIM);
    shim.args(["--verbose", "/bin/echo", "/bin/echo", "ran"]).env("PATH", "/missing");
    let output = shim.output().await.expect("the shim");
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(2), &b""[..]));
}
