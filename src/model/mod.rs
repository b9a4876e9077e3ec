//! What things are, as values and as bytes: label sets, fingerprints, alerts and their merge rule, times and
//! durations, matchers, relabelling, silences, log entries and notifications, and the formats in which they
//! travel.
//!
//! Nothing here does I/O, reads a clock or waits: every function is its arguments. All other rooms may use this
//! one; it uses none.

mod alert;
mod change;
mod duration;
mod fingerprint;
mod group_by;
mod hashed;
mod json;
mod labels;
mod log_entry;
mod matcher;
mod matcher_sets;
mod notification;
mod printable;
mod quote;
mod regex;
mod relabel;
mod silence;
pub mod statepb;
mod time;
mod time_interval;
pub mod unicode;

pub use alert::{Alert, read_ahead, summary};
pub use change::{
    Accepted, AlertId, Balance, Change, Destination, Expiry, ForwardOutcome, Outcome, Owed, RejectedAlert,
    Sequence, Suppression,
};
pub use duration::{
    format_duration, parse_duration, parse_flag_duration, parse_go_duration, parse_positive_duration,
};
pub use fingerprint::Fingerprint;
pub use group_by::GroupBy;
pub use hashed::{HashedMap, hash_labels};
pub use json::{
    AlertStatus, AlertmanagerConfig, AlertmanagerStatus, ApiLabelSet, ApiMatcher, ApiTime, ClusterStatus,
    GettableAlert, GettableSilence, LONGEST_ESCAPE, PeerStatus, PostableAlert, PostableMatcher,
    PostableSilence, ReceiverReference, RequestError, Rfc3339Error, SilenceStatus, VersionInfo,
    decode_alerts, decode_silence, escaped_len, push_alert, push_alert_end, push_alerts, push_json,
    push_labels, push_text, write_json,
};
pub use labels::{LabelSet, LabelSetBuilder, is_legacy_label_name, to_legacy_label_name};
pub use log_entry::{IntegrationId, LogEntry, LogKey, NotifiedBy, ReceiverData, ReceiverValue};
pub use matcher::{MatchType, Matcher, MatcherMode, MatcherNotice, Matchers, parse_selector};
pub use matcher_sets::{MatcherSets, SilenceMatcher};
pub use notification::{
    DeliveryId, DeliveryOutcome, FailureReason, Notification, NotificationReason, Receipt,
};
pub use printable::{printable, printable_line, short};
pub use quote::{Unit, format_label_set, quote, quote_with, unquote, unquote_bytes, unquote_unit};
pub use regex::{Allowance, Regex, RegexError, Replacement};
pub use relabel::{
    NameValidation, RelabelAction, RelabelConfig, RelabelError, RelabelRule, Relabelled, relabel,
    relabel_builder,
};
pub use silence::{ACKNOWLEDGEMENT, Silence, SilenceState};
pub use statepb::{clusterpb, nflogpb, silencepb};
pub use time::{TimeError, Timestamp};
pub use time_interval::{NamedTimeInterval, Range, TimeInterval, TimeRange};
