//! Parses the inside of an action:
//!
//! ```text
//! pipeline = [ variable [ "," variable ] ( ":=" | "=" ) ] stage { "|" stage }
//! stage    = operand { space operand }
//! operand  = ( constant | "." | field | variable | function | "(" pipeline ")" ) { field }
//! ```

use super::{
    cursor::{Cursor, Kind, Lexeme, Parsed},
    number,
    scope::Scope,
    source::Site,
    tree::{Binding, Call, Constant, Expr, ExprKind, Path},
};
use crate::model::{quote, unquote_bytes};
use crate::template::{function::Function, value::Value};

/// How deeply blocks and parentheses may nest. It limits the parser's recursion.
const MAX_NESTING: usize = 100;

#[derive(Debug)]
pub(super) struct Parser<'s> {
    pub(super) cursor: Cursor<'s>,
    pub(super) scope: Scope<'s>,
    pub(super) nesting: usize,
}

impl<'s> Parser<'s> {
    /// Enters a block or a parenthesis. The caller decrements `nesting` when it leaves.
    pub(super) fn descend(&mut self) -> Parsed<()> {
        self.nesting += 1;
        if self.nesting > MAX_NESTING {
            return Err(self.cursor.error("max expression depth exceeded"));
        }
        Ok(())
    }

