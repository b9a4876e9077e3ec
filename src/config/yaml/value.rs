//! A YAML node during decoding, with its key path and the file's error list.

use std::cell::{RefCell, RefMut};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use super::expand::{Expander, Input};
use super::fields::Fields;
use super::invisible;
use super::node::{Node, NodeKind, parse_first};
use super::scalar::Scalar;
use crate::config::error::{ConfigError, Diagnostic, SourceLine};
use crate::config::position::Position;
use crate::config::variables::{Variables, quotes_part};
use crate::config::warning::{FileReference, FileRole, Remarks, Warning, WarningCode};
use crate::model::{RegexBudget, clip};

/// Parses `text` and decodes its root with `decode`. The error lists all diagnostics in file order.
///
/// `file` names the input in errors, and relative paths are resolved against its directory.
/// An ignored second document and a mistyped label are logged.
pub fn read<T>(
    file: &Path,
    text: &str,
    decode: impl FnOnce(&Value<'_>) -> Option<T>,
) -> Result<T, ConfigError> {
    let (value, remarks) = read_with_remarks(file, text.into(), None, decode)?;
    // The other warnings may advise flags that do not apply to this file.
    let logged = [WarningCode::IgnoredDocument, WarningCode::LabelNameTypo];
    for warning in remarks.warnings.iter().filter(|it| logged.contains(&it.code)) {
        tracing::warn!(component = "configuration", "{warning}");
    }
    Ok(value)
}

/// Like [`read`], but also returns warnings and file references. For untrusted input, `budget`
/// limits the cost of regular expressions.
pub fn read_with_remarks<T>(
    file: &Path,
    input: Input<'_>,
    budget: Option<RegexBudget>,
    decode: impl FnOnce(&Value<'_>) -> Option<T>,
) -> Result<(T, Remarks), ConfigError> {
    let text = input.text;
    let context = FileContext {
        file: Arc::from(file),
        directory: file.parent().map(Path::to_owned).unwrap_or_default(),
        text,
        errors: RefCell::default(),
        remarks: RefCell::default(),
        budget: budget.map(RefCell::new),
        expands_env: input.lookup.is_some(),
    };

    let decoded = match parse_first(text) {
        Ok((root, rest)) => context.expand(root, input).and_then(|root| {
            if let Some(place) = rest {
                context.warn(WarningCode::IgnoredDocument, place, SECOND_DOCUMENT);
            }
            let path = Rc::new(KeyPath::Root);
            decode(&Value { node: &root, key: None, path, context: &context, resolves_paths: true })
        }),
        Err(error) => {
            let error = invisible::syntax_error(text).unwrap_or(error);
            let position = Position::new(Arc::clone(&context.file), error.line, error.column);
            context.push_error(position, 1, String::new(), error.message, None, false);
            None
        }
    };

    let errors = context.errors.into_inner();
    let mut remarks = context.remarks.into_inner();
    let place = |warning: &Warning| warning.position.as_ref().map(|at| (at.line(), at.column()));
    remarks.warnings.sort_by_key(place);
    remarks.warnings.dedup();

    match decoded {
        Some(value) if errors.is_empty() => Ok((value, remarks)),
        _ => Err(ConfigError::Invalid(sorted(errors))),
    }
}

/// Sorts diagnostics by position and removes duplicates.
fn sorted(mut errors: Vec<Diagnostic>) -> Vec<Diagnostic> {
    errors.sort_by_key(|entry| (entry.position.line(), entry.position.column()));
    errors.dedup();
    errors
}

/// State shared by all values of one file.
pub(super) struct FileContext<'a> {
    file: Arc<Path>,
    directory: PathBuf,
    text: &'a str,
    errors: RefCell<Vec<Diagnostic>>,
    remarks: RefCell<Remarks>,
    budget: Option<RefCell<RegexBudget>>,
    expands_env: bool,
}

const SECOND_DOCUMENT: &str =
    "this is a second YAML document, and only the first is read; remove the --- and merge the two";
const UNSUPPORTED_VARIABLE: &str = "only ${NAME} and ${NAME:-default} are expanded, and they \
    cannot be nested; write $${ for the text itself";

/// Further diagnostics are dropped.
const MAX_DIAGNOSTICS: usize = 100;

/// Stands in for a message that would reveal part of a variable's value.
const WITHHELD: &str =
    "invalid after expanding environment variables; the details would show the value";

impl FileContext<'_> {
    /// Returns `None` after reporting the variables that are not set.
    fn expand(&self, root: Arc<Node>, input: Input<'_>) -> Option<Arc<Node>> {
        let Some(lookup) = input.lookup else { return Some(root) };
        let report_unset = &|node: &Node, name: &str| {
            let position = Position::new(Arc::clone(&self.file), node.line, node.column);
            let message = format!("environment variable {name} is not set");
            let help = Some(format!("set it, or write $${{{name}}} for the text itself"));
            self.push_error(position, node.width, String::new(), message, help, true);
        };
        let report_unsupported = &|node: &Node| {
            let place = (node.line, node.column);
            self.warn(WarningCode::UnexpandedVariable, place, UNSUPPORTED_VARIABLE);
        };
        let mut expander =
            Expander { lookup, variables: Variables::default(), report_unset, report_unsupported };
        let root = expander.expand(&root, input.section);
        self.remarks.borrow_mut().variables = expander.variables;
        self.errors.borrow().is_empty().then_some(root)
    }

    fn warn(&self, code: WarningCode, (line, column): (u32, u32), message: &str) {
        let warnings = &mut self.remarks.borrow_mut().warnings;
        if warnings.len() < MAX_DIAGNOSTICS {
            let position = Position::new(Arc::clone(&self.file), line, column);
            warnings.push(Warning::at(code, &position, message));
        }
    }

    /// Removes the values of variables from a message about `node`. Returns `None` if that fails.
    fn redact(&self, node: &Node, message: &str) -> Option<String> {
        let message = self.remarks.borrow().variables.redact(message);
        match &node.kind {
            NodeKind::Scalar(scalar) if node.is_expanded && quotes_part(&message, &scalar.text) => {
                None
            }
            _ => Some(message),
        }
    }

    fn push_error(
        &self,
        position: Position,
        width: u32,
        path: String,
        message: String,
        help: Option<String>,
        secret: bool,
    ) {
        let mut errors = self.errors.borrow_mut();
        if errors.len() < MAX_DIAGNOSTICS {
            let line = SourceLine::new(self.text, &position, width, secret);
            errors.push(Diagnostic { position, path, message, help, line });
        }
    }
}

