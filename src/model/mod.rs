//! The data model: label sets, alerts, times, matchers, relabeling, silences and notifications,
//! with their wire formats.
//!
//! Everything here is pure: no I/O, no clock and no waiting. Any module may depend on this one, and
//! it depends on no other.

mod alert;
mod backlog;
mod change;
mod confirmation;
mod duration;
mod encoding;
mod endpoint;
mod escalation;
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
mod matcher_mistakes;
#[cfg_attr(
    all(feature = "sidecar", not(feature = "internals")),
    expect(unnameable_types, reason = "reachable only through `From`")
)]
mod matcher_sets;
mod notification;
mod outcome;
mod percent;
mod printable;
mod quote;
#[cfg_attr(
    not(feature = "internals"),
    expect(unnameable_types, reason = "reachable only through `From`")
)]
mod regex;
mod relabel;
mod silence;
mod size;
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
        #[doc(hidden)]
        pub mod statepb;
        #[doc(hidden)]
        pub mod unicode;
        #[doc(hidden)]
        pub use internal::*;
    } else {
        #[expect(unnameable_types, reason = "reachable only through `From`")]
        pub(crate) mod statepb;
        pub(crate) mod unicode;
        pub(crate) use internal::*;
    }
}
