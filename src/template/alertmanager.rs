//! The template functions that Alertmanager adds to the language.

use std::collections::BTreeMap;

use base64::{
    Engine as _,
    alphabet::URL_SAFE,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};

use super::{
    escape::unescape_query,
    format::{can_backquote, print, significant_digits},
    json,
    machine::Machine,
    syntax::parse_float,
    text::{Text, runes},
    time::{Time, Zone, parse_in_utc},
    title,
    value::{IntType, Items, StrType, Value},
};
use crate::model::{Replacement, parse_go_duration, quote};

/// URL-safe base64. Like Go, it requires padding and accepts nonzero trailing bits.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical),
);

/// The string argument at `index`.
pub(super) fn text(args: &[Value], index: usize) -> &Text {
    static EMPTY: Text = Text::new();
    args.get(index).and_then(Value::as_string).unwrap_or(&EMPTY)
}

fn time(args: &[Value], index: usize) -> Time {
    match args.get(index) {
        Some(Value::Time(time)) => time.as_ref().clone(),
        _ => Time::ZERO,
    }
}

fn map_runes(
    machine: &mut Machine<'_>,
    text: &Text,
    map: impl Fn(char) -> char,
) -> Result<Value, String> {
    let mapped: String = runes(text).map(|(_, c, _)| map(c)).collect();
    machine.make_text(mapped)
}

pub(super) fn to_upper(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let text = text(args, 0);
    if text.is_ascii() {
        return machine.make_text(text.to_ascii_uppercase());
    }
    map_runes(machine, text, |c| {
        let mut upper = c.to_uppercase();
        // Go maps each character to exactly one, so `ß` does not become `SS`.
        match (upper.next(), upper.next()) {
            (Some(upper), None) => upper,
            _ => c,
        }
    })
}

pub(super) fn to_lower(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let text = text(args, 0);
    if text.is_ascii() {
        return machine.make_text(text.to_ascii_lowercase());
    }
    map_runes(machine, text, |c| c.to_lowercase().next().unwrap_or(c))
}

pub(super) fn title(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.make_text(title::title(&text(args, 0).lossy()))
}

pub(super) fn trim_space(_: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let text = text(args, 0);
    let mut visible = runes(text).filter(|(_, c, _)| !c.is_whitespace());
    let Some((start, _, len)) = visible.next() else { return Ok(Value::string(Text::new())) };
    let end = visible.last().map_or(start + len, |(offset, _, len)| offset + len);
    Ok(Value::string(text.slice(start, end)))
}

/// Joins any list. Elements that are not strings are written as `print` writes them.
pub(super) fn join(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let (separator, list) = (text(args, 0), &args[1]);
    if let Value::Strings { items, .. } = list {
        return join_strings(machine, separator, items).map(Value::string);
    }
    let mut printed = Vec::new();
    for element in (0..).map_while(|index| list.element(index)) {
        machine.spend(4)?;
        printed.push(machine.charge_text(print(&[element], machine.environment.limits.output))?);
    }
    join_strings(machine, separator, &printed).map(Value::string)
}

/// Joins strings, checking the size before it allocates.
pub(super) fn join_strings(
    machine: &mut Machine<'_>,
    separator: &Text,
    texts: &[Text],
) -> Result<Text, String> {
    let gaps = separator.len().saturating_mul(texts.len().saturating_sub(1));
    let total = texts.iter().fold(gaps, |sum, text| sum.saturating_add(text.len()));
    machine.check_size(total)?;
    let mut out = Vec::with_capacity(total);
    for (index, text) in texts.iter().enumerate() {
        if index > 0 {
            out.extend_from_slice(separator);
        }
        out.extend_from_slice(text);
    }
    machine.charge_text(out)
}

pub(super) fn matches(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let (regex, subject) = (machine.regex(text(args, 0))?, text(args, 1));
    machine.spend(subject.len() / 8)?;
    Ok(Value::Bool(regex.is_match(&subject.lossy())))
}

