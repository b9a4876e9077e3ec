//! A position in template source. Lexemes inside an action are recognized on demand.

use super::{
    number,
    source::{Site, Source},
};
use crate::model::{
    quote,
    unicode::{is_print, is_word},
};
use crate::template::error::Error;

pub(super) type Parsed<T> = Result<T, Box<Error>>;

/// The white space that separates operands and that `{{-` and `-}}` trim.
const SPACE: [char; 4] = [' ', '\t', '\r', '\n'];

/// Errors quote this many characters of an unexpected lexeme.
const MAX_QUOTED_CHARS: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// `}}` or ` -}}`.
    Close,
    Keyword,
    /// A function name, `true`, `false` or `nil`.
    Word,
    /// `.Name`.
    Field,
    /// `$name` or `$`.
    Variable,
    Dot,
    Number,
    Char,
    String,
    /// `:=`, or any other ASCII punctuation character.
    Symbol,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Lexeme<'s> {
    pub(super) kind: Kind,
    pub(super) text: &'s str,
    pub(super) start: usize,
}

impl Lexeme<'_> {
    pub(super) fn site(&self) -> Site {
        Site::new(self.start, self.start + self.text.len())
    }

    /// Whether it closes an action or a parenthesis.
    pub(super) fn ends_pipeline(&self) -> bool {
        self.kind == Kind::Close || self.text == ")"
    }
}

#[derive(Debug)]
pub(super) struct Cursor<'s> {
    pub(super) source: &'s Source,
    pub(super) position: usize,
    action_start: usize,
    open_parens: usize,
}

impl<'s> Cursor<'s> {
    pub(super) fn new(source: &'s Source) -> Self {
        Self { source, position: 0, action_start: 0, open_parens: 0 }
    }

