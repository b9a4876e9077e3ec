//! Formats values as Go's `fmt` package does.
//!
//! Lists can share elements, so a small value can have a huge text. Every function therefore takes
//! a limit and stops soon after it. The caller detects that the result is too long.

mod number;
mod printf;
mod spec;
mod string_of;
mod writer;

pub(super) use number::significant_digits;
pub(super) use printf::printf;
pub(super) use string_of::string_of;
pub(super) use writer::can_backquote;

use super::value::Value;
use spec::Spec;
use writer::Writer;

/// What an action prints for a missing value.
pub(super) const NO_VALUE: &str = "<no value>";

/// Errors quote about this many bytes of a value.
const MAX_ERROR_BYTES: usize = 4096;

/// Appends what `{{ value }}` prints.
pub(super) fn write_action(value: &Value, out: &mut Vec<u8>, limit: usize) {
    match value {
        Value::Nil | Value::NilElement => out.extend_from_slice(NO_VALUE.as_bytes()),
        _ => Writer::new(out, limit).element(value, &Spec::new('v')),
    }
}

/// `print`: the operands, with a space between two that are not strings.
pub(super) fn print(operands: &[Value], limit: usize) -> Vec<u8> {
    concatenate(operands, limit, |writer, value| writer.operand(value, &Spec::new('v')))
}

/// Like `print`, but each operand is written as an action would print it.
pub(super) fn print_as_actions(operands: &[Value], limit: usize) -> Vec<u8> {
    let name_missing =
        |value: &Value| if value.is_nil() { Value::string(NO_VALUE) } else { value.clone() };
    let operands: Vec<Value> = operands.iter().map(name_missing).collect();
    concatenate(&operands, limit, |writer, value| writer.element(value, &Spec::new('v')))
}

fn concatenate(operands: &[Value], limit: usize, write: fn(&mut Writer<'_>, &Value)) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut out, limit);
    let mut after_string = true;
    for operand in operands {
        let is_string = matches!(operand, Value::Str(..));
        if !is_string && !after_string {
            writer.push(" ");
        }
        write(&mut writer, operand);
        after_string = is_string;
    }
    out
}

/// `println`: the operands, separated by spaces, and a newline.
pub(super) fn println(operands: &[Value], limit: usize) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut out, limit);
    writer.separated(operands, " ", |writer, operand| writer.operand(operand, &Spec::new('v')));
    writer.push("\n");
    out
}

/// A value under a `printf` verb, shortened for an error message.
pub(super) fn for_error(value: &Value, verb: char) -> String {
    let mut out = Vec::new();
    Writer::new(&mut out, MAX_ERROR_BYTES).element(value, &Spec::new(verb));
    out.truncate(MAX_ERROR_BYTES);
    String::from_utf8_lossy(&out).into_owned()
}
