//! `time_intervals` and `mute_time_intervals`: when routes are muted, or active.

use jiff::tz::TimeZone;
use serde::{Serialize, Serializer};

use crate::config::warning::{Warning, WarningCode};
use crate::config::yaml::{Always, Decode, Fields, Value};
use crate::model::{NamedTimeInterval, Range, TimeInterval, TimeRange};

const MINUTES_PER_DAY: u16 = 24 * 60;

const WEEKDAYS: [&str; 7] =
    ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// Decodes the list at `key`. `unnamed` is the error message for an element without a name.
pub(super) fn decode_all(
    fields: &mut Fields<'_>,
    key: &'static str,
    unnamed: &str,
) -> Vec<NamedTimeInterval> {
    let intervals = fields.items(key).into_iter().filter_map(|item| {
        item.fields(|fields| {
            let name: String = fields.get_or_default("name");
            if name.is_empty() {
                fields.value().error(unnamed);
            }
            let items = fields.items("time_intervals");
            let intervals = items.iter().filter_map(|item| {
                decode(item).inspect(|interval| check_restricted(item, interval, items.len() > 1))
            });
            let intervals = intervals.collect();
            NamedTimeInterval { name: name.into(), intervals }
        })
    });
    intervals.collect()
}

pub(super) fn decode(item: &Value<'_>) -> Option<TimeInterval> {
    item.fields(|fields| TimeInterval {
        times: ranges(fields, "times", |item| item.fields(time_of_day)?),
        weekdays: ranges(fields, "weekdays", |item| decode_range(item, weekdays)),
        days_of_month: ranges(fields, "days_of_month", |item| decode_range(item, days_of_month)),
        months: ranges(fields, "months", decode_months),
        years: ranges(fields, "years", |item| decode_range(item, years)),
        location: fields.non_null("location").and_then(|value| decode_location(&value)),
    })
}

/// Warns about an item that matches all the time. A lone empty item is taken to be deliberate.
fn check_restricted(item: &Value<'_>, interval: &TimeInterval, has_siblings: bool) {
    let TimeInterval { times, weekdays, days_of_month, months, years, location } = interval;
    if times.is_some() || [weekdays, days_of_month, months, years].iter().any(|key| key.is_some()) {
        return;
    }
    let fix = match (has_siblings, location) {
        (true, Some(_)) => "to apply location to another item, move it there without the dash",
        (true, None) => "remove the item",
        (false, Some(_)) => "add times or days, or write {} if that is intended",
        (false, None) => return,
    };
    let message = format!("this item has no times or days, so it matches all the time; {fix}");
    item.warn(WarningCode::IntervalAlwaysMatches, message);
}

/// Finds the single minutes that a named interval leaves out, because an `end_time` was taken to be
/// inclusive. `named` has been decoded without errors.
pub(super) fn gaps(named: &Value<'_>) -> Vec<Warning> {
    let items = named.get("time_intervals").map(|items| items.items()).unwrap_or_default();
    let times = items.iter().filter_map(|item| item.get("times")).flat_map(|times| times.items());
    let ranges: Vec<_> = times
        .filter_map(|value| Some((value.fields(time_of_day)??, value.get("end_time")?)))
        .collect();
    let mut covered = [false; MINUTES_PER_DAY as usize];
    for (range, _) in &ranges {
        covered.get_mut(range.start.into()..range.end.into()).unwrap_or_default().fill(true);
    }
    let is_covered = |minute: u16| covered[usize::from(minute % MINUTES_PER_DAY)];
    let is_gap = |end: u16| end < MINUTES_PER_DAY && !is_covered(end) && is_covered(end + 1);
    let gaps = ranges.iter().filter(|(range, _)| is_gap(range.end)).map(|(range, value)| {
        let (end, next) = (format_minute(range.end), format_minute(range.end + 1));
        let message = format!(
            "end_time is exclusive, so the interval has a one-minute gap at {end}; write {next}"
        );
        Warning::at(WarningCode::IntervalGap, &value.position(), message)
    });
    gaps.collect()
}

