//! Quotes untrusted text for Markdown.

use crate::model::printable_line;

/// Formats text as a code span. No other quoting also stops autolinks and mentions.
pub(super) fn code(text: &str) -> String {
    match printable_line(text.trim()) {
        text if text.is_empty() => text,
        text => format!("`{}`", text.replace('`', "'")),
    }
}

/// Formats a table's row, in which a bar would end the cell even inside a code span.
pub(super) fn row(cells: &[String]) -> String {
    // Renderers disagree on whether `\\|` ends a cell, so a backslash is kept apart from the bar.
    let cells = cells.iter().map(|cell| cell.replace(r"\|", r"\ |").replace('|', r"\|"));
    format!("| {} |\n", Vec::from_iter(cells).join(" | "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_is_escaped_only_in_a_table_and_never_ends_its_cell() {
        assert_eq!(code("Shop | `Errors`\n(5xx)"), "`Shop | 'Errors' (5xx)`");
        assert_eq!(row(&[code("a|b"), code(r"a\|<b>")]).trim(), r"| `a\|b` | `a\ \|<b>` |");
    }
}
