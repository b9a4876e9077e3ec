//! An alert as it was posted, with its limits and validation.

use std::sync::Arc;
use std::time::Duration;

use crate::model::{Alert, LabelSet, MatcherMode, Timestamp, quote};

/// The limit per request. Prometheus sends batches of 256.
pub(super) const MAX_ALERTS: usize = 100_000;
/// The size limit for each of an alert's labels, annotations and generator URL.
pub(super) const MAX_FIELD_BYTES: usize = 64 << 10;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostedAlert {
    /// The labels, without those whose value is empty.
    pub labels: LabelSet,
    /// API v2 has different responses for missing labels and empty ones.
    pub has_labels_field: bool,
    /// The annotations, empty ones included.
    pub annotations: LabelSet,
    /// `None` if `startsAt` is missing or the zero time.
    pub starts_at: Option<Timestamp>,
    /// `None` if `endsAt` is missing or the zero time.
    pub ends_at: Option<Timestamp>,
    /// Empty if it is missing, or if an Alertmanager would reject it.
    pub generator_url: Arc<str>,
}

/// Why a well-formed alert is invalid. Messages match Alertmanager's where it has the same check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AlertError {
    /// The alert ends before it starts.
    #[error("start time must be before end time")]
    EndsBeforeStart,
    /// The alert has no end, and would time out before it starts.
    #[error(
        "start time must be before end time: startsAt {0} is in the future; check the sender's \
         time zone and clock"
    )]
    StartsInFuture(Timestamp),
    /// No label has a value.
    #[error("at least one label pair required")]
    NoLabels,
    /// A label name is invalid in the active matcher mode.
    #[error("invalid label set: invalid name {}", quote(.0))]
    LabelName(String),
    /// An annotation name is invalid in the active matcher mode.
    #[error("invalid annotations: invalid name {}", quote(.0))]
    AnnotationName(String),
    /// The labels exceed [`MAX_FIELD_BYTES`].
    #[error("the labels of the alert {} have {bytes} bytes, more than the limit of {MAX_FIELD_BYTES}", quote(.name))]
    LabelsTooLong {
        /// The `alertname` label, truncated.
        name: String,
        bytes: usize,
    },
}

impl PostedAlert {
    /// Whether the alert counts as firing when it arrives at `now`.
    #[must_use]
    pub fn is_firing_at(&self, now: Timestamp) -> bool {
        self.ends_at.is_none_or(|ends_at| ends_at > now)
    }

    /// Validates the alert as received at `now`. A missing start defaults to the end, or to `now`.
    /// A missing end defaults to `now + resolve_timeout` and sets the `timeout` flag.
    pub fn validate(
        self,
        now: Timestamp,
        resolve_timeout: Duration,
        names: MatcherMode,
    ) -> Result<Alert, AlertError> {
        let starts_at = self.starts_at.or(self.ends_at).unwrap_or(now);
        let timeout = self.ends_at.is_none();
        let ends_at = self.ends_at.unwrap_or(now + resolve_timeout);
        if ends_at < starts_at && timeout {
            return Err(AlertError::StartsInFuture(starts_at));
        }
        if ends_at < starts_at {
            return Err(AlertError::EndsBeforeStart);
        }

        if self.labels.is_empty() {
            return Err(AlertError::NoLabels);
        }

        let bad_name = |labels: &LabelSet| {
            // Outside classic mode only the empty name is invalid, and it sorts first.
            let count = if names == MatcherMode::Classic { usize::MAX } else { 1 };
            labels
                .iter()
                .take(count)
                .map(|(name, _)| name)
                .find(|name| !names.is_label_name(name))
                .map(str::to_owned)
        };
        if let Some(name) = bad_name(&self.labels) {
            return Err(AlertError::LabelName(name));
        }
        if let Some(name) = bad_name(&self.annotations) {
            return Err(AlertError::AnnotationName(name));
        }

        let bytes = self.labels.as_packed().len();
        if bytes > MAX_FIELD_BYTES {
            let name = self.labels.get("alertname").unwrap_or_default().chars().take(100).collect();
            return Err(AlertError::LabelsTooLong { name, bytes });
        }

        Ok(Alert {
            labels: self.labels,
            annotations: self.annotations,
            starts_at,
            ends_at,
            updated_at: now,
            generator_url: if self.generator_url.len() > MAX_FIELD_BYTES {
                "".into()
            } else {
                self.generator_url
            },
            timeout,
        })
    }
}