/// Decodes a list. Returns `None` if the key is missing or null.
fn ranges<T>(
    fields: &mut Fields<'_>,
    key: &'static str,
    decode: impl Fn(&Value<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    let value = fields.non_null(key)?;
    let items = value.items();
    if items.is_empty() {
        let message = "an empty list matches no time at all; add a range, or remove the key";
        value.warn(WarningCode::InvalidValue, message);
    }
    Some(items.iter().filter_map(decode).collect())
}

fn decode_range(item: &Value<'_>, parse: impl Fn(&str) -> Result<Range, String>) -> Option<Range> {
    let text = String::decode(item)?;
    parse(&text.to_lowercase()).map_err(|error| item.error(error)).ok()
}

/// Parses `a:b`, or `a` as short for `a:a`.
fn range(text: &str, endpoint: impl Fn(&str) -> Result<i32, String>) -> Result<Range, String> {
    let mut ends = text.split(':');
    match (ends.next(), ends.next(), ends.next()) {
        (Some(begin), Some(end), None) => {
            Ok(Range { begin: endpoint(begin)?, end: endpoint(end)? })
        }
        (Some(both), None, _) => endpoint(both).map(|both| Range { begin: both, end: both }),
        _ => Err(format!("couldn't parse range {text}, invalid format")),
    }
}

fn parse_integer(text: &str) -> Result<i32, String> {
    text.parse().map_err(|_error| format!("{text} is not a whole number"))
}

fn index_of(names: &[&str], text: &str) -> Option<i32> {
    names.iter().position(|name| *name == text).and_then(|index| i32::try_from(index).ok())
}

fn weekdays(text: &str) -> Result<Range, String> {
    range(text, |day| {
        index_of(&WEEKDAYS, day).ok_or_else(|| format!("{day} is not a valid weekday"))
    })
}

fn days_of_month(text: &str) -> Result<Range, String> {
    let range = range(text, parse_integer)?;
    for day in [range.begin, range.end] {
        if day == 0 || !(-31..=31).contains(&day) {
            return Err(format!("{day} is not a day of the month: use 1 to 31, or -31 to -1"));
        }
    }
    if range.begin < 0 && range.end > 0 {
        return Err("a range that starts with a negative day must end with one".to_owned());
    }
    // Like Alertmanager, check the order of the two days against a 28-day month.
    let in_short_month = |day: i32| if day < 0 { 28 + day } else { day };
    if in_short_month(range.begin) > in_short_month(range.end) {
        return Err(format!(
            "the range ends on day {}, before it starts on day {}",
            range.end, range.begin
        ));
    }
    Ok(range)
}

fn decode_months(item: &Value<'_>) -> Option<Range> {
    let range = decode_range(item, months)?;
    if range.begin < 1 || range.end > 12 {
        item.warn(WarningCode::InvalidValue, "no such month exists; write 1 to 12, or a name");
    }
    Some(range)
}

fn months(text: &str) -> Result<Range, String> {
    let range = range(text, |month| match index_of(&MONTHS, month) {
        Some(index) => Ok(index + 1),
        None => month.parse().map_err(|_error| format!("{month} is not a valid month")),
    })?;
    if range.begin > range.end {
        let name = |month: i32| {
            let index = usize::try_from(month - 1).ok();
            index
                .and_then(|index| MONTHS.get(index))
                .map_or_else(|| month.to_string(), ToString::to_string)
        };
        return Err(format!(
            "end month {} is before start month {}",
            name(range.end),
            name(range.begin)
        ));
    }
    Ok(range)
}

fn years(text: &str) -> Result<Range, String> {
    let range = range(text, parse_integer)?;
    if range.begin > range.end {
        return Err(format!("end year {} is before start year {}", range.end, range.begin));
    }
    Ok(range)
}

fn time_of_day(fields: &mut Fields<'_>) -> Option<TimeRange> {
    let (start, end) = (fields.text("start_time"), fields.text("end_time"));
    let (Some(start), Some(end)) = (start, end) else {
        fields.value().error("both start and end times must be provided");
        return None;
    };
    let minute = |key, text: &str| {
        let minute = minute_of_day(text);
        if minute.is_none() {
            fields.error_at_value(key, &format!("couldn't parse timestamp {text}, invalid format"));
        }
        minute
    };
    let (first, last) = minute("start_time", &start).zip(minute("end_time", &end))?;
    if first >= last {
        let help = if last == 0 {
            "write 24:00 for the end of the day".to_owned()
        } else {
            format!("to span midnight, write two ranges: {start} to 24:00, and 00:00 to {end}")
        };
        fields.value().error_with_help("start_time must be earlier than end_time", help);
    }
    Some(TimeRange { start: first, end: last })
}

/// Parses `HH:MM`, up to `24:00`, into minutes since midnight.
fn minute_of_day(text: &str) -> Option<u16> {
    let digit = |byte: u8| byte.is_ascii_digit().then(|| u16::from(byte - b'0'));
    let &[h1, h2, b':', m1, m2] = text.as_bytes() else { return None };
    let (hours, minutes) = (digit(h1)? * 10 + digit(h2)?, digit(m1)? * 10 + digit(m2)?);
    let minute = hours * 60 + minutes;
    (minutes < 60 && minute <= MINUTES_PER_DAY).then_some(minute)
}

fn format_minute(minute: u16) -> String {
    format!("{:02}:{:02}", minute / 60, minute % 60)
}

fn decode_location(value: &Value<'_>) -> Option<String> {
    let name = String::decode(value)?;
    // Go treats an empty zone name as UTC.
    if !matches!(name.as_str(), "" | "Local" | "UTC") && TimeZone::get(&name).is_err() {
        value.error(format!("unknown time zone {name}"));
    }
    Some(if name.is_empty() { "UTC".to_owned() } else { name })
}

/// Serializes intervals in config file syntax.
pub(super) fn serialize<S: Serializer>(
    intervals: &[NamedTimeInterval],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Named<'i> {
        name: &'i str,
        time_intervals: Always<Vec<Interval<'i>>>,
    }
    let intervals = intervals.iter().map(|interval| Named {
        name: &interval.name,
        time_intervals: Always(interval.intervals.iter().map(Interval::new).collect()),
    });
    intervals.collect::<Vec<_>>().serialize(serializer)
}

