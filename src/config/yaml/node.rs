//! Parses YAML into a tree of nodes with positions, within fixed resource limits.
//!
//! An alias shares its anchor's node, so the tree is proportional to the input. Walking the tree
//! copies at most [`MAX_ALIAS_BYTES`] more.

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, ScanError, Span, Tag};

use super::scalar::Scalar;

const MAX_FILE_BYTES: usize = 16 << 20;

/// The nesting limit, with aliases expanded.
const MAX_DEPTH: u32 = 200;

/// About 100 MB of memory.
const MAX_NODES: u32 = 1_000_000;

/// The limit for the total expanded size of a document's aliases.
const MAX_ALIAS_BYTES: u64 = 32 << 20;

/// The memory overhead of a node, excluding its text.
const NODE_BYTES: u64 = 64;

/// A YAML node with its position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The line where the node begins, from 1.
    pub line: u32,
    /// The column in characters, from 1.
    pub column: u32,
    /// The number of characters to underline on that line. At least 1.
    pub width: u32,
    pub kind: NodeKind,
    /// Whether an environment variable was expanded in this node or below it.
    pub(super) is_expanded: bool,
    /// The size in bytes with aliases expanded.
    size: u64,
    depth: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeKind {
    /// A string, number, boolean or null.
    Scalar(Scalar),
    Sequence(Vec<Arc<Node>>),
    /// Entries in file order. Duplicate keys are kept.
    Mapping(Vec<(Arc<Node>, Arc<Node>)>),
}

impl Node {
    fn new(location: Location, kind: NodeKind) -> Result<Self, SyntaxError> {
        let (size, depth) = match &kind {
            NodeKind::Scalar(scalar) => (NODE_BYTES + scalar.text.len() as u64, 1),
            NodeKind::Sequence(items) => measure(items.iter()),
            NodeKind::Mapping(pairs) => measure(pairs.iter().flat_map(|(key, value)| [key, value])),
        };
        if depth > MAX_DEPTH {
            return Err(location.error(format!("nested more than {MAX_DEPTH} levels deep")));
        }
        Ok(Self {
            line: location.line,
            column: location.column,
            width: location.width,
            kind,
            is_expanded: false,
            size,
            depth,
        })
    }

    /// The node of an empty document.
    pub(super) fn null() -> Self {
        let kind = NodeKind::Scalar(Scalar { text: String::new(), plain: true });
        Self { line: 1, column: 1, width: 1, kind, is_expanded: false, size: NODE_BYTES, depth: 1 }
    }

    pub(super) fn expanded_to(&self, kind: NodeKind) -> Self {
        Self { kind, is_expanded: true, ..*self }
    }
}

fn measure<'a>(children: impl Iterator<Item = &'a Arc<Node>>) -> (u64, u32) {
    let (size, depth) = children.fold((0_u64, 0), |(size, depth), child| {
        (size.saturating_add(child.size), child.depth.max(depth))
    });
    (size.saturating_add(NODE_BYTES), depth.saturating_add(1))
}

pub(super) type LineColumn = (u32, u32);

/// Input that is not valid YAML or exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyntaxError {
    /// The line, from 1.
    pub line: u32,
    /// The column in characters, from 1.
    pub column: u32,
    pub message: String,
}

/// Parses the first document. Returns a null node if there is none.
pub fn parse(text: &str) -> Result<Arc<Node>, SyntaxError> {
    parse_first(text).map(|(root, _)| root)
}

/// Like [`parse`], but also returns the line and column of any content after the first document.
pub(super) fn parse_first(text: &str) -> Result<(Arc<Node>, Option<LineColumn>), SyntaxError> {
    if text.len() > MAX_FILE_BYTES {
        let message = format!("the file is larger than {} MiB", MAX_FILE_BYTES >> 20);
        return Err(SyntaxError { line: 1, column: 1, message });
    }
    let mut builder = Builder::default();
    let mut events = events(text);
    while let Some(event) = events.next() {
        let (event, span) = event.map_err(|error| scan_error(&root_cause(text, error)))?;
        if let Some(root) = builder.event(event, span)? {
            let rest = events.find_map(|event| match event {
                Err(error) => Some(*error.marker()),
                // The parser reports an empty document as `~`.
                Ok((Event::Scalar { value, .. }, _)) if matches!(&*value, "" | "~") => None,
                Ok((
                    Event::Scalar { .. } | Event::SequenceStart { .. } | Event::MappingStart { .. },
                    span,
                )) => Some(span.start),
                Ok(_) => None,
            });
            return Ok((root, rest.map(|at| (number(at.line()), number(at.col() + 1)))));
        }
    }
    Ok((Arc::new(Node::null()), None))
}

