//! Splits RE2 syntax into tokens. A token's extent never depends on flags or enclosing groups.

use super::class::Class;
use super::error::{ErrorKind, RegexError};

/// The largest count in `{n,m}`, and the largest product of nested counts.
pub(super) const MAX_COUNT: u32 = 1000;

#[derive(Debug)]
pub(super) enum Token<'a> {
    Char(char),
    /// The text of `\Q…\E`.
    Quoted(&'a str),
    Class(Class),
    Dot,
    Caret,
    Dollar,
    /// `\A`.
    TextStart,
    /// `\z`.
    TextEnd,
    /// `\b`, or `\B` if negated.
    WordBoundary {
        negated: bool,
    },
    Repeat(Repeat),
    Bar,
    /// `(` or `(?P<name>`. An unnamed group has the empty name.
    OpenCapture(&'a str),
    /// `(?flags:`, with the flags as written, for example `i-s`.
    Open(&'a str),
    /// `(?flags)`.
    SetFlags(&'a str),
    Close,
}

/// A repetition operator.
#[derive(Debug, Clone, Copy)]
pub(super) struct Repeat {
    pub(super) min: u32,
    pub(super) max: Option<u32>,
    /// Whether a `?` follows.
    pub(super) is_lazy: bool,
}

/// What a backslash escape or one position in a class stands for.
enum Element {
    CodePoint(u32),
    Class(Class),
}

pub(super) struct Lexer<'a> {
    source: &'a str,
    position: usize,
    /// Where the last `:]` is. Searching from every `[:` would take quadratic time.
    last_posix_end: Option<usize>,
    max_class_effort: u64,
}

impl<'a> Lexer<'a> {
    /// A class that takes more than `max_class_effort` is rejected before its end is read.
    pub(super) fn new(source: &'a str, max_class_effort: u64) -> Self {
        Self { source, position: 0, last_posix_end: source.rfind(":]"), max_class_effort }
    }

    /// The byte offset of the next token.
    pub(super) fn position(&self) -> usize {
        self.position
    }

    /// The source from `start` to the current position.
    pub(super) fn since(&self, start: usize) -> &'a str {
        &self.source[start..self.position]
    }

    pub(super) fn next_token(&mut self) -> Result<Option<Token<'a>>, RegexError> {
        let start = self.position;
        let Some(c) = self.bump() else { return Ok(None) };
        Ok(Some(match c {
            '.' => Token::Dot,
            '^' => Token::Caret,
            '$' => Token::Dollar,
            '|' => Token::Bar,
            ')' => Token::Close,
            '(' if self.eat("?") => self.group_header(start)?,
            '(' => Token::OpenCapture(""),
            '[' => Token::Class(self.bracketed(start)?),
            '*' => self.repeat(0, None),
            '+' => self.repeat(1, None),
            '?' => self.repeat(0, Some(1)),
            '{' => self.counted_repeat(start)?.unwrap_or(Token::Char('{')),
            '\\' if self.eat("A") => Token::TextStart,
            '\\' if self.eat("z") => Token::TextEnd,
            '\\' if self.eat("b") => Token::WordBoundary { negated: false },
            '\\' if self.eat("B") => Token::WordBoundary { negated: true },
            '\\' if self.eat("Q") => Token::Quoted(self.until(r"\E").unwrap_or_else(|rest| rest)),
            '\\' => match self.escape(start)? {
                Element::Class(class) => Token::Class(class),
                Element::CodePoint(code) => char::from_u32(code)
                    .map_or_else(|| Token::Class(Class::range(code, code)), Token::Char),
            },
            c => Token::Char(c),
        }))
    }

    fn rest(&self) -> &'a str {
        &self.source[self.position..]
    }

    fn bump(&mut self) -> Option<char> {
        self.rest().chars().next().inspect(|c| self.position += c.len_utf8())
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let found = self.rest().starts_with(prefix);
        if found {
            self.position += prefix.len();
        }
        found
    }

    fn eat_while(&mut self, accept: impl Fn(char) -> bool) -> &'a str {
        let start = self.position;
        self.position = self.source.len() - self.rest().trim_start_matches(accept).len();
        self.since(start)
    }

    /// Consumes up to and including `delimiter`, and returns the text before it. If the delimiter
    /// is missing, consumes everything and returns that as the error.
    fn until(&mut self, delimiter: &str) -> Result<&'a str, &'a str> {
        let rest = self.rest();
        let (text, after) = rest.split_once(delimiter).map_or((Err(rest), ""), |(a, b)| (Ok(a), b));
        self.position = self.source.len() - after.len();
        text
    }

    fn error(&self, kind: ErrorKind, start: usize) -> RegexError {
        kind.at(self.since(start))
    }

    fn repeat(&mut self, min: u32, max: Option<u32>) -> Token<'a> {
        Token::Repeat(Repeat { min, max, is_lazy: self.eat("?") })
    }

    /// Reads what follows `{`. Anything but `{n}`, `{n,}` and `{n,m}` is literal text.
    fn counted_repeat(&mut self, start: usize) -> Result<Option<Token<'a>>, RegexError> {
        let count = |digits: &str| {
            let is_number = digits == "0" || digits.starts_with(|c| matches!(c, '1'..='9'));
            is_number.then(|| digits.parse().unwrap_or(u32::MAX))
        };
        let low = self.eat_while(|c| c.is_ascii_digit());
        let high = if self.eat(",") { self.eat_while(|c| c.is_ascii_digit()) } else { low };
        match (count(low), count(high)) {
            (Some(min), max) if (max.is_some() || high.is_empty()) && self.eat("}") => {
                if !(min..=MAX_COUNT).contains(&max.unwrap_or(min)) {
                    return Err(self.error(ErrorKind::RepetitionCount, start));
                }
                Ok(Some(self.repeat(min, max)))
            }
            _ => {
                self.position = start + 1;
                Ok(None)
            }
        }
    }

    /// Reads what follows `(?`.
    fn group_header(&mut self, start: usize) -> Result<Token<'a>, RegexError> {
        if !matches!(self.rest(), "<" | "P<") && (self.eat("<") || self.eat("P<")) {
            let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
            return match self.until(">") {
                Ok(name) if !name.is_empty() && name.bytes().all(is_word) => {
                    Ok(Token::OpenCapture(name))
                }
                _ => Err(self.error(ErrorKind::GroupName, start)),
            };
        }
        let is_flag = |c| "imsU".contains(c);
        self.eat_while(is_flag);
        let is_complete = !self.eat("-") || !self.eat_while(is_flag).is_empty();
        let flags = self.since(start + "(?".len());
        match self.bump() {
            Some(':') if is_complete => Ok(Token::Open(flags)),
            Some(')') if is_complete => Ok(Token::SetFlags(flags)),
            _ => Err(self.error(ErrorKind::GroupFlags, start)),
        }
    }

    /// Reads what follows `[`. The first item may be a literal `]`.
    fn bracketed(&mut self, start: usize) -> Result<Class, RegexError> {
        let mut class = Class::default().negated_if(self.eat("^"));
        loop {
            class.add(&self.class_item(start)?);
            if class.effort(false) > self.max_class_effort {
                return Err(RegexError::too_large(self.source));
            }
            if self.eat("]") {
                return Ok(class);
            }
        }
    }

    fn class_item(&mut self, class_start: usize) -> Result<Class, RegexError> {
        let start = self.position;
        if self.last_posix_end.is_some_and(|end| end >= start + 2) && self.eat("[:") {
            let negated = self.eat("^");
            let class = self.until(":]").ok().and_then(Class::posix);
            let class = class.ok_or_else(|| self.error(ErrorKind::ClassItem, start))?;
            return Ok(class.negated_if(negated));
        }

        let first = match self.bump() {
            None => return Err(self.error(ErrorKind::UnclosedClass, class_start)),
            Some('\\') => match self.escape(start)? {
                Element::Class(class) => return Ok(class),
                Element::CodePoint(code) => code,
            },
            Some(c) => c.into(),
        };
        let last = match self.rest().strip_prefix('-').and_then(|rest| rest.chars().next()) {
            None | Some(']') => first,
            Some(c) => {
                self.position += '-'.len_utf8() + c.len_utf8();
                if c == '\\' { self.escaped_code_point(self.position - 1)? } else { c.into() }
            }
        };

        if first > last {
            return Err(self.error(ErrorKind::ClassItem, start));
        }
        Ok(Class::range(first, last))
    }

    /// Reads what follows a backslash, in the forms that are valid inside and outside a class.
    fn escape(&mut self, start: usize) -> Result<Element, RegexError> {
        let letter = self.rest().chars().next().unwrap_or_default();
        let class = if matches!(letter, 'p' | 'P') {
            self.bump();
            self.unicode_class().ok_or_else(|| self.error(ErrorKind::ClassItem, start))?
        } else if let Some(class) = Class::perl(letter.to_ascii_lowercase()) {
            self.bump();
            class
        } else {
            return self.escaped_code_point(start).map(Element::CodePoint);
        };
        Ok(Element::Class(class.negated_if(letter.is_ascii_uppercase())))
    }

    /// Reads what follows `\p`: one letter, `{Name}` or `{^Name}`.
    fn unicode_class(&mut self) -> Option<Class> {
        if self.eat("{") {
            let negated = self.eat("^");
            return Some(Class::unicode(self.until("}").ok()?)?.negated_if(negated));
        }
        Class::unicode(self.bump()?.encode_utf8(&mut [0; 4]))
    }

    fn escaped_code_point(&mut self, start: usize) -> Result<u32, RegexError> {
        let code = match self.bump().ok_or_else(|| ErrorKind::UnfinishedEscape.at(""))? {
            'a' => Some(0x07),
            't' => Some(0x09),
            'n' => Some(0x0a),
            'v' => Some(0x0b),
            'f' => Some(0x0c),
            'r' => Some(0x0d),
            'x' if self.eat("{") => self.braced_hex(),
            'x' => {
                let [high, low] = [self.bump(), self.bump()].map(|c| c?.to_digit(16));
                high.zip(low).map(|(high, low)| high * 16 + low)
            }
            '0'..='7' => {
                self.position += self.rest().chars().take(2).take_while(|c| c.is_digit(8)).count();
                // A single digit other than 0 would be a backreference.
                let digits = self.since(start + 1);
                u32::from_str_radix(digits, 8).ok().filter(|code| digits.len() > 1 || *code == 0)
            }
            c => (c.is_ascii() && !c.is_ascii_alphanumeric()).then_some(c.into()),
        };
        code.ok_or_else(|| self.error(ErrorKind::Escape, start))
    }

    /// Reads what follows `\x{`, up to the first character that makes it invalid.
    fn braced_hex(&mut self) -> Option<u32> {
        let mut code = self.bump()?.to_digit(16)?;
        while code <= char::MAX.into() {
            if self.eat("}") {
                return Some(code);
            }
            code = code * 16 + self.bump()?.to_digit(16)?;
        }
        None
    }
}
