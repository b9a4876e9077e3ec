//! Formats the times of recorded events for a reader.

use std::time::Duration;

use jiff::tz::TimeZone;

use crate::model::Timestamp;

/// The time zone of the times in sentences.
#[derive(Debug, Clone)]
pub(crate) struct Zone(TimeZone);

impl Zone {
    /// Looks up an IANA name. An unknown one gives UTC, which the formatted times then show.
    pub(crate) fn named(name: Option<&str>) -> Self {
        Self(name.and_then(|name| TimeZone::get(name).ok()).unwrap_or(TimeZone::UTC))
    }

    pub(crate) fn name(&self) -> &str {
        self.0.iana_name().unwrap_or("UTC")
    }

    /// Returns the hour of the day, from 0 to 23.
    pub(crate) fn hour(&self, at: Timestamp) -> usize {
        let at = jiff::Timestamp::from_second(at.unix_seconds()).unwrap_or_default();
        usize::from(self.0.to_datetime(at).hour().unsigned_abs())
    }

    /// Returns the last full hour on this zone's clocks. In India, that is half past in UTC.
    pub(crate) fn start_of_hour(&self, at: Timestamp) -> Timestamp {
        let second = at.unix_seconds();
        let local = self.0.to_datetime(jiff::Timestamp::from_second(second).unwrap_or_default());
        let [minutes, seconds] =
            [local.minute(), local.second()].map(|it| u64::from(it.unsigned_abs()));
        Timestamp::from_unix(second, 0) - Duration::from_secs(minutes * 60 + seconds)
    }

    pub(crate) fn date_time(&self, at: Timestamp) -> String {
        self.format(at, "%Y-%m-%d %H:%M:%S %Z")
    }

    pub(crate) fn time(&self, at: Timestamp) -> String {
        self.format(at, "%H:%M:%S %Z")
    }

    /// Formats a time, with its date unless that is the date of `now`.
    pub(crate) fn time_from(&self, at: Timestamp, now: Timestamp) -> String {
        let is_today = self.format(at, "%F") == self.format(now, "%F");
        if is_today { self.time(at) } else { self.date_time(at) }
    }

    pub(crate) fn format(&self, at: Timestamp, format: &str) -> String {
        match jiff::Timestamp::from_millisecond(at.unix_millis()) {
            Ok(at) => at.to_zoned_datetime(self.0.clone()).strftime(format).to_string(),
            Err(_) => at.to_rfc3339_millis(),
        }
    }
}