pub(super) fn re_replace_all(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let pattern = text(args, 0);
    let quoted = || if can_backquote(pattern) { format!("`{pattern}`") } else { quote(pattern) };
    let regex = machine
        .regex(pattern)
        .map_err(|error| format!("regexp: Compile({}): {error}", quoted()))?;
    let subject = text(args, 2);
    machine.spend(subject.len() / 4)?;
    let limit = machine.environment.limits.output;
    let replacement = Replacement::new(&text(args, 1).lossy(), &regex);
    machine.make_text(regex.replace_all(&subject.lossy(), &replacement, limit))
}

pub(super) fn safe_html(_: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    Ok(Value::Str(StrType::Html, text(args, 0).clone()))
}

pub(super) fn safe_url(_: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    Ok(Value::Str(StrType::Url, text(args, 0).clone()))
}

pub(super) fn url_unescape(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.make_text(unescape_query(text(args, 0))?)
}

pub(super) fn string_slice(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.spend(args.len() * 4)?;
    let items: Items<Text> = args.iter().filter_map(Value::as_string).cloned().collect();
    Ok(Value::Strings { named: false, items })
}

pub(super) fn route_labels(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.route_label(text(args, 0)).map(Value::string)
}

pub(super) fn date(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.make_text(time(args, 1).format(text(args, 0)))
}

pub(super) fn tz(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let name = text(args, 0);
    machine.spend(50)?;
    let zone = Zone::load(&name.lossy(), &machine.environment.local)?;
    Ok(Value::Time(Box::new(time(args, 1).with_zone(zone))))
}

pub(super) fn now(machine: &mut Machine<'_>, _: &[Value]) -> Result<Value, String> {
    let environment = machine.environment;
    Ok(Value::Time(Box::new(environment.now.with_zone(environment.local.clone()))))
}

pub(super) fn since(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    Ok(Value::Int(IntType::Duration, machine.environment.now.since(&time(args, 0))))
}

/// A time plus a duration, in Unix milliseconds. The arguments can be in either order.
pub(super) fn add_duration(_: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let usage =
        || r#"expected a time and a duration, as in addDuration "-30m" .StartsAt"#.to_owned();
    let ([Value::Time(time), duration] | [duration, Value::Time(time)]) = args else {
        return Err(usage());
    };
    let nanos = match duration {
        Value::Int(IntType::Duration, nanos) => *nanos,
        Value::Str(_, text) => parse_signed_duration(&text.lossy()).ok_or_else(|| {
            format!("invalid duration {}; use the units h, m, s and ms, as in -1h30m", quote(text))
        })?,
        _ => return Err(usage()),
    };
    Ok(Value::Int(IntType::Int64, time.add(nanos).unix_millis()))
}

fn parse_signed_duration(text: &str) -> Option<i64> {
    let (sign, magnitude) = text.strip_prefix('-').map_or((1, text), |magnitude| (-1, magnitude));
    if sign < 0 && magnitude.starts_with(['+', '-']) {
        return None;
    }
    Some(sign * i64::try_from(parse_go_duration(magnitude)?.as_nanos()).ok()?)
}

pub(super) fn to_date(_: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let time = parse_in_utc(text(args, 0), text(args, 1)).unwrap_or(Time::ZERO);
    Ok(Value::Time(Box::new(time)))
}

pub(super) fn must_to_date(_: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    parse_in_utc(text(args, 0), text(args, 1)).map(|time| Value::Time(Box::new(time)))
}

pub(super) fn to_json(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let limit = machine.environment.limits.output;
    let encoded = json::encode(args.first().unwrap_or(&Value::Nil), limit)?;
    machine.make_text(encoded)
}

pub(super) fn base64_encode(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.make_text(BASE64.encode(text(args, 0).as_ref() as &[u8]))
}

