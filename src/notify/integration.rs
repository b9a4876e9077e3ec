//! One integration of one receiver, built from its configuration.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use url::Url;

use super::attempt::{self, Attempt, TemplateFault};
use super::context::Context;
use super::data::data;
use super::failure::{Failure, Verdict};
use super::field::{Field, SecretField};
use super::kind::KINDS;
use super::metrics::Metrics;
use super::runner::Beginning;
use super::sample::Sample;
use super::service::{Service, USER_AGENT};
#[cfg(test)]
use crate::config::alertmanager::Integration as Settings;
use crate::config::alertmanager::{IntegrationConfig, ReceiverConfig};
use crate::config::{HttpClientConfig, Position, Secret, SecretUrl, ServiceUrl, Source};
use crate::model::{
    DeliveryOutcome, FailureReason, IntegrationId, Notification, Receipt, ReceiverData,
};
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
    Useless(String),
    /// No integration of this kind exists here.
    #[error("{position}: notifications by {kind} are not supported")]
    Unsupported {
        /// Where the integration stands.
        position: Position,
        kind: &'static str,
    },
}

/// An integration that is ready to notify.
#[derive(Debug)]
pub struct Integration {
    id: IntegrationId,
    config: IntegrationConfig,
    context: Arc<Context>,
    notifier: Box<dyn Notifier>,
    broken: Option<Arc<str>>,
    fields: Vec<Field>,
    pub(super) beginning: Beginning,
}

impl Integration {
    /// Builds an integration of the receiver `receiver`. One that cannot work does not fail the others: [`Self::broken`]
    /// says why its notifications will fail. Neither does a text that is not a template ([`Self::broken_templates`]).
    pub fn new(
        receiver: &str,
        config: &IntegrationConfig,
        context: &Arc<Context>,
    ) -> Result<Self, BuildError> {
        let mut build = Build { config, context, fields: Vec::new() };
        let notifier = KINDS.iter().find_map(|kind| (kind.build)(&config.settings, &mut build));
        let notifier = notifier.ok_or_else(|| BuildError::Unsupported {
            position: config.position.clone(),
            kind: config.kind,
        })?;
        let reason: Arc<str> = match notifier {
            Ok(notifier) => return Ok(build.finish(receiver, notifier)),
            Err(
                BuildError::Useless(reason)
                | BuildError::Net(NetError::Aws { message: reason, .. }),
            ) => reason.into(),
            Err(error) => return Err(error),
        };
        let built = build.finish(receiver, Box::new(Useless(Arc::clone(&reason))));
        Ok(Self { broken: Some(reason), ..built })
    }

    /// Builds an integration with a notifier made by a test.
    #[cfg(test)]
    pub(super) fn made(
        receiver: &str,
        config: &IntegrationConfig,
        context: &Arc<Context>,
        make: impl FnOnce(&Settings, &mut Build<'_>) -> Box<dyn Notifier>,
    ) -> Self {
        let mut build = Build { config, context, fields: Vec::new() };
        let notifier = make(&config.settings, &mut build);
        build.finish(receiver, notifier)
    }

    /// Which integration it is.
    #[must_use]
    pub fn id(&self) -> &IntegrationId {
        &self.id
    }

    /// Whether it wants resolved alerts.
    #[must_use]
    pub fn send_resolved(&self) -> bool {
        self.config.send_resolved
    }

    /// Where it stands in the configuration.
    #[must_use]
    pub fn position(&self) -> &Position {
        &self.config.position
    }

    /// Whether it notifies the same service in the same way.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        (&self.config.http_config, &self.config.settings)
            == (&other.config.http_config, &other.config.settings)
    }

    /// Why it can never notify anybody.
    #[must_use]
    pub fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// The texts that are no templates: a notification says so in place of them.
    #[must_use]
    pub fn broken_templates(&self) -> Vec<TemplateFault> {
        let broken = self.fields.iter().filter_map(|field| Some((field, field.broken()?)));
        broken.map(|(field, error)| fault(field, &error)).collect()
    }

    /// The texts whose templates fail on any [`Sample`], those that are none included; each once.
    #[must_use]
    pub fn failing_templates(&self) -> Vec<TemplateFault> {
        let environment = self.context.environment();
        let samples = Sample::ALL.map(|sample| {
            let notification = sample.notification(self.id.clone(), (self.context.clock)());
            data(&notification, 0, &self.context, &environment)
        });
        let fails = |field: &Field| {
            samples
                .iter()
                .find_map(|sample| field.render(sample, &environment).err())
                .map(|error| fault(field, &error))
        };
        self.fields.iter().filter_map(fails).collect()
    }

