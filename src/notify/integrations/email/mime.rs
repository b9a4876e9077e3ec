//! Encoded words (RFC 2047) and quoted-printable (RFC 2045), with the same output as Go's `mime`.

/// The quoted-printable line limit, excluding CRLF.
const MAX_LINE_BYTES: usize = 76;
/// The space for content in one encoded word.
const MAX_WORD_BYTES: usize = 75 - "=?utf-8?q?".len() - "?=".len();

/// Encodes a header value unless it is printable ASCII. The result never contains a line break.
pub(super) fn header_value(text: &str) -> String {
    if is_printable(text) { text.to_owned() } else { encoded_text(text) }
}

pub(super) fn is_printable(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b' '..=b'~' | b'\t'))
}

/// Encodes unstructured text as words separated by spaces.
pub(super) fn encoded_text(text: &str) -> String {
    encoded_words(text, |c| matches!(c, ' '..='~') && !matches!(c, '=' | '?' | '_'))
}

/// Encodes a display name, which allows fewer literal characters (RFC 2047 5).
pub(super) fn encoded_name(name: &str) -> String {
    encoded_words(name, |c| c.is_ascii_alphanumeric() || " !*+-/".contains(c))
}

fn encoded_words(text: &str, is_literal: fn(char) -> bool) -> String {
    let mut value = String::from("=?utf-8?q?");
    let mut length = 0;
    for character in text.chars() {
        let mut buffer = [0; 4];
        let bytes = character.encode_utf8(&mut buffer).as_bytes();
        let literal = is_literal(character);
        let size = if literal { 1 } else { 3 * bytes.len() };
        if length + size > MAX_WORD_BYTES {
            value.push_str("?= =?utf-8?q?");
            length = 0;
        }
        length += size;
        match character {
            ' ' => value.push('_'),
            _ if literal => value.push(character),
            _ => bytes.iter().for_each(|byte| push_hex(&mut value, *byte)),
        }
    }
    value.push_str("?=");
    value
}

/// Encodes text as quoted-printable. All line endings become CRLF.
pub(super) fn quoted_printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + text.len() / 8);
    let last = text.rsplit('\n').next().unwrap_or_default();
    let lines = text[..text.len() - last.len()].lines().chain([last]);
    for (number, line) in lines.flat_map(|line| line.split('\r')).enumerate() {
        if number > 0 {
            out.push_str("\r\n");
        }
        push_line(&mut out, line);
    }
    out
}

fn push_line(out: &mut String, line: &str) {
    let is_literal = |byte: &&u8| matches!(byte, b'\t' | b' '..=b'<' | b'>'..=b'~');
    // Trailing whitespace must be escaped to survive transport.
    let unblanked = line.strip_suffix([' ', '\t']).unwrap_or(line).as_bytes();
    let (mut at, mut free) = (0, MAX_LINE_BYTES - "=".len());
    while let Some(&byte) = line.as_bytes().get(at) {
        let literals = unblanked[at..].iter().take(free).take_while(is_literal).count();
        if literals > 0 {
            out.push_str(&line[at..at + literals]);
            (at, free) = (at + literals, free - literals);
        } else if free >= "=XX".len() {
            push_hex(out, byte);
            (at, free) = (at + 1, free - "=XX".len());
        } else {
            out.push_str("=\r\n");
            free = MAX_LINE_BYTES - "=".len();
        }
    }
}

fn push_hex(out: &mut String, byte: u8) {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    out.push('=');
    out.extend([byte >> 4, byte & 0xf].map(|digit| char::from(DIGITS[usize::from(digit)])));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values were captured from Alertmanager 0.33.1.
    #[test]
    fn header_values() {
        assert_eq!(header_value("[FIRING:1] HighCPU (<eu>)\tx"), "[FIRING:1] HighCPU (<eu>)\tx");
        assert_eq!(header_value("bär firing"), "=?utf-8?q?b=C3=A4r_firing?=");
        assert_eq!(header_value("a\r\nBcc: b"), "=?utf-8?q?a=0D=0ABcc:_b?=");
        let long = header_value(&"ü_".repeat(20));
        assert!(long.split(' ').all(|word| word.len() <= 75 && word.ends_with("?=")), "{long}");
        assert!(!long.contains("=C3?="), "a character is split across words: {long}");
    }

    /// Captured from Alertmanager 0.33.1. The first line has the maximum length.
    #[test]
    fn long_lines_are_broken() {
        let text = "[FIRING:1] HighCPU (<eu> critical) ümlaut http://am.example and a very long line so that the \
                    quoted printable encoder must break it somewhere";
        assert_eq!(
            quoted_printable(text),
            "[FIRING:1] HighCPU (<eu> critical) =C3=BCmlaut http://am.example and a very=\r\n \
             long line so that the quoted printable encoder must break it somewhere"
        );
        assert_eq!(quoted_printable("a=b \nc\t\r\nd\re\n"), "a=3Db=20\r\nc=09\r\nd\r\ne\r\n");
        assert_eq!(quoted_printable("a\r\r\nb\r"), "a\r\n\r\nb\r\n");
        for (length, end) in [(72, "=20"), (73, "=\r\n=20"), (75, "=\r\n=20")] {
            let line = "x".repeat(length);
            assert_eq!(quoted_printable(&format!("{line} ")), line + end);
        }
        let wide = quoted_printable(&"汉".repeat(100));
        assert!(wide.lines().all(|line| line.len() <= 76));
        assert_eq!(wide.replace("=\r\n", ""), "=E6=B1=89".repeat(100));
    }
}
