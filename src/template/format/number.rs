//! Formats integers and floating-point numbers.

use std::io::Write as _;

use super::spec::Spec;
use crate::model::{quote_with, unicode::is_print};

/// All decimal digits of an `f64` beyond this many are zero. It keeps precisions in the range
/// that Rust's formatter accepts.
const MAX_EXACT_DIGITS: usize = 1100;

/// The precision of `%e` and `%f` by default, and the exponent at which `%g` switches to `%e`.
const DEFAULT_PRECISION: usize = 6;

const MANTISSA_BITS: u32 = 52;

/// Appends an integer. Returns false if the verb does not apply to integers.
pub(super) fn write_integer(value: i64, spec: &Spec, out: &mut Vec<u8>) -> bool {
    let magnitude = value.unsigned_abs();
    let character = u32::try_from(value).ok().and_then(char::from_u32);
    let text = || character.unwrap_or(char::REPLACEMENT_CHARACTER).to_string();
    let (digits, prefix) = match spec.verb {
        'd' | 'v' if spec.width == 0 && spec.precision.is_none() => {
            return write!(out, "{}{magnitude}", spec.sign(value < 0)).is_ok();
        }
        'd' | 'v' => (magnitude.to_string(), ""),
        'b' => (format!("{magnitude:b}"), "0b"),
        'o' | 'O' => (format!("{magnitude:o}"), "0"),
        'x' => (format!("{magnitude:x}"), "0x"),
        'X' => (format!("{magnitude:X}"), "0X"),
        'c' | 'q' => {
            let quoted = || quote_with(text().as_bytes(), '\'', spec.plus);
            spec.pad(if spec.verb == 'q' { quoted() } else { text() }.as_bytes(), out);
            return true;
        }
        'U' => {
            let digits = with_zeros(&format!("{value:04X}"), spec.precision.unwrap_or(0));
            let shown = character.filter(|c| spec.alternate && is_print(*c));
            let shown = shown.map(|c| format!(" '{c}'")).unwrap_or_default();
            spec.pad_with_spaces(&format!("U+{digits}{shown}"), out);
            return true;
        }
        _ => return false,
    };

    let sign = spec.sign(value < 0);
    let zero_padded =
        if spec.pads_with_zeros() { spec.width.saturating_sub(sign.len()) } else { 0 };
    let digits = with_zeros(&digits, spec.precision.unwrap_or(zero_padded));

    let has_prefix = spec.alternate && !(prefix == "0" && digits.starts_with('0'));
    let prefix = if has_prefix { prefix } else { "" };
    let octal = if spec.verb == 'O' { "0o" } else { "" };

    // As in Go, `%.0d` prints only padding for zero.
    let is_empty = value == 0 && spec.precision == Some(0);
    let text = if is_empty { String::new() } else { [sign, octal, prefix, &digits].concat() };
    spec.pad_with_spaces(&text, out);
    true
}

fn with_zeros(digits: &str, len: usize) -> String {
    "0".repeat(len.saturating_sub(digits.len())) + digits
}

/// Appends a finite float. Returns false if the verb does not apply to floats.
pub(super) fn write_float(value: f64, spec: &Spec, out: &mut Vec<u8>) -> bool {
    let magnitude = value.abs();
    let precision = spec.precision.unwrap_or(DEFAULT_PRECISION);
    let mut text = match spec.verb {
        'f' | 'F' => {
            let exact = precision.min(MAX_EXACT_DIGITS);
            let point = if spec.alternate && precision == 0 { "." } else { "" };
            format!("{magnitude:.exact$}{point}") + &"0".repeat(precision - exact)
        }
        'e' | 'E' => {
            let mut decimal = Decimal::new(magnitude, Some(precision + 1));
            decimal.extend_to(precision + 1);
            decimal.scientific(spec.alternate)
        }
        'g' | 'G' | 'v' => general(magnitude, spec.precision, spec.alternate),
        'x' | 'X' => hexadecimal(magnitude, spec),
        'b' => {
            let (mantissa, exponent) = decompose(magnitude);
            format!("{mantissa}p{exponent:+}")
        }
        _ => return false,
    };
    if spec.verb.is_ascii_uppercase() {
        text.make_ascii_uppercase();
    }

    let sign = spec.sign(value.is_sign_negative());
    if spec.pads_with_zeros() {
        text = with_zeros(&text, spec.width.saturating_sub(sign.len()));
    }
    spec.pad_with_spaces(&[sign, &text].concat(), out);
    true
}

