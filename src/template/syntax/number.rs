//! Number and character constants, which are written as in the Go language.

use super::tree::Constant;
use crate::model::{Unit, quote, unicode::is_word, unquote_unit};
use crate::template::value::Value;

/// The length of the number that `text` starts with. [`number`] checks the details.
pub(super) fn measure(text: &str) -> Result<usize, String> {
    let mut after = skip_number(text);
    let mut is_valid = true;
    // A sign directly after a number can only start the imaginary part of a complex one.
    if after.starts_with(['+', '-']) {
        after = skip_number(after);
        is_valid = text[..text.len() - after.len()].ends_with('i');
    }
    if let Some(rest) = after.strip_prefix(is_word) {
        (after, is_valid) = (rest, false);
    }
    let len = text.len() - after.len();
    if is_valid { Ok(len) } else { Err(format!("bad number syntax: {}", quote(&text[..len]))) }
}

fn skip_number(text: &str) -> &str {
    fn skip_digits(text: &str, radix: u32) -> &str {
        text.trim_start_matches(|c: char| c == '_' || c.is_digit(radix))
    }
    let (radix, digits) = split_radix(split_sign(text).1);
    let mut rest = skip_digits(digits, radix);
    if let Some(fraction) = rest.strip_prefix('.') {
        rest = skip_digits(fraction, radix);
    }
    let exponent = match radix {
        10 => rest.strip_prefix(['e', 'E']),
        16 => rest.strip_prefix(['p', 'P']),
        _ => None,
    };
    if let Some(exponent) = exponent {
        rest = skip_digits(split_sign(exponent).1, 10);
    }
    rest.strip_prefix('i').unwrap_or(rest)
}

/// Whether the number is negative, and the number without its sign.
fn split_sign(text: &str) -> (bool, &str) {
    (text.starts_with('-'), text.strip_prefix(['+', '-']).unwrap_or(text))
}

fn split_radix(text: &str) -> (u32, &str) {
    match text.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &text[2..]),
        [b'0', b'o' | b'O', ..] => (8, &text[2..]),
        [b'0', b'b' | b'B', ..] => (2, &text[2..]),
        _ => (10, text),
    }
}

/// Removes underscores. Each must be between two digits, or between a radix prefix and a digit.
fn without_underscores(digits: &str, radix: u32) -> Option<String> {
    let is_digit = |c: char| c.is_digit(radix);
    let is_valid = digits.match_indices('_').all(|(offset, _)| {
        let follows_digit = digits[..offset].ends_with(is_digit) || (offset == 0 && radix != 10);
        follows_digit && digits[offset + 1..].starts_with(is_digit)
    });
    is_valid.then(|| digits.replace('_', ""))
}

pub(super) fn number(text: &str) -> Result<Constant, String> {
    if text.ends_with('i') {
        return Err(format!("complex constant {} is not supported", quote(text)));
    }
    if let Some(wide) = parse_integer(text) {
        if let Ok(integer) = i64::try_from(wide) {
            // Go mistakes the digit `e` of a signed hexadecimal number for an exponent.
            let is_float = text.starts_with(['+', '-']) && text.contains(['e', 'E']);
            let value = if is_float { Value::Float(integer as f64) } else { Value::int(integer) };
            return Ok(Constant { value: Some(value), integer: Some(integer) });
        }
        if !text.starts_with(['+', '-']) {
            return Ok(Constant { value: None, integer: None });
        }
    }
    let float =
        parse_float(text).ok_or_else(|| format!("illegal number syntax: {}", quote(text)))?;
    if !text.contains(['.', 'e', 'E', 'p', 'P']) {
        return Err(format!("integer overflow: {}", quote(text)));
    }
    let is_integer = float.fract() == 0.0 && (i64::MIN as f64..i64::MAX as f64).contains(&float);
    Ok(Constant { value: Some(Value::Float(float)), integer: is_integer.then_some(float as i64) })
}

/// Parses a character constant, including its quotes.
pub(super) fn character(text: &str) -> Result<Constant, String> {
    let code = match unquote_unit(&text[1..], '\'') {
        Some((Unit::Char(c), "'")) => i64::from(u32::from(c)),
        Some((Unit::Byte(byte), "'")) => i64::from(byte),
        Some(_) => return Err(format!("malformed character constant: {text}")),
        None => return Err("invalid syntax".to_owned()),
    };
    Ok(Constant { value: Some(Value::int(code)), integer: Some(code) })
}

/// Parses an integer whose magnitude fits 64 bits.
fn parse_integer(text: &str) -> Option<i128> {
    let (is_negative, unsigned) = split_sign(text);
    let (radix, digits) = split_radix(unsigned);
    let digits = without_underscores(digits, radix)?;
    let radix = if radix == 10 && digits.starts_with('0') { 8 } else { radix };
    let magnitude = i128::from(u64::from_str_radix(&digits, radix).ok()?);
    Some(if is_negative { -magnitude } else { magnitude })
}

/// Parses a finite decimal or hexadecimal floating-point number.
pub(in crate::template) fn parse_float(text: &str) -> Option<f64> {
    let (is_negative, unsigned) = split_sign(text);
    let (radix, digits) = split_radix(unsigned);
    let digits = without_underscores(digits, radix)?;
    let magnitude = match radix {
        10 if !digits.starts_with(['+', '-']) => digits.parse().ok()?,
        16 => parse_hex_float(&digits)?,
        _ => return None,
    };
    magnitude.is_finite().then_some(if is_negative { -magnitude } else { magnitude })
}

fn parse_hex_float(text: &str) -> Option<f64> {
    let (digits, exponent) = text.split_once(['p', 'P'])?;
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut exponent = i64::from(exponent.parse::<i32>().ok()?) - 4 * fraction.len() as i64;
    let mut mantissa = 0_u64;
    for c in whole.chars().chain(fraction.chars()) {
        let digit = u64::from(c.to_digit(16)?);
        if mantissa >> 60 == 0 {
            mantissa = mantissa << 4 | digit;
        } else {
            // Digits that do not fit only decide a tie in rounding.
            mantissa |= u64::from(digit != 0);
            exponent += 4;
        }
    }
    // Two factors, because one power of two can be out of range when the product is not.
    let exponent = exponent.clamp(-2000, 2000) as i32;
    Some(mantissa as f64 * 2_f64.powi(exponent / 2) * 2_f64.powi(exponent - exponent / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_float_is_accepted_as_an_integer() {
        assert_eq!(number("28800e9").unwrap().integer, Some(28_800_000_000_000));
        assert_eq!(number("1.5").unwrap().integer, None);
        assert_eq!(number("9223372036854775808.0").unwrap().integer, None);
    }

    #[test]
    fn hexadecimal_floats_cover_the_whole_range() {
        assert_eq!(parse_float("0x1p-1074"), Some(5e-324));
        assert_eq!(parse_float("0x1.fffffffffffffp1023"), Some(f64::MAX));
        assert_eq!(parse_float("0x1.00000000000008000001p0"), Some(1.0 + f64::EPSILON));
        assert_eq!(parse_float("0x1p1024"), None);
    }

    #[test]
    fn complex_numbers_are_rejected() {
        assert_eq!(measure("1+2i}}"), Ok(4));
        assert_eq!(number("1i").unwrap_err(), r#"complex constant "1i" is not supported"#);
    }
}
