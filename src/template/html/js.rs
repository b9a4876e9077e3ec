//! JavaScript: tracks literals and comments in literal text, and encodes values.

use crate::template::text::runes;

const LINE_TERMINATORS: [char; 4] = ['\n', '\r', '\u{2028}', '\u{2029}'];

/// How deeply template literals may nest. It keeps the state cheap to copy.
const MAX_SUBSTITUTIONS: usize = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Js {
    pub(super) mode: Mode,
    pub(super) slash: Slash,
    /// For each open `${` of a template literal, the number of `{` that are open inside it.
    substitutions: Vec<usize>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum Mode {
    #[default]
    Code,
    /// A string with this quote.
    String(char),
    Template,
    Regex,
    BlockComment,
    LineComment,
}

/// What a `/` in code would start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum Slash {
    #[default]
    Regex,
    Division,
    /// It depends on which branch of a block was taken.
    Ambiguous,
}

impl Js {
    /// Advances over `text` until `ends_script` holds in code, and returns the length consumed.
    /// The text is copied to `out` without comments.
    pub(super) fn scan(
        &mut self,
        text: &str,
        ends_script: fn(&str) -> bool,
        out: &mut String,
    ) -> Result<usize, &'static str> {
        let mut offset = 0;
        while offset < text.len() {
            let rest = &text[offset..];
            offset += match self.mode {
                Mode::Code if ends_script(rest) => break,
                Mode::Code => match comment_opener(rest) {
                    Some((mode, len)) => {
                        self.mode = mode;
                        len
                    }
                    None => self
                        .token(&text[..offset], rest)
                        .inspect(|len| out.push_str(&rest[..*len]))?,
                },
                Mode::BlockComment => {
                    let len = self.leave_at(rest.find("*/").map(|offset| offset + 2), rest);
                    // A line break inside a comment can end a statement.
                    out.push(if rest[..len].contains(LINE_TERMINATORS) { '\n' } else { ' ' });
                    len
                }
                Mode::LineComment => self.leave_at(rest.find(LINE_TERMINATORS), rest),
                _ => self.literal(rest).inspect(|len| copy_literal(&rest[..*len], out))?,
            };
        }
        Ok(offset)
    }

    fn leave_at(&mut self, end: Option<usize>, text: &str) -> usize {
        end.inspect(|_| self.mode = Mode::Code).unwrap_or(text.len())
    }

    /// Consumes one word or punctuation character of code.
    fn token(&mut self, before: &str, text: &str) -> Result<usize, &'static str> {
        let word = &text[..text.len() - text.trim_start_matches(is_word_part).len()];
        if !word.is_empty() {
            // A keyword that names a property, as in `a.return / 2`, is an operand like any other.
            let is_property = before.ends_with(['.', '#']);
            let expects_operand = !is_property && precedes_operand(word);
            self.slash = if expects_operand { Slash::Regex } else { Slash::Division };
            return Ok(word.len());
        }

        let c = text.chars().next().unwrap_or_default();
        match (c, self.substitutions.last_mut()) {
            ('"' | '\'', _) => (self.mode, self.slash) = (Mode::String(c), Slash::Regex),
            ('`', _) => self.mode = Mode::Template,
            ('/', _) => match self.slash {
                Slash::Regex => self.mode = Mode::Regex,
                Slash::Division => self.slash = Slash::Regex,
                Slash::Ambiguous => {
                    return Err("a \"/\" in a script could divide or start a regular expression, \
                                depending on the block before it; put that block in parentheses");
                }
            },
            ('}', Some(0)) => {
                self.substitutions.pop();
                self.mode = Mode::Template;
            }
            ('{' | '}', Some(open)) => {
                *open = if c == '{' { *open + 1 } else { *open - 1 };
                self.slash = Slash::Regex;
            }
            ('+', _) => {
                // Pairs are increments, which follow their operand. A leftover `+` adds.
                let run = text.len() - text.trim_start_matches('+').len();
                self.slash = if run.is_multiple_of(2) { Slash::Division } else { Slash::Regex };
                return Ok(run);
            }
            (')' | ']' | '#' | '@' | '\\', _) => self.slash = Slash::Division,
            ('.', _) if before.ends_with(|c: char| c.is_ascii_digit()) => {}
            // No useful code subtracts or compares a regular expression, and `a-- / 2` divides.
            ('-' | '<', _) => {}
            _ if is_space(c) => {}
            _ => self.slash = Slash::Regex,
        }
        Ok(c.len_utf8())
    }

    /// Consumes a string, template or regular expression, up to and including its end.
    fn literal(&mut self, text: &str) -> Result<usize, &'static str> {
        let mut in_class = false;
        let mut chars = text.char_indices();
        while let Some((offset, c)) = chars.next() {
            match (self.mode, c) {
                (_, '\\') if chars.next().is_none() => {
                    return Err(
                        "a JavaScript escape sequence is unfinished; remove or double the \
                                backslash",
                    );
                }
                (Mode::Regex, '[' | ']') => in_class = c == '[',
                // The slash of `</script` is kept in the literal, where it is made harmless.
                (Mode::Regex, '/') if in_class || starts_end_tag(text, offset) => {}
                (Mode::Template, '$') if text[offset + 1..].starts_with('{') => {
                    if self.substitutions.len() == MAX_SUBSTITUTIONS {
                        return Err("JavaScript template literals are nested too deeply");
                    }
                    self.substitutions.push(0);
                    (self.mode, self.slash) = (Mode::Code, Slash::Regex);
                    return Ok(offset + 2);
                }
                (Mode::Template, '`') => return Ok(self.leave_at(Some(offset + 1), text)),
                (Mode::Regex, '/') | (Mode::String('"'), '"') | (Mode::String('\''), '\'') => {
                    self.slash = Slash::Division;
                    return Ok(self.leave_at(Some(offset + 1), text));
                }
                _ => {}
            }
        }

        if in_class {
            return Err("an action is inside [...] of a JavaScript regular expression, where it \
                        cannot be escaped; move it out of the brackets");
        }
        Ok(text.len())
    }

    /// The state that stands for both, if they differ at most in the meaning of a slash.
    pub(super) fn merge(&self, other: &Self) -> Option<Self> {
        let slash = if self.slash == other.slash { self.slash } else { Slash::Ambiguous };
        let is_alike = self.mode == other.mode && self.substitutions == other.substitutions;
        is_alike.then(|| Self { slash, ..self.clone() })
    }
}

