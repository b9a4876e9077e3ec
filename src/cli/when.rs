//! Times as people write and read them on the command line.

use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, Zoned, civil};

use crate::model::parse_duration;

/// A moment: `03:12` of today or, if that has yet to come, of yesterday; `-3h`; or RFC 3339. Whoever names a minute means
/// all of it: its end is taken.
pub(super) fn parse_moment(text: &str) -> Result<Timestamp, String> {
    moment(text, &Zoned::now())
}

fn moment(text: &str, now: &Zoned) -> Result<Timestamp, String> {
    let wrong = || format!("{text:?} is no time: expected 03:12, -3h or 2026-12-17T03:12:00Z");
    if let Some(ago) = text.strip_prefix('-') {
        let ago = parse_duration(ago).map_err(|_error| wrong())?;
        return back(now.timestamp(), ago).ok_or_else(wrong);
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
        let at = time.to_zoned(now.time_zone().clone()).map_err(|_error| wrong())?;
        return at.timestamp().checked_add(rest).map_err(|_error| wrong());
    }
    if let Ok(time) = text.parse::<civil::Time>() {
        let today = now.with().time(time).build().map_err(|_error| wrong())?;
        let day =
            if today <= *now { today } else { today.yesterday().map_err(|_error| wrong())? };
        return Ok(day
            .timestamp()
            .saturating_add(rest)
            .map_err(|_error| wrong())?
            .min(now.timestamp()));
    }
    Err(wrong())
}

/// For how long back: `3h` or `-3h`.
pub(super) fn parse_ago(text: &str) -> Result<Duration, String> {
    parse_duration(text.strip_prefix('-').unwrap_or(text)).map_err(|error| error.to_string())
}

/// So long before a moment.
pub(super) fn back(at: Timestamp, by: Duration) -> Option<Timestamp> {
    at.checked_sub(SignedDuration::try_from(by).ok()?).ok()
}

/// A time of the API in the zone of whoever reads it, to the second.
pub(super) fn local(text: &str) -> String {
    text.parse::<Timestamp>().map_or_else(
        |_error| text.to_owned(),
        |at| at.to_zoned(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string(),
    )
}

/// The name of that zone.
pub(super) fn zone() -> String {
    Zoned::now().strftime("%Z").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_day_is_the_last_one() {
        let now: Zoned = "2026-12-17T09:00:00+01:00[Europe/Berlin]".parse().unwrap();
        let read = |text| moment(text, &now).map(|at| at.to_string());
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
