//! Advances a [`Context`] over literal HTML.

use super::{
    attribute::{Attribute, decode_references, is_javascript_type},
    context::{Content, Context, Element, InTag, Quote},
    css::Mode,
    js::starts_with_ignore_case,
};

/// Advances `context` over `text`. Returns the text to output, in which comments are removed and
/// a `<` that starts no tag is escaped, so that a value after it cannot complete a tag.
pub(super) fn advance(context: &mut Context, mut text: &str) -> Result<String, String> {
    let mut out = String::with_capacity(text.len());
    while !text.is_empty() {
        let (len, next) = step(context, text, &mut out)?;
        text = &text[len..];
        if let Some(next) = next {
            *context = next;
        }
    }
    Ok(out)
}

/// The length that was consumed, and the next context if the current one has ended.
type Step = (usize, Option<Context>);

fn step(context: &mut Context, text: &str, out: &mut String) -> Result<Step, String> {
    // The end tag of a raw text element is then read like any other tag.
    let until = |len: usize| (len, (len < text.len()).then_some(Context::Data));
    Ok(match context {
        Context::Data => {
            let Some((start, len, next)) = find_markup(text) else {
                copy_text(text, out);
                return Ok((text.len(), None));
            };
            copy_text(&text[..start], out);
            if next != Context::Comment {
                out.push_str(&text[start..start + len]);
            }
            (start + len, Some(next))
        }
        Context::Comment => {
            text.find("-->").map_or((text.len(), None), |offset| (offset + 3, Some(Context::Data)))
        }
        Context::Tag(element, position) => {
            tag(*element, *position, text).inspect(|(len, _)| out.push_str(&text[..*len]))?
        }
        Context::Value(element, quote, content) => value(*element, *quote, content, text)
            .inspect(|(len, _)| out.push_str(&text[..*len]))?,
        Context::Rcdata(element) => {
            let len = content_len(text, *element);
            copy_text(&text[..len], out);
            until(len)
        }
        Context::Script(js) => {
            until(js.scan(text, |rest| is_end_tag(rest, Element::Script), out)?)
        }
        Context::Style(css) => {
            let len = content_len(text, Element::Style);
            css.scan(&text[..len], out)?;
            // The end tag also ends an open comment.
            if css.mode == Mode::BlockComment && (1..text.len()).contains(&len) {
                out.push(' ');
            }
            until(len)
        }
    })
}

fn copy_text(text: &str, out: &mut String) {
    let mut pieces = text.split('<');
    out.extend(pieces.next());
    for piece in pieces {
        out.extend([if starts_with_ignore_case(piece, "!doctype") { "<" } else { "&lt;" }, piece]);
    }
}

/// Finds the first `<name`, `</name` or `<!--`. Returns its start, its length and what follows.
fn find_markup(text: &str) -> Option<(usize, usize, Context)> {
    text.match_indices('<').find_map(|(start, _)| {
        let rest = &text[start + 1..];
        if rest.starts_with("!--") {
            return Some((start, 4, Context::Comment));
        }
        let slash = usize::from(rest.starts_with('/'));
        let name = tag_name(&rest[slash..])?;
        let element = if slash == 0 { Element::named(name) } else { Element::Other };
        Some((start, 1 + slash + name.len(), Context::Tag(element, InTag::BeforeName)))
    })
}

/// A letter, then letters and digits with single `-` or `:` between them.
fn tag_name(text: &str) -> Option<&str> {
    let bytes = text.as_bytes();
    bytes.first().filter(|first| first.is_ascii_alphabetic())?;
    let is_alphanumeric = |offset: usize| bytes.get(offset).is_some_and(u8::is_ascii_alphanumeric);
    let continues = |offset: usize| {
        is_alphanumeric(offset)
            || (matches!(bytes[offset], b'-' | b':') && is_alphanumeric(offset + 1))
    };
    Some(&text[..(1..bytes.len()).find(|offset| !continues(*offset)).unwrap_or(bytes.len())])
}

fn is_end_tag(text: &str, element: Element) -> bool {
    text.strip_prefix("</").is_some_and(|rest| {
        starts_with_ignore_case(rest, element.name())
            && rest[element.name().len()..].starts_with(['>', '/', ' ', '\t', '\n', '\x0c'])
    })
}

/// The length of the text before the element's end tag.
fn content_len(text: &str, element: Element) -> usize {
    let mut starts = text.match_indices('<').map(|(offset, _)| offset);
    starts.find(|offset| is_end_tag(&text[*offset..], element)).unwrap_or(text.len())
}