/// Besides `//`, ECMAScript has the HTML-like and hashbang line comments.
fn comment_opener(text: &str) -> Option<(Mode, usize)> {
    let line = ["//", "<!--", "-->", "#!"].into_iter().find(|opener| text.starts_with(opener));
    let line = line.map(|opener| (Mode::LineComment, opener.len()));
    line.or_else(|| text.starts_with("/*").then_some((Mode::BlockComment, 2)))
}

fn is_space(c: char) -> bool {
    c.is_whitespace() || c == '\u{feff}'
}

fn is_word_part(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '$' | '_') || (!c.is_ascii() && !is_space(c))
}

/// Whether `word` is a keyword that an expression follows.
fn precedes_operand(word: &str) -> bool {
    matches!(word, "break" | "case" | "continue" | "delete" | "do" | "else" | "finally" | "in")
        || matches!(word, "instanceof" | "return" | "throw" | "try" | "typeof" | "void" | "yield")
}

pub(super) fn starts_with_ignore_case(text: &str, prefix: &str) -> bool {
    let start = text.as_bytes().get(..prefix.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(prefix.as_bytes()))
}

fn starts_end_tag(text: &str, slash: usize) -> bool {
    text[..slash].ends_with('<') && starts_with_ignore_case(&text[slash..], "/script")
}

/// Copies a literal. The HTML tokenizer does not know JavaScript's quotes, so a `<` that it would
/// act on is written as an escape.
fn copy_literal(text: &str, out: &mut String) {
    let mut pieces = text.split('<');
    out.extend(pieces.next());
    for piece in pieces {
        let is_markup =
            ["!--", "script", "/script"].iter().any(|s| starts_with_ignore_case(piece, s));
        out.extend([if is_markup { r"\x3C" } else { "<" }, piece]);
    }
}

/// Encodes text for the inside of a string, a template literal or a regular expression.
pub(super) fn encode_literal(text: &[u8], mode: Mode) -> Vec<u8> {
    if text.is_empty() && mode == Mode::Regex {
        // `//` would start a comment.
        return b"(?:)".to_vec();
    }

    let (by_code, by_backslash) = match mode {
        Mode::Regex => ("", "$()*-.?[]^{|}"),
        Mode::Template => ("`${}", ""),
        _ => ("`", ""),
    };

    let mut out = Vec::with_capacity(text.len());
    for (offset, c, len) in runes(text) {
        match c {
            '\t' => out.extend(br"\t"),
            '\n' => out.extend(br"\n"),
            '\x0c' => out.extend(br"\f"),
            '\r' => out.extend(br"\r"),
            _ if matches!(c, '/' | '\\') || by_backslash.contains(c) => {
                out.extend([b'\\', c as u8])
            }
            _ if c < ' ' || "\"&'+<>\u{2028}\u{2029}".contains(c) || by_code.contains(c) => {
                out.extend(format!("\\u{:04x}", u32::from(c)).bytes());
            }
            _ => out.extend_from_slice(&text[offset..offset + len]),
        }
    }
    out
}
