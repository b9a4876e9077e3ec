//! Uses the library as a dependent crate does, without the `internals` feature that tocsin's own
//! tests need.
//!
//! `examples/` holds an unmodified copy of each release's `examples/rule_engine.rs`.
//!
//! ```sh
//! cargo test --locked -p tocsin-library-tests
//! ```

#![cfg(test)]

mod client;

/// Fails to compile if tocsin exports its internals, which would let everything else here compile
/// by accident: a name that two glob imports provide is ambiguous.
#[expect(unused_imports)]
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

    use self::{Listener as _, Silence as _, daemon as _};
}
