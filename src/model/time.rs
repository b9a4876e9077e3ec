//! Timestamps with nanosecond precision that can represent Go's zero time.

use std::fmt;
use std::ops::{Add, Sub};
use std::time::{Duration, SystemTime};

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::temporal::{Pieces, PiecesOffset};
use jiff::tz::Offset;
use serde::{Deserialize, Serialize};

/// A point in time, in UTC.
///
/// Go's zero time (January 1 of year 1) is [`Timestamp::ZERO`]; on the wire it means "not set".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "(i64, u32)", into = "(i64, u32)")]
// Packed to 12 bytes, because alerts, groups and timers each hold several.
#[repr(Rust, packed(4))]
pub struct Timestamp {
    secs: i64,
    nanos: u32,
}

/// The default is [`Timestamp::ZERO`].
impl Default for Timestamp {
    fn default() -> Self {
        Self::ZERO
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        match time.duration_since(SystemTime::UNIX_EPOCH) {
            Ok(since) => Self::UNIX_EPOCH + since,
            Err(before) => Self::UNIX_EPOCH - before.duration(),
        }
    }
}

/// A string that is not a timestamp in any format that Alertmanager's API accepts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a time: expected RFC 3339, such as 2006-01-02T15:04:05.000Z")]
pub struct TimeError(String);

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const NANOS_PER_SECOND: u32 = 1_000_000_000;

impl Timestamp {
    /// Go's zero time, `0001-01-01T00:00:00Z`.
    pub const ZERO: Self = Self { secs: -62_135_596_800, nanos: 0 };
    /// `1970-01-01T00:00:00Z`.
    pub const UNIX_EPOCH: Self = Self { secs: 0, nanos: 0 };
    /// The latest representable time.
    pub const MAX: Self = Self { secs: i64::MAX, nanos: NANOS_PER_SECOND - 1 };

    /// Creates a timestamp from Unix time. Whole seconds in `nanos` carry over.
    #[must_use]
    pub const fn from_unix(secs: i64, nanos: u32) -> Self {
        Self {
            secs: secs.saturating_add((nanos / NANOS_PER_SECOND) as i64),
            nanos: nanos % NANOS_PER_SECOND,
        }
    }

    /// Creates a timestamp from Unix milliseconds.
    #[must_use]
    pub const fn from_unix_millis(millis: i64) -> Self {
        Self { secs: millis.div_euclid(1000), nanos: millis.rem_euclid(1000) as u32 * 1_000_000 }
    }

    /// Whole seconds since 1970, rounded down.
    #[must_use]
    pub const fn unix_seconds(self) -> i64 {
        self.secs
    }

    /// The nanoseconds after [`Self::unix_seconds`].
    #[must_use]
    pub const fn subsec_nanos(self) -> u32 {
        self.nanos
    }

    /// Milliseconds since 1970, rounded down.
    #[must_use]
    pub const fn unix_millis(self) -> i64 {
        self.secs.saturating_mul(1000).saturating_add((self.nanos / 1_000_000) as i64)
    }

    /// Seconds since 1970 with their fraction, as metrics print them.
    #[must_use]
    pub fn unix_seconds_f64(self) -> f64 {
        self.secs as f64 + f64::from(self.nanos) / f64::from(NANOS_PER_SECOND)
    }

    /// Whether this is Go's zero time: not set.
    #[must_use]
    pub fn is_zero(self) -> bool {
        self == Self::ZERO
    }

