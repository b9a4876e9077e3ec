//! The [`Notifier`] trait that each integration implements, and the helpers for building one.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use url::Url;

use super::attempt::Attempt;
use super::context::NotifyContext;
use super::data::data;
use super::failure::Failure;
use super::field::{Field, SecretField};
use super::markup::{Escaped, Markup};
use super::response::ResponsePolicy;
use super::sample::Sample;
use super::service::{Service, USER_AGENT};
use super::warning::Warning;
use crate::config::alertmanager::IntegrationConfig;
use crate::config::{Secret, SecretUrl, ServiceUrl, Source, parse_url};
use crate::model::{IntegrationId, ReceiverData};
use crate::net::{ClientOptions, HttpClient, NetError, Response, status_text};
use crate::template::TemplateSet;

/// The return type of async methods on trait objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Renders and sends the messages of one integration.
pub trait Notifier: fmt::Debug + Send + Sync {
    /// Makes one attempt. The future is dropped at `Attempt::deadline`.
    fn notify(
        &self,
        attempt: &mut Attempt,
    ) -> impl Future<Output = Result<Delivered, Failure>> + Send;

    /// The maximum number of alerts in a message, or 0 for all. Templates do not see the rest.
    fn max_alerts(&self) -> usize {
        0
    }
}

/// A [`Notifier`] as a trait object, which cannot have async methods.
pub trait DynNotifier: fmt::Debug + Send + Sync {
    fn notify<'a>(&'a self, attempt: &'a mut Attempt) -> BoxFuture<'a, Result<Delivered, Failure>>;
    fn max_alerts(&self) -> usize;
}

impl<T: Notifier> DynNotifier for T {
    fn notify<'a>(&'a self, attempt: &'a mut Attempt) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(Notifier::notify(self, attempt))
    }

    fn max_alerts(&self) -> usize {
        Notifier::max_alerts(self)
    }
}

/// A notification that the service accepted.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Delivered {
    /// State to pass to the group's next notification. `None` keeps the previous state.
    pub receiver_data: Option<ReceiverData>,
    /// The status of an HTTP response.
    pub(super) status: Option<StatusCode>,
    /// The response body. `Integration::attempt` redacts it.
    pub(super) body: String,
    /// How the message differs from what the config asks for.
    pub warnings: Vec<Warning>,
}

impl Delivered {
    /// A response that has no HTTP status.
    pub(super) fn with_body(body: impl Into<String>) -> Self {
        Self { body: body.into(), ..Self::default() }
    }

    /// The response as history and logs show it.
    #[must_use]
    pub fn response_text(&self) -> String {
        match self.status.map(status_text) {
            None => self.body.clone(),
            Some(status) if self.body.is_empty() => status,
            Some(status) => format!("{status}: {}", self.body),
        }
    }
}

impl From<Response> for Delivered {
    fn from(response: Response) -> Self {
        let body = String::from_utf8_lossy(&response.body).into_owned();
        Self { status: Some(response.status), body, ..Self::default() }
    }
}

/// Why an integration cannot be built.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// Its HTTP client or TLS cannot be set up.
    #[error(transparent)]
    Net(#[from] NetError),
    /// The config can never deliver. Alertmanager loads such configs, so `Integration::new` builds
    /// an integration that fails every attempt with this message.
    #[error("{0}")]
    Unusable(String),
}

/// Helpers for constructing a [`Notifier`].
#[derive(Debug)]
pub struct Build<'a> {
    pub(super) config: &'a IntegrationConfig,
    pub(super) context: &'a Arc<NotifyContext>,
    /// Every template field built so far, for config checks.
    pub(super) fields: Vec<Field>,
}

