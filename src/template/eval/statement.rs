//! Runs the nodes of a template and writes their output.

use std::sync::Arc;

use super::frame::{Evaluated, Frame};
use crate::template::{
    data::Data,
    error::Error,
    format,
    html::Escaper,
    machine::Machine,
    program::Program,
    syntax::{Block, BlockKind, Expr, ExprKind, Node, NodeKind, Site},
    value::Value,
    view::View,
};

/// The initial capacity of the output buffer, once and again for each alert.
const OUTPUT_BYTES_PER_ALERT: usize = 512;

pub(in crate::template) fn render(
    machine: &mut Machine<'_>,
    program: &Program,
    data: &Arc<Data>,
) -> Result<Vec<u8>, Error> {
    let capacity = (1 + data.alerts.len()) * OUTPUT_BYTES_PER_ALERT;
    let limit = machine.environment.limits.output;
    let mut output = Output { program, bytes: Vec::with_capacity(capacity), limit };
    let (root, data) = (&program.units[0], Value::Data(Arc::clone(data)));
    let (dot, start, mut arguments) =
        (View::of(&data), Site { start: 0, end: 0, offset: 0 }, Vec::new());
    Frame::new(machine, &mut arguments, root, dot)
        .map_err(|message| root.error(start, message))?
        .nested(&start, |frame| output.nodes(frame, &root.definition.body, dot))
        .map_err(|error| *error)?;
    Ok(output.bytes)
}

/// How a sequence of nodes ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flow {
    Completed,
    Break,
    Continue,
}

struct Output<'p> {
    program: &'p Program,
    bytes: Vec<u8>,
    limit: usize,
}

impl Output<'_> {
    fn nodes(
        &mut self,
        frame: &mut Frame<'_, '_>,
        nodes: &[Node],
        dot: View<'_>,
    ) -> Evaluated<Flow> {
        for Node { kind, site } in nodes {
            let before = self.bytes.len();
            match kind {
                NodeKind::Text(text) => self.bytes.extend_from_slice(text.as_bytes()),
                NodeKind::Print(value, escaper) => self.print(frame, value, *escaper, dot)?,
                NodeKind::Bind(binding) => drop(frame.value(binding, dot)?),
                NodeKind::Block(block) => {
                    frame.spend(1, site)?;
                    match frame.nested(site, |frame| self.block(frame, block, dot))? {
                        Flow::Completed => continue,
                        jump => return Ok(jump),
                    }
                }
                NodeKind::Include(include, data) => {
                    frame.spend(1, site)?;
                    self.include(frame, *include, data.as_ref(), dot, site)?;
                    continue;
                }
                NodeKind::Break => return Ok(Flow::Break),
                NodeKind::Continue => return Ok(Flow::Continue),
            }

            if self.bytes.len() > self.limit {
                let limit = self.limit;
                return Err(frame.error(*site, format!("output is longer than {limit} bytes")));
            }
            frame.spend(1 + (self.bytes.len() - before) / 8, site)?;
        }
        Ok(Flow::Completed)
    }

    #[inline]
    fn print(
        &mut self,
        frame: &mut Frame<'_, '_>,
        expr: &Expr,
        escaper: Option<Escaper>,
        dot: View<'_>,
    ) -> Evaluated<()> {
        let computed;
        let value = match frame.borrow(expr, dot) {
            Some(value) => value,
            None => {
                computed = frame.value(expr, dot)?;
                computed.view()
            }
        };
        match (value, escaper) {
            (_, Some(escaper)) => escaper
                .write(frame.machine, value, &mut self.bytes)
                .map_err(|message| frame.error(expr.site, message))?,
            (View::Text(text), None) => self.bytes.extend_from_slice(text),
            (_, None) => format::write_action(&value.to_value(), &mut self.bytes, self.limit),
        }
        Ok(())
    }

    #[inline(never)]
    fn include(
        &mut self,
        frame: &mut Frame<'_, '_>,
        include: usize,
        data: Option<&Expr>,
        dot: View<'_>,
        site: &Site,
    ) -> Evaluated<Flow> {
        let target = frame.unit.targets[include].ok_or_else(|| frame.unit.undefined(include))?;
        let (caller, callee) = (frame.unit, &self.program.units[target]);
        let data = data.map(|data| frame.value(data, dot)).transpose()?;
        let dot = data.as_ref().map_or(View::NIL, |data| data.view());
        frame.nested(site, |frame| {
            let mut frame = Frame::new(frame.machine, frame.arguments, callee, dot)
                .map_err(|message| caller.error(*site, message))?;
            self.nodes(&mut frame, &callee.definition.body, dot)
        })
    }

    #[inline(never)]
    fn block(
        &mut self,
        frame: &mut Frame<'_, '_>,
        block: &Block,
        dot: View<'_>,
    ) -> Evaluated<Flow> {
        let value = frame.value(&block.value, dot)?;
        match block.kind {
            BlockKind::Range => self.range(frame, block, &value.into_value(), dot),
            _ if !value.view().is_true() => self.nodes(frame, &block.otherwise, dot),
            BlockKind::If => self.nodes(frame, &block.body, dot),
            BlockKind::With => self.nodes(frame, &block.body, value.view()),
        }
    }

    fn range(
        &mut self,
        frame: &mut Frame<'_, '_>,
        block: &Block,
        collection: &Value,
        dot: View<'_>,
    ) -> Evaluated<Flow> {
        let targets = match &block.value.kind {
            ExprKind::Bind(binding) => binding.targets.as_slice(),
            _ => &[],
        };
        let len = iterations(collection, targets.len())
            .map_err(|message| frame.error(block.value.last_operand(), message))?;

        if len == 0 {
            // As in Go, a `break` in the else branch ends this loop and not an outer one.
            let flow = self.nodes(frame, &block.otherwise, dot)?;
            return Ok(if flow == Flow::Break { Flow::Completed } else { flow });
        }

        for_each_entry(collection, len, |key, element| {
            frame.spend(1, &block.value.site)?;
            if let [(slot, _), _] = targets {
                frame.variables[*slot] = Some(key.to_value());
            }
            if let [.., (slot, _)] = targets {
                frame.variables[*slot] = Some(element.to_value());
            }
            Ok(self.nodes(frame, &block.body, element)? != Flow::Break)
        })?;
        Ok(Flow::Completed)
    }
}

