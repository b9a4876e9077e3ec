//! One attempt to send a notification: its template data, its warnings and the secrets to redact.

mod excerpt;
mod fit;
mod mention;
mod omit;
mod render;
mod repair;
mod view;

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use self::excerpt::{Excerpt, Reduction};
use self::mention::Mentions;
use self::omit::Optional;
pub(super) use self::omit::Part;
use self::view::View;
use super::context::NotifyContext;
use super::data::{self, key_hash};
use super::failure::Failure;
use super::field::{SecretField, TemplateError};
use super::ranking::Ranker;
use super::truncate;
use super::warning::{Warning, WarningKind};
use crate::config::{HttpClientConfig, Secret, parse_url};
use crate::model::{Notification, Timestamp, hash_labels};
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
    ranker: Ranker,
    whole: View,
    /// Set if the message is too large for the whole data, and in the last resort.
    excerpt: Option<Excerpt>,
    /// The keys of the optional fields that are long enough to shrink with the message.
    long_fields: Vec<Arc<str>>,
    /// The size of the message as a fraction of the tightest limit.
    usage: f64,
    /// To shorten a message further than this allows, its text is cut.
    min_annotation_chars: usize,
    /// Whether a rejection led to the last resort.
    is_rejected: bool,
    /// The fields so far that the message can do without.
    optional: Vec<Optional>,
    /// The mentions in the full message, for the minimal one.
    mentions: Mentions,
    warnings: Vec<Warning>,
    environment: Environment,
    deadline: Instant,
    template_errors: Vec<TemplateError>,
    redactor: Redactor,
    /// Whether the message is only rendered, as in shadow mode.
    is_preview: bool,
    /// Whether a preview got as far as sending.
    is_withheld: AtomicBool,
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
            ranker: Ranker::new(&notification),
            notification,
            whole: View::new(data),
            excerpt: None,
            long_fields: Vec::new(),
            usage: 0.0,
            min_annotation_chars: view::MIN_ANNOTATION_CHARS,
            is_rejected: false,
            optional: Vec::new(),
            mentions: Mentions::default(),
            warnings: Vec::new(),
            environment,
            deadline,
            template_errors: Vec::new(),
            redactor: Redactor::default(),
            is_preview: false,
            is_withheld: AtomicBool::new(false),
        }
    }

    /// Makes [`Self::permit_sending`] fail.
    pub(super) fn into_preview(self) -> Self {
        Self { is_preview: true, ..self }
    }

    /// Returns true if a request that precedes the rendering, such as for a token, must be skipped.
    pub(super) fn is_preview(&self) -> bool {
        self.is_preview
    }

    /// Ends a preview. Call this before opening a connection or starting a program.
    pub(super) fn permit_sending(&self) -> Result<(), Failure> {
        if self.is_preview {
            self.is_withheld.store(true, Ordering::Relaxed);
            return Err(Failure::permanent("not sent: --delivery.local=shadow"));
        }
        Ok(())
    }

    /// Returns true if a preview has rendered its whole message.
    pub(super) fn is_withheld(&self) -> bool {
        self.is_withheld.load(Ordering::Relaxed)
    }

    pub(super) fn notification(&self) -> &Notification {
        &self.notification
    }

    /// The template data of the whole group, up to `max_alerts`.
    pub(super) fn data(&self) -> &Arc<Data> {
        &self.whole.data
    }

    /// The template data that fits into the message.
    pub(super) fn shown_data(&self) -> &Arc<Data> {
        self.excerpt.as_ref().map_or(&self.whole.data, |excerpt| &excerpt.view.data)
    }

    /// The number of alerts omitted from the message.
    pub(super) fn truncated_alerts(&self) -> usize {
        self.notification.alerts.len().saturating_sub(self.shown_data().alerts.len())
    }

    /// The label hashes of the alerts omitted from the message.
    pub(super) fn omitted_alerts(&self) -> Vec<u64> {
        if self.truncated_alerts() == 0 {
            return Vec::new();
        }
        let shown: HashSet<&[u8]> =
            self.shown_data().alerts.iter().map(|alert| &*alert.fingerprint).collect();
        let alerts = self.notification.alerts.iter();
        let omitted =
            alerts.filter(|alert| !shown.contains(alert.fingerprint().to_string().as_bytes()));
        omitted.map(|alert| hash_labels(&alert.labels)).collect()
    }

    /// Returns true if alerts or text are left out to fit the service's limits.
    pub(super) fn is_shortened(&self) -> bool {
        self.excerpt.is_some()
    }

    /// Returns true if the message must be minimal plain text.
    pub(super) fn is_last_resort(&self) -> bool {
        self.reduction() == Some(Reduction::Minimal)
    }

    /// Records a warning for the log, the metrics and the history, which get it redacted.
    pub(super) fn warn(&mut self, kind: WarningKind, text: String) {
        let warning = Warning { kind, text };
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// The warnings so far, followed by the template errors. All are redacted.
    pub(super) fn warnings(&self) -> Vec<Warning> {
        let templates = self.template_errors.iter().map(|TemplateError { field, error }| Warning {
            kind: WarningKind::TemplateFailed,
            text: format!("the template of {field} failed: {error}"),
        });
        // This describes the last message, not one that the service rejected before it.
        let excerpt = self.excerpt.as_ref().filter(|_| !self.is_rejected);
        let shortened = excerpt.map(|excerpt| Warning {
            kind: WarningKind::Truncated,
            text: excerpt.describe(self.notification.alerts.len()),
        });
        let all = self.warnings.iter().cloned().chain(shortened).chain(templates);
        all.map(|warning| Warning { text: self.error_text(warning.text), ..warning }).collect()
    }

    /// Returns true if any included alert is firing.
    pub(super) fn is_firing(&self) -> bool {
        self.data().status.as_ref() == b"firing"
    }

    /// The hash of the group key. See [`key_hash`].
    pub(super) fn key_hash(&self) -> String {
        key_hash(&self.notification.group_key)
    }

    /// Identifies what the notification says, whatever its templates print. Retries, later flushes
    /// and peers get the same hash until an alert changes or the notification is delivered.
    pub(super) fn state_hash(&self) -> String {
        let notification = &self.notification;
        let exact = |time: Timestamp| format!("{}.{}", time.unix_seconds(), time.subsec_nanos());
        let mut state = vec![
            notification.group_key.to_string(),
            notification.integration.to_string(),
            exact(notification.previous_at),
        ];
        state.extend(notification.alerts.iter().map(|alert| {
            let is_resolved = notification.is_resolved(alert);
            format!("{} {} {is_resolved}", alert.fingerprint(), exact(alert.starts_at))
        }));
        key_hash(&state.join("\n"))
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

    /// Records that the template of the secret at `key` failed. `error` must not contain the
    /// secret.
    pub(super) fn record_template_error(&mut self, key: &str, error: String) {
        self.template_errors.push(TemplateError { field: Arc::from(key), error });
    }

    /// Resolves a secret and registers it for redaction.
    pub(super) async fn secret(&mut self, field: &SecretField) -> Result<Secret, Failure> {
        let secret = field.reveal(self.data(), &self.environment).await?;
        self.add_secret(&secret);
        Ok(secret)
    }

    /// Resolves a secret URL and registers it and its parts for redaction.
    pub(super) async fn secret_url(&mut self, field: &SecretField) -> Result<Secret, Failure> {
        let secret = field.reveal(self.data(), &self.environment).await?;
        self.redactor.add_url(&secret);
        if let SecretField::File { key, path, .. } = field
            && !secret.is_empty()
            && let Err(error) = parse_url(secret.expose())
        {
            // Retryable, because the file may be fixed before the next attempt.
            let message = format!("{key}: {}: not a URL: {error}", path.display());
            return Err(Failure::retryable(message));
        }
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

    fn reduction(&self) -> Option<Reduction> {
        self.excerpt.as_ref().map(|excerpt| excerpt.reduction)
    }
}
