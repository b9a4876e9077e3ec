//! Follows every path through a template to find the context of each action.

use std::{collections::HashMap, sync::Arc};

use super::{
    context::{Content, Context},
    escaper::Escaper,
    js::{Mode, Slash},
    tokenizer,
};
use crate::model::quote;
use crate::template::{
    error::Error,
    function::Function,
    program::{Program, Unit},
    syntax::{Block, BlockKind, Call, Definition, Expr, ExprKind, Node, NodeKind, Site},
};

/// The limit on examined nodes. Loops and includes can make a node count several times.
const MAX_NODES: usize = 200_000;

/// A long node counts once more for each this many bytes of its source.
const BYTES_PER_NODE: usize = 256;

/// The limit on nested blocks and includes. Deeper ones could not be rendered either.
const MAX_DEPTH: usize = 200;

/// Returns a program whose actions escape their values. It has a copy of each template for each
/// context in which that template is included.
///
/// `depth` is the nesting of the rendering that asks for a route label. It shares the stack.
pub(in crate::template) fn add_escapers(program: &Program, depth: usize) -> Result<Program, Error> {
    let mut analysis =
        Analysis { program, units: Vec::new(), variants: HashMap::new(), nodes: 0, depth };
    let (_, end) = analysis.variant(0, &Context::Data).map_err(Error::Escape)?;
    if end != Context::Data {
        let message = format!("html/template: the template ends {}; close it", end.describe());
        return Err(Error::Escape(message));
    }
    Ok(Program { units: analysis.units.into_iter().flatten().collect() })
}

struct Analysis<'p> {
    program: &'p Program,
    /// The new program. A unit is `None` while it is being analyzed.
    units: Vec<Option<Unit>>,
    /// By the original unit and the context at its start.
    variants: HashMap<(usize, Context), Variant>,
    nodes: usize,
    depth: usize,
}

struct Variant {
    unit: usize,
    /// The context at its end. Until that is known, it is assumed to be the one at its start.
    end: Context,
    /// Whether a recursive include relied on that assumption.
    is_recursive: bool,
}

/// The state for the template that is being copied.
struct Draft<'p> {
    original: &'p Unit,
    targets: Vec<Option<usize>>,
    includes: Vec<(Arc<str>, Site)>,
    /// The contexts at each `break` and `continue` of the loops that are open.
    jumps: Vec<(Context, Site)>,
}

impl Draft<'_> {
    fn error(&self, site: Site, message: &str) -> String {
        format!(
            "html/template:{}: {message}",
            self.original.definition.source.location(site.offset)
        )
    }

    /// Merges the contexts of two paths. `None` is a path that has jumped elsewhere.
    fn merge(
        &self,
        (a, b): (Option<Context>, Option<Context>),
        kind: BlockKind,
        site: Site,
    ) -> Result<Option<Context>, String> {
        let (Some(a), Some(b)) = (&a, &b) else { return Ok(a.or(b)) };
        a.merge(b).map(Some).ok_or_else(|| {
            let (keyword, a, b) = (kind.keyword(), a.describe(), b.describe());
            let message = format!(
                "the paths through {{{{{keyword}}}}} end in different contexts, one {a} and \
                 another {b}; close each tag, quote and comment in the branch that opens it"
            );
            self.error(site, &message)
        })
    }
}

/// Escaped nodes, and the context after them unless they end with a jump.
type Escaped = (Vec<Node>, Option<Context>);

impl<'p> Analysis<'p> {
    /// Returns the unit for a template that starts in `start`, and the context at its end.
    fn variant(&mut self, original: usize, start: &Context) -> Result<(usize, Context), String> {
        let key = (original, start.clone());
        if let Some(variant) = self.variants.get_mut(&key) {
            variant.is_recursive |= self.units[variant.unit].is_none();
            return Ok((variant.unit, variant.end.clone()));
        }
        let unit = self.units.len();
        self.units.push(None);
        self.variants
            .insert(key.clone(), Variant { unit, end: start.clone(), is_recursive: false });

        let original = &self.program.units[original];
        let Definition { name, source, offset, body, slots, reassigned, .. } =
            &*original.definition;
        let mut draft =
            Draft { original, targets: Vec::new(), includes: Vec::new(), jumps: Vec::new() };
        let (body, end) = self.nodes(&mut draft, body, start.clone())?;
        let end = end.unwrap_or_else(|| start.clone());
        let assumed =
            self.variants.insert(key, Variant { unit, end: end.clone(), is_recursive: false });
        if assumed.is_some_and(|assumed| assumed.is_recursive && assumed.end != end) {
            return Err(format!(
                "html/template: template {} includes itself, so it must end in the context in \
                 which it starts",
                quote(&**name)
            ));
        }
        let (name, source, includes) = (Arc::clone(name), Arc::clone(source), draft.includes);
        let definition = Definition {
            name,
            source,
            offset: *offset,
            body,
            slots: *slots,
            reassigned: reassigned.clone(),
            includes,
        };
        self.units[unit] = Some(Unit { definition: Arc::new(definition), targets: draft.targets });
        Ok((unit, end))
    }

