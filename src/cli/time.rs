//! Parses and formats times on the command line. Every command accepts the same forms; they differ
//! only in which instant a date or a minute stands for.

use std::sync::LazyLock;
use std::time::Duration;

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp, ZonedDateTime};
use regex::{Captures, Regex};

use crate::model::{self, ApiTime, parse_flag_duration, without_invisible};

const EXAMPLES: &str = "expected 03:12, \"yesterday 03:12\", -3h or 2026-12-17T03:12:00Z";

static GRAMMAR: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?xi-u) ^
        (?: (?: (?<word>today|yesterday|tomorrow)
              | (?<year>\d{4}) [-/]? (?<month>\d\d) [-/]? (?<day>\d\d) ) (?: t | [,\s]+ | $ ) )?
        (?: (?<hour>\d\d?) (?: :? (?<minute>\d\d) (?: :? (?<second>\d\d)
            (?: [.,] (?<fraction>\d{1,9}) )? )? )? \s* (?<half>[ap]m\b)? )?
        \s* (?<zone>[-+\[a-z][[:print:]]*)? $";
    Regex::new(pattern).expect("the pattern is valid")
});

/// The start of a period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Since {
    /// This long before the period's end.
    Ago(Duration),
    At(Timestamp),
}

impl Since {
    /// The start of a period that ends at `end`, or `None` if that is before the earliest time.
    pub(super) fn start(self, end: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Ago(duration) => back(end, duration),
            Self::At(at) => Some(at),
        }
    }
}

/// Parses a time in the past, for `--at` and `--until`. A date or a minute stands for its end.
pub(super) fn parse_time(text: &str) -> Result<Timestamp, String> {
    parse_time_at(text, &ZonedDateTime::now())
}

/// Parses a duration or a time in the past, for `--since`. A date or a minute stands for its start.
pub(super) fn parse_since(text: &str) -> Result<Since, String> {
    parse_since_at(text, &ZonedDateTime::now())
}

/// Parses `--start` and `--end`, which may be in the future. A time without a date is today.
pub(super) fn parse_api_time(text: &str) -> Result<ApiTime, String> {
    parse_api_time_at(text, &ZonedDateTime::now())
}

/// Parses a time that means the same wherever and whenever it is read.
pub(super) fn parse_fixed_time(text: &str) -> Result<model::Timestamp, String> {
    let text = normalize(text);
    let typed = GRAMMAR.captures(&text);
    if typed.is_none_or(|typed| typed.name("year").is_none() || typed.name("zone").is_none()) {
        return Err("expected a date, time and zone, such as 2026-12-17T03:00:00+01:00".to_owned());
    }
    let now = Timestamp::UNIX_EPOCH.to_zoned_datetime(TimeZone::UTC);
    parse_api_time_at(&text, &now).map(|time| time.at)
}

fn parse_time_at(text: &str, now: &ZonedDateTime) -> Result<Timestamp, String> {
    let text = normalize(text);
    if let Ok(ago) = parse_ago(&text) {
        return back(now.timestamp(), ago).ok_or_else(|| EXAMPLES.to_owned());
    }
    let Period { start, last, .. } = Period::parse(&text, now, Undated::Latest)?;
    Ok(if start <= *now { last.min(now.timestamp()) } else { last })
}

fn parse_since_at(text: &str, now: &ZonedDateTime) -> Result<Since, String> {
    let text = normalize(text);
    if let Ok(ago) = parse_ago(&text) {
        return Ok(Since::Ago(ago));
    }
    reject_bare_number(&text)?;
    Ok(Since::At(Period::parse(&text, now, Undated::Latest)?.start.timestamp()))
}

fn parse_api_time_at(text: &str, now: &ZonedDateTime) -> Result<ApiTime, String> {
    let text = normalize(text);
    if let Ok(time) = ApiTime::parse_rfc3339(&text) {
        return Ok(time);
    }
    reject_bare_number(&text)?;

    let shift = |duration: &str| SignedDuration::try_from(parse_flag_duration(duration).ok()?).ok();
    let shift = match text.split_at_checked(1) {
        Some(("+", duration)) => shift(duration),
        Some(("-", duration)) => shift(duration).map(|shift| -shift),
        _ if shift(&text).is_some() => return Err(format!("write +{text} or -{text}")),
        _ => None,
    };

    let at = match shift {
        Some(shift) => now.checked_add(shift).map_err(|error| error.to_string())?,
        None => match Period::parse(&text, now, Undated::Today)? {
            Period { is_day: true, .. } => {
                return Err(format!("add a time of day, as in \"{text} 18:00\""));
            }
            Period { start, .. } => start,
        },
    };

    let (seconds, nanos) = (at.timestamp().as_second(), at.subsec_nanosecond().unsigned_abs());
    let offset = Some(at.offset().seconds()).filter(|offset| *offset != 0);
    Ok(ApiTime { at: model::Timestamp::from_unix(seconds, nanos), offset })
}

