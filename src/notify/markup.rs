//! Escapes text for a service's markup, so that labels cannot become links, formatting or mentions.
//!
//! Only characters that would take effect are escaped, so ordinary values such as `kube_pod_info`
//! or `10.0.0.1:9100` stay as they are. Markdown keeps a backslash in a link's target, so a URL is
//! percent-encoded instead.

use std::fmt::Write as _;
use std::ops::Range;

/// Invisible, but splits a mention or a tag where the service has no escape for it.
const ZERO_WIDTH_SPACE: char = '\u{200b}';
/// The names that notify everybody after `@` or `<!`.
const BROADCASTS: [&str; 5] = ["all", "channel", "everyone", "here", "room"];

/// How a service interprets a text field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Markup {
    Plain,
    /// Plain text with mentions.
    Mentions,
    Slack,
    /// Markdown with backslash escapes.
    Markdown,
    /// Markdown that is escaped with HTML entities.
    Feishu,
    /// Links and tags without an escape syntax.
    Unescapable,
    JiraWiki,
    TelegramMarkdown,
    TelegramMarkdownV2,
}

impl Markup {
    /// Returns the escaped text, or `None` if it needs no escaping.
    pub(super) fn escape(self, text: &str) -> Option<String> {
        if self == Self::Plain {
            return None;
        }

        let mut escaped = String::new();
        let mut copied = 0;
        let mut url = Url::default();
        for (offset, byte) in
            text.bytes().enumerate().filter(|(_, byte)| byte.is_ascii_punctuation())
        {
            let (before, after) = (&text[..offset], &text[offset + 1..]);
            if byte == b':' && offset >= url.span.end {
                url = Url::at(text, offset).unwrap_or_default();
            }

            let is_special = self.is_special(before, byte, after);
            let splits = self.needs_split(before, byte, after);
            let is_in_url =
                url.span.contains(&offset) && !(is_special && self.is_escaped_in_urls(byte));
            let is_harmless = is_in_url && (b"_~".contains(&byte) || offset < url.brackets_end);
            if is_harmless || !(is_special || splits) {
                continue;
            }

            escaped.push_str(&text[copied..offset]);
            copied = offset + 1;
            if is_in_url {
                // Writing to a `String` cannot fail.
                write!(escaped, "%{byte:02X}").ok();
                continue;
            }

            if is_special {
                self.push_escape(byte, &mut escaped);
            } else {
                escaped.push(char::from(byte));
            }
            escaped.extend(splits.then_some(ZERO_WIDTH_SPACE));
        }

        (copied > 0).then(|| escaped + &text[copied..])
    }

    /// Returns true if `byte` gets its usual escape in a URL too. Telegram removes escapes before
    /// it looks for links, and encoding `&` would change the query.
    fn is_escaped_in_urls(self, byte: u8) -> bool {
        byte == b'&' || matches!(self, Self::TelegramMarkdown | Self::TelegramMarkdownV2)
    }

    /// Returns true if `byte` has a meaning between `before` and `after`.
    fn is_special(self, before: &str, byte: u8, after: &str) -> bool {
        match self {
            Self::Plain | Self::Mentions | Self::Unescapable => false,
            Self::Slack => b"&<>".contains(&byte),
            Self::Markdown | Self::Feishu => match byte {
                b'_' => {
                    !(before.ends_with(char::is_alphanumeric)
                        && after.starts_with(char::is_alphanumeric))
                }
                b'#' | b'>' => before.ends_with('\n'),
                b'&' => after
                    .trim_start_matches(|next: char| next == '#' || next.is_ascii_alphanumeric())
                    .starts_with(';'),
                _ => b"\\*`[]~<|".contains(&byte),
            },
            Self::JiraWiki => b"[]{}!*|".contains(&byte),
            Self::TelegramMarkdown => b"_*`[".contains(&byte),
            Self::TelegramMarkdownV2 => b"\\_*[]()~`>#+-=|{}.!".contains(&byte),
        }
    }

    /// Returns true if `byte` starts a broadcast mention, or markup that has no escape.
    fn needs_split(self, before: &str, byte: u8, after: &str) -> bool {
        match byte {
            b'@' => {
                !before.ends_with(|last: char| last.is_ascii_alphanumeric()) && is_broadcast(after)
            }
            b'<' => self == Self::Unescapable || after.strip_prefix('!').is_some_and(is_broadcast),
            b']' => self == Self::Unescapable && after.starts_with('('),
            _ => false,
        }
    }

    fn push_escape(self, byte: u8, escaped: &mut String) {
        match (self, byte) {
            (Self::Slack, b'&') => escaped.push_str("&amp;"),
            (Self::Slack, b'<') => escaped.push_str("&lt;"),
            (Self::Slack, _) => escaped.push_str("&gt;"),
            (Self::Feishu, _) => escaped.extend(["&#", &byte.to_string(), ";"]),
            _ => escaped.extend(['\\', char::from(byte)]),
        }
    }
}

/// Where a text has an HTTP URL.
#[derive(Debug, Default)]
struct Url {
    /// From the colon after the scheme to the end.
    span: Range<usize>,
    /// The end of an IPv6 address in brackets, which cannot be encoded. 0 for any other host.
    brackets_end: usize,
}

