//! Reads a time according to a layout.

use super::{
    calendar::{Civil, MONTHS, WEEKDAYS, days_in},
    instant::Time,
    layout::{Padding, Token, Tokens, Unit, name_as, offset_shape},
    zone::Zone,
};
use crate::template::text::Text;

impl Time {
    /// Parses RFC 3339. `Z` and `+00:00` are UTC, and any other offset is a zone without a name.
    #[must_use]
    pub fn parse_rfc3339(text: &str) -> Option<Self> {
        // The layout alone would also accept a one-digit hour, a comma and the offset 24:60.
        let is_strict = match text.as_bytes() {
            bytes if bytes.get(13) != Some(&b':') || bytes.contains(&b',') => false,
            [.., h, hh, b':', m, _] => [*h, *hh] < *b"24" && *m < b'6',
            _ => true,
        };
        parse_in_utc(b"2006-01-02T15:04:05Z07:00", text.as_bytes()).ok().filter(|_| is_strict)
    }
}

/// Parses `input`. A time without a zone is in UTC.
pub(in crate::template) fn parse_in_utc(layout: &[u8], input: &[u8]) -> Result<Time, String> {
    let invalid = |problem: &str| format!("parsing time {}: {problem}", quote_bytes(input));
    let mut reader = Reader { rest: input, ..Reader::default() };
    let mut tokens = Tokens(layout);
    while let Some((token, text)) = tokens.next() {
        let before = reader.rest;
        match reader.read(token, text, &tokens) {
            Ok(()) => {}
            Err(Problem::OutOfRange(what)) => return Err(invalid(&format!("{what} out of range"))),
            Err(Problem::Mismatch) => {
                let found = if token == Token::Literal { reader.rest } else { before };
                let [input, layout, found, text] = [input, layout, found, text].map(quote_bytes);
                return Err(format!(
                    "parsing time {input} as {layout}: cannot parse {found} as {text}"
                ));
            }
        }
    }
    if !reader.rest.is_empty() {
        return Err(invalid(&format!("extra text: {}", quote_bytes(reader.rest))));
    }
    Ok(reader.in_zone(reader.civil().map_err(invalid)?))
}

enum Problem {
    Mismatch,
    OutOfRange(&'static str),
}

/// The unread input, and the parts of a time that have been read.
#[derive(Default)]
struct Reader<'i> {
    rest: &'i [u8],
    year: i64,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    hour: i64,
    minute: i64,
    second: i64,
    nanos: u32,
    is_pm: Option<bool>,
    is_utc: bool,
    offset: Option<i32>,
    zone_name: &'i [u8],
}

impl<'i> Reader<'i> {
    fn read(&mut self, token: Token, text: &[u8], later: &Tokens<'_>) -> Result<(), Problem> {
        match token {
            Token::Literal => self.literal(text)?,
            Token::Number(unit, padding) => {
                self.number(unit, padding)?;
                // Seconds can have a fraction that the layout does not mention.
                let mut fields = later.clone().filter(|(token, _)| *token != Token::Literal);
                if unit == Unit::Second && !matches!(fields.next(), Some((Token::Fraction, _))) {
                    self.fraction(None)?;
                }
            }
            Token::MonthName => self.month = Some(1 + self.name(&MONTHS, text)?),
            Token::WeekdayName => drop(self.name(&WEEKDAYS, text)?),
            Token::Meridiem => {
                let (am, found) = (if text == b"PM" { b"AM" } else { b"am" }, self.take(2)?);
                require(found == text || found == am)?;
                self.is_pm = Some(found == text);
            }
            Token::ZoneName if self.skip(b"UTC") => self.is_utc = true,
            Token::ZoneName => {
                self.zone_name = self.take(zone_name_len(self.rest).ok_or(Problem::Mismatch)?)?;
            }
            Token::Offset if text[0] == b'Z' && self.skip(b"Z") => self.is_utc = true,
            Token::Offset => self.offset(text)?,
            Token::Fraction => self.fraction((text[1] == b'0').then_some(text.len() - 1))?,
        }
        Ok(())
    }

