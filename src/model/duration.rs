//! Parses and formats durations in Prometheus syntax (`1h30m`, `90d`) and in Go syntax (`1.5h`),
//! which flags and a few config keys use.

use std::time::Duration;

/// An invalid duration string.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// The string is empty.
    #[error("empty duration string")]
    Empty,
    /// Not digits followed by a unit, or the units are not in descending order.
    #[error("not a valid duration string: {0:?}")]
    Invalid(String),
    /// A unit other than y, w, d, h, m, s and ms.
    #[error("unknown unit {unit:?} in duration {text:?}")]
    Unit {
        /// The unknown unit.
        unit: String,
        text: String,
    },
    /// More than 292 years, the limit of Go's `time.Duration`.
    #[error("duration out of range")]
    Range,
}

/// The units in their required order, with their length in milliseconds.
const UNITS: [(&str, u64); 7] = [
    ("y", 365 * 86_400_000),
    ("w", 7 * 86_400_000),
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1000),
    ("ms", 1),
];

/// Go's durations are 64-bit nanoseconds.
const MAX_MILLIS: u64 = (i64::MAX / 1_000_000) as u64;

/// Parses a duration in Prometheus syntax: `0`, or integers with the units y (365 days), w, d, h,
/// m, s and ms, each at most once and in that order.
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    if text.is_empty() {
        return Err(DurationError::Empty);
    }
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let invalid = || DurationError::Invalid(text.to_owned());
    let mut rest = text;
    let mut next_unit = 0;
    let mut total: u64 = 0;
    while !rest.is_empty() {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        if digits == 0 {
            return Err(invalid());
        }
        let number: u64 = rest[..digits].parse().map_err(|_overflow| DurationError::Range)?;
        rest = &rest[digits..];
        let letters = rest.find(|character: char| character.is_ascii_digit()).unwrap_or(rest.len());
        let unit = &rest[..letters];
        rest = &rest[letters..];
        if unit.is_empty() {
            return Err(invalid());
        }
        let Some(index) = UNITS.iter().position(|(name, _)| *name == unit) else {
            return Err(DurationError::Unit { unit: unit.to_owned(), text: text.to_owned() });
        };
        if index < next_unit {
            return Err(invalid());
        }
        next_unit = index + 1;
        total = number
            .checked_mul(UNITS[index].1)
            .and_then(|millis| total.checked_add(millis))
            .filter(|millis| *millis <= MAX_MILLIS)
            .ok_or(DurationError::Range)?;
    }
    Ok(Duration::from_millis(total))
}

/// Formats a duration like Prometheus does, truncated to milliseconds. Years and weeks are used
/// only if they divide evenly, so `90d` stays `90d`.
#[must_use]
pub fn format_duration(duration: Duration) -> String {
    let mut millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    if millis == 0 {
        return "0s".to_owned();
    }
    let mut text = String::new();
    for (unit, length) in UNITS {
        let exact_only = matches!(unit, "y" | "w");
        if millis < length || (exact_only && !millis.is_multiple_of(length)) {
            continue;
        }
        text.push_str(&(millis / length).to_string());
        text.push_str(unit);
        millis %= length;
    }
    text
}

