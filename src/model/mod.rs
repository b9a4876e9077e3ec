//! What things are, as values and as bytes: label sets, fingerprints, alerts and their merge rule, times and
//! durations, matchers, relabelling, silences, log entries and notifications, and the formats in which they
//! travel.
//!
//! Nothing here does I/O, reads a clock or waits: every function is its arguments. All other rooms may use this
//! one; it uses none.

mod alert;
mod change;
mod duration;
mod endpoint;
mod fingerprint;
mod group_by;
mod hashed;
pub(crate) mod internal;
mod json;
mod labels;
mod log_entry;
#[cfg_attr(
    not(feature = "internals"),
    expect(unnameable_types, reason = "reachable only through `From`")
)]
mod matcher;
#[cfg_attr(
    all(feature = "sidecar", not(feature = "internals")),
    expect(unnameable_types, reason = "reachable only through `From`")
)]
mod matcher_sets;
mod notification;
mod printable;
mod quote;
#[cfg_attr(
    not(feature = "internals"),
    expect(unnameable_types, reason = "reachable only through `From`")
)]
mod regex;
mod relabel;
mod silence;
mod time;
mod time_interval;

// The library's API: paths that released programs use. New programs import from `client`.
pub use alert::Alert;
pub use duration::parse_duration;
pub use labels::LabelSet;
pub use quote::format_label_set;
pub use time::Timestamp;

cfg_if::cfg_if! {
    if #[cfg(feature = "internals")] {
        pub mod statepb;
        pub mod unicode;
        pub use internal::*;
    } else {
        #[expect(unnameable_types, reason = "reachable only through `From`")]
        pub(crate) mod statepb;
        pub(crate) mod unicode;
        pub(crate) use internal::*;
    }
}
