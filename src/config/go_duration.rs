//! Decodes and prints config durations. Most keys use Prometheus syntax, and a few use Go's.

use std::time::Duration;

use serde::{Serialize, Serializer};

use super::yaml::{Decode, Value, always};
use crate::model::parse_go_duration;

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
    always(&print(*duration), serializer)
}

/// Serializes a duration in Go syntax, and omits zero.
pub(super) fn serialize_go_duration_if_set<S: Serializer>(
    duration: &Duration,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    (!duration.is_zero()).then(|| print(*duration)).serialize(serializer)
}

/// Go's `Duration.String`: from the largest unit down to seconds, or one unit below a second.
fn print(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let fraction = |unit: u128| {
        let digits = (unit.ilog10()) as usize;
        let text = format!("{}.{:0digits$}", nanos / unit, nanos % unit);
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    match nanos {
        0 => "0s".to_owned(),
        1..1_000 => format!("{nanos}ns"),
        1_000..1_000_000 => format!("{}µs", fraction(1_000)),
        1_000_000..1_000_000_000 => format!("{}ms", fraction(1_000_000)),
        _ => {
            let (minutes, rest) = (duration.as_secs() / 60, nanos % 60_000_000_000);
            let seconds = format!("{}.{:09}", rest / 1_000_000_000, rest % 1_000_000_000);
            let seconds = seconds.trim_end_matches('0').trim_end_matches('.');
            match (minutes / 60, minutes % 60) {
                (0, 0) => format!("{seconds}s"),
                (0, minutes) => format!("{minutes}m{seconds}s"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_as_go_prints() {
        for text in
            ["0s", "5ns", "1.5µs", "500ms", "1.5s", "10s", "1m0s", "1h0m0s", "1h1m1.5s", "100h0m0s"]
        {
            assert_eq!(print(parse_go_duration(text).unwrap()), text);
        }
    }
}
