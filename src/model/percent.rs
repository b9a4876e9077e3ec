//! Percent-encoding of URL parts, and hex.

use percent_encoding::percent_encode_byte;

/// Encodes every byte but the unreserved characters of RFC 3986 and the ASCII characters in `keep`.
#[must_use]
pub fn percent_encode(text: &[u8], keep: &[u8]) -> String {
    let is_kept =
        |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.~".contains(byte) || keep.contains(byte);
    let mut encoded = String::with_capacity(text.len());
    for byte in text {
        if is_kept(byte) {
            encoded.push(char::from(*byte));
        } else {
            encoded.push_str(percent_encode_byte(*byte));
        }
    }
    encoded
}

/// Encodes a query value with the same output as Go's `url.QueryEscape`.
#[must_use]
pub fn query_escape(text: impl AsRef<[u8]>) -> String {
    percent_encode(text.as_ref(), b" ").replace(' ', "+")
}

/// Encodes bytes as lower-case hex.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}