    /// Makes one attempt. It always ends by the notification's deadline, and what it says holds no secret.
    pub async fn attempt(
        &self,
        notification: Notification,
        metrics: &Metrics,
    ) -> Result<Delivered, Failure> {
        let deadline = attempt::deadline(&notification, &self.context);
        let most = self.notifier.max_alerts();
        let mut attempt = Attempt::new(notification, most, deadline, &self.context);
        // Before, for what is sent now; and after, for files that are written anew meanwhile.
        attempt.hide_credentials(self.config.http_config.as_ref()).await;
        let timer = metrics.latency(&self.id).start_timer();
        let notified =
            tokio::time::timeout_at(attempt.deadline(), self.notifier.notify(&mut attempt)).await;
        timer.observe_duration();
        attempt.hide_credentials(self.config.http_config.as_ref()).await;
        self.report(&attempt, metrics);
        match notified {
            Ok(Ok(delivered)) => {
                Ok(Delivered { body: attempt.redact(delivered.body), ..delivered })
            }
            Ok(Err(failure)) => {
                Err(Failure { error: attempt.error_text(failure.error), ..failure })
            }
            Err(_elapsed) => Err(Failure::retry("no answer in time")
                .because(FailureReason::ContextDeadlineExceeded)
                .unconfirmed()),
        }
    }

    /// [`Self::attempt`] for the engine.
    pub async fn notify(
        &self,
        notification: Notification,
        metrics: &Metrics,
    ) -> (DeliveryOutcome, Receipt) {
        let began = Instant::now();
        match self.attempt(notification, metrics).await {
            Ok(delivered) => {
                let receipt = Receipt::new(delivered.answer(), began.elapsed());
                (DeliveryOutcome::Delivered(delivered.receiver_data.map(Arc::new)), receipt)
            }
            Err(failure) => (failure.into(), Receipt::new(String::new(), began.elapsed())),
        }
    }

    fn report(&self, attempt: &Attempt, metrics: &Metrics) {
        for TemplateFault { field, error } in attempt.faults() {
            metrics.template_failed(&self.id.kind);
            let err = attempt.redact(error.clone());
            tracing::error!(
                component = "notify",
                receiver = %self.id.receiver,
                integration = format!("{}[{}]", self.id.kind, self.id.index),
                aggr_group = %attempt.notification().group_key,
                field = %field,
                err,
                "a template failed: notified in plain words"
            );
        }
    }
}

fn fault(field: &Field, error: &crate::template::Error) -> TemplateFault {
    TemplateFault { field: Arc::clone(&field.key), error: field.shown(error) }
}

/// In place of a notifier that cannot be built.
#[derive(Debug)]
struct Useless(Arc<str>);

impl Notifier for Useless {
    fn notify<'a>(
        &'a self,
        _attempt: &'a mut Attempt,
    ) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async { Err(Failure::lasting(self.0.as_ref())) })
    }
}

/// Builds the integrations of a receiver, in the order of the configuration.
pub fn build_receiver_integrations(
    receiver: &ReceiverConfig,
    context: &Arc<Context>,
) -> Result<Vec<Arc<Integration>>, BuildError> {
    let configs = receiver.integrations.iter();
    configs.map(|config| Integration::new(&receiver.name, config, context).map(Arc::new)).collect()
}

/// What a [`Notifier`] is built with.
#[derive(Debug)]
pub struct Build<'a> {
    pub(super) config: &'a IntegrationConfig,
    pub(super) context: &'a Arc<Context>,
    fields: Vec<Field>,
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
        url.parse().map_err(|error| no_url(key, error))
    }

    /// The URL of the service at `key` or in the file at `key_file`, a secret.
    pub(super) fn secret_url(
        &self,
        key: &str,
        url: &Source<SecretUrl>,
    ) -> Result<SecretField, BuildError> {
        if let Source::Inline(url) = url {
            Url::parse(url.expose()).map_err(|error| no_url(key, error))?;
        }
        Ok(SecretField::url(key, url))
    }

    /// The service with the client of the integration's `http_config`.
    pub(super) fn service(&self, verdict: Verdict) -> Result<Service, NetError> {
        self.service_with(verdict, Duration::ZERO)
    }

    /// The service whose requests take at most `timeout`; zero for as long as an attempt may.
    pub(super) fn service_with(
        &self,
        verdict: Verdict,
        timeout: Duration,
    ) -> Result<Service, NetError> {
        let client = self.client(ClientOptions {
            user_agent: USER_AGENT.to_owned(),
            ..ClientOptions::default()
        })?;
        Ok(Service { client, verdict, timeout: (self.config.kind, timeout) })
    }

    /// The client of the integration's `http_config`.
    pub(super) fn client(&self, options: ClientOptions) -> Result<HttpClient, NetError> {
        match &self.config.http_config {
            Some(config) => HttpClient::new(config, options),
            None => HttpClient::new(&HttpClientConfig::default(), options),
        }
    }

    fn finish(self, receiver: &str, notifier: Box<dyn Notifier>) -> Integration {
        let Self { config, context, fields } = self;
        Integration {
            id: IntegrationId {
                receiver: receiver.into(),
                kind: config.kind.into(),
                index: config.index,
            },
            config: config.clone(),
            context: Arc::clone(context),
            notifier,
            broken: None,
            beginning: Beginning::new(),
            fields,
        }
    }

    fn keep(&mut self, field: Field) -> Field {
        self.fields.push(field.clone());
        field
    }
}

/// A URL that Go takes for one, and no request can be sent to. It is not repeated: it may hold a secret.
pub(super) fn no_url(key: &str, error: url::ParseError) -> BuildError {
    BuildError::Useless(format!("{key}: not a URL: {error}"))
}
