//! Finds likely mistakes in templates without rendering them.
//!
//! The check follows the type of dot and of variables through blocks and includes. Where the type
//! is not certain, it reports nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    fields::{ALERT_FIELDS, DATA_FIELDS},
    program::{Program, Unit},
    syntax::{Block, BlockKind, Call, Definition, Expr, ExprKind, Node, NodeKind, Site},
};
use crate::model::quote;

/// Includes and blocks nested deeper than this are not checked. They cannot be rendered either.
const MAX_DEPTH: usize = 200;

/// A likely mistake in a template.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Warning {
    /// The name given to `TemplateSet::add`. Empty if the mistake is in the config string itself.
    pub file: String,
    /// The line in that file or string, counted from 1.
    pub line: usize,
    pub kind: WarningKind,
    /// What is wrong, and how to fix it.
    pub message: String,
}

/// The kinds of mistakes that are detected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WarningKind {
    /// Two template files define the same name.
    DuplicateDefinition,
    /// `{{ template "x" }}` passes no data, but "x" uses dot.
    MissingData,
    /// The notification data, an alert or a list of alerts has no such field.
    UnknownField,
}

impl Warning {
    fn new(kind: WarningKind, (definition, offset): Place<'_>, message: String) -> Self {
        let source = &definition.source;
        Self { file: source.name.clone(), line: source.line(offset), kind, message }
    }
}

/// An offset in the source of a definition.
type Place<'p> = (&'p Definition, usize);

/// The warning for a definition that replaces another one, unless that is intended or harmless.
pub(super) fn replacement(earlier: &Definition, later: &Definition) -> Option<Warning> {
    // Overlapping globs load a file twice, and files in different directories can share a name.
    let is_harmless = earlier.source.is_builtin
        || earlier.is_blank()
        || earlier.source.text == later.source.text
        || *later.name == later.source.name;
    if is_harmless {
        return None;
    }
    let place = |d: &Definition| format!("{}:{}", d.source.name, d.source.line(d.offset));
    let (name, first, second) = (quote(&*later.name), place(earlier), place(later));
    let message = format!(
        "template {name} is defined in both {first} and {second}. All receivers get the one in \
         {second}, which is loaded last. Rename or remove one of them."
    );
    Some(Warning::new(WarningKind::DuplicateDefinition, (later, later.offset), message))
}

/// Checks a program whose root is rendered with the notification data.
pub(super) fn check(program: &Program) -> Vec<Warning> {
    let mut linter =
        Linter { program, visited: BTreeMap::new(), warnings: BTreeSet::new(), depth: 0 };
    linter.template(0, Type::Data, None);
    linter.warnings.into_iter().collect()
}

/// What is known about a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Type {
    Data,
    Alert,
    /// `.Alerts`, which has the methods `Firing` and `Resolved`.
    AllAlerts,
    /// `.Alerts.Firing` or `.Alerts.Resolved`.
    SomeAlerts,
    /// The dot of a template that was included without data.
    Missing,
    /// `not .` in such a template.
    True,
    Unknown,
}

struct Linter<'p> {
    program: &'p Program,
    /// For each unit and type of dot, whether the unit uses a missing dot.
    visited: BTreeMap<(usize, Type), bool>,
    warnings: BTreeSet<Warning>,
    depth: usize,
}

/// The state for one template.
struct Visit<'p> {
    unit: &'p Unit,
    /// For a built-in template, the user's include that led to it. Warnings point there.
    included_at: Option<Place<'p>>,
    variables: Vec<Type>,
    uses_missing_dot: bool,
}

impl<'p> Visit<'p> {
    fn place(&self, site: Site) -> Place<'p> {
        self.included_at.unwrap_or((&self.unit.definition, site.offset))
    }

    fn bind(&mut self, slot: usize, value: Type) {
        if !self.unit.definition.reassigned.contains(&slot) {
            self.variables[slot] = value;
        }
    }
}

impl<'p> Linter<'p> {
    /// Checks a template, and returns whether it uses a missing dot.
    fn template(&mut self, index: usize, dot: Type, included_at: Option<Place<'p>>) -> bool {
        if let Some(uses_missing_dot) = self.visited.get(&(index, dot)) {
            return *uses_missing_dot;
        }
        self.visited.insert((index, dot), false);
        let unit = &self.program.units[index];
        let mut visit = Visit {
            unit,
            included_at: included_at.filter(|_| unit.definition.source.is_builtin),
            variables: vec![Type::Unknown; unit.definition.slots.max(1)],
            uses_missing_dot: false,
        };
        visit.bind(0, dot);
        self.nodes(&mut visit, &unit.definition.body, dot);
        self.visited.insert((index, dot), visit.uses_missing_dot);
        visit.uses_missing_dot
    }

