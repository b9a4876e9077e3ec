//! Header fields (RFC 5322). A field that is valid on one line is written as Alertmanager writes
//! it.

use super::address::{self, Mailbox};
use super::mime;

/// The longest line that a server must accept, without CRLF.
pub(super) const MAX_LINE_BYTES: usize = 998;
/// The target length of a folded line, which is the limit for lines with encoded words.
const FOLDED_LINE_BYTES: usize = 76;
/// A longer display name is encoded, which splits it into short words.
const MAX_PLAIN_NAME_BYTES: usize = 200;
/// The longest valid address (RFC 5321 4.5.3.1.3).
const MAX_ADDRESS_BYTES: usize = 254;

/// The fields that hold address lists.
const ADDRESS_FIELDS: [&str; 7] =
    ["From", "To", "Cc", "Bcc", "Reply-To", "Sender", "Disposition-Notification-To"];

/// Appends a field with its line ending. Neither `name` nor `value` can start another field.
pub(super) fn push(head: &mut String, name: &str, value: &str) {
    let name: String = name.chars().filter(|c| !c.is_control()).collect();
    let fits = |value: &str| name.len() + ": ".len() + value.len() <= MAX_LINE_BYTES;
    let mut encoded = mime::header_value(value);
    if ADDRESS_FIELDS.contains(&name.as_str())
        && !(mime::is_printable(value) && fits(value))
        && let Ok(mailboxes) = address::parse_list(value)
        && mailboxes.iter().all(|mailbox| mailbox.address.len() <= MAX_ADDRESS_BYTES)
    {
        encoded = mailboxes.iter().map(mailbox).collect::<Vec<_>>().join(", ");
    } else if !fits(&encoded) && !words(&encoded).all(fits) {
        encoded = mime::encoded_text(value);
    }
    head.push_str(&name);
    head.push_str(": ");
    if fits(&encoded) {
        head.push_str(&encoded);
    } else {
        push_folded(head, name.len() + ": ".len(), &encoded);
    }
    head.push_str("\r\n");
}

fn mailbox(Mailbox { name, address }: &Mailbox) -> String {
    let name = match name.as_str() {
        "" => return address.clone(),
        _ if !mime::is_printable(name) || name.len() > MAX_PLAIN_NAME_BYTES => {
            mime::encoded_name(name)
        }
        _ if name.chars().all(|c| c == ' ' || address::is_atom(c)) => name.clone(),
        _ => address::quote(name),
    };
    format!("{name} <{address}>")
}

/// Appends `value` to a line that has `length` bytes, with line breaks before spaces.
fn push_folded(head: &mut String, mut length: usize, value: &str) {
    for (index, word) in words(value).enumerate() {
        if index > 0 && length + word.len() > FOLDED_LINE_BYTES {
            head.push_str("\r\n");
            length = 0;
        }
        head.push_str(word);
        length += word.len();
    }
}

/// Splits text into words, each with the spaces before it. Trailing whitespace is dropped, because a
/// line must not consist of whitespace alone.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text.trim_end();
    std::iter::from_fn(move || {
        let start = rest.find(|c| c != ' ' && c != '\t')?;
        let end = rest[start..].find(' ').map_or(rest.len(), |length| start + length);
        let (word, after) = rest.split_at(end);
        rest = after;
        Some(word)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(name: &str, value: &str) -> String {
        let mut head = String::new();
        push(&mut head, name, value);
        head.strip_suffix("\r\n").unwrap().to_owned()
    }

    #[test]
    fn only_display_names_are_encoded() {
        for (value, expected) in [
            ("Büro <ops@x.org>", "=?utf-8?q?B=C3=BCro?= <ops@x.org>"),
            (
                "\"Ö, (B)\" <b@x.org>,J. Doe <j@x.org>,Ann <a@x.org>",
                "=?utf-8?q?=C3=96=2C_=28B=29?= <b@x.org>, \"J. Doe\" <j@x.org>, Ann <a@x.org>",
            ),
            ("a@x.org,\nü@x.org (Büro)\n", "a@x.org, ü@x.org"),
            ("team:a@x.org,b@x.org; (all)", "team:a@x.org,b@x.org; (all)"),
            ("a@x.org\r\nBcc: b@x.org", "=?utf-8?q?a@x.org=0D=0ABcc:_b@x.org?="),
        ] {
            assert_eq!(field("To", value), format!("To: {expected}"));
        }
    }

    #[test]
    fn only_lines_over_the_limit_are_folded() {
        let longest = format!("{}end", "word ".repeat(198));
        assert_eq!(field("X-A", &longest), format!("X-A: {longest}"));
        let folded = field("X-Ab", &longest);
        assert!(folded.lines().all(|line| line.len() <= 76), "{folded}");
        assert_eq!(folded.replace("\r\n", ""), format!("X-Ab: {longest}"));
    }

    proptest::proptest! {
        #[test]
        fn every_value_is_one_field_of_valid_lines(
            value in "(a{1,1100}| {1,1100}|\t|汉{1,90}|\r\n|(b@x,){1,300}|<c@x>,){0,5}",
            name in "To|Subject",
        ) {
            for (index, line) in field(&name, &value).split("\r\n").enumerate() {
                let is_continued = line.starts_with(' ') && !line.trim().is_empty();
                assert!(line.len() <= 998 && !line.contains(['\r', '\n']), "{line}");
                assert_eq!(is_continued, index > 0, "{line}");
            }
        }
    }
}
