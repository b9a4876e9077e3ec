//! Finds the mentions in a chat message, so that a minimal message wakes the same people.

/// Further mentions are dropped, so that they leave room for the message.
const MAX_BYTES: usize = 256;
/// How each mention in angle brackets starts and ends.
const TAGS: [(&str, &str); 7] = [
    ("<@", ">"),
    ("<!here", ">"),
    ("<!channel", ">"),
    ("<!everyone", ">"),
    ("<!subteam", ">"),
    ("<users/", ">"),
    ("<at ", "</at>"),
];

/// Distinct mentions in the order in which they were found.
#[derive(Debug, Default)]
pub(super) struct Mentions(Vec<String>);

impl Mentions {
    pub(super) fn add_from(&mut self, text: &str) {
        for (at, _) in text.match_indices(['@', '<']) {
            let (before, rest) = text.split_at(at);
            let Some(mention) = name(before, rest).or_else(|| tag(before, rest)) else { continue };
            if self.0.iter().map(String::len).sum::<usize>() + mention.len() > MAX_BYTES {
                return;
            }
            if !self.0.contains(&mention) {
                self.0.push(mention);
            }
        }
    }

    /// The mentions with spaces between them.
    pub(super) fn line(&self) -> String {
        self.0.join(" ")
    }
}

/// `@name` at the start of `rest`, unless it is part of an address or a URL.
fn name(before: &str, rest: &str) -> Option<String> {
    let after = rest.strip_prefix('@')?;
    let joins = |last: char| last.is_ascii_graphic() && !"(*,>".contains(last);
    if before.ends_with(joins) || !after.starts_with(char::is_alphanumeric) {
        return None;
    }
    let name =
        after.split(|next: char| !next.is_alphanumeric() && !"._-:\\".contains(next)).next()?;
    Some(format!("@{}", name.replace('\\', "").trim_end_matches(['.', ':'])))
}

/// One of [`TAGS`] at the start of `rest`, unless it is escaped.
fn tag(before: &str, rest: &str) -> Option<String> {
    let (_, end) = TAGS.into_iter().find(|(start, _)| rest.starts_with(start))?;
    let length = rest[..rest.floor_char_boundary(MAX_BYTES)].find(end)? + end.len();
    (!before.ends_with('\\')).then(|| rest[..length].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mentions_that_take_effect_are_found() {
        for (text, expected) in [
            ("cc @ops-db, (@on\\_call) and @ops-db.", "@ops-db @on_call"),
            ("<@&42> <!subteam^S1|db><at id=all></at>", "<@&42> <!subteam^S1|db> <at id=all></at>"),
            ("a@b.example http://x/@c @ @\u{200b}all \\<@d> &lt;!here&gt; <!doctype html> <@", ""),
        ] {
            let mut mentions = Mentions::default();
            mentions.add_from(text);
            assert_eq!(mentions.line(), expected);
        }
    }
}
