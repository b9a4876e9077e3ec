//! `incidentio_configs`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::Serializer;
use serde::ser::SerializeStruct as _;

use super::IntegrationContext;
use crate::config::duration::serialize_go_duration;
use crate::config::http::Source;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;
use crate::config::yaml::{Always, always};

settings! {
    IncidentioConfig(context: &IntegrationContext<'_>) {
        /// Not a template.
        #[serde(rename = "", serialize_with = "serialize_url")]
        url: Source<ServiceUrl> => |key| key.required_source(),
        /// If unset, the HTTP client's `authorization` is used.
        alert_source_token: Option<Source<Secret>> => |mut key| {
            let token = key.source();
            if context.has_local_http && context.is_authorized() && token.is_some() {
                key.fields.error_at_keys(
                    &["alert_source_token", "alert_source_token_file"],
                    "set either alert_source_token(_file) or http_config.authorization, not both",
                );
            } else if !context.is_authorized() {
                key.require(
                    token.as_ref(),
                    "missing credentials: set alert_source_token(_file) or http_config.authorization",
                );
            }
            Some(token)
        },
        /// The maximum number of alerts per notification. 0 means no limit.
        #[serde(serialize_with = "always")]
        max_alerts: u64,
        /// The timeout for one attempt. Zero means none.
        #[serde(serialize_with = "serialize_go_duration")]
        timeout: Duration => |key| key.go_duration(Duration::ZERO),
        /// Sent with the alerts. Values are templates.
        metadata: BTreeMap<String, String>,
    }
}

/// Prints both `url` and `url_file`, as Alertmanager does, with the unused one null or empty.
fn serialize_url<S: Serializer>(
    url: &Source<ServiceUrl>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let (url, file) = match url {
        Source::Inline(url) => (Some(url), Path::new("")),
        Source::File(file) => (None, file.as_path()),
    };
    let mut fields = serializer.serialize_struct("Url", 2)?;
    fields.serialize_field("url", &Always(url))?;
    fields.serialize_field("url_file", &Always(file))?;
    fields.end()
}
