//! The parsed form of a template.

use std::{collections::BTreeSet, sync::Arc};

use super::source::{Site, Source};
use crate::template::{function::Function, html::Escaper, value::Value};

/// A named template: a `define` or `block`, or the top level of a source.
#[derive(Debug)]
pub(in crate::template) struct Definition {
    pub(in crate::template) name: Arc<str>,
    pub(in crate::template) source: Arc<Source>,
    /// The offset in the source at which it is defined.
    pub(in crate::template) offset: usize,
    pub(in crate::template) body: Vec<Node>,
    /// The number of variable slots. `$` is slot 0. Zero if the body mentions no variable.
    pub(in crate::template) slots: usize,
    /// The slots that an assignment writes to, which can change their type.
    pub(in crate::template) reassigned: BTreeSet<usize>,
    /// The templates that the body includes, one entry per [`NodeKind::Include`].
    pub(in crate::template) includes: Vec<(Arc<str>, Site)>,
}

impl Definition {
    /// Whether the body is only white space. A blank definition never replaces another one.
    pub(in crate::template) fn is_blank(&self) -> bool {
        let blank = |node: &Node| matches!(&node.kind, NodeKind::Text(t) if t.trim().is_empty());
        self.body.iter().all(blank)
    }
}

#[derive(Debug)]
pub(in crate::template) struct Node {
    pub(in crate::template) kind: NodeKind,
    pub(in crate::template) site: Site,
}

#[derive(Debug)]
pub(in crate::template) enum NodeKind {
    Text(Box<str>),
    /// `{{ value }}`. Only HTML templates have an escaper.
    Print(Expr, Option<Escaper>),
    /// `{{ $x := value }}`, which prints nothing.
    Bind(Expr),
    Block(Box<Block>),
    /// `{{ template "name" data }}`, with an index into [`Definition::includes`].
    Include(usize, Option<Expr>),
    Break,
    Continue,
}

/// `{{ if value }} body {{ else }} otherwise {{ end }}`, and the same for `with` and `range`.
#[derive(Debug)]
pub(in crate::template) struct Block {
    pub(in crate::template) kind: BlockKind,
    pub(in crate::template) value: Expr,
    pub(in crate::template) body: Vec<Node>,
    pub(in crate::template) otherwise: Vec<Node>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::template) enum BlockKind {
    If,
    With,
    Range,
}

impl BlockKind {
    pub(in crate::template) fn keyword(self) -> &'static str {
        match self {
            Self::If => "if",
            Self::With => "with",
            Self::Range => "range",
        }
    }
}

#[derive(Debug, Clone)]
pub(in crate::template) struct Expr {
    pub(in crate::template) kind: ExprKind,
    /// For a call, this is the function or method without its arguments.
    pub(in crate::template) site: Site,
}

#[derive(Debug, Clone)]
pub(in crate::template) enum ExprKind {
    Nil,
    Constant(Box<Constant>),
    Dot,
    /// A variable, by its slot.
    Variable(usize),
    Path(Box<Path>),
    Call(Call),
    /// `(value)`.
    Group(Box<Expr>),
    /// `a | b | c`. It is a list so that a long pipeline needs no recursion.
    Pipe(Vec<Expr>),
    Bind(Box<Binding>),
    /// Valid syntax that can only fail, such as `1 2`. It is an error only if it is reached.
    Invalid(String),
}

#[derive(Debug, Clone)]
pub(in crate::template) struct Constant {
    /// The value where any type is accepted. `None` for an integer that is too large.
    pub(in crate::template) value: Option<Value>,
    /// The value where an integer or a duration is required, which accepts `1e9` too.
    pub(in crate::template) integer: Option<i64>,
}

/// `receiver.A.B args`: fields, map keys and methods. The arguments go to the last name.
#[derive(Debug, Clone)]
pub(in crate::template) struct Path {
    pub(in crate::template) receiver: Expr,
    pub(in crate::template) names: Vec<Box<str>>,
    pub(in crate::template) args: Vec<Expr>,
}

#[derive(Debug, Clone)]
pub(in crate::template) struct Call {
    pub(in crate::template) function: &'static Function,
    pub(in crate::template) args: Vec<Expr>,
    /// The offset after the last argument.
    pub(in crate::template) end: usize,
}

/// `$a := value`, `$a = value`, or `$a, $b := value` in a `range`.
#[derive(Debug, Clone)]
pub(in crate::template) struct Binding {
    pub(in crate::template) targets: Vec<(usize, Site)>,
    pub(in crate::template) is_assignment: bool,
    pub(in crate::template) value: Expr,
}

impl Expr {
    /// The operand that is evaluated last. Go reports a value of the wrong type there.
    pub(in crate::template) fn last_operand(&self) -> Site {
        let last = match &self.kind {
            ExprKind::Call(call) => call.args.last(),
            ExprKind::Path(path) => path.args.last().or_else(|| path.computed_receiver()),
            ExprKind::Group(inner) => Some(&**inner),
            ExprKind::Pipe(stages) => stages.last(),
            ExprKind::Bind(binding) => Some(&binding.value),
            _ => None,
        };
        last.map_or(self.site, Self::last_operand)
    }
}

impl Path {
    /// The receiver, unless it is dot or a variable.
    pub(in crate::template) fn computed_receiver(&self) -> Option<&Expr> {
        let is_named = matches!(self.receiver.kind, ExprKind::Dot | ExprKind::Variable(_));
        (!is_named).then_some(&self.receiver)
    }
}