    fn nodes(&mut self, visit: &mut Visit<'p>, nodes: &[Node], dot: Type) {
        if self.depth == MAX_DEPTH {
            return;
        }
        self.depth += 1;
        for node in nodes {
            match &node.kind {
                NodeKind::Print(value, _) => drop(self.used(visit, value, dot)),
                NodeKind::Bind(binding) => drop(self.expr(visit, binding, dot)),
                NodeKind::Block(block) => self.block(visit, block, dot),
                NodeKind::Include(include, data) => {
                    let data = data.as_ref().map(|data| self.expr(visit, data, dot));
                    self.include(visit, *include, data);
                }
                NodeKind::Text(_) | NodeKind::Break | NodeKind::Continue => {}
            }
        }
        self.depth -= 1;
    }

    fn include(&mut self, visit: &mut Visit<'p>, include: usize, data: Option<Type>) {
        let Some(target) = visit.unit.targets[include] else { return };
        let (name, site) = &visit.unit.definition.includes[include];
        let place = visit.place(*site);
        if !self.template(target, data.unwrap_or(Type::Missing), Some(place)) {
            return;
        }
        if data.is_some() {
            // The missing dot was passed on, so the mistake is in an outer include.
            visit.uses_missing_dot = true;
            return;
        }
        let name = quote(&**name);
        let message = format!(
            "template {name} uses its data, but is called without any. Pass the data with a dot: \
             {{{{ template {name} . }}}}"
        );
        self.warnings.insert(Warning::new(WarningKind::MissingData, place, message));
    }

    fn block(&mut self, visit: &mut Visit<'p>, block: &Block, dot: Type) {
        let value = self.expr(visit, &block.value, dot);
        let is_never_true = match &block.value.kind {
            ExprKind::Constant(constant) => constant.value.as_ref().is_some_and(|v| !v.is_true()),
            _ => value == Type::Missing,
        };

        let inner = match (block.kind, value) {
            (BlockKind::If, _) => dot,
            (BlockKind::With, _) => value,
            (BlockKind::Range, Type::AllAlerts | Type::SomeAlerts) => Type::Alert,
            (BlockKind::Range, _) => Type::Unknown,
        };
        let mut loop_variables = [].as_slice();
        if block.kind == BlockKind::Range {
            visit.uses_missing_dot |= value == Type::Missing;
            if let ExprKind::Bind(binding) = &block.value.kind {
                loop_variables = &binding.targets;
            }
        }

        if value != Type::True {
            self.nodes(visit, &block.otherwise, dot);
        }

        // The last variable of a `range` is the element. The one before it is the key or index.
        for ((slot, _), value) in loop_variables.iter().rev().zip([inner, Type::Unknown]) {
            visit.bind(*slot, value);
        }
        if !is_never_true {
            self.nodes(visit, &block.body, inner);
        }
    }

    /// Checks an expression whose value is needed, unlike one that is only tested or passed on.
    fn used(&mut self, visit: &mut Visit<'p>, expr: &Expr, dot: Type) -> Type {
        let value = self.expr(visit, expr, dot);
        visit.uses_missing_dot |= value == Type::Missing;
        value
    }

    fn expr(&mut self, visit: &mut Visit<'p>, expr: &Expr, dot: Type) -> Type {
        match &expr.kind {
            ExprKind::Dot => dot,
            ExprKind::Variable(slot) => visit.variables[*slot],
            ExprKind::Group(inner) => self.expr(visit, inner, dot),
            ExprKind::Call(call) => self.call(visit, call, dot),
            ExprKind::Path(path) => {
                let receiver = self.used(visit, &path.receiver, dot);
                for arg in &path.args {
                    self.used(visit, arg, dot);
                }
                let field = |receiver, name: &str| self.field(visit, expr.site, receiver, name);
                path.names.iter().map(|name| &**name).fold(receiver, field)
            }
            ExprKind::Pipe(stages) => {
                for stage in stages {
                    self.used(visit, stage, dot);
                }
                Type::Unknown
            }
            ExprKind::Bind(binding) => {
                let value = self.expr(visit, &binding.value, dot);
                for (slot, _) in &binding.targets {
                    visit.bind(*slot, value);
                }
                value
            }
            ExprKind::Nil | ExprKind::Constant(_) | ExprKind::Invalid(_) => Type::Unknown,
        }
    }

