//! Encodes and decodes the JSON of API v2, and pushes to API v1.

mod alerts;
mod annotations;
mod api_v2;
mod encode;
mod fast_path;
mod generator_url;
mod go;
mod object;
mod posted;
mod request;
mod silences;
mod status;
mod time;

#[cfg(test)]
mod tests;

pub(crate) use self::posted::PostedAlert;
pub use alerts::decode_alerts;
pub use api_v2::{
    AlertStatus, AlertmanagerStatus, ApiLabelSet, ApiMatcher, ClusterStatus, GettableAlert,
    GettableSilence, PeerStatus, PostableAlert, PostableMatcher, PostableSilence,
};
pub use encode::{push_alert, push_alert_end, push_alerts};
pub use go::{MAX_ESCAPE_BYTES, escaped_len, push_json, push_labels, push_text, write_json};
pub use request::RequestError;
pub use silences::decode_silence;
pub use status::{ReportedStatus, parse_version};
pub use time::ApiTime;
