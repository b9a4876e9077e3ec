//! Renders a linked program.

mod expression;
mod frame;
mod statement;

pub(super) use statement::render;
