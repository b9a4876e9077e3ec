//! Fits output to a terminal. Piped output is never wrapped, because programs read it by line.

mod wrap;

use std::io::IsTerminal;
use std::os::fd::AsFd;

use rustix::termios::tcgetwinsize;

use self::wrap::width;
pub(super) use self::wrap::wrap;

/// For a terminal that reports no size.
const DEFAULT_COLUMNS: usize = 100;
const MIN_COLUMNS: usize = 40;
/// In a table that does not fit, a longer cell shifts only its own row.
const MAX_CELL_COLUMNS: usize = 40;
const PROGRAMS: [&str; 2] = ["tocsin ", "amtool "];
const BOLD: &str = "\x1b[1m";
const RESET: &str = "\x1b[0m";
const GAP: &str = "  ";
/// Starts the part of a row that has moved to the next line.
pub(super) const FOLD: &str = "    ";

/// Prints a line to standard error.
pub(super) fn note(line: &str) {
    eprint!("{}", Screen::of(std::io::stderr()).fit(line));
}

/// Prints text that advises commands. A terminal shows them in bold, because a shell would run the
/// output of a command that is pasted with its backticks.
pub(super) fn print_advice(text: &str) {
    let text = Screen::stdout().fit(text);
    let has_styles = std::io::stdout().is_terminal()
        && std::env::var_os("NO_COLOR").is_none()
        && std::env::var_os("TERM").is_some_and(|name| name != "dumb");
    print!("{}", if has_styles { with_bold_commands(&text) } else { text });
}

/// Other backticks stay, because they may be part of a name or a response.
fn with_bold_commands(text: &str) -> String {
    let mut styled = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('`') {
        if PROGRAMS.iter().any(|program| after.starts_with(program))
            && let Some((command, tail)) = after.split_once('`')
        {
            styled.extend([before, BOLD, command, RESET]);
            rest = tail;
        } else {
            styled.extend([before, "`"]);
            rest = after;
        }
    }
    styled + rest
}

/// Where output goes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Screen {
    pub(super) columns: usize,
}

impl Screen {
    pub(super) const PIPE: Self = Self { columns: usize::MAX };

    pub(super) fn stdout() -> Self {
        Self::of(std::io::stdout())
    }

    fn of(stream: impl AsFd) -> Self {
        match tcgetwinsize(stream).map(|size| usize::from(size.ws_col)) {
            Ok(0) => Self { columns: DEFAULT_COLUMNS },
            Ok(columns) => Self { columns: columns.max(MIN_COLUMNS) },
            Err(_not_a_terminal) => Self::PIPE,
        }
    }

    pub(super) fn fits(self, line: &str) -> bool {
        width(line) <= self.columns
    }

    /// Wraps the lines that are too long, and ends each line with a newline.
    pub(super) fn fit(self, text: &str) -> String {
        let mut lines = Vec::new();
        for line in text.lines() {
            if self.fits(line) {
                lines.push(line.to_owned());
            } else {
                let (label, rest) = self.split_label(line);
                let indent = " ".repeat(width(label).max(GAP.len()));
                lines.extend(wrap(label, &indent, rest, self.columns));
            }
        }
        lines.into_iter().map(|line| line + "\n").collect()
    }

    /// A label, such as a time or a verdict, ends with two spaces. The text continues beside it.
    fn split_label(self, line: &str) -> (&str, &str) {
        let start = &line[..line.floor_char_boundary(self.columns / 3)];
        let mut ends = start.rmatch_indices(GAP).map(|(at, _)| at + GAP.len());
        line.split_at(ends.find(|end| !line[*end..].starts_with(' ')).unwrap_or(0))
    }

    /// Aligns the rows, and returns the text of each. The columns that do not fit move to the next
    /// line.
    pub(super) fn table(self, rows: &[Vec<String>]) -> Vec<String> {
        let widths = self.column_widths(rows);
        let mut texts = Vec::new();
        for row in rows {
            let mut line = String::new();
            for (cell, columns) in row.iter().zip(&widths) {
                let padding = " ".repeat(columns.saturating_sub(width(cell)));
                line.extend([cell.as_str(), padding.as_str(), GAP]);
            }
            let mut text = self.fit(line.trim_end());

            let moved = row.iter().skip(widths.len()).filter(|cell| !cell.is_empty());
            let moved = Vec::from_iter(moved.map(String::as_str));
            if !moved.is_empty() {
                text += &self.fit(&format!("{FOLD}{}", moved.join(": ")));
            }
            texts.push(text);
        }
        texts
    }

    /// The widths of the columns that stay on a row's first line.
    fn column_widths(self, rows: &[Vec<String>]) -> Vec<usize> {
        let mut widths = vec![0; rows.first().map_or(0, Vec::len)];
        for row in rows {
            for (widest, cell) in widths.iter_mut().zip(row) {
                *widest = width(cell).max(*widest);
            }
        }

        let total = |widths: &[usize]| {
            widths.iter().sum::<usize>() + GAP.len() * widths.len().saturating_sub(1)
        };
        if total(&widths) > self.columns {
            // The last column has the sentences, which read better on a line of their own.
            widths.iter_mut().rev().skip(1).for_each(|it| *it = MAX_CELL_COLUMNS.min(*it));
        }
        while widths.len() > 1 && total(&widths) > self.columns {
            widths.pop();
        }
        widths
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_loses_its_backticks() {
        assert_eq!(
            with_bold_commands("`db` isn`t up. Run `tocsin check`."),
            "`db` isn`t up. Run \x1b[1mtocsin check\x1b[0m."
        );
    }

    #[test]
    fn text_continues_beside_its_label() {
        let line = "✗ Pager  oncall has been failing for 5m\n";
        let wrapped = "✗ Pager  oncall has been failing\n         for 5m\n";
        assert_eq!(Screen { columns: 35 }.fit(line), wrapped);
        assert_eq!(Screen::PIPE.fit(line), line);
    }

    #[test]
    fn the_columns_that_do_not_fit_move_to_the_next_line() {
        let rows = [["1", "oncall", "repeat", "200 OK"], ["10", "db", "silenced", ""]];
        let rows = rows.map(|row| row.map(String::from).to_vec());
        let folded = "1   oncall\n    repeat: 200 OK\n10  db\n    silenced\n";
        assert_eq!(Screen { columns: 19 }.table(&rows).concat(), folded);
        let whole = "1   oncall  repeat    200 OK\n10  db      silenced\n";
        assert_eq!(Screen::PIPE.table(&rows).concat(), whole);
    }
}