impl Build<'_> {
    /// Parses the text template at `key`.
    pub(super) fn text(&mut self, key: &str, source: &str) -> Field {
        self.keep(Field::text(self.templates_for(source), key, source))
    }

    /// Parses the text template at `key`, whose output the service interprets as `markup`. If it
    /// is Alertmanager's default template, it gets escaped labels. A backup's default also gets
    /// escaped annotations, which it shows in titles and next to its own markup.
    pub(super) fn markup(&mut self, key: &str, source: &str, markup: Markup) -> Field {
        let field = self.text(key, source);
        let escaped = if self.backup_defaults(source).is_some() {
            Escaped::Everything
        } else if self.is_default(source, &field) {
            Escaped::Labels
        } else {
            Escaped::Nothing
        };
        field.with_markup(markup, escaped)
    }

    /// Parses the HTML template at `key`.
    pub(super) fn html(&mut self, key: &str, source: &str) -> Field {
        self.keep(Field::html(self.templates_for(source), key, source))
    }

    /// The set with which to parse the config string `source`.
    pub(super) fn templates_for(&self, source: &str) -> &TemplateSet {
        self.backup_defaults(source).unwrap_or(&self.context.templates)
    }

    /// In a backup, returns its default templates if `source` is a field's default.
    pub(super) fn backup_defaults(&self, source: &str) -> Option<&TemplateSet> {
        if !calls_default(source) {
            return None;
        }
        self.context.templates.backup_defaults(source)
    }

    /// Parses the secret template at `key`, or refers to the file at `<key>_file`.
    pub(super) fn secret_template(&mut self, key: &str, source: &Source<Secret>) -> SecretField {
        let field = SecretField::template(&self.context.templates, key, source);
        if let SecretField::Template(field) = &field {
            self.keep(field.clone());
        }
        field
    }

    /// Parses the service URL at `key`.
    pub(super) fn url(&self, key: &str, url: &ServiceUrl) -> Result<Url, BuildError> {
        url.parse().map_err(|error| invalid_url(key, error))
    }

    /// Validates the secret URL at `key`, or refers to the file at `<key>_file`.
    pub(super) fn secret_url(
        &self,
        key: &str,
        url: &Source<SecretUrl>,
    ) -> Result<SecretField, BuildError> {
        if let Source::Inline(url) = url {
            parse_url(url.expose()).map_err(|error| invalid_url(key, error))?;
        }
        Ok(SecretField::url(key, url))
    }

    /// Builds a [`Service`] from the integration's `http_config`.
    pub(super) fn service(&self, policy: ResponsePolicy) -> Result<Service, NetError> {
        self.service_with(policy, Duration::ZERO)
    }

    /// Like [`Self::service`], with a timeout per request. With zero, only the attempt's deadline
    /// applies.
    pub(super) fn service_with(
        &self,
        policy: ResponsePolicy,
        timeout: Duration,
    ) -> Result<Service, NetError> {
        let options =
            ClientOptions { user_agent: USER_AGENT.to_owned(), ..ClientOptions::default() };
        let client =
            HttpClient::new(&self.config.http_config.clone().unwrap_or_default(), options)?;
        Ok(Service { client, policy, name: self.config.kind, timeout })
    }

    /// Returns true if `source` only calls a default template, and the config's template files do
    /// not redefine that template or one that it calls.
    pub(super) fn is_default(&self, source: &str, field: &Field) -> bool {
        if !calls_default(source) {
            return false;
        }
        let id =
            IntegrationId { receiver: "sample".into(), kind: self.config.kind.into(), index: 0 };
        let environment = self.context.environment();
        let sample = Sample::Mixed.notification(id, (self.context.clock)());
        let sample = data(&sample, 0, self.context, &environment);
        let defaults = TemplateSet::with_defaults().unwrap_or_default();
        let built_in = Field::text(&defaults, &field.key, source).render(&sample, &environment);
        // An empty default has nothing to escape, and a user's template may be empty for the sample.
        built_in.as_ref().is_ok_and(|text| !text.is_empty())
            && built_in == field.render(&sample, &environment)
    }

    /// Registers a field for config checks.
    pub(super) fn keep(&mut self, field: Field) -> Field {
        self.fields.push(field.clone());
        field
    }
}

/// Returns true if `source` is only a call of a default template, such as `slack.default.text`.
fn calls_default(source: &str) -> bool {
    // PagerDuty's default description has no space before the braces, as in Alertmanager.
    let call = source.strip_suffix("\" . }}").or_else(|| source.strip_suffix("\" .}}"));
    let name = call.and_then(|call| call.strip_prefix("{{ template \""));
    name.is_some_and(|name| name.contains(".default.") && !name.contains('"'))
}

/// The error for a URL that Go's parser accepts but that cannot be requested. It omits the URL,
/// which may hold a secret.
pub(super) fn invalid_url(key: &str, error: url::ParseError) -> BuildError {
    BuildError::Unusable(format!("{key}: not a URL: {error}"))
}