    fn take(&mut self, len: usize) -> Result<&'i [u8], Problem> {
        self.rest.split_off(..len).ok_or(Problem::Mismatch)
    }

    fn skip(&mut self, prefix: &[u8]) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn digits(&mut self, min: usize, max: usize) -> Result<i64, Problem> {
        let len = count_digits(&self.rest[..max.min(self.rest.len())]);
        require(len >= min)?;
        Ok(decimal(self.take(len)?))
    }

    /// A run of spaces in the layout matches any run of spaces, or the end of the input.
    fn literal(&mut self, text: &[u8]) -> Result<(), Problem> {
        for run in text.chunk_by(|a, b| *a == b' ' && *b == b' ') {
            require(self.skip(&run[..1]) || (run[0] == b' ' && self.rest.is_empty()))?;
            while run[0] == b' ' && self.skip(b" ") {}
        }
        Ok(())
    }

    fn number(&mut self, unit: Unit, padding: Padding) -> Result<(), Problem> {
        let value = match padding {
            Padding::Zeros(width) if unit != Unit::Hour => self.digits(width, width)?,
            Padding::Spaces(width) => {
                for _ in 1..width {
                    self.skip(b" ");
                }
                self.digits(1, width)?
            }
            _ => self.digits(1, 2)?,
        };

        let within = |min, max, what| match (min..=max).contains(&value) {
            true => Ok(value),
            false => Err(Problem::OutOfRange(what)),
        };
        match unit {
            Unit::Year => self.year = value,
            // As in Go, two-digit years run from 1969 to 2068.
            Unit::YearOfCentury => self.year = value + if value >= 69 { 1900 } else { 2000 },
            Unit::Month => self.month = Some(within(1, 12, "month")?),
            // `civil` checks the day, because its range depends on the month and the year.
            Unit::Day => self.day = Some(value),
            Unit::DayOfYear => self.day_of_year = Some(value),
            Unit::Hour => self.hour = within(0, 23, "hour")?,
            Unit::Hour12 => self.hour = within(0, 12, "hour")?,
            Unit::Minute => self.minute = within(0, 59, "minute")?,
            Unit::Second => self.second = within(0, 59, "second")?,
        }
        Ok(())
    }

    /// Reads a fraction of exactly `len` digits, or an optional one of any length.
    fn fraction(&mut self, len: Option<usize>) -> Result<(), Problem> {
        let available = match self.rest {
            [b'.' | b',', digits @ ..] => count_digits(digits),
            _ => 0,
        };
        let len = len.unwrap_or(available);
        require(len <= available)?;
        if len > 0 {
            let digits = &self.take(1 + len)?[1..=len.min(9)];
            self.nanos = decimal(digits) as u32 * 10_u32.pow(9 - digits.len() as u32);
        }
        Ok(())
    }

    /// Reads one of `names` in any case, and returns its index.
    fn name(&mut self, names: &[&str], text: &[u8]) -> Result<i64, Problem> {
        for (index, name) in (0..).zip(names) {
            let name = name_as(name, text);
            if self.rest.get(..name.len()).is_some_and(|found| found.eq_ignore_ascii_case(name)) {
                return self.take(name.len()).map(|_| index);
            }
        }
        Err(Problem::Mismatch)
    }

    fn offset(&mut self, text: &[u8]) -> Result<(), Problem> {
        const PARTS: [(i64, i64, &str); 3] = [
            (3600, 24, "time zone offset hour"),
            (60, 60, "time zone offset minute"),
            (1, 60, "time zone offset second"),
        ];
        let (parts, separator) = offset_shape(text);
        let sign = self.take(1)?;
        let (mut seconds, mut out_of_range) = (0, None);
        for (index, (unit, max, what)) in PARTS.into_iter().take(parts).enumerate() {
            require(index == 0 || self.skip(separator))?;
            let value = self.digits(2, 2)?;
            out_of_range = (value > max).then_some(what).or(out_of_range);
            seconds += (value * unit) as i32;
        }
        if let Some(what) = out_of_range {
            return Err(Problem::OutOfRange(what));
        }
        require(matches!(sign, b"+" | b"-"))?;
        self.offset = Some(if sign == b"-" { -seconds } else { seconds });
        Ok(())
    }

    fn civil(&self) -> Result<Civil, &'static str> {
        let (mut month, mut day) = (self.month.unwrap_or(1), self.day.unwrap_or(1));
        if let Some(day_of_year) = self.day_of_year {
            (month, day) = (1, day_of_year);
            while month <= 12 && day > days_in(month, self.year) {
                (month, day) = (month + 1, day - days_in(month, self.year));
            }
            if month > 12 || day == 0 {
                return Err("day-of-year out of range");
            } else if self.month.is_some_and(|given| given != month) {
                return Err("day-of-year does not match month");
            } else if self.day.is_some_and(|given| given != day) {
                return Err("day-of-year does not match day");
            }
        }

        if !(1..=days_in(month, self.year)).contains(&day) {
            return Err("day out of range");
        }

        let hour = match (self.is_pm, self.hour) {
            (Some(true), hour @ ..12) => hour + 12,
            (Some(false), 12) => 0,
            (_, hour) => hour,
        };
        let Self { year, minute, second, nanos, .. } = *self;
        Ok(Civil { year, month, day, hour, minute, second, nanos })
    }

    fn in_zone(&self, civil: Civil) -> Time {
        let fixed = |offset| Zone::Fixed { name: Text::from(self.zone_name), offset };
        if self.is_utc || (self.zone_name.is_empty() && self.offset.unwrap_or(0) == 0) {
            return Time::from_civil(civil, Zone::Utc);
        }
        if let Some(offset) = self.offset {
            return Time::from_civil(civil, fixed(offset));
        }
        // An abbreviation is ambiguous, so the clock is read as UTC. `GMT+2` only changes the
        // zone in which that instant is shown.
        let hours = self.zone_name.strip_prefix(b"GMT").and_then(signed_hours);
        Time::from_civil(civil, Zone::Utc)
            .with_zone(fixed(hours.map_or(0, |(hours, _)| hours * 3600)))
    }
}

