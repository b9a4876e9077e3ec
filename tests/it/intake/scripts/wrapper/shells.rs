//! Under each shell, a wrapped job behaves like an unwrapped one, and its end is reported.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;

use super::{ROUTING, WRAPPER, job_command, search_path};
use crate::harness::{DEADLINE, Tocsin, TocsinBuilder};

struct Case {
    /// A command line. `$1` is the wrapper with its arguments, or `env`. `$2` runs the job.
    line: &'static str,
    /// A script that follows [`PRELUDE`].
    job: &'static str,
    /// How the alert's summary ends, or `None` if nothing may fire.
    summary: Option<&'static str>,
}

/// `time_out` ends the wait of the job's `timeout`, so that no case depends on a clock.
const PRELUDE: &str = r"
: >lock
clean_up() { echo cleaning; echo cleaned >&2; rm lock; exit $1; }
time_out() { until grep -q '^State:.S' /proc/$PPID/status; do :; done; kill -ALRM $PPID; }
show_environment() { env | grep -Ev '^(_|SHLVL)=' | sort; grep SigIgn /proc/self/status; umask; }
";
const PLAIN: &str = "exec $1 $2";

const CASES: [Case; 16] = [
    Case { line: PLAIN, job: "clean_up 0", summary: None },
    Case { line: PLAIN, job: r"printf '\377\000\n\n'; clean_up 3", summary: Some("3") },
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
    Case { line: PLAIN, job: "kill -KILL $$", summary: Some("137") },
    Case { line: PLAIN, job: "kill -TERM 0", summary: Some("143 after SIGTERM") },
    Case { line: PLAIN, job: "kill -INT 0", summary: Some("130 after SIGINT") },
    Case { line: PLAIN, job: "trap 'clean_up 0' TERM; kill 0", summary: Some("0 after SIGTERM") },
    Case { line: PLAIN, job: "trap 'clean_up 1' HUP; kill -1 0", summary: Some("1 after SIGHUP") },
    Case { line: PLAIN, job: "trap 'clean_up 0' INT; kill -2 0", summary: Some("0 after SIGINT") },
    Case {
        line: PLAIN,
        job: "trap 'clean_up 0' QUIT; kill -QUIT 0",
        summary: Some("0 after SIGQUIT"),
    },
    Case { line: "exec nohup $1 $2", job: "kill -HUP 0; clean_up 0", summary: None },
    // A signal to the wrapper alone does not stop the job.
    Case {
        line: "export FIRST=$$; exec $1 $2",
        job: "[ $FIRST = $$ ] || kill $FIRST; clean_up 0",
        summary: Some("0 after SIGTERM"),
    },
    Case {
        line: "exec $1 /usr/bin/timeout -k 0.01 1h $2",
        job: "trap '' TERM; time_out; sleep 600",
        summary: Some("137"),
    },
    // The output exceeds the pipes' buffers.
    Case {
        line: "exec $1 $2 >/dev/full 2>/dev/null",
        job: "for row in 1 2 3; do printf %200000s || failed=1; done; clean_up ${failed:-0}",
        summary: Some("1"),
    },
    Case { line: "$1 $2 | head -n 1", job: "exec yes", summary: Some("141") },
];

#[derive(Debug, PartialEq)]
struct Run {
    /// As a shell reports it.
    status: Option<i32>,
    stdout: String,
    stderr: String,
    has_cleaned_up: bool,
}

async fn run(tocsin: &Tocsin, tools: &Path, case: &Case, wrapper: &str) -> Run {
    tocsin.set_file("job", &format!("{PRELUDE}{}", case.job));

    // A test that runs in the background inherits ignored signals.
    let mut command = job_command(tocsin, "env");
    command
        .args(["--default-signal", "sh", "-c", case.line, "sh", wrapper, "/bin/sh job"])
        .env("PATH", format!("{}:{}", tools.display(), search_path()))
        .current_dir(tocsin.directory())
        .stdin(std::process::Stdio::null())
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

#[tokio::test]
#[ignore = "needs busybox"]
async fn the_wrapper_changes_nothing_and_reports_each_end() {
    let busybox = ["cat", "sed", "tail", "tee", "tr", "uname"];
    for (shell, applets) in [("dash", &[][..]), ("bash --posix", &[]), ("busybox sh", &busybox)] {
        let tocsin = TocsinBuilder::new(ROUTING).start().await;
        std::fs::copy(WRAPPER, tocsin.directory().join("wrapper")).expect("a copy");
        let tools = tempfile::tempdir().expect("a directory");
        for applet in applets {
            std::os::unix::fs::symlink("/bin/busybox", tools.path().join(applet)).expect("a link");
        }

        for (number, case) in CASES.iter().enumerate() {
            let wrapper = format!("{shell} ./wrapper Job{number} --");
            let alone = run(&tocsin, tools.path(), case, "env").await;
            let wrapped = run(&tocsin, tools.path(), case, &wrapper).await;
            assert_eq!(wrapped, alone, "{shell}: {}", case.job);

            let alerts = tocsin.json(&format!("/api/v2/alerts?filter=alertname=Job{number}")).await;
            let summary = alerts[0]["annotations"]["summary"].as_str();
            let expected = case.summary.map(|end| format!("The job exited with status {end}"));
            assert_eq!(summary, expected.as_deref(), "{shell}: {}", case.job);
        }
    }
}
