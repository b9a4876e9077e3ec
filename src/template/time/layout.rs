//! Splits a time layout such as `Jan 2 15:04` into literal text and fields.
//!
//! A layout shows how the reference time, `Mon Jan 2 15:04:05 MST 2006`, would be written.

/// A part of a time that is written as a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Year,
    YearOfCentury,
    Month,
    Day,
    DayOfYear,
    Hour,
    Hour12,
    Minute,
    Second,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Padding {
    None,
    Zeros(usize),
    Spaces(usize),
}

/// The meaning of a token. The token's text tells the details, such as `Jan` or `January`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Token {
    Literal,
    Number(Unit, Padding),
    MonthName,
    WeekdayName,
    /// `PM` or `pm`.
    Meridiem,
    ZoneName,
    /// `-07:00` and its variants. Those that start with `Z` write UTC as `Z`.
    Offset,
    /// `.000` has a fixed number of digits, and `.999` drops trailing zeros.
    Fraction,
}

/// The tokens of a layout, each with its text.
#[derive(Debug, Clone)]
pub(super) struct Tokens<'l>(pub(super) &'l [u8]);

impl<'l> Iterator for Tokens<'l> {
    type Item = (Token, &'l [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        let layout = self.0;
        let (token, len) = field(layout).unwrap_or_else(|| {
            let next_field = (1..layout.len()).find(|at| field(&layout[*at..]).is_some());
            (Token::Literal, next_field.unwrap_or(layout.len()))
        });
        self.0 = &layout[len..];
        (len > 0).then_some((token, &layout[..len]))
    }
}

/// The field that `layout` starts with, and its length.
fn field(layout: &[u8]) -> Option<(Token, usize)> {
    let zeros = |unit, len| Some((Token::Number(unit, Padding::Zeros(len)), len));
    let spaces = |unit, len| Some((Token::Number(unit, Padding::Spaces(len)), len));
    let unpadded = |unit| Some((Token::Number(unit, Padding::None), 1));

    match layout {
        [b'2', b'0', b'0', b'6', ..] => zeros(Unit::Year, 4),
        [b'0', b'0', b'2', ..] => zeros(Unit::DayOfYear, 3),
        [b'1', b'5', ..] => zeros(Unit::Hour, 2),
        [b'0', b'6', ..] => zeros(Unit::YearOfCentury, 2),
        [b'0', digit @ b'1'..=b'5', ..] => zeros(reference_unit(*digit), 2),
        [digit @ b'1'..=b'5', ..] => unpadded(reference_unit(*digit)),
        [b'_', b'_', b'2', ..] => spaces(Unit::DayOfYear, 3),
        // `_2006` is a literal underscore and the year, not a padded day.
        [b'_', b'2', rest @ ..] if !rest.starts_with(b"006") => spaces(Unit::Day, 2),
        [b'J', ..] => name(layout, b"January").map(|len| (Token::MonthName, len)),
        [b'M', b'S', b'T', ..] => Some((Token::ZoneName, 3)),
        [b'M', ..] => name(layout, b"Monday").map(|len| (Token::WeekdayName, len)),
        [b'P', b'M', ..] | [b'p', b'm', ..] => Some((Token::Meridiem, 2)),
        [b'-' | b'Z', b'0', b'7', rest @ ..] => {
            let tails: [&[u8]; 4] = [b":00:00", b"0000", b":00", b"00"];
            let tail = tails.into_iter().find(|tail| rest.starts_with(tail));
            Some((Token::Offset, 3 + tail.map_or(0, <[u8]>::len)))
        }
        [b'.' | b',', digit @ (b'0' | b'9'), ..] => {
            let len = 1 + layout[1..].iter().take_while(|byte| *byte == digit).count();
            (!layout.get(len).is_some_and(u8::is_ascii_digit)).then_some((Token::Fraction, len))
        }
        _ => None,
    }
}

/// The unit that has this value in the reference time.
fn reference_unit(digit: u8) -> Unit {
    [Unit::Month, Unit::Day, Unit::Hour12, Unit::Minute, Unit::Second][usize::from(digit - b'1')]
}

/// Matches a name in full, or its first three letters unless they start a word such as "Month".
fn name(layout: &[u8], full: &[u8]) -> Option<usize> {
    if layout.starts_with(full) {
        return Some(full.len());
    }
    let after = layout.strip_prefix(&full[..3])?;
    (!after.first().is_some_and(u8::is_ascii_lowercase)).then_some(3)
}

/// A month's or weekday's name in the length that the token's text asks for.
pub(super) fn name_as<'n>(name: &'n str, text: &[u8]) -> &'n [u8] {
    if text.len() == 3 { &name.as_bytes()[..3] } else { name.as_bytes() }
}

/// How many of hours, minutes and seconds an offset token has, and what separates them.
pub(super) fn offset_shape(text: &[u8]) -> (usize, &'static [u8]) {
    let digits = text.iter().filter(|byte| byte.is_ascii_digit()).count();
    (digits / 2, if text.contains(&b':') { b":" } else { b"" })
}
