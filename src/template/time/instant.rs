//! An instant with a time zone, and arithmetic on it.

use super::{calendar::Civil, zone::Zone};

/// Seconds from the first day of year 1 to 1970.
const EPOCH_FROM_YEAR_ONE: i64 = 62_135_596_800;

/// Instants are clamped to this many seconds from 1970, so that arithmetic cannot overflow.
const MAX_SECONDS: i64 = 1 << 55;

/// An instant, and the time zone in which it is displayed.
#[derive(Debug, Clone)]
pub struct Time {
    seconds: i64,
    nanos: u32,
    zone: Zone,
}

impl Time {
    /// Go's zero time, 0001-01-01 00:00:00 UTC.
    pub const ZERO: Self = Self { seconds: -EPOCH_FROM_YEAR_ONE, nanos: 0, zone: Zone::Utc };

    /// An instant given by seconds and nanoseconds since 1970, shown in `zone`.
    #[must_use]
    pub fn new(seconds: i64, nanos: u32, zone: Zone) -> Self {
        Self {
            seconds: seconds
                .clamp(-MAX_SECONDS, MAX_SECONDS)
                .saturating_add(i64::from(nanos / 1_000_000_000)),
            nanos: nanos % 1_000_000_000,
            zone,
        }
    }

    /// Seconds since 1970, rounded down.
    #[must_use]
    pub fn unix(&self) -> i64 {
        self.seconds
    }

    /// Nanoseconds within the second.
    #[must_use]
    pub fn nanosecond(&self) -> u32 {
        self.nanos
    }

    /// The zone the instant is shown in.
    #[must_use]
    pub fn zone(&self) -> &Zone {
        &self.zone
    }

    /// The same instant, shown in another zone.
    #[must_use]
    pub fn with_zone(&self, zone: Zone) -> Self {
        Self { zone, ..self.clone() }
    }

    /// The instant of a local date and time in `zone`. Out-of-range fields carry over.
    pub(in crate::template) fn from_civil(civil: Civil, zone: Zone) -> Self {
        let mut local = civil;
        local.normalize();
        let wall = local.unix_seconds();
        let offset = i64::from(zone.offset_at(wall));
        let guess = wall - offset;
        let actual = i64::from(zone.offset_at(guess));
        Self::new(wall - actual, local.nanos, zone)
    }

    /// The local date and time.
    pub(in crate::template) fn civil(&self) -> Civil {
        Civil::from_unix(self.seconds + i64::from(self.offset()), self.nanos)
    }

    /// Seconds east of UTC.
    pub(in crate::template) fn offset(&self) -> i32 {
        self.zone.offset_at(self.seconds)
    }

    pub(in crate::template) fn is_zero(&self) -> bool {
        self.seconds == -EPOCH_FROM_YEAR_ONE && self.nanos == 0
    }

    /// The instant as nanoseconds since 1970, without overflow.
    pub(in crate::template) fn total_nanos(&self) -> i128 {
        i128::from(self.seconds) * 1_000_000_000 + i128::from(self.nanos)
    }

    pub(in crate::template) fn unix_millis(&self) -> i64 {
        self.seconds.wrapping_mul(1_000).wrapping_add(i64::from(self.nanos / 1_000_000))
    }

    /// Nanoseconds since 1970. As in Go, this wraps outside the years 1678 to 2262.
    pub(in crate::template) fn unix_nanos(&self) -> i64 {
        self.seconds.wrapping_mul(1_000_000_000).wrapping_add(i64::from(self.nanos))
    }

    fn from_total_nanos(total: i128, zone: Zone) -> Self {
        let seconds = i64::try_from(total.div_euclid(1_000_000_000)).unwrap_or(MAX_SECONDS);
        let nanos = u32::try_from(total.rem_euclid(1_000_000_000)).unwrap_or_default();
        Self::new(seconds, nanos, zone)
    }

    /// The instant `nanos` later.
    pub(in crate::template) fn add(&self, nanos: i64) -> Self {
        Self::from_total_nanos(self.total_nanos() + i128::from(nanos), self.zone.clone())
    }

    /// The time from `earlier` to this instant, saturating.
    pub(in crate::template) fn since(&self, earlier: &Self) -> i64 {
        let nanos = self.total_nanos() - earlier.total_nanos();
        i64::try_from(nanos).unwrap_or(if nanos < 0 { i64::MIN } else { i64::MAX })
    }

    /// Rounded down to a multiple of `unit` since year 1.
    pub(in crate::template) fn truncate(&self, unit: i64) -> Self {
        if unit <= 0 {
            return self.clone();
        }
        Self::from_total_nanos(self.total_nanos() - self.remainder(unit), self.zone.clone())
    }

    /// Rounded to the nearest multiple of `unit` since year 1, halves up.
    pub(in crate::template) fn round(&self, unit: i64) -> Self {
        if unit <= 0 {
            return self.clone();
        }
        let remainder = self.remainder(unit);
        let up = if remainder * 2 < i128::from(unit) { 0 } else { i128::from(unit) };
        Self::from_total_nanos(self.total_nanos() - remainder + up, self.zone.clone())
    }

    fn remainder(&self, unit: i64) -> i128 {
        (self.total_nanos() + i128::from(EPOCH_FROM_YEAR_ONE) * 1_000_000_000)
            .rem_euclid(i128::from(unit))
    }
}

/// As in Go, equal times have the same instant and the same zone object.
impl PartialEq for Time {
    fn eq(&self, other: &Self) -> bool {
        (self.seconds, self.nanos) == (other.seconds, other.nanos) && self.zone.is_same(&other.zone)
    }
}
