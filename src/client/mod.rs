//! API v2 from the other side: what a rule engine needs to hand its alerts to tocsin, or to an Alertmanager.
//!
//! [`Client::send_alerts`] does what Prometheus does after every evaluation of a rule: it sends what is due
//! ([`Alert::is_due`]), with an end that moves on by four intervals as long as the alert fires, so that a rule
//! engine that dies takes its alerts with it. A push goes over a Unix socket or HTTP, in batches, and is repeated
//! with growing pauses while nobody answers.
//!
//! [`ApiV2`] asks and changes what the API shows, as amtool does: each request once, all before one deadline.

#![warn(missing_docs)]

mod alert;
#[cfg(feature = "sidecar")]
mod api_v2;
#[cfg(feature = "sidecar")]
mod http_client;
mod push;

#[cfg(test)]
mod tests;

pub use reqwest::Error as ReqwestError;
pub use url::Url;

pub use crate::model::internal::{
    DurationError, Endpoint, EndpointError, Fingerprint, LabelIter, TimeError,
};
pub use crate::model::{Alert as RawAlert, LabelSet, Timestamp, format_label_set, parse_duration};
pub use alert::{Alert, AlertState, generator_url};
pub use push::{Client, PushError, PushOptions};

cfg_if::cfg_if! {
    if #[cfg(feature = "sidecar")] {
        pub use http::{Method, StatusCode};
        pub use tokio::time::Instant;

        pub use crate::model::internal::{
            AlertStatus, AlertmanagerConfig, AlertmanagerStatus, ApiLabelSet, ApiMatcher, ApiTime, ClusterStatus,
            GettableAlert, GettableSilence, PeerStatus, PostableAlert, PostableMatcher, PostableSilence,
            ReceiverReference, Rfc3339Error, SilenceStatus, VersionInfo,
        };
        pub use crate::net::internal::SendError;
        pub use api_v2::{AlertQuery, ApiError, ApiV2};
        pub use http_client::{HttpClient, HttpClientError};
    }
}
