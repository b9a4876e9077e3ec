//! YAML decoding that matches go-yaml v2 in strict mode, as used by Prometheus and Alertmanager.
//!
//! The parser builds a tree of nodes with line and column. [`Value`] walks the tree, and [`Decode`]
//! converts it to config types. These go-yaml v2 rules differ from other parsers:
//!
//! - YAML 1.1 applies: `yes`, `no`, `on`, `off`, `y` and `n` are booleans, and `0644` is octal.
//! - Keys merged with `<<` override those above and are overridden by those below.
//! - A string field accepts any scalar as written, so `0123` stays `0123`.
//! - Null is the field's zero value and replaces its default, so `timeout:` means 0s.
//! - Only the first document is read, with a warning about the rest. An empty file is null.
//!
//! Unknown and duplicate keys are errors. All errors in a file are reported together. Size, depth
//! and alias expansion are limited in `node.rs`.

mod decode;
mod emit;
mod expand;
mod fields;
mod invisible;
mod node;
mod scalar;
mod serialize;
mod untrusted;
mod value;

#[cfg(test)]
pub mod schema_check;
#[cfg(test)]
mod tests;

pub use decode::Decode;
#[cfg(test)]
pub use emit::to_yaml;
pub(super) use emit::to_yaml_without;
pub use expand::Input;
pub use fields::{Fields, known_keys};
pub use node::NodeKind;
#[cfg(feature = "internals")]
pub use node::parse;
pub use scalar::Scalar;
pub use serialize::{Always, always};
pub use untrusted::reinterpret;
pub use value::{Value, read, read_with_remarks};
