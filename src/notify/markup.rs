//! Escapes text for a service's markup, so that labels cannot become links, formatting or mentions.
//!
//! Only characters that would take effect are escaped, so ordinary values such as `kube_pod_info`
//! or `10.0.0.1:9100` stay as they are.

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
        for (at, byte) in text.bytes().enumerate().filter(|(_, byte)| byte.is_ascii_punctuation()) {
            let (before, after) = (&text[..at], &text[at + 1..]);
            let is_special = self.is_special(before, byte, after);
            let splits = self.needs_split(before, byte, after);
            if !is_special && !splits {
                continue;
            }
            escaped.push_str(&text[copied..at]);
            copied = at + 1;
            if is_special {
                self.push_escape(byte, &mut escaped);
            } else {
                escaped.push(char::from(byte));
            }
            escaped.extend(splits.then_some(ZERO_WIDTH_SPACE));
        }
        (copied > 0).then(|| escaped + &text[copied..])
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
