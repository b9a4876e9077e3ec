//! Parses template source into trees in which functions and variables are already resolved.

mod cursor;
mod expression;
mod number;
mod scope;
mod source;
mod statement;
mod tree;

pub(super) use number::parse_float;
pub(super) use source::Site;
pub(super) use statement::parse;
pub(super) use tree::{
    Binding, Block, BlockKind, Call, Constant, Definition, Expr, ExprKind, Node, NodeKind, Path,
};
