//! Integration tests: the real binary, real Prometheus servers and Alertmanagers, and real sockets
//! on loopback.
//!
//! Each test has its own ports and directory, waits for conditions with a deadline, and stops what
//! it started.
//!
//! A test that needs real peers, root or a long time is `#[ignore]`d with that reason, and fails if
//! what it needs is missing. A long one also has a name or module that starts with `long_`: CI runs
//! every other ignored test.

mod acknowledgements;
mod alertmanager_metrics;
mod amtool;
mod api_v2;
mod attacks;
mod audit;
mod clock;
mod cluster_flags;
mod cluster_tls;
mod command_line;
mod compare;
mod config_validation;
mod confirmation;
mod dashboard;
mod differential;
mod discovery;
mod disk_failures;
mod docs;
mod durability;
mod escalation;
mod events;
mod eventual_state;
mod example_configs;
mod expand_env;
mod explain_confirmation;
mod explain_senders;
mod fallback;
mod file_systems;
mod forwarding;
mod gossip_interop;
mod gossip_simulation;
mod ha_pair;
mod harness;
mod heartbeats;
mod history;
mod intake;
mod journal_size;
mod kubernetes;
mod large_silences;
mod legacy_config;
mod limits;
mod local_delivery;
mod notify_test;
mod ntfy;
mod odd_input;
mod operations;
mod pagers;
mod paging;
mod polling;
mod protection;
mod real_peers;
mod receiver_tests;
mod regexes;
mod reload;
mod replay;
mod report;
mod reverse_proxy;
mod scripts;
#[path = "../../src/seeds.rs"]
mod seeds;
mod services;
mod shadow;
mod sigv4;
mod slips;
mod small_volume;
mod stalls;
mod structure;
mod surface;
mod template;
mod template_render;
mod transport;
mod twin;
mod ui_data;
mod upgrades;
mod upstream;
mod web;
