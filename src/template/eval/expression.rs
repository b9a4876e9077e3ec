//! Evaluates expressions.

use super::frame::{Evaluated, Frame};
use crate::template::{
    function::{Action, Param, Signature},
    methods::{self, Implementation, Member},
    syntax::{Binding, Call, Constant, Expr, ExprKind, Path, Site},
    value::{IntType, Value},
    view::{Operand, View},
};

/// The arguments of one call: those that are written, then the value that is piped in.
struct Arguments<'v> {
    written: &'v [Expr],
    piped: Option<Value>,
    dot: View<'v>,
}

impl Arguments<'_> {
    fn len(&self) -> usize {
        self.written.len() + usize::from(self.piped.is_some())
    }
}

impl Frame<'_, '_> {
    /// The fast path for dot, constants and plain fields such as `.Labels.job`.
    #[inline(always)]
    pub(super) fn borrow<'v>(&self, expr: &'v Expr, dot: View<'v>) -> Option<View<'v>> {
        match &expr.kind {
            ExprKind::Dot => Some(dot),
            ExprKind::Constant(constant) => constant.value.as_ref().map(View::of),
            ExprKind::Path(path) if path.args.is_empty() => match path.receiver.kind {
                ExprKind::Dot => (path.names.iter())
                    .try_fold(dot, |value, name| methods::plain_field(value, name.as_bytes())),
                _ => None,
            },
            _ => None,
        }
    }

    /// Evaluates a whole pipeline, whose result is never a nil element.
    pub(super) fn value<'v>(&mut self, expr: &'v Expr, dot: View<'v>) -> Evaluated<Operand<'v>> {
        self.operand(expr, dot).map(Operand::or_nil)
    }

    #[inline]
    fn operand<'v>(&mut self, expr: &'v Expr, dot: View<'v>) -> Evaluated<Operand<'v>> {
        match self.borrow(expr, dot) {
            Some(value) => Ok(Operand::Borrowed(value)),
            None => self.evaluate(expr, dot, None),
        }
    }

