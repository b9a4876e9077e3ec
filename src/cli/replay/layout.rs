//! Lays out a replay report as plain text or Markdown.

use crate::cli::markdown::{self, code};
use crate::cli::terminal::wrap;

/// The width of plain text.
const MAX_COLUMNS: usize = 120;
/// The indentation of a difference's details.
const INDENT: &str = "         ";

/// A report before its layout.
pub(super) struct Report {
    /// The result in sentences.
    pub(super) summary: Vec<String>,
    /// What was replayed.
    pub(super) scope: String,
    pub(super) count_headings: [&'static str; 2],
    /// The name and the two counts of each row.
    pub(super) counts: Vec<(String, [usize; 2])>,
    pub(super) items: Vec<Item>,
}

/// One difference.
pub(super) struct Item {
    /// For example, `LOST`.
    pub(super) kind: String,
    pub(super) change: String,
    /// An affected alert. May be empty.
    pub(super) example: String,
    /// The configuration lines. May be empty.
    pub(super) position: String,
}

impl Report {
    pub(super) fn plain(&self) -> String {
        let mut lines: Vec<String> =
            self.summary.iter().flat_map(|text| wrap("", "", text, MAX_COLUMNS)).collect();
        lines.extend([String::new(), self.scope.clone()]);

        let row = |[old, new]: [&dyn std::fmt::Display; 2], name: &str| {
            let counts = format!("{old:>9}{new:>9}  ");
            wrap(&counts, &" ".repeat(counts.len()), name, MAX_COLUMNS)
        };
        lines.extend(row([&self.count_headings[0], &self.count_headings[1]], "NOTIFICATIONS"));
        lines.extend(self.counts.iter().flat_map(|(name, [old, new])| row([old, new], name)));

        for item in &self.items {
            lines.push(String::new());
            lines.extend(wrap(
                &format!("{:<1$}", item.kind, INDENT.len()),
                INDENT,
                &item.change,
                MAX_COLUMNS,
            ));
            for detail in
                [&item.example, &item.position].into_iter().filter(|text| !text.is_empty())
            {
                lines.extend(wrap(INDENT, INDENT, detail, MAX_COLUMNS));
            }
        }

        lines.join("\n") + "\n"
    }

    pub(super) fn markdown(&self) -> String {
        let mut blocks: Vec<String> = self.summary.iter().map(|text| escape(text) + "\n").collect();
        blocks.push(format!("{}\n", self.scope));
        let counts = self
            .counts
            .iter()
            .map(|(name, [old, new])| vec![code(name), old.to_string(), new.to_string()]);
        blocks.push(table(
            &["Notifications", self.count_headings[0], self.count_headings[1]],
            counts,
        ));
        if !self.items.is_empty() {
            let items = self.items.iter().map(|item| {
                vec![
                    item.kind.clone(),
                    code(&item.change),
                    code(&item.example),
                    code(&item.position),
                ]
            });
            blocks.push(table(&["Result", "Change", "Alert", "Configuration"], items));
        }
        blocks.join("\n")
    }
}

fn table(headings: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let head = [headings.join(" | "), vec!["---"; headings.len()].join(" | ")];
    let head = head.map(|line| format!("| {line} |\n"));
    head.into_iter().chain(rows.map(|cells| markdown::row(&cells))).collect()
}

/// Puts the words of a sentence that have special characters, such as integrations, in code spans.
fn escape(sentence: &str) -> String {
    let is_plain =
        |word: &str| word.chars().all(|one| one.is_alphanumeric() || ".,:'".contains(one));
    let words =
        sentence.split(' ').map(|word| if is_plain(word) { word.to_owned() } else { code(word) });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(example: &str) -> Report {
        let (kind, change) = ("LOST".to_owned(), "was a".to_owned());
        Report {
            summary: vec!["@team/slack[0] would lose all.".to_owned()],
            scope: "1d".to_owned(),
            count_headings: ["OLD", "NEW"],
            counts: vec![(example.to_owned(), [9, 0])],
            items: vec![Item {
                kind,
                change,
                example: example.to_owned(),
                position: String::new(),
            }],
        }
    }

    #[test]
    fn long_labels_are_wrapped_and_kept_whole() {
        let text = report(&"ü".repeat(500)).plain();
        assert_eq!(text.lines().map(|line| line.chars().count()).max(), Some(MAX_COLUMNS));
        assert_eq!(text.matches('ü').count(), 1000);
    }

    #[test]
    fn markdown_has_headings_and_escapes_labels() {
        let text = report("x|`@all\n").markdown();
        assert!(text.starts_with("`@team/slack[0]` would lose all.\n"), "{text}");
        let table = "| Result | Change | Alert | Configuration |\n| --- | --- | --- | --- |\n\
                     | LOST | `was a` | `x\\|'@all` |  |\n";
        assert!(text.ends_with(table), "{text}");
    }
}