/// Parses a duration into the past: `3h`, `-3h` or `3h ago`.
pub(super) fn parse_ago(text: &str) -> Result<Duration, String> {
    let text = text.strip_prefix('-').or_else(|| text.strip_suffix(" ago")).unwrap_or(text);
    if text.starts_with(['+', '-']) {
        return Err("expected a duration into the past, such as 3h".to_owned());
    }
    parse_flag_duration(text).map_err(|error| error.to_string())
}

/// Undoes what chat programs and web pages do to a pasted time.
fn normalize(text: &str) -> String {
    without_invisible(text).replace(['\u{2212}', '\u{2013}'], "-").trim().to_owned()
}

/// A short number could be a duration without its unit, or a time without its colon.
fn reject_bare_number(text: &str) -> Result<(), String> {
    if (1..=6).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("a number needs a unit, as in 30m, or a colon, as in 03:12".to_owned());
    }
    Ok(())
}

/// Which day a time without a date is on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Undated {
    Today,
    /// Yesterday, if the time is still to come today.
    Latest,
}

/// The day, minute or instant that a typed time names.
struct Period {
    start: ZonedDateTime,
    /// The last second of a day or minute.
    last: Timestamp,
    is_day: bool,
}

impl Period {
    fn parse(text: &str, now: &ZonedDateTime, undated: Undated) -> Result<Self, String> {
        let instant = |start: ZonedDateTime| Self { last: start.timestamp(), start, is_day: false };
        if text.eq_ignore_ascii_case("now") {
            return Ok(instant(now.clone()));
        }
        if let Some(at) = unix_time(text) {
            return Ok(instant(at.to_zoned_datetime(now.time_zone().clone())));
        }

        let typed = GRAMMAR.captures(text).ok_or(EXAMPLES)?;
        let explain = |error: jiff::Error| error.to_string();
        let time = time_of_day(&typed).map_err(explain)?;
        if time.is_none() && typed.name("word").or_else(|| typed.name("year")).is_none() {
            return Err(EXAMPLES.to_owned());
        }

        let zone = typed.name("zone").map(|zone| time_zone(zone.as_str(), now)).transpose()?;
        let zone = zone.unwrap_or_else(|| now.time_zone().clone());
        let now = zone.to_datetime(now.timestamp());
        let is_yesterday = undated == Undated::Latest && time.is_some_and(|time| time > now.time());
        let date = date(&typed, now.date(), is_yesterday).map_err(explain)?;

        let Some(time) = time else {
            let start = date.to_zoned_datetime(zone).map_err(explain)?;
            let end = start.end_of_day().map_err(explain)?.timestamp();
            let last = Timestamp::from_second(end.as_second()).map_err(explain)?;
            return Ok(Self { start, last, is_day: true });
        };

        let start = unambiguous(date.to_datetime(time), &zone)?;
        // A time without seconds stands for its whole minute.
        let rest = SignedDuration::from_secs(if typed.name("second").is_some() { 0 } else { 59 });
        Ok(Self { last: start.timestamp().checked_add(rest).map_err(explain)?, ..instant(start) })
    }
}

/// Parses Unix time in seconds, or in milliseconds as in Grafana's URLs.
fn unix_time(text: &str) -> Option<Timestamp> {
    let number = text.parse::<i64>().ok().filter(|_| !text.starts_with(['+', '-']))?;
    match text.len() {
        10 => Timestamp::from_second(number).ok(),
        13 => Timestamp::from_millisecond(number).ok(),
        _ => None,
    }
}

fn number<T: std::str::FromStr + Default>(typed: &Captures<'_>, name: &str) -> T {
    typed.name(name).and_then(|digits| digits.as_str().parse().ok()).unwrap_or_default()
}

