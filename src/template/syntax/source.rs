//! Template source text, and the places in it that errors point to.

use crate::template::error::Error;

/// Errors quote at most this many bytes of source.
const MAX_EXCERPT_BYTES: usize = 4096;

/// A template file, or a string from the config.
#[derive(Debug)]
pub(in crate::template) struct Source {
    /// The file name. Empty for a config string.
    pub(in crate::template) name: String,
    pub(in crate::template) text: String,
    /// Whether it is one of the default templates.
    pub(in crate::template) is_builtin: bool,
}

/// The bytes of source that an error quotes, and the offset that it reports.
#[derive(Debug, Clone, Copy)]
pub(in crate::template) struct Site {
    pub(in crate::template) start: usize,
    pub(in crate::template) end: usize,
    pub(in crate::template) offset: usize,
}

impl Site {
    pub(super) fn new(start: usize, end: usize) -> Self {
        Self { start, end, offset: start }
    }
}

impl Source {
    /// The line of a byte offset, counted from 1.
    pub(in crate::template) fn line(&self, offset: usize) -> usize {
        1 + memchr::memchr_iter(b'\n', &self.text.as_bytes()[..offset]).count()
    }

    /// `NAME:LINE:COLUMN`, where the column counts bytes from 0.
    pub(in crate::template) fn location(&self, offset: usize) -> String {
        let line_start = self.text[..offset].rfind('\n').map_or(0, |newline| newline + 1);
        format!("{}:{}:{}", self.name, self.line(offset), offset - line_start)
    }

    pub(super) fn error(&self, offset: usize, message: impl Into<String>) -> Box<Error> {
        let (name, line) = (self.name.clone(), self.line(offset));
        Box::new(Error::Parse { name, line, message: message.into() })
    }

    /// The source of an expression on one line, with uniform spacing outside of quotes.
    pub(in crate::template) fn excerpt(&self, site: Site) -> String {
        let text = &self.text[site.start..site.end];
        let mut chars = text[..text.floor_char_boundary(MAX_EXCERPT_BYTES)].chars();
        let mut excerpt = String::new();
        let mut spaced = false;
        while let Some(c) = chars.next() {
            if c.is_ascii_whitespace() {
                spaced = true;
                continue;
            }
            if (spaced || matches!(c, '|' | ':')) && c != ')' && !excerpt.ends_with('(') {
                excerpt.push(' ');
            }
            spaced = matches!(c, '|' | '=');
            excerpt.push(c);
            if matches!(c, '"' | '\'' | '`') {
                copy_quoted(&mut chars, c, &mut excerpt);
            }
        }
        excerpt
    }
}

fn copy_quoted(chars: &mut std::str::Chars<'_>, quote: char, out: &mut String) {
    while let Some(c) = chars.next() {
        out.push(c);
        if c == quote {
            break;
        }
        if c == '\\' && quote != '`' {
            out.extend(chars.next());
        }
    }
}
