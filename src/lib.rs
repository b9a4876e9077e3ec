// Only for `cargo doc`, so that an edit of the page builds nothing anew.
#![cfg_attr(doc, doc = include_str!("../docs/rooms.md"))]
// A public signature must not use a type that a user cannot import.
#![cfg_attr(not(feature = "internals"), warn(unnameable_types))]

pub mod client;

mod backoff;

cfg_if::cfg_if! {
    if #[cfg(feature = "sidecar")] {
        mod cli;
        mod events;
        mod explain;
        mod forward;
        mod blocking;
        mod lz4;
        mod metrics;

        pub mod net;

        pub use cli::run;
    }
}

cfg_if::cfg_if! {
    if #[cfg(not(feature = "sidecar"))] {
        // A client needs little of it.
        #[expect(dead_code, unused_imports)]
        pub mod model;
    } else if #[cfg(feature = "internals")] {
        // For `tests`, `benches` and `fuzz`. A plain build keeps the rooms shut, so that the compiler names what is
        // unused.
        pub mod api;
        pub mod config;
        pub mod daemon;
        pub mod discovery;
        pub mod engine;
        pub mod gossip;
        pub mod history;
        pub mod journal;
        pub mod model;
        pub mod notify;
        pub mod template;
    } else {
        mod api;
        mod config;
        mod daemon;
        mod discovery;
        mod engine;
        mod gossip;
        mod history;
        mod journal;
        pub mod model;
        mod notify;
        mod template;
    }
}

#[cfg(feature = "internals")]
pub use cli::{command, serve_until};
