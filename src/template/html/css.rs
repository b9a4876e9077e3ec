//! CSS: tracks strings, URLs and comments in literal text, and encodes values.

use super::url::UrlPart;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Css {
    pub(super) mode: Mode,
    /// As in Go, this carries over from a string or URL that contains an action to later ones.
    pub(super) part: UrlPart,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum Mode {
    #[default]
    Code,
    /// A string with this quote. It is treated as a possible URL, as `@import` takes one.
    String(char),
    /// The argument of `url(`, with its quote if it has one.
    Url(Option<char>),
    BlockComment,
    /// `//` is not standard CSS, but some browsers skip the rest of the line.
    LineComment,
}

impl Css {
    /// Advances over `text`, and copies it to `out` without comments.
    pub(super) fn scan(&mut self, mut text: &str, out: &mut String) -> Result<(), &'static str> {
        while !text.is_empty() {
            let len = match self.mode {
                Mode::Code => self.code(text, out),
                Mode::String(quote) => self.quoted(text, Some(quote), out)?,
                Mode::Url(quote) => self.quoted(text, quote, out)?,
                Mode::BlockComment => {
                    out.push(' ');
                    self.leave_at(text.find("*/").map(|offset| offset + 2), text)
                }
                Mode::LineComment => self.leave_at(text.find(['\n', '\x0c', '\r']), text),
            };
            text = &text[len..];
        }
        Ok(())
    }

    fn leave_at(&mut self, end: Option<usize>, text: &str) -> usize {
        end.inspect(|_| self.mode = Mode::Code).unwrap_or(text.len())
    }

    /// Consumes code up to and including the start of a string, URL or comment.
    fn code(&mut self, text: &str, out: &mut String) -> usize {
        for (offset, c) in text.char_indices() {
            let after = &text[offset + c.len_utf8()..];
            let rest = match c {
                '/' if after.starts_with(['*', '/']) => {
                    self.mode =
                        if after.starts_with('*') { Mode::BlockComment } else { Mode::LineComment };
                    out.push_str(&text[..offset]);
                    return offset + 2;
                }
                '"' | '\'' => {
                    self.mode = Mode::String(c);
                    after
                }
                '(' if ends_with_url(text[..offset].trim_ascii_end()) => {
                    let argument = after.trim_ascii_start();
                    let quote = argument.chars().next().filter(|c| matches!(c, '"' | '\''));
                    self.mode = Mode::Url(quote);
                    &argument[usize::from(quote.is_some())..]
                }
                _ => continue,
            };
            out.push_str(&text[..text.len() - rest.len()]);
            return text.len() - rest.len();
        }

        out.push_str(text);
        text.len()
    }

    /// Consumes a string or URL up to and including its end.
    fn quoted(
        &mut self,
        text: &str,
        quote: Option<char>,
        out: &mut String,
    ) -> Result<usize, &'static str> {
        let ends = |c: char| quote.map_or_else(|| c == ')' || c.is_ascii_whitespace(), |q| c == q);
        let mut chars = text.char_indices();
        while let Some((offset, c)) = chars.next() {
            if ends(c) {
                self.mode = Mode::Code;
                out.push_str(&text[..=offset]);
                return Ok(offset + 1);
            }
            if c == '\\' && chars.next().is_none() {
                return Err("a CSS escape sequence is unfinished; remove or double the backslash");
            }
        }
        self.part = self.part.after(text.as_bytes());
        out.push_str(text);
        Ok(text.len())
    }

    /// The state that stands for both, if they differ at most in the part of a URL.
    pub(super) fn merge(self, other: Self) -> Option<Self> {
        (self.mode == other.mode).then(|| Self { part: self.part.merge(other.part), ..self })
    }
}

fn ends_with_url(code: &str) -> bool {
    let is_name_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '\u{80}'..);
    code[code.trim_end_matches(is_name_part).len()..].eq_ignore_ascii_case("url")
}

/// Encodes text for a CSS string.
pub(super) fn encode_string(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    for (offset, &byte) in text.iter().enumerate() {
        if byte == b'\\' {
            out.extend_from_slice(br"\\");
        } else if b"\0\t\n\x0c\r\"&'()+/:;<>{}".contains(&byte) {
            out.extend(format!("\\{byte:x}").bytes());
            // A space ends the escape where the next character could be taken as part of it.
            if text.get(offset + 1).is_none_or(|b| b.is_ascii_hexdigit() || b.is_ascii_whitespace())
            {
                out.push(b' ');
            }
        } else {
            out.push(byte);
        }
    }
    out
}

/// Accepts a harmless value such as `#e53`, `1.5em` or `Fira Sans`, with its escapes decoded.
pub(super) fn filter_value(text: &[u8]) -> Option<Vec<u8>> {
    let value = decode_escapes(text);
    let has_syntax = value.iter().any(|byte| b"\0\"'()/;<>@[\\]`{}".contains(byte))
        || value.windows(2).any(|pair| pair == b"--");
    // Old browsers run scripts through these two, however they are split up.
    let letters = value.iter().filter(|byte| byte.is_ascii_alphanumeric() || **byte == b'_');
    let letters: String = letters.map(|byte| char::from(byte.to_ascii_lowercase())).collect();
    let runs_script = letters.contains("expression") || letters.contains("mozbinding");
    (!has_syntax && !runs_script).then_some(value)
}

fn decode_escapes(mut text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    while let Some(&byte) = text.split_off_first() {
        if byte != b'\\' {
            out.push(byte);
            continue;
        }

        let (mut code, mut len) = (0, 0);
        for digit in text.iter().take(6).map_while(|byte| char::from(*byte).to_digit(16)) {
            if code * 16 + digit > u32::from(char::MAX) {
                break;
            }
            (code, len) = (code * 16 + digit, len + 1);
        }
        if len == 0 {
            out.extend(text.split_off_first());
            continue;
        }

        let decoded = char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER);
        out.extend(decoded.encode_utf8(&mut [0; 4]).bytes());
        // In CSS, one whitespace character after a hex escape belongs to the escape.
        text = match &text[len..] {
            [b'\r', b'\n', rest @ ..] => rest,
            [space, rest @ ..] if space.is_ascii_whitespace() => rest,
            rest => rest,
        };
    }
    out
}
