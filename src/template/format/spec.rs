//! How one operand is formatted: the verb, flags, width and precision of a `%` directive.

use crate::template::text::rune_count;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Spec {
    pub(super) verb: char,
    /// `+`: always print a sign, or quote in ASCII.
    pub(super) plus: bool,
    /// `-`: pad on the right.
    pub(super) left_align: bool,
    /// `#`: the verb's alternate form.
    pub(super) alternate: bool,
    /// A space: leave room for the sign, or separate bytes.
    pub(super) space: bool,
    /// `0`: pad with zeros.
    pub(super) zero: bool,
    /// `%+v`: print the names of struct fields.
    pub(super) field_names: bool,
    /// `%#v`: print Go syntax.
    pub(super) go_syntax: bool,
    pub(super) width: usize,
    pub(super) precision: Option<usize>,
}

impl Spec {
    pub(super) fn new(verb: char) -> Self {
        Self { verb, ..Self::default() }
    }

    pub(super) fn pads_with_zeros(&self) -> bool {
        self.zero && !self.left_align
    }

    pub(super) fn sign(&self, is_negative: bool) -> &'static str {
        match (is_negative, self.plus, self.space) {
            (true, ..) => "-",
            (_, true, _) => "+",
            (.., true) => " ",
            _ => "",
        }
    }

    /// Appends `text`, padded to the width.
    pub(super) fn pad(&self, text: &[u8], out: &mut Vec<u8>) {
        let missing = if self.width == 0 { 0 } else { self.width.saturating_sub(rune_count(text)) };
        let (before, after) = if self.left_align { (0, missing) } else { (missing, 0) };
        out.resize(out.len() + before, if self.zero { b'0' } else { b' ' });
        out.extend_from_slice(text);
        out.resize(out.len() + after, b' ');
    }

    /// Like [`pad`](Self::pad), for text that contains its zeros already.
    pub(super) fn pad_with_spaces(&self, text: &str, out: &mut Vec<u8>) {
        Self { zero: false, ..*self }.pad(text.as_bytes(), out);
    }
}