/// A finite float as `%.Ng` prints it.
pub(in crate::template) fn significant_digits(value: f64, digits: usize) -> String {
    let sign = if value.is_sign_negative() { "-" } else { "" };
    format!("{sign}{}", general(value.abs(), Some(digits), false))
}

/// `%g`: scientific notation for large and small exponents, otherwise positional.
fn general(magnitude: f64, precision: Option<usize>, alternate: bool) -> String {
    let precision = precision.map(|precision| precision.max(1));
    let mut decimal = Decimal::new(magnitude, precision);
    let precision = precision.unwrap_or(DEFAULT_PRECISION);
    if alternate {
        decimal.extend_to(precision);
    }
    if (-4..precision as i64).contains(&decimal.exponent) {
        decimal.positional(alternate)
    } else {
        decimal.scientific(alternate)
    }
}

/// The number `d.ddd × 10^exponent`.
struct Decimal {
    digits: String,
    exponent: i64,
}

impl Decimal {
    /// Rounds to `significant` digits, or else to the fewest that identify the float. The result
    /// has no trailing zeros.
    fn new(magnitude: f64, significant: Option<usize>) -> Self {
        let text = match significant {
            Some(digits) => format!("{magnitude:.*e}", digits.min(MAX_EXACT_DIGITS) - 1),
            None => format!("{magnitude:e}"),
        };
        let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
        let mut digits = mantissa.replace('.', "");
        digits.truncate(digits.trim_end_matches('0').len().max(1));
        Self { digits, exponent: exponent.parse().unwrap_or(0) }
    }

    fn extend_to(&mut self, len: usize) {
        self.digits.extend(std::iter::repeat_n('0', len.saturating_sub(self.digits.len())));
    }

    fn scientific(&self, force_point: bool) -> String {
        format!("{}e{:+03}", with_point(&self.digits, 1, force_point), self.exponent)
    }

    fn positional(mut self, force_point: bool) -> String {
        let distance = self.exponent.unsigned_abs() as usize;
        if self.exponent < 0 {
            return with_point(&("0".repeat(distance) + &self.digits), 1, force_point);
        }
        self.extend_to(distance + 1);
        with_point(&self.digits, distance + 1, force_point)
    }
}

fn with_point(digits: &str, whole_len: usize, force_point: bool) -> String {
    let (whole, fraction) = digits.split_at(whole_len);
    let point = if fraction.is_empty() && !force_point { "" } else { "." };
    [whole, point, fraction].concat()
}

/// The float as `mantissa × 2^exponent`.
fn decompose(magnitude: f64) -> (u64, i32) {
    let bits = magnitude.to_bits();
    let fraction = bits & ((1 << MANTISSA_BITS) - 1);
    match (bits >> MANTISSA_BITS) as i32 {
        0 => (fraction, -1074),
        biased => (fraction | 1 << MANTISSA_BITS, biased - 1075),
    }
}

/// `%x`, as in `0x1.8p+01`.
fn hexadecimal(magnitude: f64, spec: &Spec) -> String {
    let (mut mantissa, mut exponent) = decompose(magnitude);
    if mantissa == 0 {
        exponent = 0;
    } else {
        let shift = mantissa.leading_zeros() - (u64::BITS - 1 - MANTISSA_BITS);
        mantissa <<= shift;
        exponent += MANTISSA_BITS as i32 - shift as i32;
    }
    if let Some(kept @ ..13) = spec.precision {
        let unit = 1_u64 << (MANTISSA_BITS - 4 * kept as u32);
        // Rounds half to even. The quotient of a 53-bit integer and a power of two is exact.
        mantissa = (mantissa as f64 / unit as f64).round_ties_even() as u64 * unit;
        if mantissa >> (MANTISSA_BITS + 1) != 0 {
            (mantissa, exponent) = (mantissa >> 1, exponent + 1);
        }
    }
    let least = if spec.alternate && spec.verb == 'x' { 4 } else { 0 };
    let len = 1 + spec.precision.unwrap_or(least);
    let mut digits = format!("{mantissa:014x}").trim_end_matches('0').to_owned();
    digits.extend(std::iter::repeat_n('0', len.saturating_sub(digits.len())));
    format!("0x{}p{exponent:+03}", with_point(&digits, 1, spec.alternate))
}
