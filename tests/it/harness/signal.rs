//! Sends signals without a `kill` program, which slim containers lack.

use rustix::process::{Pid, Signal, kill_process};

/// Sends the signal `name`, such as `TERM`, to the process `id`.
pub(crate) fn send_signal(id: u32, name: &str) {
    let signal = match name {
        "CONT" => Signal::CONT,
        "HUP" => Signal::HUP,
        "STOP" => Signal::STOP,
        "TERM" => Signal::TERM,
        _ => panic!("add the signal {name} to `send_signal`"),
    };
    let process = Pid::from_raw(id.cast_signed()).expect("a process ID");
    kill_process(process, signal).expect("a running process");
}
