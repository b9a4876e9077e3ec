//! Environment variable expansion, compatible with Go's `os.Expand`.

/// Replaces `$name` and `${name}` with the result of `variable`.
///
/// A bare name is the longest run of ASCII letters, digits and underscores, or one special shell
/// character. In braces, everything up to `}` is the name. A `$` without a name is kept. `${}` and
/// an unclosed `${` are removed.
pub(super) fn expand(text: &str, mut variable: impl FnMut(&str) -> String) -> String {
    let mut expanded = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(dollar) = rest.find('$') {
        expanded.push_str(&rest[..dollar]);
        rest = &rest[dollar + 1..];
        match name(rest) {
            Name::None => expanded.push('$'),
            Name::Malformed { width } => rest = &rest[width..],
            Name::Valid { name, width } => {
                expanded.push_str(&variable(name));
                rest = &rest[width..];
            }
        }
    }
    expanded.push_str(rest);
    expanded
}

/// The token after a `$`, with its width in bytes.
enum Name<'a> {
    None,
    Malformed { width: usize },
    Valid { name: &'a str, width: usize },
}

fn name(text: &str) -> Name<'_> {
    if let Some(inner) = text.strip_prefix('{') {
        return match inner.find('}') {
            None => Name::Malformed { width: 1 },
            Some(0) => Name::Malformed { width: 2 },
            Some(end) => Name::Valid { name: &inner[..end], width: end + 2 },
        };
    }
    let special =
        text.starts_with(|first: char| first.is_ascii_digit() || "*#$@!?-".contains(first));
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let width = if special { 1 } else { text.bytes().take_while(|byte| is_word(byte)).count() };
    if width == 0 { Name::None } else { Name::Valid { name: &text[..width], width } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_as_go_does() {
        let variable = |name: &str| match name {
            "FOO" => "bar".to_owned(),
            "$" => "$".to_owned(),
            _ => String::new(),
        };
        let cases = [
            ("$FOO", "bar"),
            ("${FOO}", "bar"),
            ("x$FOO-y", "xbar-y"),
            ("$FOOD", ""),
            ("$$FOO", "$FOO"),
            ("${$}", "$"),
            ("$UNSET", ""),
            ("$1", ""),
            ("$10", "0"),
            ("a$*b$#c$@d$!e$?f$-g", "abcdefg"),
            ("a$", "a$"),
            ("a$ b", "a$ b"),
            ("$é", "$é"),
            ("${FOO", "FOO"),
            ("${}x", "x"),
            ("${a b}x", "x"),
        ];
        for (text, expected) in cases {
            assert_eq!(expand(text, variable), expected, "{text}");
        }
    }
}
