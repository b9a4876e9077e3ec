//! The [`Notifier`] trait that each integration implements, and the helpers for building one.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use url::Url;

use super::attempt::Attempt;
use super::context::NotifyContext;
use super::failure::{Failure, StatusPolicy};
use super::field::{Field, SecretField};
use super::service::{Service, USER_AGENT};
use crate::config::alertmanager::IntegrationConfig;
use crate::config::{HttpClientConfig, Position, Secret, SecretUrl, ServiceUrl, Source};
use crate::model::ReceiverData;
use crate::net::{ClientOptions, HttpClient, NetError, Response};

/// The return type of async methods on trait objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Renders and sends the messages of one integration.
pub trait Notifier: fmt::Debug + Send + Sync {
    /// Makes one attempt. The future is dropped at `Attempt::deadline`.
    fn notify<'a>(&'a self, attempt: &'a mut Attempt) -> BoxFuture<'a, Result<Delivered, Failure>>;

    /// The maximum number of alerts in a message, or 0 for all. Templates do not see the rest.
    fn max_alerts(&self) -> usize {
        0
    }
}

/// A notification that the service accepted.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Delivered {
    /// State to pass to the group's next notification. `None` keeps the previous state.
    pub receiver_data: Option<ReceiverData>,
    /// The status line of an HTTP response. It is built from the status code alone, so it cannot
    /// hold a secret.
    pub(super) status: Option<String>,
    /// The response body. `Integration::attempt` redacts it.
    pub(super) body: String,
}

impl Delivered {
    /// A response that has no HTTP status.
    pub(super) fn with_body(body: impl Into<String>) -> Self {
        Self { body: body.into(), ..Self::default() }
    }

    /// The response as history and logs show it.
    #[must_use]
    pub fn response_text(&self) -> String {
        match &self.status {
            None => self.body.clone(),
            Some(status) if self.body.is_empty() => status.clone(),
            Some(status) => format!("{status}: {}", self.body),
        }
    }
}

impl From<Response> for Delivered {
    fn from(response: Response) -> Self {
        let body = String::from_utf8_lossy(&response.body).into_owned();
        Self { receiver_data: None, status: Some(response.status_text()), body }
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
    /// The registry has no integration of this kind.
    #[error("{position}: the {kind} integration is not supported")]
    Unsupported {
        /// The location in the config file.
        position: Position,
        kind: &'static str,
    },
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
        self.keep(Field::text(&self.context.templates, key, source))
    }

    /// Parses the HTML template at `key`.
    pub(super) fn html(&mut self, key: &str, source: &str) -> Field {
        self.keep(Field::html(&self.context.templates, key, source))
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
            Url::parse(url.expose()).map_err(|error| invalid_url(key, error))?;
        }
        Ok(SecretField::url(key, url))
    }

    /// Builds a [`Service`] from the integration's `http_config`.
    pub(super) fn service(&self, policy: StatusPolicy) -> Result<Service, NetError> {
        self.service_with(policy, Duration::ZERO)
    }

    /// Like [`Self::service`], with a timeout per request. With zero, only the attempt's deadline
    /// applies.
    pub(super) fn service_with(
        &self,
        policy: StatusPolicy,
        timeout: Duration,
    ) -> Result<Service, NetError> {
        let client = self.client(ClientOptions {
            user_agent: USER_AGENT.to_owned(),
            ..ClientOptions::default()
        })?;
        Ok(Service { client, policy, name: self.config.kind, timeout })
    }

    /// Builds an HTTP client from the integration's `http_config`.
    pub(super) fn client(&self, options: ClientOptions) -> Result<HttpClient, NetError> {
        match &self.config.http_config {
            Some(config) => HttpClient::new(config, options),
            None => HttpClient::new(&HttpClientConfig::default(), options),
        }
    }

    fn keep(&mut self, field: Field) -> Field {
        self.fields.push(field.clone());
        field
    }
}

/// The error for a URL that Go's parser accepts but that cannot be requested. It omits the URL,
/// which may hold a secret.
pub(super) fn invalid_url(key: &str, error: url::ParseError) -> BuildError {
    BuildError::Unusable(format!("{key}: not a URL: {error}"))
}
