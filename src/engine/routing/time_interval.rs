//! Evaluates named time intervals, like Alertmanager's `Intervener`.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::tz::TimeZone;

use crate::model::{TimeInterval, Timestamp};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown time zone {name:?}: {reason}")]
pub struct ZoneError {
    pub name: String,
    /// The error from the time zone database.
    pub reason: String,
}

/// A plan's time intervals, with their time zones resolved.
#[derive(Debug, Default)]
pub struct TimeIntervals {
    by_name: BTreeMap<Arc<str>, Vec<(TimeInterval, TimeZone)>>,
}

impl TimeIntervals {
    /// A name that appears twice gets the specifications of both.
    pub fn new<'a>(
        intervals: impl IntoIterator<Item = (&'a Arc<str>, &'a [TimeInterval])>,
    ) -> Result<Self, ZoneError> {
        let mut by_name: BTreeMap<Arc<str>, Vec<(TimeInterval, TimeZone)>> = BTreeMap::new();
        for (name, specifications) in intervals {
            let entry = by_name.entry(Arc::clone(name)).or_default();
            for specification in specifications {
                entry.push((specification.clone(), zone(specification.location.as_deref())?));
            }
        }
        Ok(Self { by_name })
    }

    #[must_use]
    pub fn defines(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Returns true if the interval has no specification.
    #[must_use]
    pub fn is_empty(&self, name: &str) -> bool {
        self.by_name.get(name).is_none_or(Vec::is_empty)
    }

    /// Those of `names` that contain `now`. As in Alertmanager, a name is repeated for each of its
    /// specifications that matches. Unknown names match nothing.
    #[must_use]
    pub fn containing(&self, names: &[Arc<str>], now: Timestamp) -> Vec<Arc<str>> {
        let instant = instant(now);
        let mut found = Vec::new();
        for name in names {
            for (specification, zone) in self.by_name.get(name).into_iter().flatten() {
                if specification.contains(zone.to_datetime(instant)) {
                    found.push(Arc::clone(name));
                }
            }
        }
        found
    }
}

fn zone(name: Option<&str>) -> Result<TimeZone, ZoneError> {
    match name {
        None | Some("" | "UTC") => Ok(TimeZone::UTC),
        Some("Local") => Ok(TimeZone::system()),
        Some(name) => TimeZone::get(name)
            .map_err(|error| ZoneError { name: name.to_owned(), reason: error.to_string() }),
    }
}