fn date(typed: &Captures<'_>, today: Date, is_yesterday: bool) -> Result<Date, jiff::Error> {
    if typed.name("year").is_some() {
        return Date::new(number(typed, "year"), number(typed, "month"), number(typed, "day"));
    }
    match typed.name("word").map(|word| word.as_str().to_ascii_lowercase()).as_deref() {
        Some("tomorrow") => today.tomorrow(),
        Some("yesterday") => today.yesterday(),
        None if is_yesterday => today.yesterday(),
        _ => Ok(today),
    }
}

fn time_of_day(typed: &Captures<'_>) -> Result<Option<Time>, jiff::Error> {
    if typed.name("hour").is_none() {
        return Ok(None);
    }
    let hour: i8 = number(typed, "hour");
    let hour = match typed.name("half").map(|half| half.as_str().eq_ignore_ascii_case("pm")) {
        Some(true) if hour < 12 => hour + 12,
        Some(false) if hour == 12 => 0,
        _ => hour,
    };
    let fraction = typed.name("fraction").map_or("", |digits| digits.as_str());
    let nanos = format!("{fraction:0<9}").parse().unwrap_or_default();
    Time::new(hour, number(typed, "minute"), number(typed, "second"), nanos).map(Some)
}

/// Parses `UTC`, an offset, an IANA name, or the local zone's abbreviation, which tocsin prints.
fn time_zone(text: &str, now: &ZonedDateTime) -> Result<TimeZone, String> {
    let upper = text.to_ascii_uppercase();
    let rest = upper.strip_prefix("UTC").or_else(|| upper.strip_prefix("GMT")).unwrap_or(&upper);
    if matches!(rest, "" | "Z") || rest.starts_with("Z[") {
        return Ok(TimeZone::UTC);
    }
    // An offset decides, even if a name follows it.
    let name = text.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
    let zone = if rest.starts_with(['+', '-']) {
        rest.split([' ', '[']).next().and_then(offset).map(TimeZone::fixed)
    } else if name.is_some() || text.contains('/') {
        TimeZone::get(name.unwrap_or(text)).ok()
    } else {
        (now.strftime("%Z").to_string() == upper).then(|| TimeZone::fixed(now.offset()))
    };
    zone.ok_or_else(|| {
        format!("unknown or ambiguous time zone {text:?}: write UTC, -08:00 or America/New_York")
    })
}

/// Parses `+2`, `-08`, `+0530` or `+05:30`.
fn offset(text: &str) -> Option<Offset> {
    let (sign, digits) = text.split_at_checked(1)?;
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "0"),
    };
    let minutes = minutes.parse::<u8>().ok().filter(|minutes| *minutes < 60)?;
    let seconds = i32::from(hours.parse::<u8>().ok()?) * 3600 + i32::from(minutes) * 60;
    Offset::from_seconds(if sign == "-" { -seconds } else { seconds }).ok()
}

fn unambiguous(time: DateTime, zone: &TimeZone) -> Result<ZonedDateTime, String> {
    let candidates = zone.to_ambiguous_zoned_datetime(time);
    if candidates.is_ambiguous() {
        return Err(format!(
            "a clock change skips or repeats {time}: add the UTC offset, such as +01:00"
        ));
    }
    candidates.compatible().map_err(|error| error.to_string())
}

/// Returns `at - by`, or `None` on overflow.
pub(super) fn back(at: Timestamp, by: Duration) -> Option<Timestamp> {
    at.checked_sub(SignedDuration::try_from(by).ok()?).ok()
}

/// Formats an API timestamp in the local time zone, to the second.
pub(super) fn format_local(text: &str) -> String {
    text.parse::<Timestamp>().map_or_else(
        |_error| text.to_owned(),
        |at| at.to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string(),
    )
}

