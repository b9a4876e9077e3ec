//! A client for sending alerts to tocsin or Alertmanager.
//!
//! [`Client::send_alerts`] does what Prometheus does after each rule evaluation: it sends the
//! alerts that are due ([`Alert::is_due`]). Each send moves a firing alert's end four intervals
//! ahead, so the alerts of a dead rule engine expire. Alerts go in batches over a Unix socket or
//! HTTP, and failed requests are retried with backoff.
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
mod push;

#[cfg(test)]
mod tests;

pub use reqwest::Error as ReqwestError;
pub use url::Url;

pub use crate::model::{
    Alert as RawAlert, DurationError, Endpoint, EndpointError, Fingerprint, LabelIter, LabelSet,
    TimeError, Timestamp, format_label_set, parse_duration,
};
pub use alert::{Alert, AlertState, generator_url};
pub use push::{Client, PushError, PushOptions};