pub(super) fn base64_decode(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let encoded: Vec<u8> =
        text(args, 0).iter().copied().filter(|b| !matches!(b, b'\r' | b'\n')).collect();
    let decoded = BASE64.decode(&encoded).map_err(|error| match error {
        base64::DecodeError::InvalidByte(offset, _) => {
            format!("illegal base64 data at input byte {offset}")
        }
        // The input is truncated, so its last group of four is the invalid one.
        _ => format!("illegal base64 data at input byte {}", encoded.len() / 4 * 4),
    })?;
    machine.make_text(decoded)
}

pub(super) fn list(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.spend(args.len() * 4)?;
    Value::list(args.iter().cloned().map(Value::into_element).collect())
}

pub(super) fn append(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let Some((Value::List(list), more)) = args.split_first() else { return Ok(Value::Nil) };
    machine.spend((list.items.len() + more.len()) * 4)?;
    let all = list.items.iter().chain(more).cloned().map(Value::into_element);
    Value::list(all.collect())
}

pub(super) fn dict(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let (pairs, []) = args.as_chunks() else {
        return Err("dict requires an even number of arguments".to_owned());
    };
    machine.spend(args.len() * 8)?;
    let mut items = BTreeMap::new();
    for [key, value] in pairs {
        let Some(key) = key.as_string() else {
            return Err("dict keys must be strings".to_owned());
        };
        items.insert(key.clone(), value.clone().into_element());
    }
    Value::dict(items)
}

/// Formats a number of seconds, as in `1d 2h 3m 4s`, `12.35s` or `123.5ms`.
pub(super) fn humanize_duration(
    machine: &mut Machine<'_>,
    args: &[Value],
) -> Result<Value, String> {
    let seconds = match args.first() {
        Some(Value::Float(float)) => *float,
        Some(Value::Int(IntType::Int | IntType::Int64, int)) => *int as f64,
        Some(Value::Int(IntType::Duration, nanos)) => {
            (nanos / 1_000_000_000) as f64 + (nanos % 1_000_000_000) as f64 / 1e9
        }
        Some(value) => match value.as_string() {
            Some(text) => parse_seconds(text)?,
            None => {
                let name = value.type_name().unwrap_or("<nil>");
                return Err(format!("can't convert {name} to float"));
            }
        },
        None => return Err("can't convert <nil> to float".to_owned()),
    };
    machine.make_text(humanized(seconds))
}

fn parse_seconds(text: &Text) -> Result<f64, String> {
    let number = text.lossy();
    let error = |what: &str| format!("strconv.ParseFloat: parsing {}: {what}", quote(text));
    let special = number.trim_start_matches(['+', '-']).to_ascii_lowercase();
    if matches!(special.as_str(), "inf" | "infinity" | "nan") {
        return number.parse().ok().ok_or_else(|| error("invalid syntax"));
    }
    if special.starts_with(['i', 'n']) {
        return Err(error("invalid syntax"));
    }
    match (parse_float(&number), number.parse::<f64>()) {
        (Some(seconds), _) => Ok(seconds),
        (None, Ok(_)) => Err(error("value out of range")),
        (None, Err(_)) => Err(error("invalid syntax")),
    }
}

fn humanized(seconds: f64) -> String {
    if seconds.is_nan() {
        return "NaN".to_owned();
    }
    if seconds.is_infinite() {
        return if seconds > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }

    let whole = seconds.abs() as u64;
    if whole < 60 {
        let (mut scaled, mut unit) = (seconds, "s");
        for smaller in ["ms", "us", "ns", "ps", "fs", "as", "zs", "ys"] {
            if scaled != 0.0 && scaled.abs() < 1.0 {
                (scaled, unit) = (scaled * 1000.0, smaller);
            }
        }
        return significant_digits(scaled, 4) + unit;
    }

    let parts = [
        (whole / 86_400, 'd'),
        (whole / 3600 % 24, 'h'),
        (whole / 60 % 60, 'm'),
        (whole % 60, 's'),
    ];
    let shown = parts.iter().skip_while(|(count, _)| *count == 0);
    let shown: Vec<String> = shown.map(|(count, unit)| format!("{count}{unit}")).collect();
    format!("{}{}", if seconds < 0.0 { "-" } else { "" }, shown.join(" "))
}