    fn evaluate<'v>(
        &mut self,
        expr: &'v Expr,
        dot: View<'v>,
        piped: Option<Value>,
    ) -> Evaluated<Operand<'v>> {
        self.spend(1, &expr.site)?;
        match &expr.kind {
            ExprKind::Nil => Ok(Operand::NIL),
            ExprKind::Dot => Ok(Operand::Borrowed(dot)),
            ExprKind::Constant(constant) => self.constant(constant, expr.site),
            ExprKind::Variable(slot) => {
                self.variable(*slot, expr.site).cloned().map(Operand::Owned)
            }
            ExprKind::Path(path) => {
                self.path(expr, path, Arguments { written: &path.args, piped, dot })
            }
            ExprKind::Call(call) => {
                self.call(expr, call, Arguments { written: &call.args, piped, dot })
            }
            ExprKind::Group(inner) => self.nested(&expr.site, |frame| frame.value(inner, dot)),
            ExprKind::Pipe(stages) => self.pipe(stages, dot),
            ExprKind::Bind(binding) => self.bind(binding, dot),
            ExprKind::Invalid(message) => Err(self.error(expr.site, message.clone())),
        }
    }

    fn excerpt(&self, site: Site) -> String {
        self.unit.definition.source.excerpt(site)
    }

    fn constant<'v>(&self, constant: &'v Constant, site: Site) -> Evaluated<Operand<'v>> {
        let value = constant.value.as_ref().map(|value| Operand::Borrowed(View::of(value)));
        value.ok_or_else(|| self.error(site, format!("{} overflows int", self.excerpt(site))))
    }

    fn variable(&self, slot: usize, name: Site) -> Evaluated<&Value> {
        let value = self.variables[slot].as_ref();
        value.ok_or_else(|| self.error(name, format!("undefined variable: {}", self.excerpt(name))))
    }

    fn pipe<'v>(&mut self, stages: &'v [Expr], dot: View<'v>) -> Evaluated<Operand<'v>> {
        let mut result = self.value(&stages[0], dot)?;
        for stage in &stages[1..] {
            result = self.evaluate(stage, dot, Some(result.into_value()))?.or_nil();
        }
        Ok(result)
    }

    fn bind<'v>(&mut self, binding: &'v Binding, dot: View<'v>) -> Evaluated<Operand<'v>> {
        let value = self.value(&binding.value, dot)?;
        for (slot, name) in &binding.targets {
            if binding.is_assignment && self.variables[*slot].is_none() {
                let message = format!("undefined variable: {}", self.excerpt(*name));
                return Err(self.error(binding.value.last_operand(), message));
            }
            self.variables[*slot] = Some(value.view().to_value());
        }
        Ok(value)
    }

    fn path<'v>(
        &mut self,
        expr: &Expr,
        path: &'v Path,
        args: Arguments<'v>,
    ) -> Evaluated<Operand<'v>> {
        let dot = args.dot;
        let mut value = self.operand(&path.receiver, dot)?;
        let mut args = Some(args);
        for (index, name) in path.names.iter().enumerate() {
            let args = args.take_if(|_| index + 1 == path.names.len());
            let args = args.unwrap_or(Arguments { written: &[], piped: None, dot });
            value = match value {
                Operand::Borrowed(receiver) => self.member(expr, path, receiver, name, args)?,
                Operand::Owned(receiver) => Operand::Owned(
                    self.member(expr, path, View::of(&receiver), name, args)?.into_value(),
                ),
            };
        }
        Ok(value)
    }

    /// Evaluates one name of a path: reads a field or a map entry, or calls a method.
    fn member<'v>(
        &mut self,
        expr: &Expr,
        path: &Path,
        receiver: View<'v>,
        name: &str,
        args: Arguments<'_>,
    ) -> Evaluated<Operand<'v>> {
        self.spend(1, &expr.site)?;
        let site = || path.computed_receiver().map_or(expr.site, Expr::last_operand);
        let method = match methods::member(receiver, name.as_bytes()) {
            Some(Member::Field(value) | Member::Entry(value)) if args.len() == 0 => {
                return Ok(Operand::Borrowed(value));
            }
            Some(Member::Method(method)) => method,
            None if matches!(receiver, View::Value(Value::Nil)) => return Ok(Operand::NIL),
            other => return Err(self.error(site(), member_error(other, receiver, name))),
        };

        check_count(name, method.signature, args.len())
            .map_err(|error| self.error(site(), error))?;
        let body = match method.implementation {
            Implementation::Body(body) => body,
            Implementation::Unusable(reason) => return Err(self.error(site(), reason.to_owned())),
        };

        let first = self.push_arguments(expr, method.signature, args)?;
        let result = body(self.machine, receiver, &self.arguments[first..]);
        self.arguments.truncate(first);
        result.map(Operand::Owned).map_err(|error| self.error(expr.site, call_error(name, &error)))
    }

    fn call<'v>(
        &mut self,
        expr: &Expr,
        call: &Call,
        args: Arguments<'v>,
    ) -> Evaluated<Operand<'v>> {
        let (name, signature) = (call.function.name, call.function.signature);
        check_count(name, signature, args.len()).map_err(|error| self.error(expr.site, error))?;
        let body = match call.function.action {
            Action::ShortCircuit(decisive) => return self.short_circuit(decisive, args),
            Action::Call => None,
            Action::Plain(body) => Some(body),
        };

        let first = self.push_arguments(expr, signature, args)?;
        // A function can read a long string and return little, so its input is charged too. The
        // language's own functions, such as `len`, charge for themselves.
        if signature.param(0) != Param::Value {
            let bytes: usize = self.arguments[first..].iter().map(string_len).sum();
            self.spend(bytes / 64, &expr.site)?;
        }

        let result = match body {
            Some(body) => body(self.machine, &self.arguments[first..]),
            None => Err(self.not_a_function(call, &self.arguments[first])),
        };
        self.arguments.truncate(first);

        let site = Site { end: call.end, ..expr.site };
        result.map(Operand::Owned).map_err(|error| self.error(site, call_error(name, &error)))
    }

    /// The error of `call`. It always fails, because no value in a notification is a function.
    fn not_a_function(&self, call: &Call, callee: &Value) -> String {
        let Some(type_name) = callee.type_name() else { return "call of nil".to_owned() };
        let name = call.args.first().map_or_else(|| "value".into(), |arg| self.excerpt(arg.site));
        format!("non-function {name} of type {type_name}")
    }

    /// `and` and `or`: the first argument whose truth is `decisive`, or else the last one.
    fn short_circuit<'v>(&mut self, decisive: bool, args: Arguments<'v>) -> Evaluated<Operand<'v>> {
        let mut last = Operand::NIL;
        for arg in args.written {
            self.spend(1, &arg.site)?;
            last = self.value(arg, args.dot)?;
            if last.view().is_true() == decisive {
                return Ok(last);
            }
        }
        Ok(args.piped.map_or(last, Operand::Owned))
    }

    /// Evaluates arguments onto the argument stack, and returns the index of the first.
    fn push_arguments(
        &mut self,
        callee: &Expr,
        signature: Signature,
        args: Arguments<'_>,
    ) -> Evaluated<usize> {
        self.spend(args.written.len(), &callee.site)?;

        let first = self.arguments.len();
        for (index, arg) in args.written.iter().enumerate() {
            let param = signature.param(index);
            let is_typed = !matches!(param, Param::Any | Param::Value);
            let value = match &arg.kind {
                ExprKind::Nil => {
                    param.nil().ok_or_else(|| format!("cannot assign nil to {}", param.type_name()))
                }
                ExprKind::Constant(constant) if is_typed => self.convert(constant, param, arg.site),
                _ => check_type(self.operand(arg, args.dot)?.into_value(), param),
            };
            self.arguments.push(value.map_err(|error| self.error(arg.last_operand(), error))?);
        }

        if let Some(piped) = args.piped {
            let value = check_type(piped, signature.param(args.written.len()));
            self.arguments.push(value.map_err(|error| self.error(callee.last_operand(), error))?);
        }

        Ok(first)
    }

    /// Gives a constant the type of the parameter that receives it.
    fn convert(&self, constant: &Constant, param: Param, site: Site) -> Result<Value, String> {
        match (param, &constant.value, constant.integer) {
            (Param::String, Some(string @ Value::Str(..)), _) => Ok(string.clone()),
            (Param::Int, _, Some(integer)) => Ok(Value::Int(IntType::Int, integer)),
            (Param::Duration, _, Some(nanos)) => Ok(Value::Int(IntType::Duration, nanos)),
            (Param::String, ..) => Err(format!("expected string; found {}", self.excerpt(site))),
            (Param::Int | Param::Duration, ..) => {
                Err(format!("expected integer; found {}", self.excerpt(site)))
            }
            _ => {
                let (found, expected) = (self.excerpt(site), param.type_name());
                Err(format!("can't handle {found} for arg of type {expected}"))
            }
        }
    }
}

