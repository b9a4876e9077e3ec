//! Parses and formats times on the command line.

use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, Zoned, civil};

use crate::model::parse_duration;

/// Parses `03:12` (its last occurrence), `-3h` or RFC 3339. A time without seconds means the end of
/// that minute.
pub(super) fn parse_time(text: &str) -> Result<Timestamp, String> {
    parse_time_at(text, &Zoned::now())
}

fn parse_time_at(text: &str, now: &Zoned) -> Result<Timestamp, String> {
    let invalid = || format!("invalid time {text:?}: expected 03:12, -3h or 2026-12-17T03:12:00Z");
    if let Some(ago) = text.strip_prefix('-') {
        let ago = parse_duration(ago).map_err(|_error| invalid())?;
        return back(now.timestamp(), ago).ok_or_else(invalid);
    }
    if let Ok(at) = text.parse::<Timestamp>() {
        return Ok(at);
    }
    let rest = if text.matches(':').count() == 1 {
        SignedDuration::from_secs(59)
    } else {
        SignedDuration::ZERO
    };
    if let Ok(time) = text.parse::<civil::DateTime>() {
        let at = time.to_zoned(now.time_zone().clone()).map_err(|_error| invalid())?;
        return at.timestamp().checked_add(rest).map_err(|_error| invalid());
    }
    if let Ok(time) = text.parse::<civil::Time>() {
        let today = now.with().time(time).build().map_err(|_error| invalid())?;
        let day =
            if today <= *now { today } else { today.yesterday().map_err(|_error| invalid())? };
        return Ok(day
            .timestamp()
            .saturating_add(rest)
            .map_err(|_error| invalid())?
            .min(now.timestamp()));
    }
    Err(invalid())
}

/// Parses a duration into the past: `3h` or `-3h`.
pub(super) fn parse_ago(text: &str) -> Result<Duration, String> {
    parse_duration(text.strip_prefix('-').unwrap_or(text)).map_err(|error| error.to_string())
}

/// Returns `at - by`, or `None` on overflow.
pub(super) fn back(at: Timestamp, by: Duration) -> Option<Timestamp> {
    at.checked_sub(SignedDuration::try_from(by).ok()?).ok()
}

/// Formats an API timestamp in the local time zone, to the second.
pub(super) fn format_local(text: &str) -> String {
    text.parse::<Timestamp>().map_or_else(
        |_error| text.to_owned(),
        |at| at.to_zoned(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string(),
    )
}

/// The abbreviation of the local time zone.
pub(super) fn zone() -> String {
    Zoned::now().strftime("%Z").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_day_is_the_last_one() {
        let now: Zoned = "2026-12-17T09:00:00+01:00[Europe/Berlin]".parse().unwrap();
        let read = |text| parse_time_at(text, &now).map(|at| at.to_string());
        assert_eq!(read("03:12").unwrap(), "2026-12-17T02:12:59Z");
        assert_eq!(read("09:00").unwrap(), "2026-12-17T08:00:00Z", "not after now");
        assert_eq!(read("23:30:10").unwrap(), "2026-12-16T22:30:10Z");
        assert_eq!(read("-1h30m").unwrap(), "2026-12-17T06:30:00Z");
        assert_eq!(read("2026-12-01T00:00:00Z").unwrap(), "2026-12-01T00:00:00Z");
        assert_eq!(parse_ago("-1h").unwrap(), parse_ago("1h").unwrap());
        assert_eq!(
            read("2026-12-16 03:12").unwrap(),
            "2026-12-16T02:12:59Z",
            "as times are printed"
        );
        assert_eq!(read("2026-12-16T03:12:00+05:00").unwrap(), "2026-12-15T22:12:00Z");
        assert!(read("noon").unwrap_err().contains("03:12"));
    }
}
