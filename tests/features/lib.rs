//! Enables the features that tocsin's tests and dev-dependencies add, so that `cargo test` reuses
//! the library that `cargo run` has built. Cargo unifies the features of all default members.
//!
//! `cargo install` and `--package tocsin` build without them. Pass that flag to `cargo package`.
