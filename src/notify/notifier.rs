//! The [`Notifier`] trait that each integration implements, and the helpers for building one.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use url::Url;

use super::attempt::Attempt;
use super::context::Context;
use super::failure::{Failure, StatusPolicy};
use super::field::{Field, SecretField};
use super::service::{Service, USER_AGENT};
use crate::config::alertmanager::IntegrationConfig;
use crate::config::{HttpClientConfig, Position, Secret, SecretUrl, ServiceUrl, Source};
use crate::model::ReceiverData;
use crate::net::{ClientOptions, HttpClient, NetError, Response};

/// What a trait's async method gives back.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Writes and sends the message of one integration.
pub trait Notifier: fmt::Debug + Send + Sync {
    /// Makes one attempt. It is cut off at `Attempt::deadline`.
    fn notify<'a>(&'a self, attempt: &'a mut Attempt) -> BoxFuture<'a, Result<Delivered, Failure>>;

    /// How many alerts a message shows; 0 for all. The others are not part of its data.
    fn max_alerts(&self) -> usize {
        0
    }
}

/// A notification that the service accepted.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Delivered {
    /// What the integration wants to find in the next notification of the group; `None` keeps what there was.
    pub receiver_data: Option<ReceiverData>,
    /// The status line of an HTTP response. It is built from the status code alone, so it cannot hold a secret.
    pub(super) status: Option<String>,
    /// The text that the service returned. [`Integration::attempt`] redacts it.
    pub(super) body: String,
}

impl Delivered {
    /// A response that has no HTTP status.
    pub(super) fn with_body(body: impl Into<String>) -> Self {
        Self { body: body.into(), ..Self::default() }
    }

    /// The response as history and logs show it.
    #[must_use]
    pub fn answer(&self) -> String {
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
    /// It can never notify anybody. Alertmanager loads it, so [`Integration::new`] makes one of it that says so each time.
    #[error("{0}")]
    Unusable(String),
    /// No integration of this kind exists here.
    #[error("{position}: notifications by {kind} are not supported")]
    Unsupported {
        /// Where the integration stands.
        position: Position,
        kind: &'static str,
    },
}

/// What a [`Notifier`] is built with.
#[derive(Debug)]
pub struct Build<'a> {
    pub(super) config: &'a IntegrationConfig,
    pub(super) context: &'a Arc<Context>,
    /// Every template field built so far, for config checks.
    pub(super) fields: Vec<Field>,
}

impl Build<'_> {
    /// The text at `key`, a template.
    pub(super) fn text(&mut self, key: &str, source: &str) -> Field {
        self.keep(Field::text(&self.context.templates, key, source))
    }

    /// The text at `key`, a template with HTML escaping.
    pub(super) fn html(&mut self, key: &str, source: &str) -> Field {
        self.keep(Field::html(&self.context.templates, key, source))
    }

    /// The secret at `key` or in the file at `key_file`, a template.
    pub(super) fn secret_template(&mut self, key: &str, source: &Source<Secret>) -> SecretField {
        let field = SecretField::template(&self.context.templates, key, source);
        if let SecretField::Template(field) = &field {
            self.keep(field.clone());
        }
        field
    }

    /// The URL of the service at `key`.
    pub(super) fn url(&self, key: &str, url: &ServiceUrl) -> Result<Url, BuildError> {
        url.parse().map_err(|error| invalid_url(key, error))
    }

    /// The URL of the service at `key` or in the file at `key_file`, a secret.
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

    /// The service with the client of the integration's `http_config`.
    pub(super) fn service(&self, policy: StatusPolicy) -> Result<Service, NetError> {
        self.service_with(policy, Duration::ZERO)
    }

    /// The service whose requests take at most `timeout`; zero for as long as an attempt may.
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

    /// The client of the integration's `http_config`.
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

/// A URL that Go takes for one, and no request can be sent to. It is not repeated: it may hold a secret.
pub(super) fn invalid_url(key: &str, error: url::ParseError) -> BuildError {
    BuildError::Unusable(format!("{key}: not a URL: {error}"))
}
