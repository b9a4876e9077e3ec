//! The data model: label sets, alerts, times, matchers, relabeling, silences and notifications,
//! with their wire formats.
//!
//! Everything here is pure: no I/O, no clock and no waiting. Any module may depend on this one, and
//! it depends on no other.

mod address;
mod alert;
mod backlog;
pub(crate) mod backoff;
mod change;
mod confirmation;
mod duration;
mod encoding;
mod endpoint;
mod escalation;
mod fingerprint;
mod group_by;
mod hashed;
mod json;
mod labels;
mod listing;
mod log_entry;
#[cfg(feature = "sidecar")]
pub(crate) mod lz4;
#[cfg_attr(
    not(feature = "internals"),
    expect(unnameable_types, reason = "reachable only through `From`")
)]
mod matcher;
mod matcher_mistakes;
mod matcher_sets;
mod notification;
mod outcome;
#[cfg(feature = "sidecar")]
mod path_flag;
mod percent;
mod printable;
mod quote;
#[cfg_attr(
    not(feature = "internals"),
    expect(unnameable_types, reason = "reachable only through `From`")
)]
mod regex;
mod relabel;
mod run;
mod silence;
mod size;
#[cfg_attr(
    not(feature = "internals"),
    expect(unnameable_types, reason = "reachable only through `From`")
)]
pub mod statepb;
mod time;
mod time_interval;
pub mod unicode;

pub use self::address::{AddressError, complete_url, parse_http_url};
pub use self::alert::{Alert, ENDED_AT, LAST_REPORTED_AT, Lateness, prefetch, summary};
pub use self::backlog::{
    Contact, DueStates, Fetch, GateReason, Held, PendingAlerts, RESEND_TIME, Refill,
    RemovedOutcome, Urgency,
};
pub use self::change::{
    Accepted, AlertId, Balance, Change, ChangeOutcome, Destination, Expiry, FiringEnd,
    ForwardOutcome, RejectedAlert, Resolve, Sequence, Suppression, Timing, base_url, status_url,
    ui_url, with_api_v2,
};
pub use self::confirmation::{
    Confirmation, ConfirmationState, ConfirmationSubject, Precedence, Unreceived, UpstreamMute,
    UpstreamNotification,
};
pub use self::duration::{
    DurationError, format_duration, format_go_duration, parse_duration, parse_flag_duration,
    parse_go_duration, parse_positive_duration,
};
pub use self::encoding::{EncodingError, decode_text, name_invisible, without_invisible};
pub use self::endpoint::{Endpoint, EndpointError, redact_login, without_credentials};
pub use self::escalation::{EscalateWhen, Escalation};
pub use self::fingerprint::Fingerprint;
pub use self::group_by::GroupBy;
pub use self::hashed::{HashedMap, hash_labels};
pub(crate) use self::json::PostedAlert;
pub use self::json::{
    AlertStatus, AlertmanagerStatus, ApiLabelSet, ApiMatcher, ApiTime, ClusterStatus,
    GettableAlert, GettableSilence, MAX_ESCAPE_BYTES, PeerStatus, PostableAlert, PostableMatcher,
    PostableSilence, ReportedStatus, RequestError, decode_alerts, decode_silence, escaped_len,
    parse_version, push_alert, push_alert_end, push_alerts, push_json, push_labels, push_text,
    write_json,
};
pub use self::labels::{
    Iter as LabelIter, LabelMap, LabelSet, LabelSetBuilder, is_legacy_label_name,
    to_legacy_label_name,
};
pub use self::listing::list_up_to;
pub use self::log_entry::{
    IntegrationId, LogEntry, LogKey, NotifiedBy, ReceiverData, ReceiverValue,
};
pub use self::matcher::{MatchType, Matcher, MatcherMode, MatcherNotice, Matchers, parse_selector};
pub use self::matcher_mistakes::{MatcherMistake, MistakeKind};
pub use self::matcher_sets::{MatcherSets, SilenceMatcher};
pub use self::notification::{
    DeliveryId, DeliveryOutcome, FailureReason, Notification, NotificationReason, Receipt,
    has_unknown_outcome,
};
pub use self::outcome::answer::{Answer, Forwarding, LATE_AFTER, Outcome};
pub use self::outcome::facts::{
    AtBackup, BackupCause, FiringFacts, FiringPhase, Hold, LostEvidence, Obstacle, PageEvidence,
    PageRoute, PageStage, PagerFacts,
};
pub use self::outcome::judge::{Judgment, PageOutcome, PageReason, Tone};
pub use self::outcome::loss::PageLoss;
pub use self::outcome::pages_missed::PagesMissed;
pub use self::outcome::progress::Progress;
pub use self::outcome::words::{WordedOutcome, utc};
#[cfg(feature = "sidecar")]
pub(crate) use self::path_flag::PathFlag;
pub use self::percent::{hex, percent_encode, query_escape};
pub use self::printable::{
    clip, name_list, printable, printable_line, sentence, truncate_for_display,
};
pub use self::quote::{
    Unit, format_label_set, quote, quote_with, shell_word, unquote, unquote_bytes, unquote_unit,
};
pub use self::regex::{Regex, RegexBudget, RegexError, Replacement};
pub use self::relabel::{
    NameValidation, RelabelAction, RelabelConfig, RelabelError, RelabelRule, Relabelled,
    TENANT_LABEL, is_another_tenants, relabel, relabel_builder, relabel_for_entry,
};
pub use self::run::Run;
pub use self::silence::{ACKNOWLEDGEMENT, Silence, SilenceState};
pub use self::size::parse_size;
pub use self::statepb::{clusterpb, nflogpb, silencepb};
pub use self::time::{TimeError, Timestamp};
pub use self::time_interval::{NamedTimeInterval, Range, TimeInterval, TimeRange};