fn require(condition: bool) -> Result<(), Problem> {
    if condition { Ok(()) } else { Err(Problem::Mismatch) }
}

fn count_digits(text: &[u8]) -> usize {
    text.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

fn decimal(digits: &[u8]) -> i64 {
    digits.iter().fold(0, |sum, digit| sum.saturating_mul(10).saturating_add((digit - b'0').into()))
}

/// The value and length of a leading `+3` or `-11`.
fn signed_hours(text: &[u8]) -> Option<(i32, usize)> {
    let [sign @ (b'+' | b'-'), rest @ ..] = text else { return None };
    let len = count_digits(rest);
    let hours = decimal(&rest[..len]);
    (len > 0 && hours <= 23).then(|| (if *sign == b'-' { -hours } else { hours } as i32, 1 + len))
}

/// The length of the zone abbreviation that `text` starts with.
fn zone_name_len(text: &[u8]) -> Option<usize> {
    let capitals = text.iter().take_while(|byte| byte.is_ascii_uppercase()).count();
    match text {
        [] | [_] | [_, _] => None,
        [b'G', b'M', b'T', rest @ ..] => Some(3 + signed_hours(rest).map_or(0, |(_, len)| len)),
        [b'+' | b'-', ..] => signed_hours(text).map(|(_, len)| len),
        _ if text.starts_with(b"ChST") || text.starts_with(b"MeST") => Some(4),
        _ if capitals == 3 || &text[..capitals] == b"WITA" => Some(capitals),
        _ => (matches!(capitals, 4 | 5) && text[capitals - 1] == b'T').then_some(capitals),
    }
}

/// Quotes text for an error, with every byte outside printable ASCII in hexadecimal.
fn quote_bytes(text: &[u8]) -> String {
    let escaped = text.iter().map(|byte| match byte {
        b'"' | b'\\' => format!("\\{}", char::from(*byte)),
        b' '..0x80 => char::from(*byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    });
    format!("\"{}\"", escaped.take(4096).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rfc3339_round_trips_and_is_strict() {
        for text in ["0001-01-01T00:00:00Z", "2026-03-07T04:05:06.00789-23:59"] {
            assert_eq!(Time::parse_rfc3339(text).unwrap().rfc3339_nano().unwrap(), text.as_bytes());
        }
        for tail in ["4:05:06Z", "04:05:06,5Z", "04:05:06+24:00", "04:05:06+01:60", "04:05:06"] {
            assert_eq!(Time::parse_rfc3339(&format!("2026-03-07T{tail}")), None, "{tail}");
        }
    }
}
