//! API v2 timestamps, which keep their UTC offset.

use std::fmt;
use std::time::Duration;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::request::Text;
use crate::model::{TimeError, Timestamp};

/// A timestamp with its UTC offset. Alertmanager keeps the offset that a client sent and uses its
/// own for the times it sets, and amtool prints them that way. Equality includes the offset, so
/// compare [`Self::at`] to compare instants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApiTime {
    /// The point in time.
    pub at: Timestamp,
    /// Seconds east of UTC; `None` for a time written with `Z` or without any zone.
    pub offset: Option<i32>,
}

impl ApiTime {
    /// A time in UTC.
    #[must_use]
    pub fn utc(at: Timestamp) -> Self {
        Self { at, offset: None }
    }

    /// Parses the formats that the API accepts ([`Timestamp::parse`]).
    ///
    /// # Errors
    ///
    /// `text` is not a valid timestamp.
    pub fn parse(text: &str) -> Result<Self, TimeError> {
        let (at, offset) = Timestamp::parse_with_offset(text)?;
        Ok(Self { at, offset })
    }

    /// Parses RFC 3339 as strictly as Go's `time.Parse`: a date, `T`, a time with seconds, and `Z`
    /// or an offset with a colon.
    ///
    /// # Errors
    ///
    /// `text` has any other format.
    pub fn parse_rfc3339(text: &str) -> Result<Self, Rfc3339Error> {
        let bytes = text.as_bytes();
        let has_seconds = bytes.get(10) == Some(&b'T') && bytes.get(16) == Some(&b':');
        let zone = text.get(19..).unwrap_or_default().trim_start_matches(['.', ',']);
        let zone = zone.trim_start_matches(|letter: char| letter.is_ascii_digit());
        let has_zone = zone == "Z" || (zone.len() == 6 && zone.as_bytes().get(3) == Some(&b':'));
        let parsed = if has_seconds && has_zone { Self::parse(text).ok() } else { None };
        parsed.ok_or_else(|| Rfc3339Error(text.chars().take(64).collect()))
    }

    fn shifted(self) -> Timestamp {
        let offset = self.offset.unwrap_or_default();
        let shift = Duration::from_secs(offset.unsigned_abs().into());
        if offset < 0 { self.at - shift } else { self.at + shift }
    }
}

/// A string that is not an RFC 3339 timestamp.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a time: expected RFC 3339, such as 2006-01-02T15:04:05-07:00")]
pub struct Rfc3339Error(String);

impl fmt::Display for ApiTime {
    /// `2006-01-02T15:04:05.000Z07:00`: three decimals, truncated, in its zone.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.shifted().to_rfc3339_millis();
        match self.offset {
            None | Some(0) => f.write_str(&text),
            Some(offset) => {
                let sign = if offset < 0 { '-' } else { '+' };
                let minutes = offset.unsigned_abs() / 60;
                let local = text.trim_end_matches('Z');
                write!(f, "{local}{sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
        }
    }
}

impl Serialize for ApiTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ApiTime {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&Text::deserialize(deserializer)?.0).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_zone_and_truncates_to_milliseconds() {
        let cases = [
            ("2026-11-21T10:00:00.123456Z", "2026-11-21T10:00:00.123Z"),
            ("2026-11-21T10:00:00+02:00", "2026-11-21T10:00:00.000+02:00"),
            ("2026-01-01T00:30:00-0330", "2026-01-01T00:30:00.000-03:30"),
            ("2026-11-21T10:00:00+00:00", "2026-11-21T10:00:00.000Z"),
            ("2026-11-21", "2026-11-21T00:00:00.000Z"),
            ("0001-01-01T00:00:00Z", "0001-01-01T00:00:00.000Z"),
            ("9999-12-31T23:59:59Z", "9999-12-31T23:59:59.000Z"),
        ];
        for (text, printed) in cases {
            let time = ApiTime::parse(text).unwrap();
            assert_eq!(time.to_string(), printed, "{text}");
        }
        assert_eq!(ApiTime::parse("2026-11-21T10:00:00+00:00").unwrap().offset, Some(0));
        assert_eq!(ApiTime::parse("2026-11-21T10:00:00Z").unwrap().offset, None);
    }

    #[test]
    fn parse_rfc3339_is_as_strict_as_go() {
        for good in
            ["2026-11-21T10:00:00Z", "2026-11-21T10:00:00.5+02:00", "2026-11-21T10:00:00-00:30"]
        {
            assert_eq!(ApiTime::parse_rfc3339(good), Ok(ApiTime::parse(good).unwrap()), "{good}");
        }
        let bad = [
            "",
            "foo",
            "2026-11-21",
            "2026-11-21 10:00:00Z",
            "2026-11-21T10:00Z",
            "2026-11-21T10:00:00",
            "2026-11-21T10:00:00+0200",
            "2026-11-21T10:00:00z",
            "2026-02-30T10:00:00Z",
        ];
        for bad in bad {
            assert!(ApiTime::parse_rfc3339(bad).is_err(), "{bad}");
        }
    }
}