    fn rest(&self) -> &'s str {
        &self.source.text[self.position..]
    }

    /// Consumes the text before the next action, and returns it trimmed as the action requests.
    pub(super) fn literal_text(&mut self) -> &'s str {
        let rest = self.rest();
        let mut braces = memchr::memchr_iter(b'{', rest.as_bytes());
        let len = braces.find(|offset| rest[offset + 1..].starts_with('{')).unwrap_or(rest.len());
        self.position += len;
        if self.at_trimming_open() { rest[..len].trim_end_matches(SPACE) } else { &rest[..len] }
    }

    fn at_trimming_open(&self) -> bool {
        self.rest().strip_prefix("{{-").is_some_and(|rest| rest.starts_with(SPACE))
    }

    /// Consumes the `{{` after [`literal_text`](Self::literal_text). False at the end.
    pub(super) fn open_action(&mut self) -> bool {
        if self.rest().is_empty() {
            return false;
        }
        self.action_start = self.position;
        self.position += if self.at_trimming_open() { "{{- ".len() } else { "{{".len() };
        true
    }

    /// Consumes the action that was just opened if it is a comment.
    pub(super) fn skip_comment(&mut self) -> Parsed<bool> {
        let Some(comment) = self.rest().strip_prefix("/*") else { return Ok(false) };
        let (_, after) = comment.split_once("*/").ok_or_else(|| self.error("unclosed comment"))?;
        let trimming = || after.strip_prefix(SPACE)?.strip_prefix("-}}");
        let text = after
            .strip_prefix("}}")
            .or_else(|| trimming().map(|text| text.trim_start_matches(SPACE)))
            .ok_or_else(|| self.error("comment ends before closing delimiter"))?;
        self.position = self.source.text.len() - text.len();
        Ok(true)
    }

    /// The next lexeme of the action, after any white space.
    pub(super) fn peek(&self) -> Parsed<Lexeme<'s>> {
        let rest = self.rest().trim_start_matches(SPACE);
        let start = self.source.text.len() - rest.len();
        let (kind, len) = self
            .recognize(rest, start > self.position)
            .map_err(|message| self.malformed(start, message))?;
        Ok(Lexeme { kind, text: &rest[..len], start })
    }

    /// Consumes the lexeme that [`peek`](Self::peek) returned.
    pub(super) fn consume(&mut self, lexeme: Lexeme<'s>) {
        self.position = lexeme.site().end;
        match lexeme.text {
            "(" => self.open_parens += 1,
            ")" => self.open_parens -= 1,
            "-}}" => {
                self.position = self.source.text.len() - self.rest().trim_start_matches(SPACE).len()
            }
            _ => {}
        }
    }

    /// Consumes a lexeme that must be of `kind`. `context` names the construct in the error.
    pub(super) fn expect(&mut self, kind: Kind, context: &str) -> Parsed<Lexeme<'s>> {
        let lexeme = self.peek()?;
        if lexeme.kind != kind {
            return Err(self.unexpected(lexeme, context));
        }
        self.consume(lexeme);
        Ok(lexeme)
    }

    fn recognize(&self, rest: &str, after_space: bool) -> Result<(Kind, usize), String> {
        let close = |len| match self.open_parens {
            0 => Ok((Kind::Close, len)),
            _ => Err("unclosed left paren".to_owned()),
        };

        match rest.as_bytes() {
            [] => Err("unclosed action".to_owned()),
            [b'}', b'}', ..] => close(2),
            [b'-', b'}', b'}', ..] if after_space => close(3),
            [b')', ..] if self.open_parens == 0 => Err("unexpected right paren".to_owned()),
            [b':', b'=', ..] => Ok((Kind::Symbol, 2)),
            [b':', ..] => Err("expected :=".to_owned()),
            [b'"', ..] => quoted(rest, Kind::String, "quoted string"),
            [b'`', ..] => quoted(rest, Kind::String, "raw quoted string"),
            [b'\'', ..] => quoted(rest, Kind::Char, "character constant"),
            [b'+' | b'-' | b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] | [b'.'] => {
                Ok((Kind::Number, number::measure(rest)?))
            }
            [b'$', ..] => Ok((Kind::Variable, 1 + name_len(&rest[1..])?)),
            [b'.', ..] => match name_len(&rest[1..])? {
                0 => Ok((Kind::Dot, 1)),
                len => Ok((Kind::Field, 1 + len)),
            },
            _ if rest.starts_with(is_word) => {
                let len = name_len(rest)?;
                Ok((if is_keyword(&rest[..len]) { Kind::Keyword } else { Kind::Word }, len))
            }
            [b'!'..=b'~', ..] => Ok((Kind::Symbol, 1)),
            _ => Err(format!("unrecognized character in action: {}", describe_first(rest))),
        }
    }

    pub(super) fn error(&self, message: impl Into<String>) -> Box<Error> {
        self.source.error(self.position, message)
    }

    /// An error inside a lexeme. It names the action's first line too, where the cause often is.
    fn malformed(&self, offset: usize, message: String) -> Box<Error> {
        let first_line = self.source.line(self.action_start);
        if first_line == self.source.line(offset) {
            return self.source.error(offset, message);
        }
        let subject = if message.ends_with(" action") { "" } else { " in action" };
        let name = &self.source.name;
        self.source.error(offset, format!("{message}{subject} started at {name}:{first_line}"))
    }

    pub(super) fn unexpected(&self, lexeme: Lexeme<'_>, context: &str) -> Box<Error> {
        let text = if lexeme.kind == Kind::Close { "}}" } else { lexeme.text };
        let shown = if matches!(lexeme.kind, Kind::Keyword | Kind::Dot) || text == "nil" {
            format!("<{text}>")
        } else if text.len() > MAX_QUOTED_CHARS {
            quote(text.chars().take(MAX_QUOTED_CHARS).collect::<String>()) + "..."
        } else {
            quote(text)
        };
        self.source.error(lexeme.start, format!("unexpected {shown} in {context}"))
    }
}

fn is_keyword(word: &str) -> bool {
    matches!(word, "if" | "else" | "end" | "with" | "range" | "break" | "continue")
        || matches!(word, "define" | "block" | "template")
}

/// The length of the name that `text` starts with. A separator must follow it.
fn name_len(text: &str) -> Result<usize, String> {
    let after = text.trim_start_matches(is_word);
    let is_separated = after.is_empty()
        || after.starts_with(SPACE)
        || after.starts_with(['.', ',', '|', ':', '(', ')'])
        || after.starts_with("}}");
    if !is_separated {
        return Err(format!("bad character {}", describe_first(after)));
    }
    Ok(text.len() - after.len())
}

/// Measures the literal that `text` starts with. Only a raw string can span lines.
fn quoted(text: &str, kind: Kind, description: &str) -> Result<(Kind, usize), String> {
    let delimiter = text.as_bytes()[0];
    let is_raw = delimiter == b'`';
    let mut is_escaped = false;
    for (index, byte) in text.bytes().enumerate().skip(1) {
        if byte == b'\n' && !is_raw {
            break;
        }
        if byte == delimiter && !is_escaped {
            return Ok((kind, index + 1));
        }
        is_escaped = byte == b'\\' && !is_escaped && !is_raw;
    }
    Err(format!("unterminated {description}"))
}

/// The first character of `text`, as in `U+002D '-'`.
fn describe_first(text: &str) -> String {
    let c = text.chars().next().unwrap_or_default();
    let code = format!("U+{:04X}", u32::from(c));
    if is_print(c) { format!("{code} '{c}'") } else { code }
}
