//! tocsin is a Prometheus-side notifier sidecar with two jobs. It stores alerts on disk and
//! forwards them to every Alertmanager, and it pages a backup when Alertmanager does not.
//!
//! Use [`client`] to push alerts to tocsin or Alertmanager from your own rule engine.
//! `examples/rule_engine.rs` is a complete program. The function `run` is the entry point of the
//! `tocsin` binary.
//!
//! # Features
//!
//! | Feature | Enables |
//! |---|---|
//! | `client` | Only the client for pushing alerts, without TLS. Set `default-features = false`. |
//! | `sidecar` (default) | The server and the command line |
//! | `dns-sd` (default) | DNS service discovery |
//! | `internals` (default) | Hidden modules for tocsin's own tests, with no stability guarantee |
//!
//! The repository's `docs/README.md` is the manual, and `docs/dev/architecture.md` describes the
//! internal modules.

// A public signature must not use a type that a user cannot import.
#![cfg_attr(not(feature = "internals"), warn(unnameable_types))]

pub mod client;

#[cfg(test)]
mod seeds;

cfg_select! {
    feature = "sidecar" => {
        mod audit;
        mod check;
        mod cli;
        mod confirm;
        mod forward;
        mod metrics;
        mod remote;
        mod server;
        mod spool;
        mod views;

        pub use cli::run;
    }
    _ => {}
}

cfg_select! {
    not(feature = "sidecar") => {
        // The client uses only a small part of this module.
        #[expect(dead_code, unused_imports)]
        mod model;
    }
    feature = "internals" => {
        // For `tests`, `benches` and `fuzz`. The linter's build keeps these modules private, so that
        // it reports unused code.
        #[doc(hidden)]
        pub mod api;
        #[doc(hidden)]
        pub mod config;
        #[doc(hidden)]
        pub mod daemon;
        #[doc(hidden)]
        pub mod discovery;
        #[doc(hidden)]
        pub mod engine;
        #[doc(hidden)]
        pub mod flags;
        #[doc(hidden)]
        pub mod gossip;
        #[doc(hidden)]
        pub mod history;
        #[doc(hidden)]
        pub mod journal;
        #[doc(hidden)]
        pub mod model;
        #[doc(hidden)]
        pub mod net;
        #[doc(hidden)]
        pub mod notify;
        #[doc(hidden)]
        pub mod template;
    }
    _ => {
        mod api;
        mod config;
        mod daemon;
        mod discovery;
        mod engine;
        mod flags;
        mod gossip;
        mod history;
        mod journal;
        mod model;
        mod net;
        mod notify;
        mod template;
    }
}

#[cfg(feature = "internals")]
#[doc(hidden)]
pub use {cli::command, server::serve_until};
