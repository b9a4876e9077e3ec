//! What the value of an attribute contains, judged by the attribute's name.

use std::borrow::Cow;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Attribute {
    Plain,
    Url,
    Srcset,
    Style,
    EventHandler,
    /// `type` of a `<script>`, which decides whether the element contains JavaScript.
    ScriptType,
    /// `content` of a `<meta>`, which can redirect to a URL.
    MetaContent,
}

/// URL attributes of HTML 4 and 5 whose names do not contain `src`, `uri` or `url`.
const URL_ATTRIBUTES: &str = "action archive background cite classid codebase data formaction href \
                              icon longdesc manifest poster profile usemap xmlns";

/// Attributes with plain values that change how content is loaded, parsed or submitted.
const SENSITIVE_ATTRIBUTES: &str = "async challenge charset content crossorigin defer enctype form \
                                    formenctype formmethod formnovalidate keytype language method \
                                    novalidate pattern rel sandbox srcdoc type value";

impl Attribute {
    /// Classifies a lowercase name. Scripts often copy a `data-` or namespaced attribute to the
    /// real one, so those count as the name without the prefix.
    pub(super) fn named(name: &str) -> Self {
        let name = match (name.strip_prefix("data-"), name.split_once(':')) {
            (Some(name), _) => name,
            (None, Some(("xmlns", _))) => return Self::Url,
            (None, Some((_, local))) => local,
            (None, None) => name,
        };
        match name {
            "style" => Self::Style,
            "srcset" => Self::Srcset,
            "srcdoc" | "srclang" => Self::Plain,
            _ if name.starts_with("on") => Self::EventHandler,
            _ if ["src", "uri", "url"].iter().any(|part| name.contains(part)) => Self::Url,
            _ if URL_ATTRIBUTES.split(' ').any(|known| known == name) => Self::Url,
            _ => Self::Plain,
        }
    }
}

/// Accepts an attribute name that comes from a value, if the attribute is harmless.
pub(super) fn filter_name(name: &[u8]) -> Option<Vec<u8>> {
    let name = str::from_utf8(name).ok()?.to_ascii_lowercase();
    let is_harmless = !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric())
        && Attribute::named(&name) == Attribute::Plain
        && !SENSITIVE_ATTRIBUTES.split(' ').any(|known| known == name);
    is_harmless.then(|| name.into_bytes())
}

/// Whether a `<script>` of this `type` contains JavaScript or JSON.
pub(super) fn is_javascript_type(value: &str) -> bool {
    let essence = value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    match essence.split_once('/') {
        None => matches!(essence.as_str(), "" | "module"),
        Some(("application" | "text", "javascript" | "ecmascript"))
        | Some(("application" | "text", "x-javascript" | "x-ecmascript"))
        | Some(("application", "json" | "ld+json"))
        | Some(("text", "jscript" | "livescript")) => true,
        Some(("text", subtype)) => {
            matches!(subtype.strip_prefix("javascript1.").map(str::as_bytes), Some([b'0'..=b'5']))
        }
        Some(_) => false,
    }
}

/// The named character references for ASCII punctuation and white space. No others can change the
/// state of a URL, CSS or JavaScript. Those without a semicolon are HTML's legacy forms.
const NAMED_REFERENCES: [(char, &str); 33] = [
    ('\t', "Tab;"),
    ('\n', "NewLine;"),
    ('!', "excl;"),
    ('"', "quot; QUOT; quot QUOT"),
    ('#', "num;"),
    ('$', "dollar;"),
    ('%', "percnt;"),
    ('&', "amp; AMP; amp AMP"),
    ('\'', "apos;"),
    ('(', "lpar;"),
    (')', "rpar;"),
    ('*', "ast; midast;"),
    ('+', "plus;"),
    (',', "comma;"),
    ('.', "period;"),
    ('/', "sol;"),
    (':', "colon;"),
    (';', "semi;"),
    ('<', "lt; LT; lt LT"),
    ('=', "equals;"),
    ('>', "gt; GT; gt GT"),
    ('?', "quest;"),
    ('@', "commat;"),
    ('[', "lsqb; lbrack;"),
    ('\\', "bsol;"),
    (']', "rsqb; rbrack;"),
    ('^', "Hat;"),
    ('_', "lowbar; UnderBar;"),
    ('`', "grave; DiacriticalGrave;"),
    ('{', "lcub; lbrace;"),
    ('|', "verbar; vert; VerticalLine;"),
    ('}', "rcub; rbrace;"),
    ('\u{a0}', "nbsp; NonBreakingSpace; nbsp"),
];

/// Decodes character references, as a browser does before it interprets an attribute's value.
pub(super) fn decode_references(value: &str) -> Cow<'_, str> {
    let Some((first, rest)) = value.split_once('&') else { return Cow::Borrowed(value) };
    let mut decoded = first.to_owned();
    for piece in rest.split('&') {
        let (c, after) = reference(piece).unwrap_or(('&', piece));
        decoded.push(c);
        decoded.push_str(after);
    }
    Cow::Owned(decoded)
}

/// The character that `text` refers to after an `&`, and the rest of the text.
fn reference(text: &str) -> Option<(char, &str)> {
    let Some(number) = text.strip_prefix('#') else {
        return NAMED_REFERENCES.iter().find_map(|(c, names)| {
            Some((*c, names.split(' ').find_map(|name| text.strip_prefix(name))?))
        });
    };
    let (radix, number) = number.strip_prefix(['x', 'X']).map_or((10, number), |hex| (16, hex));
    let after = number.trim_start_matches(|c: char| c.is_digit(radix));
    let code = u32::from_str_radix(&number[..number.len() - after.len()], radix).ok()?;
    let c = char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER);
    Some((c, after.strip_prefix(';').unwrap_or(after)))
}