    /// Parses a pipeline and the `}}` or `)` after it. `context` names the construct in errors.
    pub(super) fn pipeline(&mut self, context: &str) -> Parsed<(Expr, Site)> {
        let start = self.cursor.peek()?.start;
        let (variables, is_assignment) = self.binding_targets(context)?;
        for variable in &variables {
            self.scope.resolve_or_reserve(variable.text);
        }
        let value = self.stages(context)?;
        let site = Site::new(start, self.cursor.position);
        self.cursor.consume(self.cursor.peek()?);
        if variables.is_empty() {
            return Ok((value, site));
        }
        let target = |variable: &Lexeme<'s>| match is_assignment {
            true => (self.scope.assign(variable.text), variable.site()),
            false => (self.scope.declare(variable.text), variable.site()),
        };
        let binding =
            Binding { targets: variables.iter().map(target).collect(), is_assignment, value };
        Ok((Expr { kind: ExprKind::Bind(Box::new(binding)), site }, site))
    }

    /// Parses `$a :=`, `$a =` or `$a, $b :=`. Returns the variables, and true for `=`.
    fn binding_targets(&mut self, context: &str) -> Parsed<(Vec<Lexeme<'s>>, bool)> {
        let mut variables = Vec::new();
        loop {
            let (before, variable) = (self.cursor.position, self.cursor.peek());
            let Some(variable) = variable.ok().filter(|next| next.kind == Kind::Variable) else {
                if variables.is_empty() {
                    return Ok((variables, false));
                }
                return Err(self.cursor.error("range can only initialize variables"));
            };
            self.cursor.consume(variable);

            let operator = self.cursor.peek().ok();
            let Some(operator) = operator.filter(|next| matches!(next.text, ":=" | "=" | ","))
            else {
                // The variable is an operand, so it has to be parsed again as part of the pipeline.
                self.cursor.position = before;
                return Ok((variables, false));
            };
            self.cursor.consume(operator);

            variables.push(variable);
            if operator.text != "," {
                return Ok((variables, operator.text == "="));
            }
            if context != "range" || variables.len() > 1 {
                return Err(self.cursor.error(format!("too many declarations in {context}")));
            }
        }
    }

    fn stages(&mut self, context: &str) -> Parsed<Expr> {
        let mut stages: Vec<Expr> = Vec::new();
        let mut first_constant_stage = None;
        loop {
            let next = self.cursor.peek()?;
            if next.ends_pipeline() {
                break;
            }

            let head = self.operand(next, context)?;
            let is_constant =
                matches!(head.kind, ExprKind::Constant(_) | ExprKind::Dot | ExprKind::Nil);
            if is_constant && !stages.is_empty() {
                first_constant_stage.get_or_insert(stages.len() + 1);
            }
            let args = self.arguments()?;
            stages.push(self.apply(head, args, stages.last()));

            let next = self.cursor.peek()?;
            if next.text == "|" {
                self.cursor.consume(next);
            }
        }

        if let Some(stage) = first_constant_stage {
            let message = format!("non executable command in pipeline stage {stage}");
            return Err(self.cursor.error(message));
        }

        if let [first, _, ..] = stages.as_slice() {
            let site = Site::new(first.site.start, self.cursor.position);
            return Ok(Expr { kind: ExprKind::Pipe(stages), site });
        }
        stages.pop().ok_or_else(|| self.cursor.error(format!("missing value for {context}")))
    }

    fn arguments(&mut self) -> Parsed<Vec<Expr>> {
        let mut args = Vec::new();
        loop {
            let next = self.cursor.peek()?;
            if next.ends_pipeline() || next.text == "|" {
                return Ok(args);
            }
            if next.start == self.cursor.position {
                return Err(self.cursor.unexpected(next, "operand"));
            }
            args.push(self.operand(next, "operand")?);
        }
    }

    /// Gives `head` its arguments. `input` is the stage that is piped into it.
    fn apply(&self, mut head: Expr, args: Vec<Expr>, input: Option<&Expr>) -> Expr {
        let end = self.cursor.position;
        let invalid = |site, message| Expr { kind: ExprKind::Invalid(message), site };
        let not_callable = |site, operand| {
            let operand = self.cursor.source.excerpt(operand);
            invalid(site, format!("can't give argument to non-function {operand}"))
        };
        let is_bare = args.is_empty() && input.is_none();
        match &mut head.kind {
            ExprKind::Call(call) => (call.args, call.end) = (args, end),
            ExprKind::Path(path) => path.args = args,
            ExprKind::Nil if is_bare => return invalid(head.site, "nil is not a command".into()),
            _ if is_bare => {}
            ExprKind::Group(_) => {
                let site = input.map_or(Site { end, ..head.site }, Expr::last_operand);
                return not_callable(site, Site::new(head.site.start + 1, head.site.end - 1));
            }
            _ => return not_callable(head.site, head.site),
        }
        head
    }

    /// Parses the operand that starts with `first`, including the fields that follow it.
    fn operand(&mut self, first: Lexeme<'s>, context: &str) -> Parsed<Expr> {
        self.cursor.consume(first);
        let kind = if first.text == "(" { self.group()? } else { self.atom(first, context)? };
        let mut receiver = Expr { kind, site: Site::new(first.start, self.cursor.position) };

        let mut names = Vec::new();
        if first.kind == Kind::Field {
            names.push(first.text[1..].into());
        }
        while self.cursor.source.text[self.cursor.position..].starts_with('.') {
            let field = self.cursor.peek()?;
            if field.kind != Kind::Field {
                break;
            }
            self.cursor.consume(field);
            names.push(field.text[1..].into());
        }

        if names.is_empty() {
            return Ok(receiver);
        }
        if first.kind == Kind::Dot || matches!(receiver.kind, ExprKind::Constant(_) | ExprKind::Nil)
        {
            return Err(self
                .cursor
                .error(format!("unexpected . after term {}", quote(first.text))));
        }

        // Go reports a path at its second part, if it has one.
        let end = self.cursor.position;
        let offset = if receiver.site.end < end { receiver.site.end } else { first.start };
        receiver.site.offset = if first.kind == Kind::Variable { offset } else { first.start };

        let path = Path { receiver, names, args: Vec::new() };
        Ok(Expr {
            kind: ExprKind::Path(Box::new(path)),
            site: Site { start: first.start, end, offset },
        })
    }

    fn group(&mut self) -> Parsed<ExprKind> {
        self.descend()?;
        let (inner, _) = self.pipeline("parenthesized pipeline")?;
        self.nesting -= 1;
        Ok(ExprKind::Group(Box::new(inner)))
    }

    fn atom(&mut self, lexeme: Lexeme<'s>, context: &str) -> Parsed<ExprKind> {
        let text = lexeme.text;
        let constant = |constant| ExprKind::Constant(Box::new(constant));
        let value = |value| constant(Constant { value: Some(value), integer: None });

        let kind = match lexeme.kind {
            Kind::Dot | Kind::Field => Ok(ExprKind::Dot),
            Kind::Number => number::number(text).map(constant),
            Kind::Char => number::character(text).map(constant),
            Kind::String => Ok(value(Value::string(self.string(lexeme)?))),
            Kind::Variable => (self.scope.resolve(text).map(ExprKind::Variable))
                .ok_or_else(|| format!("undefined variable {}", quote(text))),
            Kind::Word if text == "nil" => Ok(ExprKind::Nil),
            Kind::Word if matches!(text, "true" | "false") => {
                Ok(value(Value::Bool(text == "true")))
            }
            Kind::Word => match Function::lookup(text) {
                Some(function) => {
                    Ok(ExprKind::Call(Call { function, args: Vec::new(), end: lexeme.site().end }))
                }
                None => Err(format!("function {} not defined", quote(text))),
            },
            Kind::Close | Kind::Keyword | Kind::Symbol => {
                return Err(self.cursor.unexpected(lexeme, context));
            }
        };
        kind.map_err(|message| self.cursor.error(message))
    }

    /// The value of a string literal.
    pub(super) fn string(&self, literal: Lexeme<'_>) -> Parsed<Vec<u8>> {
        unquote_bytes(literal.text).ok_or_else(|| self.cursor.error("invalid syntax"))
    }
}