impl Url {
    /// Returns the URL whose scheme ends at `colon`, if there is one.
    fn at(text: &str, colon: usize) -> Option<Self> {
        let (before, rest) = text.split_at(colon);
        let host = rest.strip_prefix("://")?;
        if !before.ends_with("http") && !before.ends_with("https") {
            return None;
        }

        let mut open = 0_usize;
        let length = rest.find(|next: char| match next {
            '[' => {
                open += 1;
                false
            }
            ']' if open > 0 => {
                open -= 1;
                false
            }
            _ => next.is_whitespace() || "]<>\"".contains(next),
        });

        // The brackets of an IPv6 host belong to the URL, unless a `(` follows and makes them a
        // Markdown link.
        let is_address = |next: char| next.is_ascii_hexdigit() || ":.".contains(next);
        let after_address = host
            .strip_prefix('[')
            .and_then(|address| address.trim_start_matches(is_address).strip_prefix(']'))
            .filter(|after| !after.starts_with('('));

        Some(Self {
            span: colon..colon + length.unwrap_or(rest.len()),
            brackets_end: after_address.map_or(0, |after| text.len() - after.len()),
        })
    }
}

/// Which template data is escaped before a field is rendered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Escaped {
    /// For the user's own templates.
    Nothing,
    /// Labels, and broadcast mentions in annotations. For Alertmanager's default templates.
    Labels,
    /// For text that tocsin defines: presets and plain-text messages.
    Everything,
}

/// Percent-encodes the characters that would end a link early. Returns `None` if there are none.
pub(super) fn escape_url(url: &str) -> Option<String> {
    const DELIMITERS: [char; 7] = ['(', ')', '<', '>', '|', ' ', '\n'];
    url.contains(DELIMITERS).then(|| {
        DELIMITERS.into_iter().fold(url.to_owned(), |url, delimiter| {
            url.replace(delimiter, &format!("%{:02X}", u32::from(delimiter)))
        })
    })
}

fn is_broadcast(text: &str) -> bool {
    let word = text.split(|next: char| !next.is_ascii_alphanumeric()).next().unwrap_or_default();
    BROADCASTS.iter().any(|name| name.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_values_are_unchanged() {
        let text =
            "kube_pod_info 10.0.0.1:9100 ops@all.example @allan https://x/a_b?c=1&d=2#e (a > b)";
        for markup in [Markup::Mentions, Markup::Markdown, Markup::Feishu, Markup::Unescapable] {
            assert_eq!(markup.escape(text), None, "{markup:?}");
        }
    }

    #[test]
    fn urls_still_lead_to_the_same_place() {
        let plain = "https://es.example.org:9200/_cluster/~ops/a_ http://[fd00::1]:9100/_x";
        for markup in [Markup::Markdown, Markup::Feishu, Markup::JiraWiki, Markup::Unescapable] {
            assert_eq!(markup.escape(plain), None, "{markup:?}");
        }
        for (markup, text, expected) in [
            (Markup::Markdown, "http://x/?m[]=a*|b _c", "http://x/?m%5B%5D=a%2A%7Cb \\_c"),
            (Markup::Markdown, "[http://x/_a](b)", "\\[http://x/_a\\](b)"),
            (Markup::Markdown, "http://[a](b)<i>_", "http://%5Ba%5D(b)\\<i>\\_"),
            (Markup::Unescapable, "http://x/[a](b)", "http://x/[a%5D(b)"),
            (Markup::JiraWiki, "http://x/{a}", "http://x/%7Ba%7D"),
            (Markup::Mentions, "http://x/@here", "http://x/%40here"),
            (Markup::Slack, "http://x/?a&b", "http://x/?a&amp;b"),
            (Markup::TelegramMarkdown, "http://x/_a", "http://x/\\_a"),
        ] {
            assert_eq!(markup.escape(text).unwrap(), expected);
        }
    }

    /// `·` stands for a zero-width space.
    #[test]
    fn markup_is_escaped() {
        for (markup, text, expected) in [
            (
                Markup::Mentions,
                "@Here, <!channel> <@all> 请@all",
                "@·Here, <·!channel> <@·all> 请@·all",
            ),
            (Markup::Slack, "<a|b> & c", "&lt;a|b&gt; &amp; c"),
            (Markup::Markdown, "[a](b) _c_ &#64;\n# <i>", "\\[a\\](b) \\_c\\_ \\&#64;\n\\# \\<i>"),
            (Markup::Feishu, "<at id=all>*", "&#60;at id=all>&#42;"),
            (Markup::Unescapable, "<users/all> [a](b)", "<·users/all> [a]·(b)"),
            (Markup::JiraWiki, "[~me] {code}", "\\[~me\\] \\{code\\}"),
            (Markup::TelegramMarkdown, "a_b.", "a\\_b."),
            (Markup::TelegramMarkdownV2, "a_b.", "a\\_b\\."),
        ] {
            assert_eq!(markup.escape(text).unwrap().replace(ZERO_WIDTH_SPACE, "·"), expected);
        }
        assert_eq!(escape_url("http://x/a) b").unwrap(), "http://x/a%29%20b");
    }
}
