//! One integration of a receiver: builds its notifier and runs attempts with a deadline, metrics
//! and redaction.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::attempt::{self, Attempt};
use super::context::NotifyContext;
use super::data::data;
use super::failure::{Cause, Failure};
use super::field::{Field, TemplateError};
use super::integrations;
use super::metrics::Metrics;
use super::notifier::{Build, BuildError, Delivered, DynNotifier, Notifier};
use super::sample::Sample;
use super::warning::{Warning, WarningKind};
use crate::config::Position;
#[cfg(test)]
use crate::config::alertmanager::Integration as Settings;
use crate::config::alertmanager::{IntegrationConfig, ReceiverConfig};
use crate::model::{
    DeliveryOutcome, FailureReason, IntegrationId, Notification, PagesMissed, Receipt,
};
use crate::net::NetError;
use crate::template::Template;

/// How often one attempt omits fields. Some services name only the first invalid field.
const MAX_OMISSIONS: usize = 3;
/// A preview may have waited for its turn beyond the notification's deadline.
const PREVIEW_TIMEOUT: Duration = Duration::from_mins(1);

/// An integration that is ready to notify.
#[derive(Debug)]
pub struct Integration {
    id: IntegrationId,
    config: IntegrationConfig,
    context: Arc<NotifyContext>,
    notifier: Box<dyn DynNotifier>,
    broken: Option<Arc<str>>,
    fields: Vec<Field>,
    /// In local routes: the same integration with the backup's default messages, for `PagesMissed`.
    for_misses: Option<Box<Self>>,
}

impl Integration {
    /// Builds an integration of `receiver`. An unusable config or an invalid template does not fail
    /// the load; see [`Self::broken`] and [`Self::broken_templates`].
    pub fn new(
        receiver: &str,
        config: &IntegrationConfig,
        context: &Arc<NotifyContext>,
    ) -> Result<Self, BuildError> {
        let mut build = Build { config, context, fields: Vec::new() };
        let reason: Arc<str> = match integrations::notifier(&mut build) {
            Ok(notifier) => return Ok(Self::assemble(receiver, build, notifier)),
            Err(
                BuildError::Unusable(reason)
                | BuildError::Net(NetError::Aws { message: reason, .. }),
            ) => reason.into(),
            Err(error) => return Err(error),
        };
        let built = Self::assemble(receiver, build, Box::new(BrokenNotifier(Arc::clone(&reason))));
        Ok(Self { broken: Some(reason), ..built })
    }

