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
#[derive(Clone, Copy)]
pub(super) enum Action {
    /// Stops at the first argument with this truth value: false for `and`, true for `or`.
    ShortCircuit(bool),
    /// `call`, whose error quotes the source of its first argument.
    Call,
    Plain(Body),
}

struct Spec {
    name: &'static str,
    signature: Signature,
    action: Action,
}

/// A reference to an entry of the function table.
#[derive(Clone, Copy)]
pub(super) struct Function(&'static Spec);

impl Function {
    pub(super) fn lookup(name: &str) -> Option<Self> {
        FUNCTIONS.iter().find(|spec| spec.name == name).map(Self)
    }

    pub(super) fn name(self) -> &'static str {
        self.0.name
    }

    pub(super) fn signature(self) -> Signature {
        self.0.signature
    }

    pub(super) fn action(self) -> Action {
        self.0.action
    }
}

impl std::fmt::Debug for Function {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

const fn spec(name: &'static str, fixed: &'static [Param], body: Body) -> Spec {
    Spec { name, signature: Signature { fixed, variadic: None }, action: Action::Plain(body) }
}

const fn variadic(name: &'static str, fixed: &'static [Param], rest: Param, body: Body) -> Spec {
    let signature = Signature { fixed, variadic: Some(rest) };
    Spec { name, signature, action: Action::Plain(body) }
}

const fn special(name: &'static str, action: Action) -> Spec {
    let signature = Signature { fixed: &[Param::Value], variadic: Some(Param::Value) };
    Spec { name, signature, action }
}

const S: Param = Param::String;
const V: Param = Param::Value;
const ANY: Param = Param::Any;

static FUNCTIONS: [Spec; 45] = [
    special("and", Action::ShortCircuit(false)),
    special("or", Action::ShortCircuit(true)),
    special("call", Action::Call),
    variadic("html", &[], ANY, escape::html),
    variadic("js", &[], ANY, escape::js),
    variadic("urlquery", &[], ANY, escape::url_query),
    variadic("index", &[V], V, builtin::index),
    variadic("slice", &[V], V, builtin::slice),
    spec("len", &[V], builtin::len),
    spec("not", &[V], builtin::not),
    variadic("print", &[], ANY, builtin::print),
    variadic("printf", &[S], ANY, builtin::printf),
    variadic("println", &[], ANY, builtin::println),
    variadic("eq", &[V], V, compare::eq),
    spec("ne", &[V, V], compare::ne),
    spec("lt", &[V, V], compare::lt),
    spec("le", &[V, V], compare::le),
    spec("gt", &[V, V], compare::gt),
    spec("ge", &[V, V], compare::ge),
    spec("toUpper", &[S], am::to_upper),
    spec("toLower", &[S], am::to_lower),
    spec("title", &[S], am::title),
    spec("trimSpace", &[S], am::trim_space),
    spec("join", &[S, Param::AnyList], am::join),
    spec("match", &[S, S], am::matches),
    spec("safeHtml", &[S], am::safe_html),
    spec("safeUrl", &[S], am::safe_url),
    spec("urlUnescape", &[S], am::url_unescape),
    spec("reReplaceAll", &[S, S, S], am::re_replace_all),
    variadic("stringSlice", &[], S, am::string_slice),
    spec("routeLabels", &[S], am::route_labels),
    spec("date", &[S, Param::Time], am::date),
    spec("tz", &[S, Param::Time], am::tz),
    spec("now", &[], am::now),
    spec("since", &[Param::Time], am::since),
    spec("addDuration", &[ANY, ANY], am::add_duration),
    spec("humanizeDuration", &[ANY], am::humanize_duration),
    spec("toDate", &[S, S], am::to_date),
    spec("mustToDate", &[S, S], am::must_to_date),
    spec("toJson", &[ANY], am::to_json),
    spec("base64encode", &[S], am::base64_encode),
    spec("base64decode", &[S], am::base64_decode),
    variadic("list", &[], ANY, am::list),
    variadic("append", &[Param::List], ANY, am::append),
    variadic("dict", &[], ANY, am::dict),
];
