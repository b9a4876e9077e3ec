//! Writes a time according to a layout.

use super::{
    calendar::{Civil, MONTHS, WEEKDAYS},
    instant::Time,
    layout::{Padding, Token, Tokens, Unit, name_as, offset_shape},
    zone::Zone,
};
use crate::model::quote;

impl Time {
    /// Formats the time with a Go layout, such as `2006-01-02 15:04`.
    #[must_use]
    pub fn format(&self, layout: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(layout.len() + 8);
        self.append_format(&mut out, layout);
        out
    }

    pub(in crate::template) fn append_format(&self, out: &mut Vec<u8>, layout: &[u8]) {
        let (civil, offset) = (self.civil(), self.offset());
        for (token, text) in Tokens(layout) {
            match token {
                Token::Literal => out.extend_from_slice(text),
                Token::Number(unit, padding) => push_number(value_of(unit, &civil), padding, out),
                Token::MonthName => out.extend(name_as(MONTHS[civil.month as usize - 1], text)),
                Token::WeekdayName => out.extend(name_as(WEEKDAYS[civil.weekday() as usize], text)),
                Token::Meridiem if civil.hour >= 12 => out.extend_from_slice(text),
                Token::Meridiem => out.extend(if text == b"PM" { b"AM" } else { b"am" }),
                Token::ZoneName => match self.zone().abbreviation_at(self.unix()) {
                    name if name.is_empty() => push_offset(offset, b"-0700", out),
                    name => out.extend_from_slice(&name),
                },
                Token::Offset => push_offset(offset, text, out),
                Token::Fraction => push_fraction(civil.nanos, text, out),
            }
        }
    }

    /// The time in RFC 3339, with as many fractional digits as it needs.
    ///
    /// # Errors
    ///
    /// RFC 3339 cannot express the year or the zone offset.
    pub fn rfc3339_nano(&self) -> Result<Vec<u8>, String> {
        let (civil, offset) = (self.civil(), self.offset());
        if !(0..=9999).contains(&civil.year) {
            return Err("year outside of range [0,9999]".to_owned());
        }
        if offset.abs() >= 24 * 3600 {
            return Err("timezone hour outside of range [0,23]".to_owned());
        }
        // Every webhook calls this twice per alert, so it does not go through a layout.
        let mut date_time = *b"0000-00-00T00:00:00";
        let Civil { year, month, day, hour, minute, second, .. } = civil;
        let pairs = [year / 100, year % 100, month, day, hour, minute, second];
        for (at, pair) in [0, 2, 5, 8, 11, 14, 17].into_iter().zip(pairs) {
            date_time[at] += pair as u8 / 10;
            date_time[at + 1] += pair as u8 % 10;
        }
        let mut out = Vec::with_capacity("2006-01-02T15:04:05.999999999+07:00".len());
        out.extend_from_slice(&date_time);
        push_fraction(civil.nanos, b".999999999", &mut out);
        push_offset(offset, b"Z07:00", &mut out);
        Ok(out)
    }

    /// What `{{ .StartsAt }}` prints.
    pub(in crate::template) fn string(&self) -> Vec<u8> {
        self.format(b"2006-01-02 15:04:05.999999999 -0700 MST")
    }

    /// The Go expression for this time, which `%#v` prints.
    pub(in crate::template) fn go_string(&self) -> String {
        let Civil { year, month, day, hour, minute, second, nanos } = self.civil();
        let month = MONTHS[month as usize - 1];
        let zone = match self.zone() {
            Zone::Utc => "UTC".to_owned(),
            zone if zone.is_local() => "Local".to_owned(),
            zone => format!("Location({})", quote(zone.name())),
        };
        let clock = format!("{hour}, {minute}, {second}, {nanos}");
        format!("time.Date({year}, time.{month}, {day}, {clock}, time.{zone})")
    }
}

fn value_of(unit: Unit, civil: &Civil) -> i64 {
    match unit {
        Unit::Year => civil.year,
        Unit::YearOfCentury => civil.year.max(0) % 100,
        Unit::Month => civil.month,
        Unit::Day => civil.day,
        Unit::DayOfYear => civil.year_day(),
        Unit::Hour => civil.hour,
        Unit::Hour12 => (civil.hour + 11) % 12 + 1,
        Unit::Minute => civil.minute,
        Unit::Second => civil.second,
    }
}

fn push_number(value: i64, padding: Padding, out: &mut Vec<u8>) {
    let (fill, width) = match padding {
        Padding::None => (b'0', 0),
        Padding::Zeros(width) => (b'0', width),
        Padding::Spaces(width) => (b' ', width),
    };
    let magnitude = value.unsigned_abs();
    let len = magnitude.checked_ilog10().unwrap_or(0) + 1;
    out.extend((value < 0).then_some(b'-'));
    out.extend(std::iter::repeat_n(fill, width.saturating_sub(len as usize)));
    out.extend((0..len).rev().map(|place| b'0' + (magnitude / 10_u64.pow(place) % 10) as u8));
}

#[inline]
fn push_offset(seconds: i32, token: &[u8], out: &mut Vec<u8>) {
    if seconds == 0 && token[0] == b'Z' {
        return out.push(b'Z');
    }
    out.push(if seconds <= -60 { b'-' } else { b'+' });
    let (parts, separator) = offset_shape(token);
    let seconds = i64::from(seconds).abs();
    for (index, part) in
        [seconds / 3600, seconds / 60 % 60, seconds % 60][..parts].iter().enumerate()
    {
        if index > 0 {
            out.extend_from_slice(separator);
        }
        push_number(*part, Padding::Zeros(2), out);
    }
}

#[inline]
fn push_fraction(nanos: u32, token: &[u8], out: &mut Vec<u8>) {
    let drops_zeros = token[1] == b'9';
    if drops_zeros && nanos == 0 {
        return;
    }
    let (mut digits, mut rest) = ([b'0'; 9], nanos);
    for digit in digits.iter_mut().rev() {
        *digit += (rest % 10) as u8;
        rest /= 10;
    }
    let mut shown = &digits[..digits.len().min(token.len() - 1)];
    while drops_zeros && let [before @ .., b'0'] = shown {
        shown = before;
    }
    if !shown.is_empty() {
        out.push(token[0]);
        out.extend_from_slice(shown);
    }
}
