//! Parses the structure of a source: text, actions, blocks and definitions.

use std::{collections::BTreeMap, mem, sync::Arc};

use super::{
    cursor::{Cursor, Kind, Lexeme, Parsed},
    expression::Parser,
    scope::Scope,
    source::{Site, Source},
    tree::{Block, BlockKind, Definition, ExprKind, Node, NodeKind},
};
use crate::model::quote;
use crate::template::error::Error;

/// Parses a source into its definitions. Its top level is the definition called `name`.
pub(in crate::template) fn parse(
    name: &str,
    text: &str,
    is_builtin: bool,
) -> Result<BTreeMap<Arc<str>, Arc<Definition>>, Error> {
    let source = Arc::new(Source { name: name.to_owned(), text: text.to_owned(), is_builtin });
    let mut file = File {
        source: &source,
        parser: Parser { cursor: Cursor::new(&source), scope: Scope::default(), nesting: 0 },
        definitions: BTreeMap::new(),
        includes: Vec::new(),
        in_range: false,
    };
    file.definition(name.into(), None).map_err(|error| *error)?;
    Ok(file.definitions)
}

/// What ended a sequence of nodes.
#[derive(Debug, Clone, Copy)]
enum Stop<'s> {
    EndOfSource,
    End,
    Else,
    /// `{{ else if` or `{{ else with`. The cursor is before the given keyword.
    ElseBlock(Lexeme<'s>),
}

struct File<'s> {
    source: &'s Arc<Source>,
    parser: Parser<'s>,
    definitions: BTreeMap<Arc<str>, Arc<Definition>>,
    /// The includes of the definition that is being parsed.
    includes: Vec<(Arc<str>, Site)>,
    in_range: bool,
}

impl<'s> File<'s> {
    /// Parses the body of a `define` or `block` clause, or the top level if `clause` is `None`.
    fn definition(&mut self, name: Arc<str>, clause: Option<(&str, usize)>) -> Parsed<()> {
        // A definition sees neither the variables nor the `range` that surround it.
        let outer_scope = mem::take(&mut self.parser.scope);
        let outer_includes = mem::take(&mut self.includes);
        let outer_in_range = mem::take(&mut self.in_range);

        let (body, stop) = self.nodes()?;
        let problem = match (stop, clause) {
            (Stop::EndOfSource, None) | (Stop::End, Some(_)) => None,
            (Stop::EndOfSource, Some(_)) => Some("unexpected EOF".to_owned()),
            (Stop::End, None) => Some("unexpected {{end}}".to_owned()),
            (_, None) => Some("unexpected {{else}}".to_owned()),
            (_, Some((clause, _))) => Some(format!("unexpected {{{{else}}}} in {clause}")),
        };
        if let Some(problem) = problem {
            return Err(self.parser.cursor.error(problem));
        }

        self.in_range = outer_in_range;
        let scope = mem::replace(&mut self.parser.scope, outer_scope);
        let definition = Definition {
            name,
            source: Arc::clone(self.source),
            offset: clause.map_or(0, |(_, offset)| offset),
            body,
            slots: scope.slots(),
            reassigned: scope.reassigned,
            includes: mem::replace(&mut self.includes, outer_includes),
        };
        self.add(definition)
    }

    fn add(&mut self, definition: Definition) -> Parsed<()> {
        if self.definitions.get(&definition.name).is_none_or(|earlier| earlier.is_blank()) {
            self.definitions.insert(Arc::clone(&definition.name), Arc::new(definition));
        } else if !definition.is_blank() {
            let name = quote(&*definition.name);
            let message = format!("template: multiple definition of template {name}");
            return Err(self.parser.cursor.error(message));
        }
        Ok(())
    }

    fn nodes(&mut self) -> Parsed<(Vec<Node>, Stop<'s>)> {
        let mut nodes = Vec::new();
        loop {
            let cursor = &mut self.parser.cursor;
            let (start, text) = (cursor.position, cursor.literal_text());
            if !text.is_empty() {
                let site = Site::new(start, start + text.len());
                nodes.push(Node { kind: NodeKind::Text(text.into()), site });
            }
            if !cursor.open_action() {
                return Ok((nodes, Stop::EndOfSource));
            }
            if cursor.skip_comment()? {
                continue;
            }
            let first = cursor.peek()?;
            match first.text {
                "end" | "else" => return Ok((nodes, self.stop(first)?)),
                "define" if self.parser.nesting == 0 => self.define(first)?,
                _ => nodes.push(self.action(first)?),
            }
        }
    }