    fn nodes(
        &mut self,
        draft: &mut Draft<'p>,
        nodes: &[Node],
        start: Context,
    ) -> Result<Escaped, String> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err("html/template: template is nested too deeply to be escaped".to_owned());
        }

        let (mut escaped, mut context) = (Vec::with_capacity(nodes.len()), Some(start));
        for node in nodes {
            // The nodes after a `break` or `continue` never run, so they have no context.
            let Some(before) = context else { break };
            self.nodes += 1 + (node.site.end - node.site.start) / BYTES_PER_NODE;
            if self.nodes > MAX_NODES {
                return Err("html/template: template is too large to be escaped".to_owned());
            }

            let (kind, after) = match &node.kind {
                NodeKind::Block(block) => self.block(draft, block, node.site, before),
                NodeKind::Include(include, data) => {
                    self.include(draft, *include, data.as_ref(), &before)
                }
                _ => leaf(draft, node, before),
            }?;
            escaped.push(Node { kind, site: node.site });
            context = after;
        }

        self.depth -= 1;
        Ok((escaped, context))
    }

    fn include(
        &mut self,
        draft: &mut Draft<'p>,
        include: usize,
        data: Option<&Expr>,
        start: &Context,
    ) -> Result<(NodeKind, Option<Context>), String> {
        let (name, site) = &draft.original.definition.includes[include];
        let target = draft.original.targets[include]
            .ok_or_else(|| draft.error(*site, &format!("no such template {}", quote(&**name))))?;
        let (unit, end) = self.variant(target, start)?;
        draft.targets.push(Some(unit));
        draft.includes.push((Arc::clone(name), *site));
        Ok((NodeKind::Include(draft.targets.len() - 1, data.cloned()), Some(end)))
    }

    fn block(
        &mut self,
        draft: &mut Draft<'p>,
        block: &Block,
        site: Site,
        start: Context,
    ) -> Result<(NodeKind, Option<Context>), String> {
        let (kind, outer_jumps) = (block.kind, draft.jumps.len());
        let (body, mut end) = self.nodes(draft, &block.body, start.clone())?;
        if kind == BlockKind::Range {
            end = merge_jumps(draft, outer_jumps, end)?;
            // The next iteration starts where this one ended, which must be safe too.
            if let Some(again) = end.clone().filter(|end| *end != start) {
                let (_, second_end) = self.nodes(draft, &block.body, again)?;
                end = draft.merge((end, second_end), kind, site)?;
                end = merge_jumps(draft, outer_jumps, end)?;
            }
        }
        let (otherwise, other_end) = self.nodes(draft, &block.otherwise, start)?;
        let end = draft.merge((end, other_end), kind, site)?;
        let block = Block { kind, value: block.value.clone(), body, otherwise };
        Ok((NodeKind::Block(Box::new(block)), end))
    }
}

/// Merges the context at the end of a loop's body with those at its jumps, from index `first`.
fn merge_jumps(
    draft: &mut Draft<'_>,
    first: usize,
    end: Option<Context>,
) -> Result<Option<Context>, String> {
    draft.jumps.split_off(first).into_iter().try_fold(end, |end, (context, site)| {
        draft.merge((end, Some(context)), BlockKind::Range, site)
    })
}

/// Escapes a node that contains no other nodes.
fn leaf(
    draft: &mut Draft<'_>,
    node: &Node,
    mut context: Context,
) -> Result<(NodeKind, Option<Context>), String> {
    let kind = match &node.kind {
        NodeKind::Text(text) => {
            let text = tokenizer::advance(&mut context, text).map_err(|problem| {
                let location = draft.original.definition.source.location(node.site.offset);
                format!("html/template: in the text at {location}: {problem}")
            })?;
            NodeKind::Text(text.into())
        }
        NodeKind::Print(value, _) => {
            context = context.entered();
            let kind =
                escape(value, &context).map_err(|problem| draft.error(node.site, &problem))?;
            // The printed value is an operand, so a `/` after it divides.
            if let Context::Script(js) | Context::Value(_, _, Content::Js(js)) = &mut context
                && js.mode == Mode::Code
            {
                js.slash = Slash::Division;
            }
            kind
        }
        NodeKind::Bind(binding) => NodeKind::Bind(binding.clone()),
        jump => {
            draft.jumps.push((context, node.site));
            let is_break = matches!(jump, NodeKind::Break);
            return Ok((if is_break { NodeKind::Break } else { NodeKind::Continue }, None));
        }
    };
    Ok((kind, Some(context)))
}

/// The action that prints `value` in `context`.
fn escape(value: &Expr, context: &Context) -> Result<NodeKind, String> {
    let mut escaper = Escaper::for_context(context).ok_or(
        "the block before this action decides whether it is in the path or the query of a URL; \
         move the \"?\" out of the block, or the action into it",
    )?;

    let mut value = value.clone();
    let stages = match &mut value.kind {
        ExprKind::Pipe(stages) => stages.as_mut_slice(),
        _ => std::slice::from_mut(&mut value),
    };

    let (count, mut drops_last) = (stages.len(), false);
    for (index, stage) in stages.iter_mut().enumerate() {
        let ExprKind::Call(Call { function, args, .. }) = &mut stage.kind else { continue };
        let name @ ("html" | "urlquery") = function.name else { continue };
        if index + 1 < count || (name == "html" && escaper.is_unquoted_text()) {
            return Err(format!(
                "{name} is not safe here; remove it, as values are escaped anyway"
            ));
        }
        if escaper.absorb(name) {
            drops_last = index > 0 && args.is_empty();
            *function = Function::lookup("print").unwrap_or(*function);
        }
    }

    if drops_last && let ExprKind::Pipe(stages) = &mut value.kind {
        stages.pop();
    }
    Ok(NodeKind::Print(value, Some(escaper)))
}
