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
    let rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    let total = sum_nanos(rest, |unit| Some(GO_UNITS.iter().find(|(name, _)| *name == unit)?.1))?;
    let total = if negative { 0 } else { total };
    if total > i64::MAX as u64 {
        return None;
    }
    Some(Duration::from_nanos(total))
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

/// Adds up one or more pairs of a number and a unit. `nanos_of` returns the length of a unit.
fn sum_nanos(mut rest: &str, nanos_of: impl Fn(&str) -> Option<u64>) -> Option<u64> {
    let is_number = |character: char| character.is_ascii_digit() || character == '.';
    let mut total: u64 = 0;
    loop {
        let (number, after) = rest.split_at(rest.find(|character| !is_number(character))?);
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        total = total.checked_add(scaled(number, nanos_of(unit)?)?)?;
        rest = after;
        if rest.is_empty() {
            return Some(total);
        }
    }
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

/// Parses a flag value in Prometheus or Go syntax, or with spelled-out units as in `90min` and
/// `1 hour 30 minutes`.
pub fn parse_flag_duration(text: &str) -> Result<Duration, DurationError> {
    parse_duration(text)
        .or_else(|error| parse_go_duration(text).or_else(|| parse_spelled(text)).ok_or(error))
}

/// A lone `M` is not accepted, because it could mean minutes or months.
fn parse_spelled(text: &str) -> Option<Duration> {
    let total = sum_nanos(text.trim(), |unit| {
        let seconds = match unit.trim().to_ascii_lowercase().as_str() {
            "s" | "sec" | "secs" | "second" | "seconds" => 1,
            "m" if unit.contains('M') => return None,
            "m" | "min" | "mins" | "minute" | "minutes" => 60,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3600,
            "d" | "day" | "days" => 86_400,
            "w" | "wk" | "week" | "weeks" => 7 * 86_400,
            _ => return None,
        };
        Some(seconds * 1_000_000_000)
    })?;
    if total > i64::MAX as u64 {
        return None;
    }
    Some(Duration::from_nanos(total))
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
    fn flags_accept_fractions_and_spelled_units() {
        for text in ["1h30m", "1.5h", "90min", "1h 30m", "1 Hour 30 minutes", "0.0625d"] {
            assert_eq!(parse_flag_duration(text), Ok(Duration::from_mins(90)), "{text}");
        }
        for text in ["", "90", "h", "1M", "1 month", "1,5h", "1h30", "99999999 weeks"] {
            assert!(parse_flag_duration(text).is_err(), "{text}");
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

    /// The expected strings here and below are from Alertmanager 0.33.1's `/api/v2/status`.
    #[test]
    fn prometheus_durations_are_normalized() {
        for (text, expected) in [
            ("0", "0s"),
            ("0m", "0s"),
            ("750ms", "750ms"),
            ("150s", "2m30s"),
            ("36h", "1d12h"),
            ("14d", "2w"),
            ("100d", "100d"),
            ("730d", "2y"),
            ("2y3w4d5h6m7s8ms", "755d5h6m7s8ms"),
        ] {
            assert_eq!(format_duration(parse_duration(text).unwrap()), expected, "{text}");
        }
        assert_eq!(parse_duration("36h750ms"), Ok(Duration::from_millis(129_600_750)));
    }

    #[test]
    fn go_durations_are_normalized() {
        for (text, expected) in [
            ("0", "0s"),
            ("17ns", "17ns"),
            ("2500ns", "2.5µs"),
            ("40us", "40µs"),
            ("40µs", "40µs"),
            ("0.25s", "250ms"),
            (".75m", "45s"),
            ("2.m", "2m0s"),
            ("+90s", "1m30s"),
            ("2.25h", "2h15m0s"),
            ("30m2h", "2h30m0s"),
            ("26h3m0.000000007s", "26h3m0.000000007s"),
            ("0.0000000004s", "0s"),
        ] {
            let nanos = parse_go_duration(text).unwrap().as_nanos().try_into().unwrap();
            assert_eq!(format_go_duration(nanos), expected, "{text}");
        }
    }

    #[test]
    fn negative_go_durations_parse_as_zero_but_print_with_a_sign() {
        assert_eq!(parse_go_duration("-45s"), Some(Duration::ZERO));
        assert_eq!(format_go_duration(-90_000_000_000), "-1m30s");
    }

    #[test]
    fn rejects_invalid_go_durations() {
        for text in
            ["", "30", "+", ".h", "0.2.5m", "7d", "2e2ms", "2600000h", "18446744073709551616ns"]
        {
            assert_eq!(parse_go_duration(text), None, "{text}");
        }
    }
}
