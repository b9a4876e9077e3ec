//! Clients for sending alerts to tocsin or Alertmanager and for querying API v2.
//!
//! [`Client::send_alerts`] does what Prometheus does after each rule evaluation: it sends the
//! alerts that are due ([`Alert::is_due`]). Each send moves a firing alert's end four intervals
//! ahead, so the alerts of a dead rule engine expire. Alerts go in batches over a Unix socket or
//! HTTP, and failed requests are retried with backoff.
//!
//! [`ApiV2`] queries and changes alerts and silences like amtool does, without retries and within
//! one deadline.
//!
//! # Push one event
//!
//! ```no_run
//! use std::time::SystemTime;
//!
//! use tocsin::client::{Client, Endpoint, LabelSet, PushOptions, RawAlert};
//!
//! # async fn report() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::new(&Endpoint::parse("http://127.0.0.1:9095")?, PushOptions::default())?;
//! let labels = LabelSet::from_iter([("alertname", "ExportFailed"), ("severity", "critical")]);
//! let annotations = LabelSet::from_iter([("summary", "The disk is full.")]);
//! client.push(&[RawAlert::event(labels, annotations, SystemTime::now().into())]).await?;
//! # Ok(())
//! # }
//! ```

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
