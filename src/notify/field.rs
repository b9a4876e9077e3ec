//! Config fields that are templates or secrets.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use super::failure::Failure;
use super::markup::{Escaped, Markup};
use super::offload::offload_if_slow;
use crate::config::{Secret, SecretUrl, Source, text_file};
use crate::template::{Data, Environment, Error, Template, TemplateSet};

/// A template that failed to parse or render.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TemplateError {
    /// The config key of the template.
    pub field: Arc<str>,
    /// The template engine's error message.
    pub error: String,
}

/// A templated config field, parsed once and rendered for each notification. Cheap to clone.
#[derive(Clone)]
pub(super) struct Field {
    /// The key in the file, such as `title` or `fields[1].value`.
    pub(super) key: Arc<str>,
    /// Whether it is rendered with HTML escaping.
    pub(super) is_html: bool,
    /// How the service interprets the output.
    pub(super) markup: Markup,
    /// The data that is escaped for `markup` before rendering.
    pub(super) escaped: Escaped,
    /// If set, errors show only a position and none of the source.
    is_secret: bool,
    body: Body,
}

impl fmt::Debug for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.body {
            _ if self.is_secret => write!(f, "Field({})", self.key),
            body => write!(f, "Field({}: {body:?})", self.key),
        }
    }
}

#[derive(Debug, Clone)]
enum Body {
    /// Plain text without template actions.
    Literal(Arc<str>),
    Template(Template),
    /// The template failed to parse. The error is reported at load and on every use.
    Broken(Error),
}

impl Field {
    pub(super) fn text(templates: &TemplateSet, key: &str, source: &str) -> Self {
        let body = if is_template(source) {
            Body::new(templates.text(source))
        } else {
            Body::Literal(Arc::from(source))
        };
        Self::new(key, body)
    }

    pub(super) fn html(templates: &TemplateSet, key: &str, source: &str) -> Self {
        let body = if source.is_empty() {
            Body::Literal(Arc::from(""))
        } else {
            Body::new(templates.html(source))
        };
        Self { is_html: true, ..Self::new(key, body) }
    }

    fn new(key: &str, body: Body) -> Self {
        let (markup, escaped) = (Markup::Plain, Escaped::Nothing);
        Self { key: Arc::from(key), is_html: false, markup, escaped, is_secret: false, body }
    }

    pub(super) fn with_markup(self, markup: Markup, escaped: Escaped) -> Self {
        Self { markup, escaped, ..self }
    }

    /// The last part of the key, such as `value` of `fields[1].value`.
    pub(super) fn name(&self) -> &str {
        self.key.rsplit('.').next().unwrap_or_default()
    }

    /// Returns true if the configured value is empty.
    pub(super) fn is_empty(&self) -> bool {
        matches!(&self.body, Body::Literal(text) if text.is_empty())
    }

    pub(super) fn render(
        &self,
        data: &Arc<Data>,
        environment: &Environment,
    ) -> Result<String, Error> {
        match &self.body {
            Body::Literal(text) => Ok(text.as_ref().to_owned()),
            Body::Template(template) => {
                offload_if_slow(environment, |environment| template.render(data, environment))
            }
            Body::Broken(error) => Err(error.clone()),
        }
    }

    pub(super) fn template(&self) -> Option<&Template> {
        match &self.body {
            Body::Template(template) => Some(template),
            Body::Literal(_) | Body::Broken(_) => None,
        }
    }

    /// Returns the parse error, or the error for a call to an undefined template.
    pub(super) fn broken(&self) -> Option<Error> {
        match &self.body {
            Body::Broken(error) => Some(error.clone()),
            Body::Template(template) => template.check().err(),
            Body::Literal(_) => None,
        }
    }

    /// Formats an error of this field, omitting the source if it is secret.
    pub(super) fn shown(&self, error: &Error) -> String {
        if self.is_secret { without_content(error) } else { error.to_string() }
    }
}

impl Body {
    fn new(parsed: Result<Template, Error>) -> Self {
        parsed.map_or_else(Self::Broken, Self::Template)
    }
}

/// A secret given inline, or in a file that is read and trimmed for each attempt.
#[derive(Clone)]
pub(super) enum SecretField {
    /// An inline value.
    Fixed { key: Arc<str>, secret: Secret },
    /// An inline template.
    Template(Field),
    File {
        /// The key in the configuration, such as `url_file`.
        key: Arc<str>,
        path: PathBuf,
        /// Set if the file's content is a template.
        templates: Option<TemplateSet>,
    },
}

impl SecretField {
    /// A secret that is not a template.
    pub(super) fn literal(key: &str, source: &Source<Secret>) -> Self {
        match source {
            Source::Inline(secret) => Self::Fixed { key: key.into(), secret: secret.clone() },
            Source::File(path) => Self::File {
                key: format!("{key}_file").into(),
                path: path.clone(),
                templates: None,
            },
        }
    }

    /// A secret URL that is not a template.
    pub(super) fn url(key: &str, source: &Source<SecretUrl>) -> Self {
        match source {
            Source::Inline(url) => Self::literal(key, &Source::Inline(Secret::new(url.expose()))),
            Source::File(path) => Self::literal(key, &Source::File(path.clone())),
        }
    }

    pub(super) fn template(templates: &TemplateSet, key: &str, source: &Source<Secret>) -> Self {
        match source {
            Source::Inline(secret) if is_template(secret.expose()) => Self::Template(Field {
                is_secret: true,
                ..Field::text(templates, key, secret.expose())
            }),
            Source::Inline(_) => Self::literal(key, source),
            Source::File(path) => Self::File {
                key: format!("{key}_file").into(),
                path: path.clone(),
                templates: Some(templates.clone()),
            },
        }
    }

    /// Resolves the secret for one notification. Errors never contain any part of it.
    pub(super) async fn reveal(
        &self,
        data: &Arc<Data>,
        environment: &Environment,
    ) -> Result<Secret, Failure> {
        let rendered = match self {
            Self::Fixed { secret, .. } => return Ok(secret.clone()),
            Self::Template(field) => {
                field.render(data, environment).map_err(|error| (&field.key, error))
            }
            Self::File { key, path, templates } => {
                let content = text_file::read_async(path).await;
                let content = content.map_err(|error| {
                    Failure::retryable(format!("{key}: could not read {}: {error}", path.display()))
                })?;
                match templates {
                    Some(templates) => Field::text(templates, key, content.trim())
                        .render(data, environment)
                        .map(|text| text.trim().to_owned())
                        .map_err(|error| (key, error)),
                    None => Ok(content.trim().to_owned()),
                }
            }
        };

        match rendered {
            Ok(text) => Ok(Secret::new(&text)),
            Err((key, error)) => {
                Err(Failure::permanent(format!("{key}: {}", without_content(&error))))
            }
        }
    }
}

impl fmt::Debug for SecretField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Fixed { key, .. } | Self::Template(Field { key, .. }) | Self::File { key, .. }) =
            self;
        write!(f, "SecretField({key})")
    }
}

/// Returns true if `text` contains a template action.
pub(super) fn is_template(text: &str) -> bool {
    text.contains("{{")
}

/// Describes a template error without quoting the template.
pub(super) fn without_content(error: &Error) -> String {
    match error {
        Error::Parse { line, .. } => format!("line {line} is not a template"),
        Error::Execute { location, .. } => {
            format!("the template fails at {}", location.trim_start_matches(':'))
        }
        _ => "the template cannot be rendered".to_owned(),
    }
}