/// The abbreviation of the local time zone.
pub(super) fn zone() -> String {
    ZonedDateTime::now().strftime("%Z").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now() -> ZonedDateTime {
        "2026-12-17T09:00:00+01:00[Europe/Berlin]".parse().unwrap()
    }

    #[test]
    fn past_times_honor_their_zone_and_end_their_minute_or_day() {
        for (text, expected) in [
            ("03:12", "12-17T02:12:59"),
            ("3:12", "12-17T02:12:59"),
            ("0312", "12-17T02:12:59"),
            ("09:00", "12-17T08:00:00"),
            ("23:30:10", "12-16T22:30:10"),
            ("11:30\u{202f}PM", "12-16T22:30:59"),
            ("12am", "12-16T23:00:59"),
            ("Yesterday 03:12", "12-16T02:12:59"),
            ("03:12 UTC", "12-17T03:12:59"),
            ("03:12 CET", "12-17T02:12:59"),
            ("03:12 UTC+2", "12-17T01:12:59"),
            ("03:12-08:00", "12-16T11:12:59"),
            ("03:12 America/New_York", "12-16T08:12:59"),
            ("2026-12-15T03:12[America/New_York]", "12-15T08:12:59"),
            ("2026-12-16 03:12", "12-16T02:12:59"),
            ("2026-12-16T03:12:00+05:00", "12-15T22:12:00"),
            ("2026-12-16 03:12:00.5 +0530 IST", "12-15T21:42:00.5"),
            ("2026-12-01t00:00:00z", "12-01T00:00:00"),
            ("20261201T000000Z", "12-01T00:00:00"),
            ("2026-12-16", "12-16T22:59:59"),
            ("2026/12/16 UTC", "12-16T23:59:59"),
            ("today", "12-17T08:00:00"),
            ("now", "12-17T08:00:00"),
            ("-1h30m", "12-17T06:30:00"),
            ("\u{2212}1.5h", "12-17T06:30:00"),
            ("90 minutes ago", "12-17T06:30:00"),
            ("1796083200", "12-01T00:00:00"),
            ("1796083200000", "12-01T00:00:00"),
        ] {
            let at = parse_time_at(text, &now()).map(|at| at.to_string());
            assert_eq!(at, Ok(format!("2026-{expected}Z")), "{text}");
        }
    }

    #[test]
    fn unclear_times_name_the_cause() {
        for (text, cause) in [
            ("noon", "expected 03:12"),
            ("", "expected 03:12"),
            ("+3h", "expected 03:12"),
            ("01/02/2026", "expected 03:12"),
            ("03:12 PST", "ambiguous time zone \"PST\""),
            ("03:12[Mars/Base]", "time zone"),
            ("25:00", "hour"),
            ("2026-02-30", "day"),
            ("2026-10-25 02:30", "skips or repeats"),
            ("2026-03-29 02:30", "skips or repeats"),
        ] {
            let error = parse_time_at(text, &now()).unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }

    #[test]
    fn since_is_a_duration_or_the_start_of_a_time() {
        let end = "2026-12-10T00:00:00Z".parse().unwrap();
        let start = |text| parse_since_at(text, &now()).map(|since| since.start(end).unwrap());
        assert_eq!(start("1d").unwrap().to_string(), "2026-12-09T00:00:00Z");
        assert_eq!(start("-1d"), start("1d"));
        assert_eq!(start("2026-12-05").unwrap().to_string(), "2026-12-04T23:00:00Z");
        assert_eq!(start("03:12").unwrap().to_string(), "2026-12-17T02:12:00Z");
        assert!(start("12").unwrap_err().contains("needs a unit"));
    }

    #[test]
    fn start_and_end_keep_their_zone_and_guess_nothing() {
        let read = |text| parse_api_time_at(text, &now()).map(|time| time.to_string());
        for (text, expected) in [
            ("9999-12-31T23:59:59Z", "9999-12-31T23:59:59.000Z"),
            ("2027-01-02 03:12", "2027-01-02T03:12:00.000+01:00"),
            ("2027-01-02t03:12:00z", "2027-01-02T03:12:00.000Z"),
            ("18:00", "2026-12-17T18:00:00.000+01:00"),
            ("tomorrow 6am", "2026-12-18T06:00:00.000+01:00"),
            ("+2h", "2026-12-17T11:00:00.000+01:00"),
            ("-2h", "2026-12-17T07:00:00.000+01:00"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected), "{text}");
        }
        assert!(read("2027-01-02").unwrap_err().contains("add a time of day"));
        assert_eq!(read("2h").unwrap_err(), "write +2h or -2h");
    }

    #[test]
    fn a_fixed_time_needs_its_date_and_zone() {
        let expected = model::Timestamp::parse("2026-12-17T03:00:00Z").unwrap();
        assert_eq!(parse_fixed_time("2026-12-17 03:00:00Z"), Ok(expected));
        assert_eq!(parse_fixed_time("2026-12-17 04:00 Europe/Berlin"), Ok(expected));
        for text in ["2026-12-17 03:00:00", "03:00Z", "now", "today 03:00 UTC"] {
            assert!(parse_fixed_time(text).unwrap_err().contains("such as 2026"), "{text}");
        }
    }
}
