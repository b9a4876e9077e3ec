//! Rounds durations, which are signed counts of nanoseconds.

pub(in crate::template) fn truncate_duration(nanos: i64, unit: i64) -> i64 {
    if unit <= 0 { nanos } else { nanos - nanos % unit }
}

/// Rounds to the nearest multiple, halves away from zero, saturating.
pub(in crate::template) fn round_duration(nanos: i64, unit: i64) -> i64 {
    if unit <= 0 {
        return nanos;
    }
    let (value, unit) = (i128::from(nanos), i128::from(unit));
    let remainder = (value % unit).abs();
    let down = value.abs() - remainder;
    let magnitude = if remainder * 2 < unit { down } else { down + unit };
    let rounded = if nanos < 0 { -magnitude } else { magnitude };
    i64::try_from(rounded).unwrap_or(if nanos < 0 { i64::MIN } else { i64::MAX })
}
