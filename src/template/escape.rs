//! The functions `html`, `js`, `urlquery` and `urlUnescape`.

use super::{
    format::print_as_actions,
    machine::Machine,
    text::{Text, runes},
    value::Value,
};
use crate::model::{query_escape, quote, unicode::is_print};

/// The arguments as one string.
fn input(machine: &Machine<'_>, args: &[Value]) -> Text {
    match args {
        [Value::Str(_, text)] => text.clone(),
        _ => print_as_actions(args, machine.environment.limits.output).into(),
    }
}

pub(super) fn html(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let text = input(machine, args);
    machine.make_text(escape_html(&text))
}

pub(super) fn js(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let text = input(machine, args);
    machine.make_text(escape_js(&text))
}

pub(super) fn url_query(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let text = input(machine, args);
    machine.make_text(query_escape(&*text).into_bytes())
}

/// Escapes `&`, `<`, `>`, both quotes and NUL.
#[must_use]
pub fn escape_html(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + 16);
    for byte in text {
        match byte {
            0 => out.extend_from_slice("\u{fffd}".as_bytes()),
            b'"' => out.extend_from_slice(b"&#34;"),
            b'\'' => out.extend_from_slice(b"&#39;"),
            b'&' => out.extend_from_slice(b"&amp;"),
            b'<' => out.extend_from_slice(b"&lt;"),
            b'>' => out.extend_from_slice(b"&gt;"),
            _ => out.push(*byte),
        }
    }
    out
}

fn escape_js(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + 16);
    for (offset, c, len) in runes(text) {
        match c {
            '\\' | '\'' | '"' => out.extend_from_slice(&[b'\\', c as u8]),
            '<' | '>' | '&' | '=' | '\0'..='\x1f' => {
                out.extend_from_slice(format!("\\u{:04X}", u32::from(c)).as_bytes());
            }
            c if c.is_ascii() || is_print(c) => {
                out.extend_from_slice(text.get(offset..offset + len).unwrap_or_default());
            }
            c => out.extend_from_slice(format!("\\u{:04X}", u32::from(c)).as_bytes()),
        }
    }
    out
}

/// Decodes a URL query component.
pub(super) fn unescape_query(text: &[u8]) -> Result<Vec<u8>, String> {
    let mut out = Vec::with_capacity(text.len());
    let mut offset = 0;
    while let Some(byte) = text.get(offset) {
        match byte {
            b'+' => out.push(b' '),
            b'%' => {
                let digits = text
                    .get(offset + 1..offset + 3)
                    .and_then(|digits| std::str::from_utf8(digits).ok());
                let hex = digits.filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
                let Some(code) = hex.and_then(|hex| u8::from_str_radix(hex, 16).ok()) else {
                    let bad = text.get(offset..text.len().min(offset + 3)).unwrap_or_default();
                    return Err(format!("invalid URL escape {}", quote(bad)));
                };
                out.push(code);
                offset += 2;
            }
            byte => out.push(*byte),
        }
        offset += 1;
    }
    Ok(out)
}
