//! Sets of templates, and templates ready to render.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use super::{
    data::Data,
    error::Error,
    eval, html,
    lint::{self, Warning},
    machine::{Environment, Machine, RouteLabelSource},
    program::Program,
    syntax::{Definition, parse},
    text::Text,
};
use crate::model::quote;

const DEFAULT: &str = include_str!("default.tmpl");
const EMAIL: &str = include_str!("email.tmpl");
const BACKUP_TEMPLATES: &str = include_str!("fallback.tmpl");

/// The name of a config string's top-level template.
const ROOT_NAME: &str = "";

/// The named templates that config strings can include: the defaults, and the config's template
/// files, which override them. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct TemplateSet {
    definitions: Arc<BTreeMap<Arc<str>, Arc<Definition>>>,
    duplicates: Arc<Vec<Warning>>,
    backup: Option<Arc<BackupDefaults>>,
    /// True for the set inside [`BackupDefaults`].
    is_backup_default: bool,
}

/// Whether default messages link to tocsin's web UI.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UiLinks {
    Included,
    /// The reader of a notification cannot reach tocsin.
    Omitted,
}

/// How the reader of a backup's page reaches this tocsin.
#[derive(Debug, Clone)]
pub struct BackupAccess {
    pub links: UiLinks,
    /// Where to run a command.
    pub host: String,
    /// The flags that it needs there, each after a space.
    pub flags: String,
}

/// The default templates as a backup sends them.
#[derive(Debug)]
struct BackupDefaults {
    templates: TemplateSet,
    links: UiLinks,
}

impl TemplateSet {
    #[must_use]
    pub fn empty() -> Self {
        Self::default()
    }

    /// A set with the default templates of every integration.
    ///
    /// # Errors
    ///
    /// Never in practice, because the default templates are compiled in.
    pub fn with_defaults() -> Result<Self, Error> {
        static DEFAULTS: LazyLock<Result<TemplateSet, Error>> = LazyLock::new(|| {
            let mut set = TemplateSet::empty();
            set.insert(parse("default.tmpl", DEFAULT, true)?);
            set.insert(parse("email.tmpl", EMAIL, true)?);
            Ok(set)
        });
        DEFAULTS.clone()
    }

    /// Adds a backup's default messages; see [`Self::backup_defaults`].
    ///
    /// # Errors
    ///
    /// Never in practice, because they are compiled in.
    pub fn with_backup_defaults(self, access: &BackupAccess) -> Result<Self, Error> {
        let mut templates = Self { is_backup_default: true, ..Self::with_defaults()? };
        let (host, flags) = (quote(&access.host), quote(&access.flags));
        let run = format!(
            r#"{{{{ define "_tocsin.fallback.run" }}}}on {{{{ {host} }}}}: tocsin {{{{ . }}}}{{{{ {flags} }}}}{{{{ end }}}}"#
        );
        templates.insert(parse("fallback.tmpl", &format!("{BACKUP_TEMPLATES}{run}"), true)?);
        let links = access.links;
        Ok(Self { backup: Some(Arc::new(BackupDefaults { templates, links })), ..self })
    }

    /// The set with which a backup compiles `source`, the default of some field. `None` outside a
    /// backup, and if the config's template files redefine a template that `source` reaches.
    #[must_use]
    pub fn backup_defaults(&self, source: &str) -> Option<&Self> {
        let backup = self.backup.as_ref()?;
        let program = self.link(source).ok()?;
        // The first unit is `source` itself.
        let mut included = program.units.iter().skip(1);
        if included.all(|unit| unit.definition.source.is_builtin) {
            Some(&backup.templates)
        } else {
            None
        }
    }

    #[must_use]
    pub fn is_for_backup(&self) -> bool {
        self.backup.is_some()
    }

    /// Only a backup omits links.
    #[must_use]
    pub fn ui_links(&self) -> UiLinks {
        self.backup.as_ref().map_or(UiLinks::Included, |backup| backup.links)
    }

    /// Adds the templates that a file defines. `name` is the file's base name. A definition
    /// replaces an earlier one of the same name, unless it is blank.
    ///
    /// # Errors
    ///
    /// The file has a syntax error. The set is then unchanged.
    pub fn add(&mut self, name: &str, source: &str) -> Result<(), Error> {
        self.insert(parse(name, source, false)?);
        Ok(())
    }

    fn insert(&mut self, added: BTreeMap<Arc<str>, Arc<Definition>>) {
        let definitions = Arc::make_mut(&mut self.definitions);
        for (name, definition) in added {
            if let Some(earlier) = definitions.get(&name) {
                if definition.is_blank() {
                    continue;
                }
                Arc::make_mut(&mut self.duplicates).extend(lint::replacement(earlier, &definition));
            }
            definitions.insert(name, definition);
        }
    }