    fn stop(&mut self, keyword: Lexeme<'s>) -> Parsed<Stop<'s>> {
        let cursor = &mut self.parser.cursor;
        cursor.consume(keyword);
        let next = cursor.peek()?;
        if keyword.text == "else" && matches!(next.text, "if" | "with") {
            return Ok(Stop::ElseBlock(next));
        }
        cursor.expect(Kind::Close, keyword.text)?;
        Ok(if keyword.text == "else" { Stop::Else } else { Stop::End })
    }

    fn action(&mut self, first: Lexeme<'s>) -> Parsed<Node> {
        match first.text {
            "if" => self.block(first, BlockKind::If),
            "with" => self.block(first, BlockKind::With),
            "range" => self.block(first, BlockKind::Range),
            "template" => self.include(first, "template clause"),
            "block" => self.include(first, "block clause"),
            "break" => self.jump(first, NodeKind::Break),
            "continue" => self.jump(first, NodeKind::Continue),
            _ => self.parser.pipeline("command").map(|(value, site)| match value.kind {
                ExprKind::Bind(_) => Node { kind: NodeKind::Bind(value), site },
                _ => Node { kind: NodeKind::Print(value, None), site },
            }),
        }
    }

    fn block(&mut self, keyword: Lexeme<'s>, kind: BlockKind) -> Parsed<Node> {
        self.parser.cursor.consume(keyword);
        self.parser.descend()?;
        let outside = self.parser.scope.mark();
        let (value, site) = self.parser.pipeline(kind.keyword())?;

        let (inside, was_in_range) = (self.parser.scope.mark(), self.in_range);
        self.in_range |= kind == BlockKind::Range;
        let (body, stop) = self.nodes()?;
        self.in_range = was_in_range;
        // The body's variables still parse in the else branch, although they have no value there.
        for name in self.parser.scope.leave(inside) {
            self.parser.scope.resolve_or_reserve(name);
        }

        let otherwise = self.otherwise(stop, kind)?;
        self.parser.scope.leave(outside);
        self.parser.nesting -= 1;
        Ok(Node { kind: NodeKind::Block(Box::new(Block { kind, value, body, otherwise })), site })
    }

    /// Parses the rest of a block whose body ended at `stop`.
    fn otherwise(&mut self, stop: Stop<'s>, kind: BlockKind) -> Parsed<Vec<Node>> {
        let (nodes, stop) = match stop {
            Stop::ElseBlock(keyword) if keyword.text == kind.keyword() => {
                (vec![self.block(keyword, kind)?], Stop::End)
            }
            Stop::ElseBlock(keyword) => {
                return Err(self.parser.cursor.unexpected(keyword, "input"));
            }
            Stop::Else => self.nodes()?,
            Stop::End | Stop::EndOfSource => (Vec::new(), stop),
        };
        match stop {
            Stop::End => Ok(nodes),
            Stop::EndOfSource => Err(self.parser.cursor.error("unexpected EOF")),
            _ => Err(self.parser.cursor.error("expected end; found {{else}}")),
        }
    }

    fn jump(&mut self, keyword: Lexeme<'s>, kind: NodeKind) -> Parsed<Node> {
        let cursor = &mut self.parser.cursor;
        let action = format!("{{{{{}}}}}", keyword.text);
        cursor.consume(keyword);
        cursor.expect(Kind::Close, &action)?;
        if !self.in_range {
            return Err(self.source.error(keyword.start, action + " outside {{range}}"));
        }
        Ok(Node { kind, site: keyword.site() })
    }

    fn define(&mut self, keyword: Lexeme<'s>) -> Parsed<()> {
        const CLAUSE: &str = "define clause";
        let (name, site) = self.template_name(keyword, CLAUSE)?;
        self.parser.cursor.expect(Kind::Close, CLAUSE)?;
        self.nested_definition(name, CLAUSE, site.offset)
    }

    /// Parses `template`, or `block`, which also defines the template that it includes.
    fn include(&mut self, keyword: Lexeme<'s>, clause: &str) -> Parsed<Node> {
        let (name, mut site) = self.template_name(keyword, clause)?;
        let is_block = keyword.text == "block";
        let next = self.parser.cursor.peek()?;
        let data = if next.kind == Kind::Close && !is_block {
            self.parser.cursor.consume(next);
            None
        } else {
            let (data, data_site) = self.parser.pipeline(clause)?;
            site.end = data_site.end;
            Some(data)
        };
        if is_block {
            self.nested_definition(Arc::clone(&name), clause, site.offset)?;
        }
        self.includes.push((name, site));
        Ok(Node { kind: NodeKind::Include(self.includes.len() - 1, data), site })
    }

    fn nested_definition(&mut self, name: Arc<str>, clause: &str, offset: usize) -> Parsed<()> {
        self.parser.descend()?;
        self.definition(name, Some((clause, offset)))?;
        self.parser.nesting -= 1;
        Ok(())
    }

    fn template_name(&mut self, keyword: Lexeme<'s>, clause: &str) -> Parsed<(Arc<str>, Site)> {
        self.parser.cursor.consume(keyword);
        let literal = self.parser.cursor.expect(Kind::String, clause)?;
        let name = String::from_utf8_lossy(&self.parser.string(literal)?).into();
        Ok((name, Site { start: keyword.start, ..literal.site() }))
    }
}