/// The key path from the root to a value.
enum KeyPath {
    Root,
    Key(Rc<Self>, String),
    Index(Rc<Self>, usize),
}

impl fmt::Display for KeyPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root => Ok(()),
            Self::Key(parent, key) if matches!(**parent, Self::Root) => f.write_str(key),
            Self::Key(parent, key) => write!(f, "{parent}.{key}"),
            Self::Index(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

/// A node with its decoding context. Cheap to clone.
#[derive(Clone)]
pub struct Value<'a> {
    pub(super) node: &'a Node,
    /// The node's key, if its parent is a mapping.
    key: Option<&'a Node>,
    path: Rc<KeyPath>,
    context: &'a FileContext<'a>,
    resolves_paths: bool,
}

impl<'a> Value<'a> {
    #[must_use]
    pub fn position(&self) -> Position {
        self.position_of(self.node)
    }

    /// Returns true for an explicit null or an empty value.
    #[must_use]
    pub fn is_null(&self) -> bool {
        self.scalar().is_some_and(Scalar::is_null)
    }

    #[must_use]
    pub fn kind(&self) -> &'a NodeKind {
        &self.node.kind
    }

    #[must_use]
    pub fn scalar(&self) -> Option<&'a Scalar> {
        match &self.node.kind {
            NodeKind::Scalar(scalar) => Some(scalar),
            _ => None,
        }
    }

    /// Returns true if an environment variable was expanded in the value or below it.
    #[must_use]
    pub fn is_expanded(&self) -> bool {
        self.node.is_expanded
    }

    /// Returns true if the file is read with `--config.expand-env`.
    pub(in crate::config) fn expands_env(&self) -> bool {
        self.context.expands_env
    }

    /// The scalar to read as a number or a boolean. A variable may be quoted, because `${` is not
    /// allowed unquoted in a flow collection.
    pub(super) fn typed_scalar(&self) -> Option<Scalar> {
        let scalar = self.scalar()?;
        Some(Scalar { text: scalar.text.clone(), plain: scalar.plain || self.is_expanded() })
    }

    /// Reports an error at the value.
    pub fn error(&self, message: impl Into<String>) {
        self.record(self.node, message.into(), None, false);
    }

    /// Reports an error at the value, with a hint on how to fix it.
    pub fn error_with_help(&self, message: impl Into<String>, help: impl Into<String>) {
        self.record(self.node, message.into(), Some(help.into()), false);
    }

    /// Reports an error at the value without showing it, because it may be a secret.
    pub fn secret_error(&self, message: impl Into<String>) {
        self.record(self.node, message.into(), None, true);
    }

    /// Reports an error at the value's key.
    pub fn key_error(&self, message: impl Into<String>) {
        self.record(self.key.unwrap_or(self.node), message.into(), None, false);
    }

    /// Reports an error at the value's key, with a hint on how to fix it.
    pub fn key_error_with_help(&self, message: impl Into<String>, help: impl Into<String>) {
        self.record(self.key.unwrap_or(self.node), message.into(), Some(help.into()), false);
    }

    /// Reports a warning at the value. `message` states the problem and then the fix.
    pub fn warn(&self, code: WarningCode, message: impl fmt::Display) {
        let message = self.context.redact(self.node, &message.to_string());
        let message = message.as_deref().unwrap_or(WITHHELD);
        let place = (self.node.line, self.node.column);
        self.context.warn(code, place, &format!("{}: {message}", self.path));
    }

    /// Records that the value names a file.
    pub(super) fn refer_to(&self, path: &Path) {
        let key = self.path.to_string();
        let Some(role) = FileRole::of(&key) else { return };
        let files = &mut self.context.remarks.borrow_mut().files;
        // A value may be decoded again, with its path resolved.
        files.pop_if(|last| last.key == key);
        let in_working_directory = path.is_relative() && !self.resolves_paths;
        let (path, position) = (path.to_owned(), self.position());
        files.push(FileReference { path, role, key, position, in_working_directory });
    }

    /// Returns true if the file has an error so far.
    #[must_use]
    pub fn has_errors(&self) -> bool {
        !self.context.errors.borrow().is_empty()
    }

    /// Runs `decode`. If it reports an error, returns `None` and discards that error.
    pub fn try_decode<T>(&self, decode: impl FnOnce(&Self) -> Option<T>) -> Option<T> {
        let before = self.context.errors.borrow().len();
        let decoded = decode(self);
        let mut errors = self.context.errors.borrow_mut();
        if errors.len() > before {
            errors.truncate(before);
            return None;
        }
        decoded
    }

    /// Returns true if this top-level section of the file has an error so far.
    #[must_use]
    pub fn has_errors_in(&self, section: &str) -> bool {
        let errors = self.context.errors.borrow();
        errors.iter().any(|error| error.path.split('.').next() == Some(section))
    }

    #[must_use]
    pub fn is_mapping(&self) -> bool {
        matches!(self.node.kind, NodeKind::Mapping(_))
    }

    /// Returns the value at `key` of a mapping, unless it is missing or null.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Self> {
        let (_, value) = self.entries().into_iter().find(|(name, _)| *name == key)?;
        (!value.is_null()).then_some(value)
    }

    /// Returns the elements of a list. Null is an empty list, and any other type is reported as an
    /// error.
    #[must_use]
    pub fn items(&self) -> Vec<Self> {
        match &self.node.kind {
            NodeKind::Sequence(items) => items
                .iter()
                .enumerate()
                .map(|(index, item)| Self {
                    node: item,
                    key: None,
                    path: Rc::new(KeyPath::Index(Rc::clone(&self.path), index)),
                    context: self.context,
                    resolves_paths: self.resolves_paths,
                })
                .collect(),
            _ => {
                self.expected_collection("a list");
                Vec::new()
            }
        }
    }

    /// Returns the entries of a mapping with `<<` merges applied, where later keys override earlier
    /// ones. Null is an empty mapping. Other types and duplicate keys are reported as errors.
    #[must_use]
    pub fn entries(&self) -> Vec<(&'a str, Self)> {
        let mut entries: Vec<(&'a str, Self)> = Vec::new();
        let mut indexes: HashMap<&'a str, usize> = HashMap::new();
        for (key, value) in self.merged(true) {
            match indexes.entry(key) {
                Entry::Occupied(slot) => entries[*slot.get()].1 = value,
                Entry::Vacant(slot) => {
                    slot.insert(entries.len());
                    entries.push((key, value));
                }
            }
        }
        entries
    }

    /// Decodes a mapping, then reports each key that `decode` did not request. Null is an empty
    /// mapping.
    pub fn fields<T>(&self, decode: impl FnOnce(&mut Fields<'a>) -> T) -> Option<T> {
        if !self.is_mapping() && !self.is_null() {
            self.expected_collection("a mapping of keys to values");
            return None;
        }
        let mut fields = Fields::new(self.clone(), self.entries());
        let decoded = decode(&mut fields);
        fields.finish();
        Some(decoded)
    }

    /// Returns the option called `name`, or reports `unknown` and lists the options.
    pub fn choose<T: Copy>(&self, name: &str, options: &[(&str, T)], unknown: String) -> Option<T> {
        let found = options.iter().find(|(known, _)| *known == name);
        if found.is_none() {
            let names: Vec<_> = options.iter().map(|(name, _)| *name).collect();
            self.error_with_help(unknown, format!("expected one of: {}", names.join(", ")));
        }
        found.map(|(_, option)| *option)
    }

    /// Reports a type mismatch.
    pub(super) fn expected(&self, what: &str) {
        self.error(format!("must be {what}, not {}", self.describe()));
    }

    /// Describes the value for an error message, quoting it if it is a scalar.
    fn describe(&self) -> String {
        match &self.node.kind {
            NodeKind::Scalar(scalar) if scalar.is_null() => "null".to_owned(),
            NodeKind::Scalar(scalar) => format!("the string {:?}", clip(&scalar.text, 60)),
            NodeKind::Sequence(_) => "a list".to_owned(),
            NodeKind::Mapping(_) => "a mapping".to_owned(),
        }
    }

    /// Sets whether relative paths below this value are resolved against the file's directory.
    /// Alertmanager resolves only some.
    #[must_use]
    pub fn resolving_paths(&self, resolves_paths: bool) -> Self {
        Self { resolves_paths, ..self.clone() }
    }

    /// The remaining regex budget of an untrusted file, or `None` for a trusted one.
    pub fn budget(&self) -> Option<RefMut<'_, RegexBudget>> {
        self.context.budget.as_ref().map(RefCell::borrow_mut)
    }

    /// The directory for relative paths, if they are resolved here.
    pub(super) fn directory(&self) -> Option<&'a Path> {
        self.resolves_paths.then_some(&self.context.directory)
    }

    #[cfg(test)]
    pub(super) fn key_path(&self) -> String {
        self.path.to_string()
    }

    /// Returns true if further errors would be dropped.
    pub(super) fn error_limit_reached(&self) -> bool {
        self.context.errors.borrow().len() >= MAX_DIAGNOSTICS
    }

    /// Reports that a collection was expected, unless the value is null. The message never quotes a
    /// scalar. A scalar at the root is hidden in the snippet too, because the path may point to an
    /// unrelated, sensitive file.
    fn expected_collection(&self, what: &str) {
        let found = match &self.node.kind {
            NodeKind::Scalar(scalar) if scalar.is_null() => return,
            NodeKind::Scalar(_) => "a string",
            NodeKind::Sequence(_) => "a list",
            NodeKind::Mapping(_) => "a mapping",
        };
        let whole_file = matches!(*self.path, KeyPath::Root);
        self.record(self.node, format!("must be {what}, not {found}"), None, whole_file);
    }

    /// The pairs of a mapping in the order in which go-yaml v2 assigns them.
    fn merged(&self, strict: bool) -> Vec<(&'a str, Self)> {
        let NodeKind::Mapping(pairs) = &self.node.kind else {
            self.expected_collection("a mapping of keys to values");
            return Vec::new();
        };

        let mut merged: Vec<(&'a str, Self)> = Vec::with_capacity(pairs.len());
        let mut written: HashMap<&str, u32> = HashMap::new();
        for (key, value) in pairs {
            let NodeKind::Scalar(name) = &key.kind else {
                self.record(key, "a key must be a string".to_owned(), None, false);
                continue;
            };
            if name.plain && name.text == "<<" {
                merged.extend(self.merge_sources(value));
                continue;
            }

            if let Some(line) = written.insert(&name.text, key.line).filter(|_| strict) {
                let help = Some(format!("first set on line {line}"));
                self.record(key, format!("field {} is set twice", name.text), help, false);
            }
            let path = Rc::new(KeyPath::Key(Rc::clone(&self.path), name.text.clone()));
            let value = Self { node: value, key: Some(key), path, ..self.clone() };
            merged.push((&name.text, value));
        }
        merged
    }

    /// Returns the entries that `<<` merges in. In a list of mappings, the first takes precedence.
    fn merge_sources(&self, source: &'a Node) -> Vec<(&'a str, Self)> {
        let value = |node| Self { node, ..self.clone() };
        match &source.kind {
            NodeKind::Mapping(_) => value(source).merged(false),
            NodeKind::Sequence(items)
                if items.iter().all(|item| matches!(item.kind, NodeKind::Mapping(_))) =>
            {
                items.iter().rev().flat_map(|item| value(item).merged(false)).collect()
            }
            _ => {
                self.record(
                    source,
                    "<< needs a mapping or a list of mappings".to_owned(),
                    None,
                    false,
                );
                Vec::new()
            }
        }
    }

    fn position_of(&self, node: &Node) -> Position {
        Position::new(Arc::clone(&self.context.file), node.line, node.column)
    }

    fn record(&self, node: &Node, message: impl Into<String>, help: Option<String>, secret: bool) {
        if self.error_limit_reached() {
            return;
        }
        let line = self.context.text.lines().nth((node.line as usize).saturating_sub(1));
        let found = line.and_then(invisible::in_line);
        let help = match &node.kind {
            NodeKind::Scalar(scalar) if has_variable(&scalar.text) => Some(UNEXPANDED.to_owned()),
            _ => help.and_then(|help| self.context.redact(node, &help)),
        };
        let help = found.map(|(column, found)| format!("column {column} has {found}")).or(help);
        self.context.push_error(
            self.position_of(node),
            node.width,
            self.path.to_string(),
            self.context.redact(node, &message.into()).unwrap_or_else(|| WITHHELD.to_owned()),
            help,
            secret,
        );
    }
}

const UNEXPANDED: &str = "environment variables are not expanded here; --config.expand-env expands ${NAME} in the files of --config.file";

/// Returns true if `text` starts like `$name`, `${name}` or `$(name)`, or contains `${NAME}`.
fn has_variable(text: &str) -> bool {
    let first = text.strip_prefix('$').map(|rest| rest.trim_start_matches(['{', '(']));
    first.is_some_and(|name| name.starts_with(|c: char| c.is_ascii_alphabetic()))
        || text.split("${").skip(1).any(|name| name.starts_with(|c: char| c.is_ascii_uppercase()))
}