    /// Returns the time since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        if self <= earlier {
            return Duration::ZERO;
        }
        let mut secs = self.secs.saturating_sub(earlier.secs) as u64;
        let nanos = if self.nanos >= earlier.nanos {
            self.nanos - earlier.nanos
        } else {
            secs -= 1;
            self.nanos + NANOS_PER_SECOND - earlier.nanos
        };
        Duration::new(secs, nanos)
    }

    /// The time as `2006-01-02T15:04:05.000Z`: three decimals, truncated, as Prometheus and API v2
    /// write it.
    #[must_use]
    pub fn to_rfc3339_millis(self) -> String {
        self.rfc3339_millis().into_iter().map(char::from).collect()
    }

    /// Like [`Self::to_rfc3339_millis`], as bytes. General formatting would cost 10% when listing
    /// alerts. Negative years are written as 0.
    #[must_use]
    pub fn rfc3339_millis(self) -> [u8; 24] {
        let civil = self.civil();
        let mut text = *b"0000-00-00T00:00:00.000Z";
        let year = civil.year().max(0);
        let millis = civil.millisecond();
        let mut put = |index: usize, number: i16| {
            let number = number as u8;
            text[index] += number / 10;
            text[index + 1] += number % 10;
        };
        put(0, year / 100);
        put(2, year % 100);
        put(5, civil.month().into());
        put(8, civil.day().into());
        put(11, civil.hour().into());
        put(14, civil.minute().into());
        put(17, civil.second().into());
        put(20, millis / 10);
        text[22] += (millis % 10) as u8;
        text
    }

    /// The date and time in UTC, saturating at the limits of four-digit years.
    fn civil(self) -> DateTime {
        let nanos = self.nanos.cast_signed();
        match jiff::Timestamp::new(self.secs, nanos) {
            Ok(time) => Offset::UTC.to_datetime(time),
            // `jiff::Timestamp` ends before the last day of the year 9999.
            Err(_) => EPOCH.saturating_add(SignedDuration::new(self.secs, nanos)),
        }
    }

    /// Parses the formats that Alertmanager's API accepts (go-openapi's `strfmt.DateTime`). These
    /// are RFC 3339 and a bare date. The seconds, the offset (default
    /// UTC) and the offset's colon are optional, and a space may replace the `T`. An empty string
    /// is the Unix epoch.
    pub fn parse(text: &str) -> Result<Self, TimeError> {
        Self::parse_with_offset(text).map(|(time, _)| time)
    }

    /// Like [`Self::parse`], but also returns a numeric UTC offset in seconds.
    pub(super) fn parse_with_offset(text: &str) -> Result<(Self, Option<i32>), TimeError> {
        if text.is_empty() {
            return Ok((Self::UNIX_EPOCH, None));
        }
        if let Some(time) = Self::parse_fast(text) {
            return Ok((time, None));
        }
        let pieces = Pieces::parse(text)
            .ok()
            .or_else(|| Some(Pieces::parse(&normalized(text)?).ok()?.into_owned()))
            .ok_or_else(|| TimeError(text.chars().take(64).collect()))?;
        let offset = match pieces.offset() {
            Some(PiecesOffset::Numeric(numeric)) => Some(numeric.offset().seconds()),
            _ => None,
        };
        let civil = pieces.date().to_datetime(pieces.time().unwrap_or_default());
        let nanos = civil.subsec_nanosecond().unsigned_abs();
        let secs =
            civil.duration_since(EPOCH).as_nanos().div_euclid(NANOS_PER_SECOND.into()) as i64;
        Ok((Self::from_unix(secs - i64::from(offset.unwrap_or_default()), nanos), offset))
    }

    /// A fast path for Prometheus's format, `2006-01-02T15:04:05.000Z`. The general parser would be
    /// 10% of intake time.
    fn parse_fast(text: &str) -> Option<Self> {
        let text: &[u8; 24] = text.as_bytes().try_into().ok()?;
        let marks = [text[4], text[7], text[10], text[13], text[16], text[19], text[23]];
        if marks != *b"--T::.Z" {
            return None;
        }

        let one = |index: usize| {
            let digit = text[index].wrapping_sub(b'0');
            (digit < 10).then_some(digit.cast_signed())
        };
        let two = |index: usize| Some(one(index)? * 10 + one(index + 1)?);
        let year = i16::from(two(0)?) * 100 + i16::from(two(2)?);
        let date = Date::new(year, two(5)?, two(8)?).ok()?;
        let time = Time::new(two(11)?, two(14)?, two(17)?, 0).ok()?;
        let millis = u32::from(two(20)?.unsigned_abs()) * 10 + u32::from(one(22)?.unsigned_abs());
        Some(Self::from_unix(
            Offset::UTC.to_timestamp(date.to_datetime(time)).ok()?.as_second(),
            millis * 1_000_000,
        ))
    }
}

