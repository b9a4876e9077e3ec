//! Character classes in the syntax of the `regex` crate, which does set operations and folding.

use regex_syntax::ast::ClassAsciiKind;
use regex_syntax::hir::{self, HirKind};

/// The crate has no `[]`. An empty intersection is valid both alone and inside another class.
const EMPTY: &str = "[0&&1]";
const CODE_POINTS: u64 = char::MAX as u64 + 1;
/// No character after this one has case variants.
const LAST_CASED: char = '\u{1e943}';
/// The effort of looking up one Unicode class.
const UNICODE_EFFORT: u64 = 100;

/// The crate also accepts ISO 15924 codes such as `Grek`, which RE2 rejects. All codes have four
/// letters, and these are the only script names that do too.
const FOUR_LETTER_SCRIPTS: [&str; 9] =
    ["ahom", "cham", "kawi", "lisu", "miao", "modi", "newa", "thai", "toto"];

/// A union of ranges and named classes.
#[derive(Debug, Default)]
pub(super) struct Class {
    /// What goes between the brackets.
    body: String,
    items: u64,
    unicode_items: u64,
    /// How many code points the crate visits to make the class case-insensitive.
    fold_width: u64,
    is_negated: bool,
}

impl Class {
    /// The code points from `first` to `last`, without surrogates, which UTF-8 cannot contain.
    pub(super) fn range(first: u32, last: u32) -> Self {
        let first = char::from_u32(first).unwrap_or('\u{e000}');
        let last = char::from_u32(last).unwrap_or('\u{d7ff}');
        if first > last {
            return Self::item(EMPTY.to_owned(), 0);
        }
        let mut body = String::new();
        write_char(first, &mut body);
        if first < last {
            body.push('-');
            write_char(last, &mut body);
        }
        Self::item(body, fold_width(first, last))
    }

    /// `\d`, `\s` or `\w`, by its letter in lower case. They are ASCII-only in RE2.
    pub(super) fn perl(letter: char) -> Option<Self> {
        match letter {
            'd' => Self::posix("digit"),
            'w' => Self::posix("word"),
            // Unlike `[:space:]`, this excludes the vertical tab.
            's' => Some(Self::item(r"\t\n\f\r ".to_owned(), 5)),
            _ => None,
        }
    }

    /// `[:name:]`.
    pub(super) fn posix(name: &str) -> Option<Self> {
        ClassAsciiKind::from_name(name).map(|_| Self::item(format!("[:{name}:]"), 0))
    }

    /// `\p{name}`: a general category, a script, `Any`, `ASCII` or `Assigned`.
    pub(super) fn unicode(name: &str) -> Option<Self> {
        let name = name.replace([' ', '_', '-'], "").to_ascii_lowercase();
        // The crate would ignore a leading `is` and any non-ASCII character.
        if name.starts_with("is") || !name.bytes().all(|byte| byte.is_ascii_lowercase()) {
            return None;
        }
        if matches!(&*name, "cs" | "surrogate") {
            return Some(Self::item(EMPTY.to_owned(), 0));
        }
        let may_be_script = name.len() != 4 || FOUR_LETTER_SCRIPTS.contains(&&*name);
        Self::property("gc", &name)
            .or_else(|| Self::property("sc", &name).filter(|_| may_be_script))
    }

    fn property(property: &str, value: &str) -> Option<Self> {
        let body = format!(r"\p{{{property}={value}}}");
        let width = match regex_syntax::parse(&body).ok()?.kind() {
            HirKind::Class(hir::Class::Unicode(set)) => {
                set.iter().map(|range| fold_width(range.start(), range.end())).sum()
            }
            _ => 1,
        };
        Some(Self { unicode_items: 1, ..Self::item(body, width) })
    }

    fn item(body: String, fold_width: u64) -> Self {
        Self { body, items: 1, fold_width, ..Self::default() }
    }

    pub(super) fn negated_if(self, negate: bool) -> Self {
        Self { is_negated: self.is_negated != negate, ..self }
    }

    pub(super) fn add(&mut self, other: &Self) {
        if other.is_negated {
            other.write(&mut self.body);
            self.fold_width += CODE_POINTS;
        } else {
            self.body.push_str(&other.body);
        }
        self.items += other.items;
        self.unicode_items += other.unicode_items;
        self.fold_width += other.fold_width;
    }

    /// Estimates the effort of parsing the class. The crate checks the whole set after each item,
    /// and folds case one code point at a time.
    pub(super) fn effort(&self, ignore_case: bool) -> u64 {
        let folding = if ignore_case { self.fold_width / 200 } else { 0 };
        let merging = self.items.saturating_mul(self.items) / 2000;
        self.items + merging + self.unicode_items * UNICODE_EFFORT + folding
    }

    pub(super) fn write(&self, pattern: &mut String) {
        pattern.extend([if self.is_negated { "[^" } else { "[" }, &self.body, "]"]);
    }
}

fn fold_width(first: char, last: char) -> u64 {
    if first > LAST_CASED { 0 } else { u64::from(last) - u64::from(first) + 1 }
}

/// Writes `c` so that it is a literal, inside or outside a class.
pub(super) fn write_char(c: char, pattern: &mut String) {
    if regex_syntax::is_meta_character(c) {
        pattern.push('\\');
    }
    pattern.push(c);
}