    fn call(&mut self, visit: &mut Visit<'p>, call: &Call, dot: Type) -> Type {
        let name = call.function.name;
        let mut args = Vec::new();
        for arg in &call.args {
            // `or . "default"` and the like make the data optional.
            args.push(match name {
                "and" | "or" | "not" | "eq" | "ne" => self.expr(visit, arg, dot),
                _ => self.used(visit, arg, dot),
            });
            if name == "and" && args.ends_with(&[Type::Missing]) {
                return Type::Missing;
            }
        }
        match (name, args.as_slice()) {
            ("not", [Type::Missing]) => Type::True,
            ("index", [Type::AllAlerts | Type::SomeAlerts, _]) => Type::Alert,
            ("slice", [list @ (Type::AllAlerts | Type::SomeAlerts), ..]) => *list,
            _ => Type::Unknown,
        }
    }

    fn field(&mut self, visit: &Visit<'p>, site: Site, receiver: Type, name: &str) -> Type {
        let (subject, fields) = match (receiver, name) {
            (Type::Data, "Alerts") => return Type::AllAlerts,
            (Type::AllAlerts, "Firing" | "Resolved") => return Type::SomeAlerts,
            (Type::Missing | Type::True | Type::Unknown, _) => return Type::Unknown,
            (Type::Data, _) => ("the notification data", DATA_FIELDS),
            (Type::Alert, _) => ("an alert", ALERT_FIELDS),
            (Type::AllAlerts, _) => ("a list of alerts", ["Firing", "Resolved"].as_slice()),
            (Type::SomeAlerts, _) => ("a list of alerts", [].as_slice()),
        };

        if !fields.contains(&name) {
            let fix = match visit.included_at {
                Some(_) => format!(
                    "The built-in template {} reads it; pass that template the data it expects.",
                    quote(&*visit.unit.definition.name)
                ),
                None => suggestion(receiver, name, fields),
            };
            let message = format!("{subject} has no field .{name}, so rendering fails. {fix}");
            self.warnings.insert(Warning::new(
                WarningKind::UnknownField,
                visit.place(site),
                message,
            ));
        }
        Type::Unknown
    }
}

