//! `printf`: parses each `%` directive of a format and applies it to the operands.

use super::{spec::Spec, writer::Writer};
use crate::template::{text::decode_rune, value::Value};

/// The largest width or precision.
const MAX_COUNT: usize = 1_000_000;

/// How far to look for the `]` of an index, so that many unclosed ones take linear time.
const MAX_INDEX_BYTES: usize = 64;

/// Returns the text, and the number of other bytes that producing it took.
pub(in crate::template) fn printf(
    format: &[u8],
    values: &[Value],
    limit: usize,
) -> (Vec<u8>, usize) {
    let mut out = Vec::with_capacity(format.len() + 32 * values.len());
    let mut writer = Writer::new(&mut out, limit);
    let mut operands = Operands { values, next: 0, is_indexed: false, has_bad_index: false };

    let mut rest = format;
    while let Some(percent) = rest.iter().position(|byte| *byte == b'%') {
        writer.push(&rest[..percent]);
        rest = &rest[percent + 1..];
        Directive::parse(&mut rest).apply(&mut operands, &mut writer);
        if writer.is_full() {
            break;
        }
    }
    writer.push(rest);

    if !operands.is_indexed && operands.next < values.len() {
        writer.push("%!(EXTRA ");
        writer.separated(&values[operands.next..], ", ", |writer, value| {
            if let Some(name) = value.type_name() {
                writer.push(name);
                writer.push("=");
            }
            writer.operand(value, &Spec::new('v'));
        });
        writer.push(")");
    }

    let work = format.len() + writer.work;
    (out, work)
}

/// An explicit operand index, `[n]`, counted from 1. A malformed one is 0.
type Index = usize;

/// A width or a precision.
#[derive(Debug, Clone, Copy)]
enum Count {
    Literal(usize),
    /// `*`, or `[n]*`.
    Operand(Option<Index>),
}

/// `%[flags][width][.precision][index]verb`.
#[derive(Debug, Default)]
struct Directive {
    flags: Spec,
    width: Option<Count>,
    precision: Option<Count>,
    index: Option<Index>,
    /// `None` if the format ends first.
    verb: Option<char>,
}

impl Directive {
    /// Consumes the directive at the start of `rest`, which is just after the `%`.
    fn parse(rest: &mut &[u8]) -> Self {
        let mut directive = Self::default();
        loop {
            match rest.first() {
                Some(b'+') => directive.flags.plus = true,
                Some(b'-') => directive.flags.left_align = true,
                Some(b'#') => directive.flags.alternate = true,
                Some(b' ') => directive.flags.space = true,
                Some(b'0') => directive.flags.zero = true,
                _ => break,
            }
            *rest = &rest[1..];
        }

        let mut index = take_index(rest);
        directive.width = take_count(rest, &mut index);
        let has_precision = matches!(rest, [b'.', _, ..]);
        // An index must be directly before a `*` or the verb.
        let is_misplaced = index.is_some() && (directive.width.is_some() || has_precision);
        if has_precision {
            *rest = &rest[1..];
            index = take_index(rest);
            directive.precision = take_count(rest, &mut index).or(Some(Count::Literal(0)));
        }

        index = index.or_else(|| take_index(rest));
        // Indexes start at 1, so index 0 makes the directive print BADINDEX.
        directive.index = if is_misplaced { Some(0) } else { index };
        if let Some((verb, len)) = decode_rune(rest) {
            directive.verb = Some(verb);
            *rest = &rest[len..];
        }
        directive
    }

    fn apply(self, operands: &mut Operands<'_>, writer: &mut Writer<'_>) {
        let mut spec = self.flags;
        operands.has_bad_index = false;
        match self.width.map(|width| operands.count(width)) {
            Some(Some(width)) => {
                spec.width = width.unsigned_abs() as usize;
                spec.left_align |= width < 0;
            }
            Some(None) => writer.push("%!(BADWIDTH)"),
            None => {}
        }

        if let Some(precision) = self.precision {
            spec.precision = operands.count(precision).and_then(|count| count.try_into().ok());
            if spec.precision.is_none() {
                writer.push("%!(BADPREC)");
            }
        }

        operands.seek(self.index);
        match self.verb {
            None => writer.push("%!(NOVERB)"),
            Some('%') => writer.push("%"),
            Some(verb) if operands.has_bad_index => writer.push(format!("%!{verb}(BADINDEX)")),
            Some(verb) => {
                spec.verb = verb;
                if verb == 'v' {
                    spec.go_syntax = std::mem::take(&mut spec.alternate);
                    spec.field_names = std::mem::take(&mut spec.plus);
                }
                match operands.take() {
                    Some(operand) => writer.operand(operand, &spec),
                    None => writer.push(format!("%!{verb}(MISSING)")),
                }
            }
        }
    }
}

fn take_index(rest: &mut &[u8]) -> Option<Index> {
    let inside = rest.strip_prefix(b"[")?;
    let Some(close) = inside.iter().take(MAX_INDEX_BYTES).position(|byte| *byte == b']') else {
        *rest = inside;
        return Some(0);
    };
    *rest = &inside[close + 1..];
    let mut digits = &inside[..close];
    Some(take_number(&mut digits).filter(|_| digits.is_empty()).unwrap_or(0))
}

/// A `*` uses up the index before it.
fn take_count(rest: &mut &[u8], index: &mut Option<Index>) -> Option<Count> {
    if let Some(after) = rest.strip_prefix(b"*") {
        *rest = after;
        return Some(Count::Operand(index.take()));
    }
    take_number(rest).map(Count::Literal)
}

/// A number far above [`MAX_COUNT`] discards the rest of the format.
fn take_number(rest: &mut &[u8]) -> Option<usize> {
    let mut number = None;
    while let [digit @ b'0'..=b'9', after @ ..] = *rest {
        if number > Some(MAX_COUNT) {
            *rest = &[];
            return None;
        }
        number = Some(number.unwrap_or(0) * 10 + usize::from(digit - b'0'));
        *rest = after;
    }
    number
}

struct Operands<'v> {
    values: &'v [Value],
    next: usize,
    /// Whether the format has an explicit index, which makes unused operands acceptable.
    is_indexed: bool,
    /// Whether the current directive has an index that is out of range.
    has_bad_index: bool,
}

impl<'v> Operands<'v> {
    fn seek(&mut self, index: Option<Index>) {
        let Some(index) = index else { return };
        self.is_indexed = true;
        if (1..=self.values.len()).contains(&index) {
            self.next = index - 1;
        } else {
            self.has_bad_index = true;
        }
    }

    fn take(&mut self) -> Option<&'v Value> {
        self.values.get(self.next).inspect(|_| self.next += 1)
    }

    fn count(&mut self, count: Count) -> Option<i64> {
        match count {
            Count::Literal(count) => Some(count as i64),
            Count::Operand(index) => {
                self.seek(index);
                self.take()?.as_integer().filter(|count| count.unsigned_abs() <= MAX_COUNT as u64)
            }
        }
    }
}
