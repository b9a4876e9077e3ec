//! Finds blocking calls that may run on the runtime's only worker.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

use crate::docs::markdown::{files, is_test, read, root};

/// The code whose plain functions may block, because they run at startup or on other threads.
const OFF_THE_WORKER: &[&str] = &[
    "api/http/web_config.rs",
    "config/",
    "daemon/actor/stepped_clock.rs",
    "check/settings.rs",
    "check/setup.rs",
    "check/storage.rs",
    "daemon/host/",
    "daemon/reload/",
    "daemon/storage/",
    "daemon/telemetry/log_queue.rs",
    "daemon/ui_folder.rs",
    "discovery/file.rs",
    "discovery/kubernetes/access.rs",
    "discovery/kubernetes/kubeconfig.rs",
    "daemon/event_recorder/output.rs",
    "history/",
    "journal/",
    "net/client/tls.rs",
    "net/listen/groups.rs",
    "net/sigv4/chain.rs",
    "net/web/tls.rs",
    "spool/",
];

/// The code that delays no page even in an async function: commands, and binding at startup.
const EXEMPT: &[&str] = &["cli/", "net/listen/unix.rs", "server/listen.rs"];

static BLOCKING: LazyLock<Regex> = LazyLock::new(|| {
    let calls = [
        r"(tokio::)?\bfs::\w+(::\w+)?\(.{0,7}",
        r"\b(File::\w+|OpenOptions::new|thread::sleep|io::stderr|io::stdout|e?println!)\(",
        r"\.(exists|canonicalize|read_dir|to_socket_addrs|sync_all)\(",
        r"\b(replace_file|with_disk_timeout|glob::files|text_file::read(_pem|_lossy)?)\(",
    ];
    Regex::new(&calls.join("|")).expect("a regex")
});

/// The spans from each match of `start` to the end of the brackets that it opens.
fn spans(source: &str, start: &str, [open, close]: [char; 2]) -> Vec<Range<usize>> {
    let span = |from: usize| {
        let mut depth = 0;
        let length = source[from..].find(|character| {
            depth += i32::from(character == open) - i32::from(character == close);
            character == close && depth == 0
        });
        from..length.map_or(source.len(), |length| from + length)
    };
    Regex::new(start).expect("a regex").find_iter(source).map(|at| span(at.start())).collect()
}

/// The numbers of the lines with a blocking call that is not moved off the worker.
fn violations(source: &str, may_block: bool) -> Vec<usize> {
    let source = source.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
    let moved = spans(source, r"\b(spawn_blocking|run_blocking)\(", ['(', ')']);
    let asynchronous = spans(source, r"\basync (fn|move|\{)", ['{', '}']);
    let is_in = |spans: &[Range<usize>], at| spans.iter().any(|span| span.contains(&at));
    BLOCKING
        .find_iter(source)
        .filter(|call| !call.as_str().starts_with("tokio::") && !call.as_str().contains("\"/proc/"))
        .map(|call| call.start())
        .filter(|at| !is_in(&moved, *at) && (!may_block || is_in(&asynchronous, *at)))
        .map(|at| source[..=at].lines().count())
        .collect()
}

#[test]
fn the_check_tells_blocking_calls_from_moved_ones() {
    let source = "fn plain() { std::fs::rename(a, b); }\n\
                  async fn direct() { if x { y } replace_file(a, b); }\n\
                  async fn moved() { spawn_blocking(move || fs::read(f(a))).await; }\n\
                  async fn through_tokio() { tokio::fs::write(a, b).await; }\n";
    assert_eq!(violations(source, false), [1, 2]);
    assert_eq!(violations(source, true), [2]);
}

#[test]
#[ignore = "slow"]
fn no_blocking_call_runs_on_the_worker() {
    let (sources, mut found) = (root().join("src"), Vec::new());
    for file in files(&sources, "rs").into_iter().filter(|file| !is_test(file)) {
        let name = file.strip_prefix(&sources).expect("a source").to_string_lossy();
        let is_in = |list: &[&str]| list.iter().any(|prefix| name.starts_with(prefix));
        if is_in(EXEMPT) || name.contains("testing") || name.ends_with("mock.rs") {
            continue;
        }
        let lines = violations(&read(&file), is_in(OFF_THE_WORKER)).into_iter();
        found.extend(lines.map(|line| format!("src/{name}:{line}")));
    }
    assert!(
        found.is_empty(),
        "a blocking call stops all paging. Move it into spawn_blocking, or add its file to \
         OFF_THE_WORKER if it only runs at startup or on another thread: {found:#?}"
    );
}