    /// Finds the names that more than one added file defines. Overriding a default is fine.
    #[must_use]
    pub fn lint(&self) -> Vec<Warning> {
        self.duplicates.to_vec()
    }

    /// Whether a template of that name is defined.
    #[cfg(feature = "internals")]
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.definitions.contains_key(name)
    }

    /// Compiles a config string that is rendered as text. It can include and override the set's
    /// templates.
    ///
    /// # Errors
    ///
    /// The string has a syntax error.
    pub fn text(&self, source: &str) -> Result<Template, Error> {
        Ok(Template {
            program: Arc::new(self.link(source)?),
            mode: Mode::Text { set: self.clone() },
        })
    }

    /// Compiles a config string that is rendered as HTML, with contextual escaping.
    ///
    /// # Errors
    ///
    /// The string has a syntax error, or an action that it reaches cannot be escaped safely.
    pub fn html(&self, source: &str) -> Result<Template, Error> {
        self.html_at_depth(source, 0)
    }

    fn html_at_depth(&self, source: &str, depth: usize) -> Result<Template, Error> {
        let program = html::add_escapers(&self.link(source)?, depth)?;
        Ok(Template { program: Arc::new(program), mode: Mode::Html { set: self.clone() } })
    }

    /// Parses a config string. Its own definitions override the set's, unless they are blank.
    fn link(&self, source: &str) -> Result<Program, Error> {
        let own = parse(ROOT_NAME, source, false)?;
        let lookup = |name: &str| match (own.get(name), self.definitions.get(name)) {
            (Some(own), Some(shared)) if own.is_blank() => Some(shared),
            (own, shared) => own.or(shared),
        };
        let root = lookup(ROOT_NAME).ok_or_else(|| Error::NoSuchTemplate("\"\"".to_owned()))?;
        Ok(Program::link(root, lookup))
    }

    /// Renders each route label of the data. A label is a template that can refer to others with
    /// `routeLabels`. Each label succeeds or fails on its own.
    #[must_use]
    pub fn route_labels(
        &self,
        data: &Arc<Data>,
        environment: &Environment,
    ) -> BTreeMap<Text, Result<Text, String>> {
        let mode = Mode::Text { set: self.clone() };
        let mut machine = Machine::new(environment, Arc::clone(data), &mode);
        let names = data.route_labels.pairs().map(|(name, _)| name.clone());
        names.map(|name| (name.clone(), machine.route_label(&name))).collect()
    }
}

/// How a template is rendered. Its route labels are compiled the same way, with the same set.
#[derive(Debug, Clone)]
enum Mode {
    Text { set: TemplateSet },
    Html { set: TemplateSet },
}

impl RouteLabelSource for Mode {
    fn render(
        &self,
        machine: &mut Machine<'_>,
        template: &Text,
        data: &Arc<Data>,
    ) -> Result<Text, Error> {
        let source = template.lossy();
        let template = match self {
            Self::Text { set } => set.text(&source)?,
            Self::Html { set } => set.html_at_depth(&source, machine.depth)?,
        };
        Ok(eval::render(machine, &template.program, data)?.into())
    }
}

/// A compiled template, which can be rendered any number of times. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Template {
    program: Arc<Program>,
    mode: Mode,
}

impl Template {
    /// Checks that every included template is defined, in every branch. Otherwise a rarely taken
    /// branch would fail only during an incident.
    ///
    /// # Errors
    ///
    /// The error that rendering the first undefined include would give.
    pub fn check(&self) -> Result<(), Error> {
        self.program.check()
    }

    /// Finds includes that lack their data and fields that do not exist, in this string and in
    /// every template that it reaches. The warnings are sorted by file and line.
    #[must_use]
    pub fn lint(&self) -> Vec<Warning> {
        lint::check(&self.program)
    }

    /// Renders the template with the data of a notification. Invalid UTF-8 becomes U+FFFD.
    ///
    /// # Errors
    ///
    /// The template fails with this data or exceeds a limit. There is no partial output.
    pub fn render(&self, data: &Arc<Data>, environment: &Environment) -> Result<String, Error> {
        let (Mode::Text { set } | Mode::Html { set }) = &self.mode;
        let data = if set.is_backup_default { &Arc::new(data.for_backup()) } else { data };
        let mut machine = Machine::new(environment, Arc::clone(data), &self.mode);
        let out = eval::render(&mut machine, &self.program, data)?;
        Ok(String::from_utf8(out)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()))
    }
}
