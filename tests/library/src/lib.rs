//! Uses the library as a dependent crate does, without the `internals` feature that tocsin's own
//! tests need.
//!
//! `examples/` holds an unmodified copy of each release's `examples/rule_engine.rs`.
//!
//! CI only type-checks and lints this crate, which saves a build of the library. The tests in
//! `client.rs` run as part of `tests/it`.
//!
//! ```sh
//! cargo clippy -p tocsin-library-tests --all-targets
//! ```

#![cfg(test)]
#![warn(clippy::all)]

mod client;

/// Fails to compile if tocsin exports its internals, which would let everything else here compile
/// by accident: a name that two glob imports provide is ambiguous.
#[expect(unused_imports, reason = "only the names matter")]
mod internals_are_private {
    mod decoys {
        pub struct Silence;
        pub struct Listener;
        pub mod daemon {}
    }

    use decoys::*;
    use tocsin::model::*;
    use tocsin::net::*;
    use tocsin::*;

    use self::daemon as _;

    const _: (Listener, Silence) = (Listener, Silence);
}