/// How to fix the use of `name`, which is not among the `fields` of `receiver`.
fn suggestion(receiver: Type, name: &str, fields: &[&str]) -> String {
    if let Some(field) = fields.iter().find(|field| field.eq_ignore_ascii_case(name)) {
        return format!("Write .{field} instead.");
    }
    let in_loop = format!("{{{{ range .Alerts }}}}{{{{ .{name} }}}}{{{{ end }}}}");
    match receiver {
        Type::Data if matches!(name, "Labels" | "Annotations") => {
            format!("Use .Common{name}, or read it from each alert: {in_loop}")
        }
        Type::Alert if DATA_FIELDS.contains(&name) => {
            format!("It belongs to the notification, which is $.{name} inside a range.")
        }
        _ if ALERT_FIELDS.contains(&name) => format!("Read it from each alert: {in_loop}"),
        Type::Data | Type::Alert => {
            let labels = if receiver == Type::Data { "CommonLabels" } else { "Labels" };
            format!("For a label, write .{labels}.{name}. The fields are .{}.", fields.join(", ."))
        }
        _ => "Use range to read each alert, or len to count them.".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::template::TemplateSet;

    fn set(files: &[(&str, &str)]) -> TemplateSet {
        let mut set = TemplateSet::with_defaults().unwrap();
        for (name, source) in files {
            set.add(name, source).unwrap();
        }
        set
    }

    /// The only warning for a config string, which must be the same as text and as HTML.
    fn only_warning(set: &TemplateSet, source: &str) -> Warning {
        let mut warnings = set.text(source).unwrap().lint();
        assert_eq!(warnings, set.html(source).unwrap().lint(), "{source}");
        assert_eq!(warnings.len(), 1, "{source}: {warnings:?}");
        warnings.remove(0)
    }

    #[test]
    fn a_name_defined_in_two_files_names_both() {
        let (a, b) = (r#"{{define "body"}}a{{end}}"#, "\n{{define `body`}}b{{end}}");
        let message = "template \"body\" is defined in both a.tmpl:1 and b.tmpl:2. All receivers \
                       get the one in b.tmpl:2, which is loaded last. Rename or remove one of \
                       them.";
        let kind = WarningKind::DuplicateDefinition;
        let expected = Warning { file: "b.tmpl".into(), line: 2, kind, message: message.into() };
        assert_eq!(set(&[("a.tmpl", a), ("b.tmpl", b)]).lint(), [expected]);
    }

    #[test]
    fn intended_and_harmless_redefinitions_are_accepted() {
        let (subject, blank) = (r#"{{define "__subject"}}a{{end}}"#, r#"{{define "x"}} {{end}}"#);
        let x = r#"{{define "x"}}x{{end}}"#;
        let files = [("default.tmpl", subject), ("a", blank), ("b", x), ("b", x), ("c", blank)];
        assert_eq!(set(&files).lint(), []);
        assert_eq!(set(&[("a.tmpl", "one"), ("a.tmpl", "two")]).lint(), []);
        assert_eq!(
            set(&[("default.tmpl", subject), ("z", &format!(" {subject}"))]).lint().len(),
            1
        );
    }

    #[test]
    fn an_include_without_needed_data_is_reported_at_the_include() {
        for body in
            ["{{range .Alerts}}{{end}}", "{{$.Status}}", "{{.}}", r#"{{template "__subject" .}}"#]
        {
            let set = set(&[("a.tmpl", &format!("{{{{define `x`}}}}{body}{{{{end}}}}"))]);
            let Warning { file, line, kind, message } = only_warning(&set, "\n{{template `x`}}");
            assert_eq!((file.as_str(), line, kind), ("", 2, WarningKind::MissingData));
            assert!(message.ends_with(r#"{{ template "x" . }}"#), "{message}");
        }
    }

    #[test]
    fn an_unknown_field_comes_with_a_fix() {
        let set = set(&[]);
        for (source, fix) in [
            ("{{.Annotations.summary}}", "Use .CommonAnnotations, or read it from each alert"),
            ("{{if 1}}{{.StartsAt | print}}{{end}}", "{{ range .Alerts }}{{ .StartsAt }}{{ end }}"),
            ("{{.status}}", "Write .Status instead."),
            ("{{range .Alerts.Firing}}{{.ExternalURL}}{{end}}", "$.ExternalURL"),
            ("{{range $i, $a := .Alerts}}{{$a.job}}{{end}}", "write .Labels.job."),
            ("{{range .Alerts}}{{$.job}}{{end}}", "write .CommonLabels.job."),
            ("{{with index .Alerts 0}}{{print .GeneratorUrl}}{{end}}", "Write .GeneratorURL"),
            ("{{$all := .Alerts}}{{$all.Labels}}", "Read it from each alert"),
            ("{{range .Alerts}}{{template `__alertmanagerURL` .Labels}}{{.x}}{{end}}", ".Labels.x"),
            ("{{template `_tocsin.values` index .Alerts 0}}", "The built-in template"),
        ] {
            let Warning { file, line, kind, message } = only_warning(&set, source);
            assert_eq!((file.as_str(), line, kind), ("", 1, WarningKind::UnknownField));
            assert!(message.contains(fix), "{source}: {message}");
        }
    }

    #[test]
    fn an_unknown_field_in_a_file_is_reported_there() {
        let set = set(&[("a.tmpl", "{{define `x`}}\n\n{{.Labels.job}}{{template `x` .}}{{end}}")]);
        assert_eq!(set.text("{{range .Alerts}}{{template `x` .}}{{end}}").unwrap().lint(), []);
        let warning = only_warning(&set, "{{template `x` .}}");
        assert_eq!((warning.file.as_str(), warning.line), ("a.tmpl", 3));
    }

    #[test]
    fn correct_templates_have_no_warnings() {
        let optional = "{{define `x`}}{{with .}}{{.a}}{{end}}{{if and . .b}}{{.b}}{{end}}{{or . 1}}\
                        {{if not .}}{{else}}{{.c}}{{end}}{{end}}";
        let set = set(&[("a.tmpl", optional)]);
        for source in [
            "{{template `x`}}{{template `slack.default.username`}}",
            "{{template `email.default.html` .}}{{template `jira.default.priority` .}}",
            "{{$a := .}}{{range .Alerts}}{{if ne $a $}}{{$a.Labels}}{{end}}{{$a = .}}{{end}}",
            "{{$ = index .Alerts 0}}{{$.Labels}}",
            "{{range $a := .Alerts}}{{.Labels.x}}{{else}}{{.Receiver}}{{$a.Firing}}{{end}}",
            "{{with .CommonLabels}}{{.job}}{{else}}{{.Receiver}}{{end}}",
            "{{range .GroupLabels.SortedPairs}}{{.Name}}{{end}}{{(dict `a` .).a.Status}}",
            "{{if false}}{{.Disabled}}{{end}}",
        ] {
            assert_eq!(set.text(source).unwrap().lint(), [], "{source}");
        }
    }
}
