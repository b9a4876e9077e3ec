//! The tests from outside: the real binary, real Prometheus servers and Alertmanagers, real sockets on loopback.
//!
//! Each test has ports and a directory of its own, waits for conditions with a deadline, and ends what it started.
//! `TOCSIN_TESTS=full` runs the long forms. Real peers are found in the directory `TOCSIN_PEERS`, which
//! `tests/peers.sh` fills; without it the tests that need them say that they were left out.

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
