//! Tables and JSON as amtool prints them.

use serde::Serialize;

use crate::model::{printable_line, write_json};

/// A text table. Every cell, including the last, is padded to its column's width plus two spaces.
#[derive(Debug)]
pub(in crate::cli) struct Table(Vec<Vec<String>>);

impl Table {
    pub(in crate::cli) fn new(headings: &[&str]) -> Self {
        Self(vec![headings.iter().map(|&heading| heading.to_owned()).collect()])
    }

    pub(in crate::cli) fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.0.push(cells.into_iter().map(|cell| printable_line(&cell)).collect());
    }

    pub(in crate::cli) fn text(&self) -> String {
        let columns = self.0.iter().map(Vec::len).max().unwrap_or_default();
        let width = |column: usize| {
            self.0
                .iter()
                .filter_map(|row| row.get(column))
                .map(|cell| cell.chars().count())
                .max()
                .unwrap_or(0)
        };
        let widths: Vec<usize> = (0..columns).map(width).collect();
        let mut text = String::new();
        for row in &self.0 {
            for (cell, width) in row.iter().zip(&widths) {
                text.push_str(cell);
                text.extend(std::iter::repeat_n(' ', width + 2 - cell.chars().count()));
            }
            text.push('\n');
        }
        text
    }
}

/// Serializes a value as one line of JSON, with Go's HTML escapes.
pub(in crate::cli) fn json_line(value: &impl Serialize) -> anyhow::Result<String> {
    let mut json = Vec::new();
    write_json(value, &mut json)?;
    Ok(String::from_utf8(json)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_padded_and_stay_on_their_line() {
        let mut table = Table::new(&["ID", "Comment"]);
        table.row(["é-long".to_owned(), "x\ny".to_owned()]);
        assert_eq!(table.text(), "ID      Comment  \né-long  x y      \n");
        assert_eq!(json_line(&["<a&b>"]).unwrap(), r#"["\u003ca\u0026b\u003e"]"#);
    }
}
