//! Decodes and prints config durations. Most keys use Prometheus syntax, and a few use Go's.

use std::time::Duration;

use serde::{Serialize, Serializer};

use super::yaml::{Decode, Fields, Value, always};
use crate::model::{format_duration, format_go_duration, parse_go_duration};

/// A duration in Go syntax, such as `300ms` or `1.5h`. Negative values become zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct GoDuration(pub(super) Duration);

impl Decode for GoDuration {
    /// As in go-yaml, a bare integer is a number of nanoseconds.
    fn decode(value: &Value<'_>) -> Option<Self> {
        if let Some(nanos) = value.scalar().and_then(super::yaml::Scalar::as_integer) {
            return Some(Self(Duration::from_nanos(u64::try_from(nanos).unwrap_or(0))));
        }
        let parsed = parse_go_duration(&String::decode(value)?).map(Self);
        if parsed.is_none() {
            value.error_with_help(
                "not a valid duration",
                "write a number with its unit, such as 500ms, 30s or 1h30m",
            );
        }
        parsed
    }

    fn null() -> Option<Self> {
        Some(Self::default())
    }
}

/// Serializes a duration in Go syntax (`1m30s`, `500ms`), even if it is zero.
pub(super) fn serialize_go_duration<S: Serializer>(
    duration: &Duration,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    always(&go_string(*duration), serializer)
}

/// Serializes a duration in Go syntax, and omits zero.
pub(super) fn serialize_go_duration_if_set<S: Serializer>(
    duration: &Duration,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    (!duration.is_zero()).then(|| go_string(*duration)).serialize(serializer)
}

fn go_string(duration: Duration) -> String {
    format_go_duration(i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX))
}

/// Serializes a duration in Prometheus syntax.
pub(super) fn serialize_duration<S: Serializer>(
    duration: &Duration,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&format_duration(*duration))
}

pub(super) fn serialize_optional_duration<S: Serializer>(
    duration: &Option<Duration>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    duration.map(format_duration).serialize(serializer)
}

/// Decodes `refresh_interval`, which must not be zero.
pub(super) fn refresh_interval(fields: &mut Fields<'_>, default: Duration) -> Duration {
    let interval = fields.get_or("refresh_interval", default);
    if interval.is_zero() {
        fields.error_at_value("refresh_interval", "must be greater than 0");
    }
    interval
}
