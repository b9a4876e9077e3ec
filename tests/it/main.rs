//! The tests from outside: the real binary, real Prometheus servers and Alertmanagers, real sockets on loopback.
//!
//! Each test has ports and a directory of its own, waits for conditions with a deadline, and ends what it started.
//!
//! A test that needs real peers, root or a long time is `#[ignore]`d with that reason, and fails if what it needs is missing.
//! A long one also has a name or module that starts with `long_`: CI runs every other ignored test.

mod alertmanager_metrics;
mod amtool;
mod api_v2;
mod attacks;
mod bounds;
mod cluster_tls;
mod command_line;
mod dashboard;
mod day;
mod differential;
mod discovery;
mod durability;
mod events;
mod examples;
mod expressions;
mod fallback;
mod faults;
mod forwarding;
mod gossip_interop;
mod gossip_simulation;
mod harness;
mod history;
mod intake;
mod kubernetes;
mod last_word;
mod local_delivery;
mod notify_test;
mod pair;
mod readme;
mod real_peers;
mod reload;
mod replay;
mod shadow;
mod sigv4;
mod structure;
mod surface;
mod teams;
mod template;
mod template_render;
mod transport;
mod upgrades;
mod upstream;
mod verdicts;
mod web;
