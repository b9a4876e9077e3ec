//! One attempt to bring one notification to one integration: what it is about, its texts as they are rendered, and
//! the secrets that must not leave it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::context::Context;
use super::data::{self, key_hash};
use super::failure::Failure;
use super::field::{Field, SecretField, TemplateError};
use super::plain;
use super::truncate;
use crate::config::{HttpClientConfig, Secret};
use crate::model::{Notification, Timestamp};
use crate::net::Redactor;
use crate::template::{Data, Environment};

/// How many characters of an error are shown.
const MAX_ERROR_CHARS: usize = 1024;

/// When the attempts of a notification must be over.
pub(super) fn deadline(notification: &Notification, context: &Context) -> Instant {
    let left = notification.deadline.since((context.clock)());
    // A deadline that `Instant` cannot hold is far away.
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
    /// Prepares an attempt that shows at most `most` alerts (0: all) and ends by `deadline`.
    pub(super) fn new(
        notification: Notification,
        max_alerts: usize,
        deadline: Instant,
        context: &Context,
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

    /// What templates see of it.
    pub(super) fn data(&self) -> &Arc<Data> {
        &self.data
    }

    /// How many alerts the message leaves out (`max_alerts`).
    pub(super) fn truncated_alerts(&self) -> usize {
        self.notification.alerts.len().saturating_sub(self.data.alerts.len())
    }

    /// Whether any of the alerts shown fires.
    pub(super) fn is_firing(&self) -> bool {
        self.data.status.as_ref() == b"firing"
    }

    /// The group's key, hashed: see [`key_hash`].
    pub(super) fn key_hash(&self) -> String {
        key_hash(&self.notification.group_key)
    }

    /// The time at which the attempt began.
    pub(super) fn now(&self) -> Timestamp {
        Timestamp::from_unix(self.environment.now.unix(), self.environment.now.nanosecond())
    }

    /// What templates learn of the outside.
    pub(super) fn environment(&self) -> &Environment {
        &self.environment
    }

    /// When the attempt must be over.
    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// How much time is left.
    pub(super) fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// The templates that have failed so far.
    pub(super) fn template_errors(&self) -> &[TemplateError] {
        &self.template_errors
    }

    /// Renders a text that the message can do without: empty if its template fails.
    pub(super) fn render(&mut self, field: &Field) -> String {
        self.try_render(field).unwrap_or_default()
    }

    /// Renders a text; `None`, and the fault is noted, if its template fails.
    pub(super) fn try_render(&mut self, field: &Field) -> Option<String> {
        let error = match field.render(&self.data, &self.environment) {
            Ok(text) => return Some(text),
            Err(error) => error.to_string(),
        };
        self.template_errors.push(TemplateError { field: Arc::clone(&field.key), error });
        None
    }

    /// Renders a title: if its template fails, how many alerts fire and by what they are grouped.
    pub(super) fn render_title(&mut self, field: &Field) -> String {
        let text = self.try_render(field);
        text.unwrap_or_else(|| self.escape_for(field, plain::headline(&self.data)))
    }

    /// Renders the text that carries the message, to be called after all others: if its template fails, the alerts
    /// in plain words, and what failed. If only another failed, a line below says so.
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

    /// The alerts in plain words, and which templates failed.
    pub(super) fn plain_message(&self) -> String {
        plain::message(&self.data, &self.template_errors)
    }

    /// Notes that the template of a secret at `key` failed; `error` holds no part of it.
    pub(super) fn record_template_error(&mut self, key: &str, error: String) {
        self.template_errors.push(TemplateError { field: Arc::from(key), error });
    }

    /// Renders a text without which there is nothing to send, such as a room.
    pub(super) fn render_required(&self, field: &Field) -> Result<String, Failure> {
        let error = match field.render(&self.data, &self.environment) {
            Ok(text) => return Ok(text),
            Err(error) => error,
        };
        Err(Failure::permanent(format!("{}: {error}", field.key)))
    }

    /// Reveals a secret for a request, and keeps it out of whatever this attempt says from now on.
    pub(super) async fn secret(&mut self, field: &SecretField) -> Result<Secret, Failure> {
        let secret = field.reveal(&self.data, &self.environment).await?;
        self.add_secret(&secret);
        Ok(secret)
    }

    /// Reveals a URL that is a secret; its path alone is kept out as well.
    pub(super) async fn secret_url(&mut self, field: &SecretField) -> Result<Secret, Failure> {
        let secret = field.reveal(&self.data, &self.environment).await?;
        self.redactor.add_url(&secret);
        Ok(secret)
    }

    /// Keeps a text out of whatever this attempt says from now on.
    pub(super) fn add_secret(&mut self, secret: &Secret) {
        self.redactor.add(secret);
    }

    /// The same for what the HTTP client adds to its requests.
    pub(super) async fn add_client_secrets(&mut self, config: Option<&HttpClientConfig>) {
        if let Some(config) = config {
            self.redactor.add_config(config).await;
        }
    }

    /// A text for people, without secrets.
    pub(super) fn redact(&self, text: String) -> String {
        self.redactor.redact(text)
    }

    /// An error for people: without secrets, and only then cut, so that no half of one is left.
    pub(super) fn error_text(&self, error: String) -> String {
        truncate::chars(&self.redact(error), MAX_ERROR_CHARS)
    }

    fn escape_for(&self, field: &Field, text: String) -> String {
        if field.is_html { plain::escape_html(&text) } else { text }
    }
}
