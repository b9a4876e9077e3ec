//! Time intervals: when a route is muted, or active.
//!
//! All fields that are given must match, and within a field any element. A missing field does not
//! constrain; an empty list never matches (Alertmanager's `timeinterval`).

use std::sync::Arc;

use jiff::civil::DateTime;
use serde::{Deserialize, Serialize};

/// A named time interval that routes can refer to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedTimeInterval {
    pub name: Arc<str>,
    /// The interval matches if any of these does.
    pub intervals: Vec<TimeInterval>,
}

/// A range of minutes since midnight (0 to 1440).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeRange {
    /// Inclusive.
    pub start: u16,
    /// Exclusive.
    pub end: u16,
}

/// An inclusive integer range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    pub begin: i32,
    pub end: i32,
}

impl Range {
    fn contains(self, number: i32) -> bool {
        (self.begin..=self.end).contains(&number)
    }

    fn contains_weekday(self, day: i32) -> bool {
        if self.begin <= self.end {
            self.contains(day)
        } else {
            day >= self.begin || day <= self.end
        }
    }

    /// Resolves negative days against a month of `length` days. Returns `None` if the range starts
    /// after the month's end.
    fn in_month(self, length: i32) -> Option<Self> {
        let day = |day: i32| if day < 0 { length + day + 1 } else { day };
        let (begin, end) = (day(self.begin), day(self.end));
        (begin <= length)
            .then(|| Self { begin: begin.max(-length), end: end.clamp(-length, length) })
    }
}

/// One specification of a named interval.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimeInterval {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times: Option<Vec<TimeRange>>,
    /// Days of the week, where Sunday is 0. A range may wrap around, as from Friday to Monday.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weekdays: Option<Vec<Range>>,
    /// Days of the month from 1. Negative days count from the end, where -1 is the last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days_of_month: Option<Vec<Range>>,
    /// Months from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub months: Option<Vec<Range>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub years: Option<Vec<Range>>,
    /// An IANA time zone name, or `Local` for the system's zone. `None` and an empty string mean
    /// UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
}

impl TimeInterval {
    /// Whether the local time `time` lies in the interval.
    #[must_use]
    pub fn contains(&self, time: DateTime) -> bool {
        let minute = time.hour() as u16 * 60 + time.minute() as u16;
        let any = |ranges: &Option<Vec<Range>>, number: i32| {
            ranges.as_ref().is_none_or(|ranges| ranges.iter().any(|range| range.contains(number)))
        };
        let length = i32::from(time.days_in_month());
        let day = i32::from(time.day());
        let weekday = i32::from(time.weekday().to_sunday_zero_offset());
        self.times.as_ref().is_none_or(|times| {
            times.iter().any(|range| (range.start..range.end).contains(&minute))
        }) && self.days_of_month.as_ref().is_none_or(|days| {
            days.iter().filter_map(|range| range.in_month(length)).any(|range| range.contains(day))
        }) && any(&self.months, i32::from(time.month()))
            && self
                .weekdays
                .as_ref()
                .is_none_or(|days| days.iter().any(|range| range.contains_weekday(weekday)))
            && any(&self.years, i32::from(time.year()))
    }
}
