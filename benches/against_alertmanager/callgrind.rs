//! Runs tocsin under Valgrind's Callgrind and reads its instruction counters.

use std::path::Path;
use std::process::Command;

use super::support::Server;

/// Instructions executed. The history writer is separate because it commits by the clock: on a
/// slower machine the same work takes more transactions.
#[derive(Clone, Copy)]
pub(super) struct Instructions {
    pub(super) history_writer: u64,
    pub(super) other_threads: u64,
}

/// Starts `program` with its data in memory, so that the disk's speed does not matter.
pub(super) fn start(program: &str, configurations: &[&str], flags: &[&str]) -> Server {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--callgrind-out-file=callgrind.out", program]);
    // The default is the number of cores, and idle workers that look for work add instructions.
    valgrind.env("TOKIO_WORKER_THREADS", "1");
    Server::start_in(Path::new("/dev/shm"), valgrind, configurations, flags)
}

/// The instructions of `work` and of everything that follows from it. The server must be idle
/// before.
pub(super) fn count(server: &Server, work: impl FnOnce()) -> Instructions {
    let before = read(server);
    work();
    wait_until_idle(server);
    let after = read(server);
    Instructions {
        history_writer: after.history_writer - before.history_writer,
        other_threads: after.other_threads - before.other_threads,
    }
}

/// Settles twice, because the history writer may begin its 500ms of batching late on a loaded
/// machine.
pub(super) fn wait_until_idle(server: &Server) {
    server.settle();
    server.settle();
}

fn read(server: &Server) -> Instructions {
    let writer = history_writer(server);
    let status = monitor(server, "status internal");
    let mut counted = Instructions { history_writer: 0, other_threads: 0 };
    // One line for each thread, such as "events-2: 4051725".
    for (thread, count) in
        status.lines().filter_map(|line| line.strip_prefix("events-")?.split_once(": "))
    {
        // "events-2-0" is a stack frame.
        let Ok(thread) = thread.parse::<u32>() else { continue };
        let count: u64 = count.trim().parse().expect("an instruction count");
        if thread == writer {
            counted.history_writer += count;
        } else {
            counted.other_threads += count;
        }
    }
    counted
}

/// Valgrind's number for the thread named `history`, from lines such as "Thread 2: status = …
/// (lwpid 16941)".
fn history_writer(server: &Server) -> u32 {
    let threads = monitor(server, "v.info scheduler");
    let found = threads.lines().find_map(|line| {
        let number = line.strip_prefix("Thread ")?.split_once(':')?.0.parse().ok()?;
        let task = line.split_once("(lwpid ")?.1.split_once(')')?.0;
        let name = std::fs::read_to_string(format!("/proc/{}/task/{task}/comm", server.child.id()))
            .ok()?;
        (name.trim() == "history").then_some(number)
    });
    found.unwrap_or_else(|| {
        panic!("tocsin has no thread named history:\n{threads}\n{}", server.log())
    })
}

fn monitor(server: &Server, command: &str) -> String {
    let output = Command::new("timeout")
        .args(["120", "vgdb", &format!("--pid={}", server.child.id())])
        .args(command.split(' '))
        .output()
        .expect("timeout, from coreutils");
    assert!(output.status.success(), "vgdb {command} failed: {output:?}\n{}", server.log());
    String::from_utf8_lossy(&output.stdout).into_owned()
}
