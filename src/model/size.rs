//! Parses sizes in flags.

/// Parses a number of bytes with an optional unit: `kB`, `MB`, `GB` and `TB` are powers of 1000,
/// and `KiB`, `MiB`, `GiB` and `TiB` of 1024. The `B` is optional, as in Kubernetes.
pub fn parse_size<T: TryFrom<u128>>(text: &str) -> Result<T, String> {
    let size = bytes(text.trim()).and_then(|size| T::try_from(size).ok());
    size.ok_or_else(|| "expected a number of bytes, or a size such as 500MB or 2GiB".to_owned())
}

fn bytes(text: &str) -> Option<u128> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = text[number.len()..].to_ascii_lowercase();
    let unit = unit.strip_suffix('b').unwrap_or(&unit);
    let (prefix, base) = unit.strip_suffix('i').map_or((unit, 1000_u128), |prefix| (prefix, 1024));
    let power = ["", "k", "m", "g", "t"].iter().zip(0..).find(|(known, _)| **known == prefix)?.1;
    let (whole, fraction) = number.trim().split_once('.').unwrap_or_else(|| (number.trim(), ""));
    // A fraction of a byte is more likely a thousands separator.
    if power == 0 && !fraction.is_empty() {
        return None;
    }
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    Some(digits.checked_mul(base.pow(power))? / scale)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal_and_binary_units() {
        for (text, size) in [
            ("1000", 1000),
            ("7B", 7),
            ("2GB", 2_000_000_000),
            ("1.5 mb", 1_500_000),
            ("2GiB", 2 << 30),
            ("512Mi", 512 << 20),
        ] {
            assert_eq!(parse_size::<u64>(text), Ok(size), "{text}");
        }
        for text in ["", "GB", "-1", "1.000", "1,5GB", "2XB", "99999999TB"] {
            assert!(parse_size::<u64>(text).is_err(), "{text}");
        }
    }
}