pub(super) fn events(text: &str) -> impl Iterator<Item = Result<(Event<'_>, Span), ScanError>> {
    let options = granit_parser::options! {
        flow_nesting_limit: 200,
        block_nesting_limit: 200,
        block_scalar_eof_without_line_feed: true
    };
    Parser::new_from_str_with_options(text, options)
}

/// A string that lacks its closing quote ends at the next string's opening one, which may be far
/// below. Strict indentation finds the line after the mistake.
fn root_cause(text: &str, error: ScanError) -> ScanError {
    let (ErrorKind::InvalidTrailingSingleQuotedScalar
    | ErrorKind::InvalidTrailingDoubleQuotedScalar) = error.kind()
    else {
        return error;
    };

    let options = granit_parser::options! { strict_indentation: true };
    let strict = Parser::new_from_str_with_options(text, options).find_map(Result::err);
    strict.filter(|it| matches!(it.kind(), ErrorKind::InvalidQuotedScalarIndent)).unwrap_or(error)
}

pub(super) fn scan_error(error: &ScanError) -> SyntaxError {
    let mark = error.marker();
    Location { line: number(mark.line()), column: number(mark.col() + 1), width: 1 }
        .error(error.info())
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Location {
    line: u32,
    column: u32,
    width: u32,
}

impl Location {
    pub(super) fn of(span: Span) -> Self {
        let one_line = span.start.line() == span.end.line();
        let width = if one_line { span.end.col().saturating_sub(span.start.col()) } else { 1 };
        let (line, column) = (number(span.start.line()), number(span.start.col() + 1));
        Self { line, column, width: number(width).max(1) }
    }

    pub(super) fn error(self, message: String) -> SyntaxError {
        SyntaxError { line: self.line, column: self.column, message }
    }
}

fn number(value: usize) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

/// Builds the tree from parser events.
#[derive(Default)]
pub(super) struct Builder {
    open: Vec<Open>,
    anchors: HashMap<usize, Arc<Node>>,
    root: Option<Arc<Node>>,
    nodes: u32,
    expanded: u64,
}

struct Open {
    location: Location,
    anchor: usize,
    kind: OpenKind,
}

enum OpenKind {
    Sequence(Vec<Arc<Node>>),
    Mapping { pairs: Vec<(Arc<Node>, Arc<Node>)>, key: Option<Arc<Node>> },
}

impl Builder {
    /// Handles one event. Returns the root at the end of the first document.
    pub(super) fn event(
        &mut self,
        event: Event<'_>,
        span: Span,
    ) -> Result<Option<Arc<Node>>, SyntaxError> {
        let location = Location::of(span);
        self.nodes += 1;
        if self.nodes > MAX_NODES {
            return Err(location.error(format!("more than {MAX_NODES} values")));
        }

        match event {
            Event::DocumentEnd { .. } => return Ok(self.root.take()),
            Event::Scalar { value, style, anchor_id: anchor, tag, .. } => {
                let scalar = scalar(&value, style, tag.as_deref(), location)?;
                let node = Node::new(location, NodeKind::Scalar(scalar))?;
                self.add(Arc::new(node), anchor);
            }
            Event::Alias { anchor_id: anchor, .. } => {
                let node = self.anchors.get(&anchor).cloned();
                let node = node.ok_or_else(|| {
                    location.error("the anchor's value contains itself".to_owned())
                })?;

                // Nested aliases grow exponentially, so a small file could exhaust memory.
                self.expanded = self.expanded.saturating_add(node.size);
                if self.expanded > MAX_ALIAS_BYTES {
                    let max = MAX_ALIAS_BYTES >> 20;
                    return Err(location.error(format!("aliases expand to more than {max} MiB")));
                }
                self.add(node, 0);
            }
            Event::SequenceStart { anchor_id: anchor, .. } => {
                self.open.push(Open { location, anchor, kind: OpenKind::Sequence(Vec::new()) });
            }
            Event::MappingStart { anchor_id: anchor, .. } => {
                let kind = OpenKind::Mapping { pairs: Vec::new(), key: None };
                self.open.push(Open { location, anchor, kind });
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                if let Some(Open { location, anchor, kind }) = self.open.pop() {
                    let kind = match kind {
                        OpenKind::Sequence(items) => NodeKind::Sequence(items),
                        OpenKind::Mapping { pairs, .. } => NodeKind::Mapping(pairs),
                    };
                    self.add(Arc::new(Node::new(location, kind)?), anchor);
                }
            }
            _ => {}
        }
        Ok(None)
    }

    fn add(&mut self, node: Arc<Node>, anchor: usize) {
        if anchor != 0 {
            self.anchors.insert(anchor, Arc::clone(&node));
        }
        match self.open.last_mut().map(|open| &mut open.kind) {
            None => self.root = Some(node),
            Some(OpenKind::Sequence(items)) => items.push(node),
            Some(OpenKind::Mapping { pairs, key }) => match key.take() {
                None => *key = Some(node),
                Some(key) => pairs.push((key, node)),
            },
        }
    }
}

/// Applies a scalar's tag. `!!str` and unknown tags force a string, other core tags keep it plain,
/// and `!!binary` is decoded.
fn scalar(
    text: &str,
    style: ScalarStyle,
    tag: Option<&Tag>,
    location: Location,
) -> Result<Scalar, SyntaxError> {
    let plain = match tag {
        None => style.is_plain(),
        Some(tag) if tag.parts() == ("!", "") => false,
        Some(tag) => tag.core_suffix().is_some_and(|suffix| suffix != "str"),
    };
    let binary = tag
        .and_then(|tag| tag.suffix_in_namespace("tag:yaml.org,2002:"))
        .is_some_and(|suffix| suffix == "binary");
    if !binary {
        return Ok(Scalar { text: text.to_owned(), plain });
    }
    let packed: String = text.split_ascii_whitespace().collect();
    let bytes = base64::engine::general_purpose::STANDARD.decode(packed).ok();
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    let text = text.ok_or_else(|| {
        location.error("!!binary value is not the base64 encoding of a UTF-8 string".to_owned())
    })?;
    Ok(Scalar { text, plain: false })
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    /// Prints the tree as flow YAML, with the position after each scalar and non-plain scalars
    /// quoted.
    fn show(node: &Node) -> String {
        match &node.kind {
            NodeKind::Scalar(Scalar { text, plain: true }) => {
                format!("{text}@{}:{}", node.line, node.column)
            }
            NodeKind::Scalar(Scalar { text, plain: false }) => {
                format!("{text:?}@{}:{}", node.line, node.column)
            }
            NodeKind::Sequence(items) => {
                format!("[{}]", items.iter().map(|item| show(item)).collect::<Vec<_>>().join(", "))
            }
            NodeKind::Mapping(pairs) => {
                let pairs =
                    pairs.iter().map(|(key, value)| format!("{}: {}", show(key), show(value)));
                format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
            }
        }
    }

    #[test]
    fn keeps_positions_and_quoting() {
        let root = parse("a: 1\nbé:\n  - 'x'\n  - {c: \"d\"}\n").unwrap();
        assert_eq!(show(&root), r#"{a@1:1: 1@1:4, bé@2:1: ["x"@3:5, {c@4:6: "d"@4:9}]}"#);
    }

    /// The YAML specification forbids this, but Prometheus and Alertmanager accept it.
    #[test]
    fn a_quoted_string_can_continue_at_any_indentation() {
        for text in ["- a: \"b\nc\"", "- a: 'b\n\tc'"] {
            assert_eq!(show(&parse(text).unwrap()), r#"[{a@1:3: "b c"@1:6}]"#);
        }
    }

    /// As in Prometheus and Alertmanager. A key with a line break would be another key.
    #[test]
    fn a_block_scalar_at_the_end_gains_no_line_break() {
        for (text, value) in [("a: >\n  b", "b"), ("a: |\n  b", "b"), ("a: |\n  b\n", "b\n")] {
            let shown = show(&parse(text).unwrap());
            assert!(shown.contains(&format!(" {value:?}@")), "{shown}");
        }
    }

    #[test]
    fn an_unclosed_quote_is_reported_where_it_is() {
        let line = |text| parse(text).unwrap_err().line;
        assert_eq!(line("a: 1\nb: \"c\nd: 2\n"), 2);
        assert_eq!(line("a: 1\nb: \"c\nd: 2\ne: 3\nf: \"g\"\n"), 3);
        assert_eq!(line("a: 1\nb: 'c\nd: 2\ne: 3\nf: 'g'\n"), 3);
    }

    #[test]
    fn reads_the_first_document_only() {
        assert_eq!(show(&parse("a: 1\n---\nb: [\n").unwrap()), "{a@1:1: 1@1:4}");
        for (text, rest) in [
            ("---\na: 1\n---\n\nb: 2\n", Some(5)),
            ("a: 1\n...\n---\n---\n- b\n", Some(5)),
            ("a: 1\n---\n]", Some(3)),
            ("---\na: 1\n---\n# the end\n...\n", None),
        ] {
            assert_eq!(parse_first(text).unwrap().1.map(|(line, _)| line), rest, "{text}");
        }
        assert_eq!(show(&parse("").unwrap()), "@1:1");
        assert_eq!(show(&parse("# nothing\n").unwrap()), "@1:1");
    }

    #[test]
    fn aliases_share_their_anchor() {
        assert_eq!(show(&parse("a: &x [1]\nb: *x\n").unwrap()), "{a@1:1: [1@1:8], b@2:1: [1@1:8]}");
        let error = parse("a: &x [*x]\n").unwrap_err();
        assert_eq!((error.line, error.column), (1, 8));
        assert!(parse("a: *x\n").is_err());
    }

    #[test]
    fn tags_set_the_scalar_type() {
        let root = parse("[!!str 1, !!int '2', !custom 3, ! 4, !!binary aGk=]").unwrap();
        let NodeKind::Sequence(items) = &root.kind else { panic!("a list") };
        let scalars: Vec<(&str, bool)> = items
            .iter()
            .map(|item| match &item.kind {
                NodeKind::Scalar(scalar) => (scalar.text.as_str(), scalar.plain),
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(scalars, [("1", false), ("2", true), ("3", false), ("4", false), ("hi", false)]);
        assert!(parse("!!binary '*'").is_err());
    }

    #[test]
    fn enforces_resource_limits() {
        let mut bomb = String::from("a0: &a0 [1,1,1,1,1,1,1,1,1]\n");
        for level in 1..30 {
            let alias = format!("*a{},", level - 1).repeat(9);
            writeln!(bomb, "a{level}: &a{level} [{alias}]").unwrap();
        }
        assert!(parse(&bomb).unwrap_err().message.contains("aliases expand to"));
        let text = "x".repeat(5_000);
        let long = format!(
            "a: &a {text}\nb: &b [{}]\nc: [{}]\n",
            "*a,".repeat(1_000),
            "*b,".repeat(1_000)
        );
        assert!(parse(&long).unwrap_err().message.contains("aliases expand to"));
        let mut full = Builder { nodes: MAX_NODES, ..Builder::default() };
        let (event, span) = events("a").next().unwrap().unwrap();
        assert!(full.event(event, span).unwrap_err().message.contains("more than"));
        assert!(parse(&"[".repeat(300)).is_err());
        assert!(parse(&"- ".repeat(300)).is_err());
        let mut deep = String::from("a0: &a0 1\n");
        for level in 1..40 {
            let (open, close) = ("[".repeat(10), "]".repeat(10));
            writeln!(deep, "a{level}: &a{level} {open}*a{}{close}", level - 1).unwrap();
        }
        assert!(parse(&deep).unwrap_err().message.contains("nested"));
    }
}