    /// Builds an integration around a test's own notifier.
    #[cfg(test)]
    pub(super) fn with_notifier(
        receiver: &str,
        config: &IntegrationConfig,
        context: &Arc<NotifyContext>,
        make: impl FnOnce(&Settings, &mut Build<'_>) -> Box<dyn DynNotifier>,
    ) -> Self {
        let mut build = Build { config, context, fields: Vec::new() };
        let notifier = make(&config.settings, &mut build);
        Self::assemble(receiver, build, notifier)
    }

    fn assemble(receiver: &str, build: Build<'_>, notifier: Box<dyn DynNotifier>) -> Self {
        let Build { config, context, fields } = build;
        Self {
            id: IntegrationId {
                receiver: receiver.into(),
                kind: config.kind.into(),
                index: config.index,
            },
            config: config.clone(),
            context: Arc::clone(context),
            notifier,
            broken: None,
            fields,
            for_misses: None,
        }
    }

    /// The receiver, kind and index.
    #[must_use]
    pub fn id(&self) -> &IntegrationId {
        &self.id
    }

    /// Whether it notifies about resolved alerts.
    #[must_use]
    pub fn send_resolved(&self) -> bool {
        self.config.send_resolved
    }

    /// The location in the config file.
    #[must_use]
    pub fn position(&self) -> &Position {
        &self.config.position
    }

    /// Identifies the settings across restarts.
    #[must_use]
    pub fn config_hash(&self) -> crate::config::ConfigHash {
        self.config.hash()
    }

    /// Returns true if both send the same requests to the same service.
    pub(super) fn has_same_settings(&self, other: &Self) -> bool {
        (&self.config.http_config, &self.config.settings)
            == (&other.config.http_config, &other.config.settings)
    }

    /// If the integration can never deliver, returns the reason.
    #[must_use]
    pub fn broken_reason(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// The key and the parsed template of each templated field.
    pub fn templates(&self) -> impl Iterator<Item = (&str, &Template)> {
        self.fields.iter().filter_map(|field| Some((&*field.key, field.template()?)))
    }

    /// The fields whose templates do not parse or call an undefined template.
    #[must_use]
    pub fn broken_templates(&self) -> Vec<TemplateError> {
        let broken = self.fields.iter().filter_map(|field| Some((field, field.broken()?)));
        broken.map(|(field, error)| template_error(field, &error)).collect()
    }

    /// The fields whose templates fail on any [`Sample`], including broken ones. Each is listed
    /// once.
    #[must_use]
    pub fn failing_templates(&self) -> Vec<TemplateError> {
        let environment = self.context.environment();
        let samples = Sample::ALL.map(|sample| {
            let notification = sample.notification(self.id.clone(), (self.context.clock)());
            data(&notification, 0, &self.context, &environment)
        });
        let fails = |field: &Field| {
            samples
                .iter()
                .find_map(|sample| field.render(sample, &environment).err())
                .map(|error| template_error(field, &error))
        };
        self.fields.iter().filter_map(fails).collect()
    }

    /// Makes one attempt. It ends by the notification's deadline, and its result is redacted.
    pub async fn attempt(
        &self,
        notification: Notification,
        metrics: &Metrics,
    ) -> Result<Delivered, Failure> {
        let (result, attempt) = self.run(notification, metrics).await;
        let warnings = self.report(&attempt, metrics);
        result.map(|delivered| Delivered { warnings, ..delivered })
    }

    /// Like [`Self::attempt`], with the result for the engine and the history.
    pub async fn notify(
        &self,
        notification: Notification,
        metrics: &Metrics,
    ) -> (DeliveryOutcome, Receipt) {
        let started = Instant::now();
        let (result, attempt) = self.run(notification, metrics).await;
        let warnings = self.report(&attempt, metrics).into_iter().map(|warning| warning.text);
        let (response, omitted, outcome) = match result {
            Ok(delivered) => (
                delivered.response_text(),
                attempt.omitted_alerts(),
                DeliveryOutcome::Delivered(delivered.receiver_data.map(Arc::new)),
            ),
            Err(failure) => (String::new(), Vec::new(), failure.into()),
        };
        let receipt = Receipt::new(response, started.elapsed()).with_warnings(warnings.collect());
        (outcome, Receipt { omitted, ..receipt })
    }

    /// Renders the message without sending it. Returns the warnings, after the errors that would
    /// have kept it from being sent as configured.
    pub async fn preview(&self, notification: Notification, metrics: &Metrics) -> Receipt {
        let deadline = (self.context.clock)() + PREVIEW_TIMEOUT;
        let mut attempt = self.begin(Notification { deadline, ..notification }).into_preview();
        attempt.add_client_secrets(self.config.http_config.as_ref()).await;
        let rendered =
            tokio::time::timeout_at(attempt.deadline(), self.notifier.notify(&mut attempt)).await;
        let failure = rendered.unwrap_or_else(|_elapsed| Err(Failure::retryable("timeout"))).err();
        if let Some(failure) = failure.filter(|_| !attempt.is_withheld()) {
            attempt.warn(WarningKind::TemplateFailed, failure.error);
            tracing::error!(
                component = "notify",
                receiver = &*self.id.receiver,
                integration = self.id.short_name(),
                "Cannot render a notification; see `tocsin history`"
            );
        }
        let (errors, warnings): (Vec<_>, Vec<_>) = self
            .report(&attempt, metrics)
            .into_iter()
            .partition(|warning| warning.kind == WarningKind::TemplateFailed);
        let errors = errors.iter().map(|error| format!("{}{}", Receipt::RENDER_ERROR, error.text));
        let warnings = warnings.into_iter().map(|warning| warning.text);
        Receipt::default().with_warnings(errors.chain(warnings).collect())
    }

    fn begin(&self, notification: Notification) -> Attempt {
        let deadline = attempt::deadline(&notification, &self.context);
        let max_alerts = self.notifier.max_alerts();
        let mut attempt = Attempt::new(notification, max_alerts, deadline, &self.context);
        if attempt.truncated_alerts() > 0 {
            let (kept, all) = (attempt.data().alerts.len(), attempt.notification().alerts.len());
            let limit = if kept == max_alerts { "max_alerts" } else { "the 64 MiB size limit" };
            attempt.warn(
                WarningKind::Truncated,
                format!("{limit} left out {} of {all} alerts", all - kept),
            );
        }
        attempt
    }

    async fn run(
        &self,
        notification: Notification,
        metrics: &Metrics,
    ) -> (Result<Delivered, Failure>, Attempt) {
        let is_about_misses = PagesMissed::of(&notification.group_labels).is_some();
        let sender = self.for_misses.as_deref().filter(|_| is_about_misses).unwrap_or(self);
        let mut attempt = sender.begin(notification);
        // Secret files can rotate during the attempt, so they are read both before and after it.
        attempt.add_client_secrets(self.config.http_config.as_ref()).await;
        let timer = metrics.latency(&self.id).start_timer();
        let sent = tokio::time::timeout_at(attempt.deadline(), sender.send(&mut attempt)).await;
        timer.observe_duration();
        attempt.add_client_secrets(self.config.http_config.as_ref()).await;
        let result = match sent {
            Ok(Ok(delivered)) => {
                Ok(Delivered { body: attempt.redact(delivered.body), ..delivered })
            }
            Ok(Err(failure)) => {
                Err(Failure { error: attempt.error_text(failure.error), ..failure })
            }
            Err(_elapsed) => Err(Failure::retryable("no response in time")
                .with_reason(FailureReason::ContextDeadlineExceeded)
                .unconfirmed()),
        };
        (result, attempt)
    }

    /// Sends the message. While the service rejects its content, sends it without the fields that
    /// the error names, or else in its minimal form.
    async fn send_repairing(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let mut first_rejection = None;
        let mut omissions = 0;
        loop {
            let failure = match self.notifier.notify(attempt).await {
                Err(failure) if !failure.retry => failure,
                result => return result,
            };
            let is_content = failure.cause == Cause::Content;
            if is_content && omissions < MAX_OMISSIONS && attempt.omit_named(&failure.error) {
                omissions += 1;
            } else if is_content && !attempt.is_last_resort() {
                attempt.begin_last_resort();
                let warning =
                    format!("tried a minimal message after a rejection: {}", failure.error);
                attempt.warn(WarningKind::LastResort, warning);
            } else {
                // The first error is the one to fix.
                return Err(first_rejection.unwrap_or(failure));
            }
            first_rejection.get_or_insert(failure);
        }
    }

    async fn send(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        match self.send_repairing(attempt).await {
            // The service has probably delivered it, so more than one retry would flood it.
            Err(failure)
                if failure.cause == Cause::Incomplete && attempt.notification().attempt > 1 =>
            {
                let warning =
                    format!("counted as delivered by its 2xx status alone: {}", failure.error);
                attempt.warn(WarningKind::UnreadableResponse, warning);
                Ok(Delivered::default())
            }
            result => result,
        }
    }

    /// Logs, counts and returns the attempt's warnings.
    fn report(&self, attempt: &Attempt, metrics: &Metrics) -> Vec<Warning> {
        let receiver = &*self.id.receiver;
        let integration = || self.id.short_name();
        let aggr_group = &attempt.notification().group_key;

        for TemplateError { field, error } in attempt.template_errors() {
            let err = attempt.redact(error.clone());
            tracing::error!(
                component = "notify",
                receiver,
                integration = integration(),
                aggr_group = %aggr_group,
                field = %field,
                err,
                "Template failed; falling back to a plain-text message"
            );
        }

        let warnings = attempt.warnings();
        for Warning { kind, text } in &warnings {
            metrics.count_warning(&self.id.kind, *kind);
            // Template failures were logged above, as errors.
            if *kind != WarningKind::TemplateFailed {
                tracing::warn!(
                    component = "notify",
                    receiver,
                    integration = integration(),
                    aggr_group = %aggr_group,
                    kind = kind.as_str(),
                    warning = text.as_str(),
                    "Notification warning"
                );
            }
        }
        warnings
    }
}

fn template_error(field: &Field, error: &crate::template::Error) -> TemplateError {
    TemplateError { field: Arc::clone(&field.key), error: field.shown(error) }
}

/// Stands in for a notifier that could not be built, and fails every attempt.
#[derive(Debug)]
struct BrokenNotifier(Arc<str>);

impl Notifier for BrokenNotifier {
    async fn notify(&self, _attempt: &mut Attempt) -> Result<Delivered, Failure> {
        Err(Failure::permanent(self.0.as_ref()))
    }
}

/// Builds a receiver's integrations in config order.
pub fn build_receiver_integrations(
    receiver: &ReceiverConfig,
    context: &Arc<NotifyContext>,
) -> Result<Vec<Arc<Integration>>, BuildError> {
    build_with_misses(receiver, context, None)
}

/// Likewise. The integrations render `PagesMissed` in the context `for_misses`, whose default messages
/// show its annotations.
pub fn build_with_misses(
    receiver: &ReceiverConfig,
    context: &Arc<NotifyContext>,
    for_misses: Option<&Arc<NotifyContext>>,
) -> Result<Vec<Arc<Integration>>, BuildError> {
    let build = |config| {
        let in_context = |context| Integration::new(&receiver.name, config, context);
        let for_misses = for_misses.map(in_context).transpose()?.map(Box::new);
        Ok(Arc::new(Integration { for_misses, ..in_context(context)? }))
    };
    receiver.integrations.iter().map(build).collect()
}
