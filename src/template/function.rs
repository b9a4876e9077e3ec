//! The table of template functions, with the parameters and implementation of each.

use super::{
    alertmanager as am, builtin, compare, escape,
    machine::Machine,
    text::Text,
    value::{IntType, StrType, Value},
};

/// The type of a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Param {
    /// Any value, for the language's built-in functions (`reflect.Value`).
    Value,
    /// Any value (`interface {}`).
    Any,
    String,
    Int,
    Duration,
    Time,
    Location,
    /// `[]string` or `template.Strings`.
    Strings,
    /// A list of any type. Errors call it `[]string`, as Alertmanager's do.
    AnyList,
    Bytes,
    /// `[]interface {}`.
    List,
}

impl Param {
    pub(super) fn type_name(self) -> &'static str {
        match self {
            Self::Value => "reflect.Value",
            Self::Any => "interface {}",
            Self::String => "string",
            Self::Int => "int",
            Self::Duration => "time.Duration",
            Self::Time => "time.Time",
            Self::Location => "*time.Location",
            Self::Strings | Self::AnyList => "[]string",
            Self::Bytes => "[]uint8",
            Self::List => "[]interface {}",
        }
    }

    pub(super) fn accepts(self, value: &Value) -> bool {
        match self {
            Self::Value | Self::Any => true,
            Self::String => matches!(value, Value::Str(StrType::String, _)),
            Self::Int => matches!(value, Value::Int(IntType::Int, _)),
            Self::Duration => matches!(value, Value::Int(IntType::Duration, _)),
            Self::Time => matches!(value, Value::Time(_)),
            Self::Location => matches!(value, Value::Location(_)),
            Self::Strings => matches!(value, Value::Strings { .. }),
            Self::AnyList => matches!(
                value,
                Value::Strings { .. } | Value::List(_) | Value::Pairs(_) | Value::Alerts { .. }
            ),
            Self::Bytes => matches!(value, Value::Bytes(_)),
            Self::List => matches!(value, Value::List(_)),
        }
    }

    /// The value that `nil` converts to. `None` if the type has no nil.
    pub(super) fn nil(self) -> Option<Value> {
        match self {
            Self::Value | Self::Any | Self::Location => Some(Value::Nil),
            Self::Strings | Self::AnyList => {
                Some(Value::Strings { named: false, items: Vec::new().into() })
            }
            Self::Bytes => Some(Value::Bytes(Text::new())),
            Self::List => Value::list(Vec::new().into()).ok(),
            Self::String | Self::Int | Self::Duration | Self::Time => None,
        }
    }
}

/// The parameters of a function or method.
#[derive(Debug, Clone, Copy)]
pub(super) struct Signature {
    pub(super) fixed: &'static [Param],
    pub(super) variadic: Option<Param>,
}

impl Signature {
    /// The type of the argument at `index`.
    pub(super) fn param(self, index: usize) -> Param {
        self.fixed.get(index).copied().or(self.variadic).unwrap_or(Param::Any)
    }
}

/// A function's implementation. The caller has checked the arguments against the signature.
pub(super) type Body = fn(&mut Machine<'_>, &[Value]) -> Result<Value, String>;

/// How a call is evaluated.
#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    /// Stops at the first argument with this truth value: false for `and`, true for `or`.
    ShortCircuit(bool),
    /// `call`, whose error quotes the source of its first argument.
    Call,
    Plain(Body),
}

/// An entry of the function table.
#[derive(Debug)]
pub(super) struct Function {
    pub(super) name: &'static str,
    pub(super) signature: Signature,
    pub(super) action: Action,
}

impl Function {
    pub(super) fn lookup(name: &str) -> Option<&'static Self> {
        FUNCTIONS.iter().find(|function| function.name == name)
    }
}

const fn plain(name: &'static str, fixed: &'static [Param], body: Body) -> Function {
    Function { name, signature: Signature { fixed, variadic: None }, action: Action::Plain(body) }
}

const fn variadic(
    name: &'static str,
    fixed: &'static [Param],
    rest: Param,
    body: Body,
) -> Function {
    let signature = Signature { fixed, variadic: Some(rest) };
    Function { name, signature, action: Action::Plain(body) }
}

const fn special(name: &'static str, action: Action) -> Function {
    let signature = Signature { fixed: &[Param::Value], variadic: Some(Param::Value) };
    Function { name, signature, action }
}

const S: Param = Param::String;
const V: Param = Param::Value;
const ANY: Param = Param::Any;

static FUNCTIONS: [Function; 45] = [
    special("and", Action::ShortCircuit(false)),
    special("or", Action::ShortCircuit(true)),
    special("call", Action::Call),
    variadic("html", &[], ANY, escape::html),
    variadic("js", &[], ANY, escape::js),
    variadic("urlquery", &[], ANY, escape::url_query),
    variadic("index", &[V], V, builtin::index),
    variadic("slice", &[V], V, builtin::slice),
    plain("len", &[V], builtin::len),
    plain("not", &[V], builtin::not),
    variadic("print", &[], ANY, builtin::print),
    variadic("printf", &[S], ANY, builtin::printf),
    variadic("println", &[], ANY, builtin::println),
    variadic("eq", &[V], V, compare::eq),
    plain("ne", &[V, V], compare::ne),
    plain("lt", &[V, V], compare::lt),
    plain("le", &[V, V], compare::le),
    plain("gt", &[V, V], compare::gt),
    plain("ge", &[V, V], compare::ge),
    plain("toUpper", &[S], am::to_upper),
    plain("toLower", &[S], am::to_lower),
    plain("title", &[S], am::title),
    plain("trimSpace", &[S], am::trim_space),
    plain("join", &[S, Param::AnyList], am::join),
    plain("match", &[S, S], am::matches),
    plain("safeHtml", &[S], am::safe_html),
    plain("safeUrl", &[S], am::safe_url),
    plain("urlUnescape", &[S], am::url_unescape),
    plain("reReplaceAll", &[S, S, S], am::re_replace_all),
    variadic("stringSlice", &[], S, am::string_slice),
    plain("routeLabels", &[S], am::route_labels),
    plain("date", &[S, Param::Time], am::date),
    plain("tz", &[S, Param::Time], am::tz),
    plain("now", &[], am::now),
    plain("since", &[Param::Time], am::since),
    plain("addDuration", &[ANY, ANY], am::add_duration),
    plain("humanizeDuration", &[ANY], am::humanize_duration),
    plain("toDate", &[S, S], am::to_date),
    plain("mustToDate", &[S, S], am::must_to_date),
    plain("toJson", &[ANY], am::to_json),
    plain("base64encode", &[S], am::base64_encode),
    plain("base64decode", &[S], am::base64_decode),
    variadic("list", &[], ANY, am::list),
    variadic("append", &[Param::List], ANY, am::append),
    variadic("dict", &[], ANY, am::dict),
];