fn tag(element: Element, position: InTag, text: &str) -> Result<Step, String> {
    let rest = if matches!(position, InTag::Name(_)) { text } else { text.trim_ascii_start() };
    let spaces = text.len() - rest.len();
    let Some(first) = rest.chars().next() else { return Ok((spaces, None)) };

    let in_tag = |position| Context::Tag(element, position);
    let (len, next) = match (position, first) {
        (InTag::BeforeName, '>') => (1, element.content()),
        (InTag::BeforeName, '=') => return Err("a tag has \"=\" without an attribute name".into()),
        (InTag::BeforeName | InTag::Name(_), _) => {
            let ends_name = |c: char| c.is_ascii_whitespace() || matches!(c, '=' | '>');
            let name = &rest[..rest.find(ends_name).unwrap_or(rest.len())];
            if let Some(c) = name.chars().find(|c| matches!(c, '"' | '\'' | '<')) {
                return Err(format!("an attribute name contains {c}; look for a missing = or >"));
            }
            let attribute = match position {
                InTag::Name(attribute) => attribute,
                _ => attribute_of(element, &name.to_ascii_lowercase()),
            };
            let position = if name == rest { InTag::Name } else { InTag::AfterName };
            (name.len(), in_tag(position(attribute)))
        }
        (InTag::AfterName(attribute), '=') => (1, in_tag(InTag::BeforeValue(attribute))),
        (InTag::AfterName(_), _) => (0, in_tag(InTag::BeforeName)),
        (InTag::BeforeValue(attribute), _) => {
            let quote = matches!(first, '"' | '\'').then_some(first);
            (usize::from(quote.is_some()), Context::Value(element, quote, attribute.into()))
        }
    };
    Ok((spaces + len, Some(next)))
}

fn attribute_of(element: Element, name: &str) -> Attribute {
    match (element, name) {
        (Element::Script, "type") => Attribute::ScriptType,
        (Element::Meta, "content") => Attribute::MetaContent,
        _ => Attribute::named(name),
    }
}

fn value_end(text: &str, quote: Quote) -> Option<usize> {
    text.find(|c: char| quote.map_or_else(|| c.is_ascii_whitespace() || c == '>', |q| c == q))
}

fn value(
    element: Element,
    quote: Quote,
    content: &mut Content,
    text: &str,
) -> Result<Step, String> {
    let end = value_end(text, quote);
    let value = &text[..end.unwrap_or(text.len())];
    // Browsers disagree about these characters in an unquoted value.
    if quote.is_none()
        && let Some(c) = value.chars().find(|c| matches!(c, '"' | '\'' | '<' | '=' | '`'))
    {
        return Err(format!("an unquoted attribute value contains {c}; put the value in quotes"));
    }

    if let Some(end) = end {
        let is_data_block = *content == Content::ScriptType && !is_javascript_type(value);
        let element = if is_data_block { Element::Other } else { element };
        let len = end + usize::from(quote.is_some());
        return Ok((len, Some(Context::Tag(element, InTag::BeforeName))));
    }

    // Attribute values are output unchanged, including comments.
    let (value, unused) = (decode_references(value), &mut String::new());
    match content {
        Content::Plain | Content::ScriptType | Content::Srcset => {}
        Content::Url(part) => *part = part.after(value.as_bytes()),
        Content::Css(css) => css.scan(&value, unused)?,
        Content::Js(js) => drop(js.scan(&value, |_| false, unused)?),
        Content::Meta { in_url } => *in_url = ends_in_refresh_url(&value, *in_url),
    }
    Ok((text.len(), None))
}

/// Whether `text` ends within the URL of a value such as `5; url=/next`.
fn ends_in_refresh_url(text: &str, starts_in_url: bool) -> bool {
    let (in_url, last) =
        text.rsplit_once(';').map_or((starts_in_url, text), |(_, last)| (false, last));
    let last = last.to_ascii_lowercase();
    in_url || last.split("url").skip(1).any(|after| after.trim_ascii_start().starts_with('='))
}

/// The text of an HTML fragment, without its tags, comments, scripts and styles.
pub(super) fn strip_tags(html: &str) -> String {
    let (mut context, mut rest, mut text) = (Context::Data, html, String::new());
    while !rest.is_empty() {
        let (len, next) = match &context {
            Context::Data => match find_markup(rest) {
                // Text that merely ends like a tag, such as `a<b`, is not markup.
                Some((start, len, next)) if start + len < html.len() => {
                    text.push_str(&rest[..start]);
                    (start + len, Some(next))
                }
                _ => return text + rest,
            },
            Context::Rcdata(element) => {
                let content = &rest[..content_len(rest, *element)];
                let cut = content.rfind('<').filter(|_| content.len() < rest.len());
                text.push_str(&content[..cut.unwrap_or(content.len())]);
                (content.len(), Some(Context::Data))
            }
            Context::Script(_) => (content_len(rest, Element::Script), Some(Context::Data)),
            Context::Style(_) => (content_len(rest, Element::Style), Some(Context::Data)),
            Context::Value(element, quote, _) => {
                let Some(end) = value_end(rest, *quote) else { break };
                (
                    end + usize::from(quote.is_some()),
                    Some(Context::Tag(*element, InTag::BeforeName)),
                )
            }
            Context::Comment | Context::Tag(..) => {
                let Ok(step) = step(&mut context, rest, &mut String::new()) else { break };
                step
            }
        };

        rest = &rest[len..];
        context = next.unwrap_or(context);
    }
    text
}
