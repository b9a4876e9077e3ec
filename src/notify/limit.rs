//! Length limits of text fields, in the unit that each service counts.

use std::fmt;

use super::{sms, truncate};

const MAX_SMS_CHARS: usize = 1600;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    None,
    Bytes(usize),
    Chars(usize),
    /// UTF-16 code units, in which most emoji count twice.
    Utf16(usize),
    /// UTF-16 code units of HTML after its tags and entities are parsed.
    HtmlText(usize),
    /// The longest SMS that services accept.
    Sms,
    /// An SMS that is short enough for carriers to deliver it reliably.
    ShortSms,
}

impl Limit {
    /// The limit of a field that is left at its default.
    pub(super) fn for_default(self) -> Self {
        if self == Self::Sms { Self::ShortSms } else { self }
    }

    /// Replaces the characters that would waste room.
    pub(super) fn compact(self, text: String) -> String {
        if matches!(self, Self::Sms | Self::ShortSms) { sms::prefer_gsm(text) } else { text }
    }

    /// The length of `text` as a fraction of the limit. Above 1, it does not fit.
    pub(super) fn usage(self, text: &str) -> f64 {
        let (length, max) = match self {
            Self::None => return 0.0,
            Self::Bytes(max) => (text.len(), max),
            Self::Chars(max) => (text.chars().count(), max),
            Self::Utf16(max) => (text.encode_utf16().count(), max),
            Self::HtmlText(max) => (html_text_len(text), max),
            Self::Sms => (text.encode_utf16().count(), MAX_SMS_CHARS),
            Self::ShortSms => (sms::length(text), sms::capacity(text)),
        };
        length as f64 / max as f64
    }

    /// Truncates text that has no markup.
    pub(super) fn truncate(self, text: &str) -> String {
        match self {
            Self::None => text.to_owned(),
            Self::Bytes(max) => truncate::bytes(text, max),
            Self::Chars(max) => truncate::chars(text, max),
            Self::Utf16(max) | Self::HtmlText(max) => {
                let mut units = 0;
                let fitting = text.chars().take_while(|character| {
                    units += character.len_utf16();
                    units <= max
                });
                truncate::chars(text, fitting.count())
            }
            Self::Sms | Self::ShortSms => sms::truncate(text),
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("no limit"),
            Self::Bytes(max) => write!(f, "{max} bytes"),
            Self::Chars(max) | Self::Utf16(max) | Self::HtmlText(max) => {
                write!(f, "{max} characters")
            }
            Self::Sms => write!(f, "{MAX_SMS_CHARS} characters"),
            Self::ShortSms => write!(f, "{} SMS segments", sms::MAX_SEGMENTS),
        }
    }
}

fn html_text_len(html: &str) -> usize {
    let mut length = 0;
    // The character that ends the current tag or entity.
    let mut end = None;
    for character in html.chars() {
        match (end, character) {
            (Some(';'), _) if !character.is_ascii_alphanumeric() && character != '#' => {
                end = (character == '<').then_some('>');
                length += usize::from(character != ';');
            }
            (Some(last), _) => end = end.filter(|_| character != last),
            (None, '<') => end = Some('>'),
            (None, _) => {
                end = (character == '&').then_some(';');
                length += character.len_utf16();
            }
        }
    }
    length
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_is_measured_after_parsing() {
        assert_eq!(html_text_len("<a href=\"x\">a</a>&lt;&#34;🔥"), 5);
        assert_eq!(html_text_len("a & b"), 5);
    }

    #[test]
    fn emoji_count_twice_in_utf16() {
        assert_eq!(Limit::Utf16(10).truncate("🔥🔥🔥🔥🔥"), "🔥🔥🔥🔥🔥");
        assert_eq!(Limit::Utf16(10).truncate("🔥🔥🔥🔥🔥a"), "🔥🔥🔥🔥…");
    }
}
