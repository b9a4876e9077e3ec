//! One attempt to send a notification: its template data, its template errors and the secrets to
//! redact.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::context::NotifyContext;
use super::data::{self, key_hash};
use super::failure::Failure;
use super::field::{Field, SecretField, TemplateError};
use super::plain;
use super::truncate;
use crate::config::{HttpClientConfig, Secret};
use crate::model::{Notification, Timestamp};
use crate::net::Redactor;
use crate::template::{Data, Environment};

const MAX_ERROR_CHARS: usize = 1024;

/// Converts the notification's deadline to an `Instant`.
pub(super) fn deadline(notification: &Notification, context: &NotifyContext) -> Instant {
    let left = notification.deadline.since((context.clock)());
    // Capped so that a distant deadline cannot overflow `Instant`.
    Instant::now() + left.min(Duration::from_hours(24 * 365))
}

#[derive(Debug)]
pub struct Attempt {
    notification: Notification,
    data: Arc<Data>,
    environment: Environment,
    deadline: Instant,
    template_errors: Vec<TemplateError>,
    redactor: Redactor,
}

impl Attempt {
    /// Prepares an attempt that includes at most `max_alerts` alerts (0 for all).
    pub(super) fn new(
        notification: Notification,
        max_alerts: usize,
        deadline: Instant,
        context: &NotifyContext,
    ) -> Self {
        let environment = context.environment();
        let data = data::data(&notification, max_alerts, context, &environment);
        Self {
            notification,
            data,
            environment,
            deadline,
            template_errors: Vec::new(),
            redactor: Redactor::default(),
        }
    }

    pub(super) fn notification(&self) -> &Notification {
        &self.notification
    }

    /// The data passed to templates.
    pub(super) fn data(&self) -> &Arc<Data> {
        &self.data
    }

    /// The number of alerts omitted from the message.
    pub(super) fn truncated_alerts(&self) -> usize {
        self.notification.alerts.len().saturating_sub(self.data.alerts.len())
    }

    /// Returns true if any included alert is firing.
    pub(super) fn is_firing(&self) -> bool {
        self.data.status.as_ref() == b"firing"
    }

    /// The hash of the group key. See [`key_hash`].
    pub(super) fn key_hash(&self) -> String {
        key_hash(&self.notification.group_key)
    }

    /// The time at which the attempt began.
    pub(super) fn now(&self) -> Timestamp {
        Timestamp::from_unix(self.environment.now.unix(), self.environment.now.nanosecond())
    }

    /// The time, time zone and limits for templates.
    pub(super) fn environment(&self) -> &Environment {
        &self.environment
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(super) fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// The templates that have failed so far.
    pub(super) fn template_errors(&self) -> &[TemplateError] {
        &self.template_errors
    }

    /// Renders an optional field. Returns an empty string if the template fails.
    pub(super) fn render(&mut self, field: &Field) -> String {
        self.try_render(field).unwrap_or_default()
    }

    /// Renders a field. If the template fails, records the error and returns `None`.
    pub(super) fn try_render(&mut self, field: &Field) -> Option<String> {
        let error = match field.render(&self.data, &self.environment) {
            Ok(text) => return Some(text),
            Err(error) => error.to_string(),
        };
        self.template_errors.push(TemplateError { field: Arc::clone(&field.key), error });
        None
    }

    /// Renders a title. If the template fails, returns the firing count and the group labels.
    pub(super) fn render_title(&mut self, field: &Field) -> String {
        let text = self.try_render(field);
        text.unwrap_or_else(|| self.escape_for(field, plain::headline(&self.data)))
    }

    /// Renders the message body. If its template fails, returns the plain-text message. Errors of
    /// other fields are appended, so call this after rendering them.
    pub(super) fn render_message(&mut self, field: &Field) -> String {
        let text = self.try_render(field);
        if self.template_errors.is_empty() {
            return text.unwrap_or_default();
        }
        match text.filter(|text| !text.trim().is_empty()) {
            Some(text) => format!(
                "{text}\n\n{}",
                self.escape_for(field, plain::template_errors(&self.template_errors))
            ),
            None => self.escape_for(field, self.plain_message()),
        }
    }

    /// A plain-text list of the alerts and the template errors.
    pub(super) fn plain_message(&self) -> String {
        plain::message(&self.data, &self.template_errors)
    }

    /// Records that the template of the secret at `key` failed. `error` must not contain the
    /// secret.
    pub(super) fn record_template_error(&mut self, key: &str, error: String) {
        self.template_errors.push(TemplateError { field: Arc::from(key), error });
    }

    /// Renders a field that the request cannot do without, such as a channel. A template error is a
    /// permanent failure.
    pub(super) fn render_required(&self, field: &Field) -> Result<String, Failure> {
        let error = match field.render(&self.data, &self.environment) {
            Ok(text) => return Ok(text),
            Err(error) => error,
        };
        Err(Failure::permanent(format!("{}: {error}", field.key)))
    }

    /// Resolves a secret and registers it for redaction.
    pub(super) async fn secret(&mut self, field: &SecretField) -> Result<Secret, Failure> {
        let secret = field.reveal(&self.data, &self.environment).await?;
        self.add_secret(&secret);
        Ok(secret)
    }

    /// Resolves a secret URL and registers it and its parts for redaction.
    pub(super) async fn secret_url(&mut self, field: &SecretField) -> Result<Secret, Failure> {
        let secret = field.reveal(&self.data, &self.environment).await?;
        self.redactor.add_url(&secret);
        Ok(secret)
    }

    /// Registers a secret for redaction.
    pub(super) fn add_secret(&mut self, secret: &Secret) {
        self.redactor.add(secret);
    }

    /// Registers the secrets of an `http_config` for redaction.
    pub(super) async fn add_client_secrets(&mut self, config: Option<&HttpClientConfig>) {
        if let Some(config) = config {
            self.redactor.add_config(config).await;
        }
    }

    /// Removes the registered secrets from `text`.
    pub(super) fn redact(&self, text: String) -> String {
        self.redactor.redact(text)
    }

    /// Redacts an error and then truncates it. The other order could leave part of a secret.
    pub(super) fn error_text(&self, error: String) -> String {
        truncate::chars(&self.redact(error), MAX_ERROR_CHARS)
    }

    fn escape_for(&self, field: &Field, text: String) -> String {
        if field.is_html { plain::escape_html(&text) } else { text }
    }
}
