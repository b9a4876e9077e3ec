//! `event_recorder`: where Alertmanager writes down what it decides.

use std::path::PathBuf;
use std::time::Duration;

use super::route::serialize_duration;
use super::settings::Key;
use crate::config::http::HttpClientConfig;
use crate::config::url::SecretUrl;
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
    /// A file with a line of JSON for each event.
    FileOutputConfig {
        path: PathBuf => |key| Some(PathBuf::from(key.text("event_recorder file output requires a path")?)),
    }
}

settings! {
    /// A server that gets each event as JSON.
    WebhookOutputConfig {
        url: SecretUrl => |key| {
            let url = key.fields.get_if_set(key.name);
            key.needed(url, "event_recorder webhook output requires a url")
        },
        http_config: Option<HttpClientConfig> => |key| {
            Some(key.fields.block(key.name, HttpClientConfig::decode))
        },
        /// Of one request; 10 s by default.
        #[serde(serialize_with = "serialize_duration")]
        timeout: Option<Duration> => not_zero,
        /// How many requests may be on their way at once; 4 by default.
        workers: Option<u64> => not_zero,
        /// How often an event is sent at most; 3 by default.
        max_retries: Option<u64> => not_zero,
        /// The pause after the first attempt, 500 ms by default; each further one is twice as long.
        #[serde(serialize_with = "serialize_duration")]
        retry_backoff: Option<Duration> => not_zero,
        /// Whether events are sent many at a time, as a JSON array.
        batch: bool,
        /// 100 by default.
        batch_max_events: Option<u64> => not_zero,
        /// Of the JSON; 1 MiB by default.
        batch_max_bytes: Option<u64> => not_zero,
        /// How long an event waits for others; 100 ms by default.
        #[serde(serialize_with = "serialize_duration")]
        batch_flush_interval: Option<Duration> => not_zero,
    }
}

/// A line of JSON on the standard output for each event.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct StdoutOutputConfig {}

impl StdoutOutputConfig {
    /// It has no settings.
    fn decode(_fields: &mut Fields<'_>) -> Option<Self> {
        Some(Self {})
    }
}

impl EventRecorderConfig {
    pub(super) fn decode_supported(fields: &mut Fields<'_>) -> Option<Self> {
        if let Some(outputs) = fields.value_of("kafka_outputs").filter(|outputs| !outputs.is_null())
        {
            outputs.notice(
                "ignored, because tocsin has no Kafka client. Use webhook_outputs or file_outputs with a program that forwards the events.",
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
            fields.fault_at(&settings, "event_recorder webhook batch settings require batch: true");
        }
        Some(config)
    }
}

/// The default holds instead of a zero.
fn not_zero<T: Decode + Default + PartialEq>(key: Key<'_, '_>) -> Option<Option<T>> {
    Some(key.fields.get_if_set(key.name).filter(|value| *value != T::default()))
}