/// How often a `range` with that many variables runs over `collection`.
fn iterations(collection: &Value, variables: usize) -> Result<usize, String> {
    let shown = || format::for_error(collection, 'v');
    match collection {
        Value::Nil => Ok(0),
        Value::Int(..) | Value::Byte(_) if variables > 1 => {
            Err(format!("can't use {} to iterate over more than one variable", shown()))
        }
        Value::Int(_, count) => Ok(usize::try_from(*count).unwrap_or(0)),
        Value::Byte(count) => Ok(usize::from(*count)),
        _ => (collection.len().filter(|_| !matches!(collection, Value::Str(..))))
            .ok_or_else(|| format!("range can't iterate over {}", shown())),
    }
}

/// Calls `visit` with each key or index and its element, until it returns false.
fn for_each_entry(
    collection: &Value,
    len: usize,
    mut visit: impl FnMut(View<'_>, View<'_>) -> Evaluated<bool>,
) -> Evaluated<()> {
    if let Some(entries) = collection.entries() {
        for (key, element) in entries {
            if !visit(View::Text(key), element)? {
                break;
            }
        }
        return Ok(());
    }

    let (mut key, mut element) = (Value::int(0), Value::Nil);
    for index in 0..len {
        match (collection, &mut element) {
            // Reusing the previous pair saves two atomic operations per label.
            (Value::Pairs(pairs), Value::Pair(pair)) => pair.point_at(pairs, index),
            (Value::Int(kind, _), _) => element = Value::Int(*kind, index as i64),
            (Value::Byte(_), _) => element = Value::Byte(index as u8),
            _ => element = collection.element(index).unwrap_or(Value::Nil),
        }
        if let Value::Int(_, key) = &mut key {
            *key = index as i64;
        }

        if !visit(View::Value(&key), View::of(&element))? {
            break;
        }
    }
    Ok(())
}