#[derive(Serialize)]
struct Interval<'i> {
    times: Option<Vec<Times>>,
    weekdays: Option<Vec<String>>,
    days_of_month: Option<Vec<String>>,
    months: Option<Vec<String>>,
    years: Option<Vec<String>>,
    location: Option<&'i str>,
}

#[derive(Serialize)]
struct Times {
    start_time: String,
    end_time: String,
}

impl<'i> Interval<'i> {
    fn new(interval: &'i TimeInterval) -> Self {
        let times = |range: &TimeRange| Times {
            start_time: format_minute(range.start),
            end_time: format_minute(range.end),
        };
        let weekday = |day: i32| {
            let name = usize::try_from(day).ok().and_then(|day| WEEKDAYS.get(day));
            (*name.unwrap_or(&"")).to_owned()
        };
        let number = |number: i32| number.to_string();
        Self {
            times: interval.times.as_ref().map(|list| list.iter().map(times).collect()),
            weekdays: format_ranges(&interval.weekdays, weekday),
            days_of_month: format_ranges(&interval.days_of_month, number),
            months: format_ranges(&interval.months, number),
            years: format_ranges(&interval.years, number),
            location: interval.location.as_deref(),
        }
    }
}

/// Formats each range as `a:b`, or as `a` if both ends are equal.
fn format_ranges(
    ranges: &Option<Vec<Range>>,
    endpoint: impl Fn(i32) -> String,
) -> Option<Vec<String>> {
    let text = |range: &Range| match (endpoint(range.begin), endpoint(range.end)) {
        (begin, end) if begin == end => begin,
        (begin, end) => format!("{begin}:{end}"),
    };
    ranges.as_ref().map(|ranges| ranges.iter().map(text).collect())
}
