//! Integration tests: the real binary, real Prometheus servers and Alertmanagers, and real sockets
//! on loopback.
//!
//! Each test has its own ports and directory, waits for conditions with a deadline, and stops what
//! it started.
//!
//! A test that needs real peers, root or a long time is `#[ignore]`d with that reason, and fails if
//! what it needs is missing. A long one also has a name or module that starts with `long_`: CI runs
//! every other ignored test.

mod backup;
mod cli;
mod cluster;
mod config;
mod docs;
mod forwarding;
mod harness;
mod intake;
#[path = "../../src/seeds.rs"]
mod seeds;
mod server;
mod standalone;
mod storage;
mod structure;