/// The units of Go's durations, with their nanoseconds.
const GO_UNITS: [(&str, u64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Parses a duration such as `300ms` or `1.5h`, like Go's `time.ParseDuration`. Negative durations
/// become zero.
#[must_use]
pub fn parse_go_duration(text: &str) -> Option<Duration> {
    let negative = text.starts_with('-');
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    if rest.is_empty() {
        return None;
    }
    let mut total: u64 = 0;
    while !rest.is_empty() {
        let digits =
            rest.find(|character: char| !character.is_ascii_digit() && character != '.')?;
        let (number, after) = rest.split_at(digits);
        let letters = after.find(|character: char| character.is_ascii_digit() || character == '.');
        let (unit, after) = after.split_at(letters.unwrap_or(after.len()));
        rest = after;
        let (_, nanos) = GO_UNITS.iter().find(|(name, _)| *name == unit)?;
        total = total.checked_add(scaled(number, *nanos)?)?;
    }
    let total = if negative { 0 } else { total };
    (total <= i64::MAX as u64).then(|| Duration::from_nanos(total))
}

/// Formats nanoseconds like Go's `Duration.String`: `1h2m3.5s`, `1.5µs`, `0s`.
#[must_use]
pub fn format_go_duration(nanos: i64) -> String {
    const MINUTE: u64 = 60_000_000_000;
    let sign = if nanos < 0 { "-" } else { "" };
    match nanos.unsigned_abs() {
        0 => "0s".to_owned(),
        nanos @ 1..1_000 => format!("{sign}{nanos}ns"),
        nanos @ 1_000..1_000_000 => format!("{sign}{}µs", decimal(nanos, 3)),
        nanos @ 1_000_000..1_000_000_000 => format!("{sign}{}ms", decimal(nanos, 6)),
        nanos => {
            let seconds = decimal(nanos % MINUTE, 9);
            match (nanos / MINUTE / 60, nanos / MINUTE % 60) {
                (0, 0) => format!("{sign}{seconds}s"),
                (0, minutes) => format!("{sign}{minutes}m{seconds}s"),
                (hours, minutes) => format!("{sign}{hours}h{minutes}m{seconds}s"),
            }
        }
    }
}

/// Formats `value` / 10^`digits` without trailing zeros.
fn decimal(value: u64, digits: usize) -> String {
    let unit = 10_u64.pow(digits as u32);
    let text = format!("{}.{:0digits$}", value / unit, value % unit);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Converts a decimal number of `unit`s to nanoseconds, rounding down.
fn scaled(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
        return None;
    }
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let mut nanos = whole.checked_mul(unit)?;
    let mut scale = unit;
    for digit in fraction.bytes() {
        scale /= 10;
        nanos = nanos.checked_add(scale * u64::from(digit - b'0'))?;
    }
    Some(nanos)
}

/// Parses a flag value in Prometheus or Go syntax.
pub fn parse_flag_duration(text: &str) -> Result<Duration, DurationError> {
    parse_duration(text).or_else(|error| parse_go_duration(text).ok_or(error))
}

/// Like [`parse_flag_duration`], but rejects zero.
pub fn parse_positive_duration(text: &str) -> Result<Duration, String> {
    let duration = parse_flag_duration(text).map_err(|error| error.to_string())?;
    if duration.is_zero() { Err("must be greater than zero".to_owned()) } else { Ok(duration) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_durations() {
        let cases = [
            ("0", 0),
            ("0s", 0),
            ("324ms", 324),
            ("3s", 3000),
            ("5m", 300_000),
            ("1h30m", 5_400_000),
            ("4d", 345_600_000),
            ("3w", 1_814_400_000),
            ("10y", 315_360_000_000),
            ("1y2w3d4h5m6s7ms", 33_019_506_007),
        ];
        for (text, millis) in cases {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn rejects_invalid_durations() {
        let cases = [
            ("", "empty duration string"),
            ("1", "not a valid duration string: \"1\""),
            ("-1s", "not a valid duration string: \"-1s\""),
            ("1m1m", "not a valid duration string: \"1m1m\""),
            ("1s1h", "not a valid duration string: \"1s1h\""),
            ("1.5h", "unknown unit \".\" in duration \"1.5h\""),
            ("1x", "unknown unit \"x\" in duration \"1x\""),
            ("1 s", "unknown unit \" s\" in duration \"1 s\""),
            ("300y", "duration out of range"),
            ("99999999999999999999s", "duration out of range"),
        ];
        for (text, message) in cases {
            assert_eq!(
                parse_duration(text).map_err(|error| error.to_string()),
                Err(message.to_owned())
            );
        }
    }

    #[test]
    fn prints_durations() {
        for text in ["0s", "324ms", "1h30m", "90d", "1w", "2y", "1m30s", "1d12h"] {
            assert_eq!(parse_duration(text).map(format_duration), Ok(text.to_owned()));
        }
        assert_eq!(parse_duration("365d").map(format_duration), Ok("1y".to_owned()));
    }

    #[test]
    fn reads_what_go_reads() {
        let cases = [
            ("0", Some(0)),
            ("5s", Some(5_000_000_000)),
            ("1.5h", Some(5_400_000_000_000)),
            (".5s", Some(500_000_000)),
            ("1.s", Some(1_000_000_000)),
            ("1h15m30.918273645s", Some(4_530_918_273_645)),
            ("100us", Some(100_000)),
            ("2µs", Some(2_000)),
            ("+5ns", Some(5)),
            ("-5s", Some(0)),
            ("0.0000000001s", Some(0)),
            ("", None),
            ("5", None),
            ("-", None),
            (".s", None),
            ("1.2.3s", None),
            ("1d", None),
            ("1e3s", None),
            ("9999999h", None),
            ("99999999999999999999s", None),
        ];
        for (text, nanos) in cases {
            assert_eq!(parse_go_duration(text), nanos.map(Duration::from_nanos), "{text}");
        }
    }
}