/// Clamps `time` to the calendar's range, the years -9999 to 9999.
fn instant(time: Timestamp) -> jiff::Timestamp {
    let end = if time.unix_seconds() < 0 { jiff::Timestamp::MIN } else { jiff::Timestamp::MAX };
    jiff::Timestamp::new(time.unix_seconds(), time.subsec_nanos().cast_signed()).unwrap_or(end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Range, TimeRange};

    fn at(text: &str) -> Timestamp {
        Timestamp::parse(text).unwrap()
    }

    fn ranges(pairs: &[(i32, i32)]) -> Option<Vec<Range>> {
        Some(pairs.iter().map(|&(begin, end)| Range { begin, end }).collect())
    }

    fn contains(interval: &TimeInterval, text: &str) -> bool {
        let name: Arc<str> = Arc::from("it");
        let intervals = TimeIntervals::new([(&name, std::slice::from_ref(interval))]).unwrap();
        !intervals.containing(&[name], at(text)).is_empty()
    }

    #[test]
    fn the_empty_interval_contains_every_time_and_an_empty_list_none() {
        assert!(contains(&TimeInterval::default(), "2020-11-03T07:02:13Z"));
        let never = TimeInterval { weekdays: Some(Vec::new()), ..TimeInterval::default() };
        assert!(!contains(&never, "2020-11-03T07:02:13Z"));
    }

    #[test]
    fn times_of_day_exclude_their_end() {
        let backups = TimeInterval {
            times: Some(vec![TimeRange { start: 2 * 60 + 15, end: 3 * 60 + 45 }]),
            weekdays: ranges(&[(3, 4)]),
            ..TimeInterval::default()
        };
        // 2027-01-13 is a Wednesday.
        for (time, expected) in [
            ("2027-01-13T02:14:59Z", false),
            ("2027-01-13T02:15:00Z", true),
            ("2027-01-14T03:44:59Z", true),
            ("2027-01-14T03:45:00Z", false),
            ("2027-01-15T03:00:00Z", false),
        ] {
            assert_eq!(contains(&backups, time), expected, "{time}");
        }
    }

    #[test]
    fn days_of_the_month_count_from_either_end() {
        let cases = [
            ((-1, -1), "2020-02-29T12:00:00Z", true),
            ((-1, -1), "2020-02-28T12:00:00Z", false),
            ((-3, -1), "2021-02-26T12:00:00Z", true),
            ((1, 31), "2021-02-28T12:00:00Z", true),
            ((30, 31), "2021-02-28T12:00:00Z", false),
            ((-31, 3), "2021-02-03T12:00:00Z", true),
            ((10, -10), "2020-04-21T12:00:00Z", true),
            ((10, -10), "2020-04-22T12:00:00Z", false),
        ];
        for ((begin, end), time, expected) in cases {
            let interval =
                TimeInterval { days_of_month: ranges(&[(begin, end)]), ..TimeInterval::default() };
            assert_eq!(contains(&interval, time), expected, "{begin}:{end} at {time}");
        }
    }

    #[test]
    fn all_fields_must_match() {
        let interval = TimeInterval {
            times: Some(vec![
                TimeRange { start: 0, end: 60 },
                TimeRange { start: 5 * 60, end: 9 * 60 },
            ]),
            months: ranges(&[(1, 3), (12, 12)]),
            years: ranges(&[(2019, 2020)]),
            ..TimeInterval::default()
        };
        for (time, expected) in [
            ("2020-03-31T05:30:00Z", true),
            ("2020-04-01T05:30:00Z", false),
            ("2021-03-31T05:30:00Z", false),
            ("2019-12-31T00:59:59Z", true),
            ("2019-12-31T01:00:00Z", false),
        ] {
            assert_eq!(contains(&interval, time), expected, "{time}");
        }
    }

    #[test]
    fn a_location_sets_the_time_zone() {
        let halifax = TimeInterval {
            times: Some(vec![TimeRange { start: 22 * 60, end: 23 * 60 }]),
            weekdays: ranges(&[(3, 3)]),
            location: Some("America/Halifax".to_owned()),
            ..TimeInterval::default()
        };
        assert!(contains(&halifax, "2025-01-16T02:30:00Z"), "Wednesday 22:30 in winter time");
        assert!(!contains(&halifax, "2025-07-17T02:30:00Z"));
        assert!(contains(&halifax, "2025-07-17T01:30:00Z"), "Wednesday 22:30 in summer time");
    }

    #[test]
    fn a_name_is_listed_once_per_matching_specification() {
        let twice: Arc<str> = Arc::from("twice");
        let never: Arc<str> = Arc::from("never");
        let always = [TimeInterval::default(), TimeInterval::default()];
        let none = [TimeInterval { months: Some(Vec::new()), ..TimeInterval::default() }];
        let intervals = TimeIntervals::new([(&twice, &always[..]), (&never, &none[..])]).unwrap();
        let found =
            intervals.containing(&[Arc::clone(&never), Arc::clone(&twice)], at("2020-01-01"));
        assert_eq!(found, [Arc::clone(&twice), twice]);
    }

    #[test]
    fn an_unknown_zone_is_an_error() {
        let name: Arc<str> = Arc::from("it");
        let lost =
            TimeInterval { location: Some("Mars/Olympus".to_owned()), ..TimeInterval::default() };
        let error = TimeIntervals::new([(&name, std::slice::from_ref(&lost))]).unwrap_err();
        assert_eq!(error.name, "Mars/Olympus");
    }

    #[test]
    fn times_beyond_the_calendar_do_not_matter() {
        let interval = TimeInterval { years: ranges(&[(2000, 2100)]), ..TimeInterval::default() };
        let name: Arc<str> = Arc::from("it");
        let intervals = TimeIntervals::new([(&name, std::slice::from_ref(&interval))]).unwrap();
        assert!(intervals.containing(&[Arc::clone(&name)], Timestamp::MAX).is_empty());
        assert!(intervals.containing(&[name], Timestamp::ZERO).is_empty());
    }
}
