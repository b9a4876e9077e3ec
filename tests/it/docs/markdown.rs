//! Reads the repository's files, and the subset of Markdown that its pages use.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Reads a file. A relative `path` starts at the repository's root.
pub(crate) fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The anchor that GitHub generates for a heading.
fn anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    title.chars().filter(|c| c.is_alphanumeric() || ['-', '_'].contains(c)).collect()
}

/// Reads what a link such as `docs/install.md#the-service` points to: that section with its
/// subsections. Without an anchor, this is the whole file.
pub(crate) fn section(link: &str) -> String {
    let Some((path, wanted)) = link.split_once('#') else { return read(link) };
    let level = |heading: &str| heading.bytes().take_while(|byte| *byte == b'#').count();

    let text = read(path);
    let page = Page::parse(&text);
    let mut headings = page.headings().skip_while(|heading| anchor(heading) != wanted);
    let first = headings.next().unwrap_or_else(|| panic!("{link} does not exist"));
    let next = headings.find(|heading| level(heading) <= level(first));

    let lines = text.lines().skip_while(|line| *line != first);
    lines.take_while(|line| Some(*line) != next).flat_map(|line| [line, "\n"]).collect()
}

/// The files below `directory` with this extension, except hidden files and build output.
pub(crate) fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let entry = entry.expect("an entry");
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || name == "target" || name == "node_modules" {
            continue;
        }
        let path = entry.path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|other| other == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Returns true if the Rust file holds only tests.
pub(crate) fn is_test(file: &Path) -> bool {
    let file = file.strip_prefix(root()).unwrap_or(file);
    file.file_name().is_some_and(|name| name == "tests.rs")
        || file.components().any(|part| part.as_os_str().to_string_lossy().ends_with("tests"))
}

/// A fenced code block.
pub(crate) struct Block {
    /// The last line of prose before it.
    pub(super) introduction: String,
    pub(super) language: String,
    pub(crate) text: String,
}

pub(crate) struct Page {
    /// The lines outside code blocks.
    pub(super) prose: Vec<String>,
    pub(crate) blocks: Vec<Block>,
}

impl Page {
    pub(crate) fn read(path: impl AsRef<Path>) -> Self {
        Self::parse(&read(path))
    }

    /// Reads a [`section`].
    pub(crate) fn section(link: &str) -> Self {
        Self::parse(&section(link))
    }

    fn parse(text: &str) -> Self {
        let mut page = Self { prose: Vec::new(), blocks: Vec::new() };
        let mut open: Option<Block> = None;
        for line in text.lines() {
            match (line.trim_start().strip_prefix("```"), &mut open) {
                (Some(language), None) => {
                    let introduction = page.prose.iter().rfind(|text| !text.is_empty());
                    open = Some(Block {
                        introduction: introduction.cloned().unwrap_or_default(),
                        language: language.to_owned(),
                        text: String::new(),
                    });
                }
                (Some(_), Some(_)) => page.blocks.extend(open.take()),
                (None, Some(block)) => block.text.extend([line, "\n"]),
                (None, None) => page.prose.push(line.to_owned()),
            }
        }
        page
    }

    /// The body rows of every table whose header line starts with `header`.
    pub(crate) fn table(&self, header: &str) -> Vec<Vec<String>> {
        let tables = self.prose.split(|line| !line.starts_with('|'));
        tables
            .filter(|lines| lines.first().is_some_and(|line| line.starts_with(header)))
            .flat_map(|lines| lines.iter().skip(2))
            .map(|line| cells(line))
            .collect()
    }

    fn headings(&self) -> impl Iterator<Item = &str> {
        self.prose.iter().map(String::as_str).filter(|line| line.starts_with('#'))
    }

    pub(super) fn anchors(&self) -> BTreeSet<String> {
        self.headings().map(anchor).collect()
    }
}

/// The cells of a table row.
fn cells(row: &str) -> Vec<String> {
    let row = row.replace("\\|", "&#124;");
    let row = row.trim().strip_prefix('|').unwrap_or_default();
    row.split_terminator('|').map(|cell| cell.trim().to_owned()).collect()
}

/// The contents of the code spans in `text`.
pub(crate) fn code_spans(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}