/// Rewrites what only Go's parser accepts: several spaces before the time, an hour of one digit,
/// more than nine decimals, and an offset with 60 minutes.
fn normalized(text: &str) -> Option<String> {
    let (date, rest) = text.split_at_checked("2006-01-02".len())?;
    let rest = rest.strip_prefix(['T', ' '])?.trim_start_matches(' ');
    let (time, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let (hour, time) = time.split_once(':')?;
    let (time, excess) = time.split_at_checked(time.len().min("04:05.999999999".len()))?;
    let zone = match zone.strip_suffix("60") {
        Some(hours) => {
            let next = hours.get(1..)?.trim_end_matches(':').parse::<u8>().ok()?.checked_add(1)?;
            format!("{}{next:02}", hours.get(..1)?)
        }
        None => zone.to_owned(),
    };
    let is_valid = !hour.is_empty() && excess.bytes().all(|byte| byte.is_ascii_digit());
    is_valid.then(|| format!("{date}T{hour:0>2}:{time}{zone}"))
}

impl fmt::Display for Timestamp {
    /// RFC 3339 in UTC with as many decimals as are needed (Go's `RFC3339Nano`).
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}Z", self.civil())
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Add<Duration> for Timestamp {
    type Output = Self;

    fn add(self, rhs: Duration) -> Self {
        let secs = self.secs.saturating_add(i64::try_from(rhs.as_secs()).unwrap_or(i64::MAX));
        Self::from_unix(secs, self.nanos + rhs.subsec_nanos())
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Self;

    fn sub(self, rhs: Duration) -> Self {
        let secs = self.secs.saturating_sub(i64::try_from(rhs.as_secs()).unwrap_or(i64::MAX));
        if self.nanos >= rhs.subsec_nanos() {
            Self { secs, nanos: self.nanos - rhs.subsec_nanos() }
        } else {
            Self {
                secs: secs.saturating_sub(1),
                nanos: self.nanos + NANOS_PER_SECOND - rhs.subsec_nanos(),
            }
        }
    }
}

impl From<(i64, u32)> for Timestamp {
    fn from((seconds, nanos): (i64, u32)) -> Self {
        Self::from_unix(seconds, nanos)
    }
}

impl From<Timestamp> for (i64, u32) {
    fn from(time: Timestamp) -> Self {
        (time.secs, time.nanos)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_the_api_accepts() {
        let cases = [
            ("2026-08-21T10:15:12.345Z", "2026-08-21T10:15:12.345Z"),
            ("1969-12-31T23:59:58.250Z", "1969-12-31T23:59:58.25Z"),
            ("2026-08-21T10:15:12Z", "2026-08-21T10:15:12Z"),
            ("2026-08-21T10:15:12.123456789+02:00", "2026-08-21T08:15:12.123456789Z"),
            ("2026-08-21T10:15:12-0530", "2026-08-21T15:45:12Z"),
            ("2026-08-21T10:15:12", "2026-08-21T10:15:12Z"),
            ("2026-08-21T10:15Z", "2026-08-21T10:15:00Z"),
            ("2026-08-21T10:15", "2026-08-21T10:15:00Z"),
            ("2026-08-21 10:15:12", "2026-08-21T10:15:12Z"),
            ("2026-08-21  9:15:12", "2026-08-21T09:15:12Z"),
            ("2026-08-21T10:15:12,1234567899999Z", "2026-08-21T10:15:12.123456789Z"),
            ("2026-08-21T10:15:12.000-01:60", "2026-08-21T12:15:12Z"),
            ("2024-02-29", "2024-02-29T00:00:00Z"),
            ("0001-01-01T00:00:00Z", "0001-01-01T00:00:00Z"),
            ("9999-12-31T23:59:59.999Z", "9999-12-31T23:59:59.999Z"),
            ("", "1970-01-01T00:00:00Z"),
        ];
        for (text, expected) in cases {
            assert_eq!(
                Timestamp::parse(text).map(|time| time.to_string()),
                Ok(expected.to_owned()),
                "{text}"
            );
        }
        assert!(Timestamp::parse("0001-01-01T00:00:00.000Z").is_ok_and(Timestamp::is_zero));
    }

    #[test]
    fn rejects_invalid_timestamps() {
        for text in [
            "yesterday",
            "2026-13-01",
            "2026-02-29",
            "2026-02-29T00:00:00.000Z",
            "2026-01-01T00:00:00.0x0Z",
            "2026-01-01T24:00:00Z",
            "2026-01-01T00:00:00.Z",
            "2026-01-01T00:00:00Zx",
            "2026-01-01T:00:00Z",
            "2026-01-01T00:00:00.000000000xZ",
        ] {
            assert!(Timestamp::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn prints_milliseconds_truncated() {
        let time = Timestamp::from_unix(1_766_000_000, 999_999_999);
        assert_eq!(time.to_rfc3339_millis(), "2025-12-17T19:33:20.999Z");
        assert_eq!(Timestamp::ZERO.to_rfc3339_millis(), "0001-01-01T00:00:00.000Z");
        assert_eq!(
            Timestamp::from_unix(-1, 999_000_000).to_rfc3339_millis(),
            "1969-12-31T23:59:59.999Z"
        );
    }

    #[test]
    fn adds_and_subtracts_durations() {
        let time = Timestamp::from_unix(10, 900_000_000);
        let later = time + Duration::from_millis(1200);
        assert_eq!(later, Timestamp::from_unix(12, 100_000_000));
        assert_eq!(later - Duration::from_millis(1200), time);
        assert_eq!(later.since(time), Duration::from_millis(1200));
        assert_eq!(time.since(later), Duration::ZERO);
    }
}
