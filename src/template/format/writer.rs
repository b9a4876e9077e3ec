//! Writes one value of any type according to a [`Spec`].

use super::{
    number::{write_float, write_integer},
    spec::Spec,
    string_of::string_of,
};
use crate::model::quote_with;
use crate::template::{
    fields::{field, field_names},
    text::runes,
    value::Value,
    view::View,
};

pub(super) struct Writer<'o> {
    out: &'o mut Vec<u8>,
    limit: usize,
    /// The bytes of intermediate text. A precision or rounding can keep them out of `out`.
    pub(super) work: usize,
}

impl<'o> Writer<'o> {
    pub(super) fn new(out: &'o mut Vec<u8>, limit: usize) -> Self {
        Self { out, limit, work: 0 }
    }

    pub(super) fn push(&mut self, text: impl AsRef<[u8]>) {
        self.out.extend_from_slice(text.as_ref());
    }

    pub(super) fn is_full(&self) -> bool {
        self.out.len().max(self.work) > self.limit
    }

    pub(super) fn separated<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        separator: &str,
        mut write: impl FnMut(&mut Self, T),
    ) {
        for (index, item) in items.into_iter().enumerate() {
            if self.is_full() {
                return;
            }
            if index > 0 {
                self.push(separator);
            }
            write(self, item);
        }
    }

    /// Writes an operand of `print` or `printf`.
    pub(super) fn operand(&mut self, value: &Value, spec: &Spec) {
        match (spec.verb, value.type_name()) {
            ('T' | 'v', None) => spec.pad(b"<nil>", self.out),
            (verb, None) => self.push(format!("%!{verb}(<nil>)")),
            ('T', Some(name)) => self.string(name.as_bytes(), &Spec { verb: 's', ..*spec }),
            ('p' | 'w', _) => self.wrong_verb(value, spec),
            _ => {
                if matches!(value, Value::Data(_)) {
                    self.push("&");
                }
                self.element(value, spec);
            }
        }
    }

    /// Writes a value that is part of another one, or that an action prints.
    pub(super) fn element(&mut self, value: &Value, spec: &Spec) {
        if self.is_full() {
            return;
        }
        let takes_string = matches!(spec.verb, 'v' | 's' | 'q' | 'x' | 'X');
        match value {
            Value::Str(_, text) if takes_string => self.string(text, spec),
            Value::Bytes(bytes) if takes_string && spec.verb != 'v' => self.string(bytes, spec),
            Value::Time(time) if spec.go_syntax => {
                self.string(time.go_string().as_bytes(), &Spec { go_syntax: false, ..*spec });
            }
            _ if takes_string && !spec.go_syntax => match string_of(value) {
                Some(text) => {
                    self.work += text.len();
                    self.string(&text, spec);
                }
                None => self.by_structure(value, spec),
            },
            _ => self.by_structure(value, spec),
        }
    }

    /// Writes a value without its `String` method.
    fn by_structure(&mut self, value: &Value, spec: &Spec) {
        let applies = match value {
            Value::Nil | Value::NilElement => {
                self.push(if spec.go_syntax { "interface {}(nil)" } else { "<nil>" });
                true
            }
            Value::Bool(flag) if matches!(spec.verb, 'v' | 't') => {
                spec.pad(if *flag { b"true" } else { b"false" }, self.out);
                true
            }
            Value::Byte(byte) if spec.go_syntax => write_integer(
                (*byte).into(),
                &Spec { verb: 'x', alternate: true, ..*spec },
                self.out,
            ),
            Value::Byte(byte) => write_integer((*byte).into(), spec, self.out),
            Value::Int(_, integer) => write_integer(*integer, spec, self.out),
            Value::Float(float) => {
                self.work += spec.precision.unwrap_or(0);
                write_float(*float, spec, self.out)
            }
            Value::Str(..) | Value::Time(_) | Value::Location(_) if spec.verb == 'v' => {
                self.element(value, &Spec { go_syntax: false, ..*spec });
                true
            }
            Value::Bool(_) | Value::Str(..) | Value::Time(_) | Value::Location(_) => false,
            _ => {
                self.composite(value, spec);
                true
            }
        };

        if !applies {
            self.wrong_verb(value, spec);
        }
    }

    /// Writes `%!verb(type=value)`.
    fn wrong_verb(&mut self, value: &Value, spec: &Spec) {
        self.push(format!("%!{}({}=", spec.verb, value.type_name().unwrap_or_default()));
        self.by_structure(value, &Spec { verb: 'v', ..*spec });
        self.push(")");
    }

    /// Writes a map, a list or a struct. The spec applies to each part.
    fn composite(&mut self, value: &Value, spec: &Spec) {
        let (entries, len) = (value.entries(), value.len());
        let (open, separator, close) = match (&entries, len) {
            _ if spec.go_syntax => {
                let name = value.type_name().unwrap_or_default().trim_start_matches('*');
                self.push(if matches!(value, Value::Bytes(_)) { "[]byte" } else { name });
                ("{", ", ", "}")
            }
            (Some(_), _) => ("map[", " ", "]"),
            (None, Some(_)) => ("[", " ", "]"),
            (None, None) => ("{", " ", "}"),
        };

        self.push(open);
        match (entries, len) {
            (Some(entries), _) => self.separated(entries, separator, |writer, (key, element)| {
                writer.element(&Value::string(key.clone()), spec);
                writer.push(":");
                writer.element(&element.to_value(), spec);
            }),
            (None, Some(len)) => self.separated(0..len, separator, |writer, index| {
                writer.element(&value.element(index).unwrap_or(Value::Nil), spec);
            }),
            (None, None) => self.struct_fields(value, separator, spec),
        }
        self.push(close);
    }

    fn struct_fields(&mut self, value: &Value, separator: &str, spec: &Spec) {
        let public = field_names(value).iter().filter_map(|name| {
            Some((*name, field(View::Value(value), name.as_bytes())?.to_value()))
        });
        let private = match value {
            Value::Data(data) => {
                Some(("routeLabelsRendered", Value::Bool(data.route_labels_rendered)))
            }
            _ => None,
        };
        self.separated(public.chain(private), separator, |writer, (name, field)| {
            if spec.field_names || spec.go_syntax {
                writer.push(name);
                writer.push(":");
            }
            writer.element(&field, spec);
        });
    }

    /// Writes a string under `%v`, `%s`, `%q`, `%x` or `%X`.
    fn string(&mut self, text: &[u8], spec: &Spec) {
        if matches!(spec.verb, 'x' | 'X') {
            let len = spec.precision.unwrap_or(usize::MAX).min(text.len());
            return spec.pad(&hex_dump(&text[..len], spec), self.out);
        }
        let cut = spec.precision.and_then(|precision| runes(text).nth(precision));
        let text = cut.map_or(text, |(end, ..)| &text[..end]);
        if spec.verb != 'q' && !spec.go_syntax {
            spec.pad(text, self.out);
        } else if spec.alternate && can_backquote(text) {
            spec.pad(&[b"`", text, b"`"].concat(), self.out);
        } else {
            spec.pad(quote_with(text, '"', spec.plus).as_bytes(), self.out);
        }
    }
}

fn hex_dump(bytes: &[u8], spec: &Spec) -> Vec<u8> {
    let digits = if spec.verb == 'x' { b"0123456789abcdef" } else { b"0123456789ABCDEF" };
    let mut dump = Vec::with_capacity(2 * bytes.len());
    for (index, byte) in bytes.iter().enumerate() {
        if spec.space && index > 0 {
            dump.push(b' ');
        }
        if spec.alternate && (spec.space || index == 0) {
            dump.extend([b'0', spec.verb as u8]);
        }
        dump.extend([byte >> 4, byte & 15].map(|half| digits[usize::from(half)]));
    }
    dump
}

/// Whether `text` can be written as a raw string on one line.
pub(in crate::template) fn can_backquote(text: &[u8]) -> bool {
    let needs_escape =
        |c: char| matches!(c, '`' | '\u{feff}') || (c.is_ascii_control() && c != '\t');
    str::from_utf8(text).is_ok_and(|text| !text.contains(needs_escape))
}
