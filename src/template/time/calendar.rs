//! Calendar dates, for the years -9999 to 9999.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime};

/// English month names, January first.
pub(in crate::template) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// English day names, Sunday first.
pub(in crate::template) const WEEKDAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

const DAY: i64 = 86_400;
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// A date and a time of day. Fields can be out of range before [`normalize`](Self::normalize).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::template) struct Civil {
    pub(in crate::template) year: i64,
    /// From 1.
    pub(in crate::template) month: i64,
    /// From 1.
    pub(in crate::template) day: i64,
    pub(in crate::template) hour: i64,
    pub(in crate::template) minute: i64,
    pub(in crate::template) second: i64,
    pub(in crate::template) nanos: u32,
}

impl Civil {
    pub(super) fn from_unix(seconds: i64, nanos: u32) -> Self {
        let date_time = EPOCH.saturating_add(SignedDuration::from_secs(seconds));
        Self {
            year: date_time.year().into(),
            month: date_time.month().into(),
            day: date_time.day().into(),
            hour: date_time.hour().into(),
            minute: date_time.minute().into(),
            second: date_time.second().into(),
            nanos,
        }
    }

    /// Seconds since 1970, taking the date and time as UTC.
    pub(super) fn unix_seconds(&self) -> i64 {
        days_before(self.year, self.month) * DAY
            + (self.day - 1) * DAY
            + self.hour * 3600
            + self.minute * 60
            + self.second
    }

    /// Carries an out-of-range month into the year. `unix_seconds` carries the smaller units.
    pub(super) fn normalize(&mut self) {
        const LIMIT: i64 = 1_000_000_000;
        let month = self.month.clamp(-LIMIT, LIMIT) - 1;
        self.year = self.year.clamp(-LIMIT, LIMIT) + month.div_euclid(12);
        self.month = month.rem_euclid(12) + 1;
        self.day = self.day.clamp(-LIMIT * 100, LIMIT * 100);
    }

    /// 0 is Sunday.
    pub(in crate::template) fn weekday(&self) -> i64 {
        (days_before(self.year, self.month) + self.day - 1 + 4).rem_euclid(7)
    }

    /// From 1.
    pub(in crate::template) fn year_day(&self) -> i64 {
        days_before(self.year, self.month) - days_before(self.year, 1) + self.day
    }
}

pub(super) fn days_in(month: i64, year: i64) -> i64 {
    first_of(year, month).days_in_month().into()
}

/// Days from 1970-01-01 to the first day of the month.
fn days_before(year: i64, month: i64) -> i64 {
    first_of(year, month).duration_since(EPOCH.date()).as_secs() / DAY
}

fn first_of(year: i64, month: i64) -> Date {
    let year = i16::try_from(year.clamp(-9999, 9999)).unwrap_or_default();
    Date::new(year, i8::try_from(month).unwrap_or(1), 1).unwrap_or(Date::MAX)
}
