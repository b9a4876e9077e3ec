//! What the other modules use. Not part of the library's API, unless `client` re-exports it.

pub use super::alert::{ENDED_AT, prefetch, summary};
pub use super::backlog::{
    Contact, DueStates, Fetch, GateReason, Held, PendingAlerts, Refill, RemovedOutcome, Urgency,
};
pub use super::change::{
    Accepted, AlertId, Balance, Change, ChangeOutcome, Destination, Expiry, ForwardOutcome,
    RejectedAlert, Sequence, Suppression, Timing, base_url, status_url, ui_url, with_api_v2,
};
pub use super::confirmation::{
    Confirmation, ConfirmationState, ConfirmationSubject, Precedence, Unreceived, UpstreamMute,
    UpstreamNotification,
};
pub use super::duration::{
    DurationError, format_duration, format_go_duration, parse_flag_duration, parse_go_duration,
    parse_positive_duration,
};
pub use super::encoding::{EncodingError, decode_text, name_invisible, without_invisible};
pub use super::endpoint::{Endpoint, EndpointError, redact_login, without_credentials};
pub use super::escalation::{EscalateWhen, Escalation};
pub use super::fingerprint::Fingerprint;
pub use super::group_by::GroupBy;
pub use super::hashed::{HashedMap, hash_labels};
pub use super::json::{
    AlertStatus, AlertmanagerConfig, AlertmanagerStatus, ApiLabelSet, ApiMatcher, ApiTime,
    ClusterStatus, GettableAlert, GettableSilence, MAX_ESCAPE_BYTES, PeerStatus, PostableAlert,
    PostableMatcher, PostableSilence, ReceiverReference, ReportedStatus, RequestError,
    Rfc3339Error, SilenceStatus, VersionInfo, decode_alerts, decode_silence, escaped_len,
    push_alert, push_alert_end, push_alerts, push_json, push_labels, push_text, write_json,
};
pub use super::labels::{
    Iter as LabelIter, LabelMap, LabelSetBuilder, is_legacy_label_name, to_legacy_label_name,
};
pub use super::log_entry::{
    IntegrationId, LogEntry, LogKey, NotifiedBy, ReceiverData, ReceiverValue,
};
pub use super::matcher::{
    MatchType, Matcher, MatcherMode, MatcherNotice, Matchers, parse_selector,
};
pub use super::matcher_mistakes::{MatcherMistake, MistakeKind};
pub use super::matcher_sets::{MatcherSets, SilenceMatcher};
pub use super::notification::{
    DeliveryId, DeliveryOutcome, FailureReason, Notification, NotificationReason, Receipt,
    has_unknown_outcome,
};
pub use super::outcome::facts::{
    AtBackup, BackupCause, FiringFacts, FiringPhase, Hold, LostEvidence, Obstacle, PageEvidence,
    PageRoute, PageStage, PagerFacts,
};
pub use super::outcome::judge::{PageOutcome, PageReason};
pub use super::outcome::loss::PageLoss;
pub use super::outcome::pages_missed::PagesMissed;
pub use super::outcome::progress::Progress;
pub use super::outcome::words::{WordedOutcome, utc};
pub use super::percent::{percent_encode, query_escape};
pub use super::printable::{printable, printable_line, truncate_for_display};
pub use super::quote::{Unit, quote, quote_with, shell_word, unquote, unquote_bytes, unquote_unit};
pub use super::regex::{Regex, RegexBudget, RegexError, Replacement};
pub use super::relabel::{
    NameValidation, RelabelAction, RelabelConfig, RelabelError, RelabelRule, Relabelled, relabel,
    relabel_builder, relabel_for_entry,
};
pub use super::silence::{ACKNOWLEDGEMENT, Silence, SilenceState};
pub use super::size::parse_size;
pub use super::statepb::{clusterpb, nflogpb, silencepb};
pub use super::time::TimeError;
pub use super::time_interval::{NamedTimeInterval, Range, TimeInterval, TimeRange};
