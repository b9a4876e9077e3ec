//! `event_recorder`: the outputs for recorded events.

use std::path::PathBuf;
use std::time::Duration;

use super::settings::Key;
use crate::config::duration::serialize_optional_duration;
use crate::config::http::HttpClientConfig;
use crate::config::url::SecretUrl;
use crate::config::warning::WarningCode;
use crate::config::yaml::{Decode, Fields};

settings! {
    /// Every event goes to all outputs.
    EventRecorderConfig {
        file_outputs: Vec<FileOutputConfig> => |key| key.blocks(FileOutputConfig::decode),
        webhook_outputs: Vec<WebhookOutputConfig> => |key| key.blocks(WebhookOutputConfig::decode_checked),
        stdout_outputs: Vec<StdoutOutputConfig> => |key| key.blocks(StdoutOutputConfig::decode),
    }
}

settings! {
    /// Appends each event to a file as one line of JSON.
    FileOutputConfig {
        /// Identifies the output in metrics and logs, and selects the event format of Alertmanager 0.35.
        name: String,
        path: PathBuf => |key| Some(PathBuf::from(key.text("event_recorder file output requires a path")?)),
    }
}

settings! {
    /// Posts each event to a server as JSON.
    WebhookOutputConfig {
        /// Identifies the output in metrics and logs, and selects the event format of Alertmanager 0.35.
        name: String,
        url: SecretUrl => |key| {
            let url = key.fields.get_if_set(key.name);
            key.require(url, "event_recorder webhook output requires a url")
        },
        http_config: Option<HttpClientConfig> => |key| {
            Some(key.fields.block(key.name, HttpClientConfig::decode))
        },
        /// The timeout for one request. Defaults to 10s.
        #[serde(serialize_with = "serialize_optional_duration")]
        timeout: Option<Duration> => not_zero,
        /// The maximum number of concurrent requests. Defaults to 4.
        workers: Option<u64> => not_zero,
        /// The maximum number of attempts per event. Defaults to 3.
        max_retries: Option<u64> => not_zero,
        /// The delay before the first retry, doubled for each later one. Defaults to 500ms.
        #[serde(serialize_with = "serialize_optional_duration")]
        retry_backoff: Option<Duration> => not_zero,
        /// Whether events are sent in batches, as a JSON array.
        batch: bool,
        /// Defaults to 100.
        batch_max_events: Option<u64> => not_zero,
        /// The size limit for a batch's JSON. Defaults to 1 MiB.
        batch_max_bytes: Option<u64> => not_zero,
        /// How long a batch waits for more events. Defaults to 100ms.
        #[serde(serialize_with = "serialize_optional_duration")]
        batch_flush_interval: Option<Duration> => not_zero,
    }
}

settings! {
    /// Writes each event to standard output as one line of JSON.
    StdoutOutputConfig {
        /// Identifies the output in metrics and logs, and selects the event format of Alertmanager 0.35.
        name: String,
    }
}

impl EventRecorderConfig {
    pub(super) fn decode_supported(fields: &mut Fields<'_>) -> Option<Self> {
        if let Some(outputs) = fields.non_null("kafka_outputs") {
            outputs.warn(
                WarningCode::NoEffect,
                "ignored, because tocsin has no Kafka client; use webhook_outputs or file_outputs \
                 with a program that forwards the events",
            );
        }
        Self::decode(fields)
    }
}

impl WebhookOutputConfig {
    fn decode_checked(fields: &mut Fields<'_>) -> Option<Self> {
        let config = Self::decode(fields)?;
        if !config.batch {
            let settings = ["batch_max_events", "batch_max_bytes", "batch_flush_interval"];
            fields.error_at_keys(
                &settings,
                "event_recorder webhook batch settings require batch: true",
            );
        }
        Some(config)
    }
}

/// Treats zero as unset, so that the default applies.
fn not_zero<T: Decode + Default + PartialEq>(key: Key<'_, '_>) -> Option<Option<T>> {
    Some(key.fields.get_if_set(key.name).filter(|value| *value != T::default()))
}