#[inline]
fn check_count(name: &str, signature: Signature, count: usize) -> Result<(), String> {
    let (required, is_variadic) = (signature.fixed.len(), signature.variadic.is_some());
    if count == required || (is_variadic && count > required) {
        return Ok(());
    }
    let at_least = if is_variadic { "at least " } else { "" };
    Err(format!("wrong number of args for {name}: want {at_least}{required} got {count}"))
}

#[inline]
fn check_type(value: Value, param: Param) -> Result<Value, String> {
    if param.accepts(&value) {
        return Ok(value);
    }
    let expected = param.type_name();
    if matches!(value, Value::Nil) {
        return param.nil().ok_or_else(|| format!("invalid value; expected {expected}"));
    }
    let found = value.type_name().unwrap_or("interface {}");
    Err(format!("wrong type for value; expected {expected}; got {found}"))
}

fn string_len(value: &Value) -> usize {
    if let Value::Str(_, text) = value { text.len() } else { 0 }
}

fn call_error(name: &str, error: &str) -> String {
    format!("error calling {name}: {error}")
}

fn member_error(member: Option<Member<'_>>, receiver: View<'_>, name: &str) -> String {
    let Some(type_name) = receiver.to_value().type_name() else {
        return format!("nil pointer evaluating interface {{}}.{name}");
    };
    match member {
        Some(Member::Field(_)) => format!("{name} has arguments but cannot be invoked as function"),
        Some(Member::Entry(_)) => format!("{name} is not a method but has arguments"),
        Some(Member::Unexported) => {
            format!("{name} is an unexported field of struct type {type_name}")
        }
        _ => format!("can't evaluate field {name} in type {type_name}"),
    }
}
