//! Uses the library as a dependent crate does, without the `internals` feature that tocsin's own tests enable.
//!
//! `examples/` holds an unmodified copy of each release's `examples/rule_engine.rs`.
//!
//! ```sh
//! cargo test --locked -p tocsin-library-tests
//! ```
