//! Webhook: posts Alertmanager's JSON or a custom `payload`. tocsin adds a configurable method,
//! headers, query and body, and presets for other services.

mod error_codes;
mod payload;
mod preset;
mod presets;

use std::collections::BTreeMap;
use std::fmt;

use ::http::{HeaderName, HeaderValue, Method, header};
use serde_json::Value;
use url::{Url, form_urlencoded};

use self::payload::Payload;
use self::preset::{Draft, Preset};
use crate::config::alertmanager::{WebhookBody, WebhookConfig, WebhookRequest};
use crate::config::{Secret, Source, parse_url};
use crate::model::FailureReason;
use crate::net::Request;
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField, is_template};
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier, invalid_url};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{self, Service};
use crate::notify::structured::Structured;
use crate::notify::warning::WarningKind;
use crate::notify::webhook_message;

/// The webhook message version.
const VERSION: &str = "4";

const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";
const TEXT: &str = "text/plain; charset=utf-8";

#[derive(Debug)]
pub(super) struct Webhook {
    service: Service,
    url: SecretField,
    fixed_url: Option<FixedUrl>,
    max_alerts: usize,
    method: Method,
    query: Vec<(String, SecretField)>,
    headers: Vec<(HeaderName, SecretField)>,
    content_type: Option<HeaderValue>,
    body: Body,
    preset: Option<&'static dyn Preset>,
    secret: Option<SecretField>,
}

/// A URL without template actions, parsed once. `Debug` hides it because it is secret.
struct FixedUrl(Url);

impl fmt::Debug for FixedUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}

#[derive(Debug)]
enum Body {
    /// Alertmanager's JSON.
    Message,
    /// JSON from `payload`.
    Payload(Structured),
    /// A preset's JSON.
    Preset(Payload),
    Text(Field),
    /// Form fields: the configured ones, and the preset's message.
    Form(Vec<(String, SecretField)>, Option<Payload>),
    None,
}

impl Webhook {
    pub(super) fn new(config: &WebhookConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let fixed_url = match &config.url {
            Source::Inline(url) if !is_template(url.expose()) => {
                Some(FixedUrl(parse_url(url.expose()).map_err(|error| invalid_url("url", error))?))
            }
            _ => None,
        };

        let request = &config.request;
        let preset = request.preset.map(presets::get);
        let method =
            request.method.as_deref().and_then(|method| Method::from_bytes(method.as_bytes()).ok());
        let method =
            method.unwrap_or_else(|| preset.map_or(Method::POST, |preset| preset.method()));

        let headers = secrets(build, "headers", &request.headers).into_iter();
        let headers =
            headers.filter_map(|(name, value)| Some((HeaderName::try_from(name).ok()?, value)));
        let content_type = request.content_type.as_deref().map(HeaderValue::from_str).transpose();
        let content_type = content_type.map_err(|_error| {
            BuildError::Unusable("content_type is not a valid header value".to_owned())
        })?;

        // A plain webhook can be any program. Retrying one that responds with HTML would flood it.
        let plain = ResponsePolicy { allows_web_page: true, ..ResponsePolicy::default() };
        let policy = preset.map_or(plain, |preset| preset.policy());

        Ok(Self {
            service: build.service_with(policy, config.timeout)?,
            url: build.secret_template("url", &config.url),
            fixed_url,
            max_alerts: usize::try_from(config.max_alerts).unwrap_or(usize::MAX),
            headers: headers.collect(),
            query: secrets(build, "query", &request.query),
            content_type,
            body: Body::new(config, &method, preset, build)?,
            method,
            preset,
            secret: request.secret.as_ref().map(|secret| SecretField::literal("secret", secret)),
        })
    }

    async fn url(&self, attempt: &mut Attempt) -> Result<Url, Failure> {
        let url = attempt.secret_url(&self.url).await?;
        if url.is_empty() {
            return Err(Failure::permanent("webhook url is empty"));
        }
        let mut url = match &self.fixed_url {
            Some(FixedUrl(url)) => url.clone(),
            None => service::parse(&self.method, url.expose())?,
        };
        for (name, value) in &self.query {
            let value = attempt.secret(value).await?;
            url.query_pairs_mut().append_pair(name, value.expose());
        }
        Ok(url)
    }

    async fn request(&self, attempt: &mut Attempt) -> Result<Request, Failure> {
        let url = self.url(attempt).await?;
        let secret = match &self.secret {
            Some(secret) => Some(attempt.secret(secret).await?),
            None => None,
        };
        let form = self.form_fields(attempt).await;
        let mut request = match self.preset.filter(|_| self.body.is_preset()) {
            Some(preset) => attempt.fit_request(preset.max_request_bytes(), |attempt| {
                self.render(attempt, url.clone(), secret.as_ref(), &form)
            }),
            None => self.render(attempt, url, secret.as_ref(), &form),
        }?;
        if let Some(content_type) = &self.content_type {
            request.headers.insert(header::CONTENT_TYPE, content_type.clone());
        }
        for (name, value) in &self.headers {
            let value = attempt.secret(value).await?;
            // Header values cannot contain line breaks.
            let line = Secret::new(&value.expose().replace(char::is_control, " "));
            request.headers.insert(name, service::secret_header(&line, name.as_str())?);
        }
        Ok(request)
    }

    /// Builds the request without the configured headers. `form` comes from [`Self::form_fields`].
    fn render(
        &self,
        attempt: &mut Attempt,
        url: Url,
        secret: Option<&Secret>,
        form: &[(&str, String)],
    ) -> Result<Request, Failure> {
        let mut draft = Draft { url, body: Value::Null };
        let content = match &self.body {
            Body::Message => {
                Some((JSON, webhook_message::json(attempt, VERSION, &BTreeMap::new())))
            }
            Body::Payload(payload) => {
                draft.body = payload.render(attempt);
                None
            }
            Body::Preset(payload) => {
                draft.body = payload.render(attempt);
                None
            }
            Body::Text(text) => Some((TEXT, attempt.render_message(text).into_bytes())),
            Body::Form(_, message) => {
                let mut encoded = form_urlencoded::Serializer::new(String::new());
                let required = self.preset.map(|preset| preset.required()).unwrap_or_default();
                encoded.extend_pairs(form.iter().filter(|(name, _)| {
                    required.contains(name) || attempt.includes(name, Part::Routing)
                }));
                if let Some(Value::Object(fields)) =
                    message.as_ref().map(|message| message.render(attempt))
                {
                    encoded.extend_pairs(
                        fields.iter().filter_map(|(name, text)| Some((name, text.as_str()?))),
                    );
                }
                Some((FORM, encoded.finish().into_bytes()))
            }
            Body::None => Some(("", Vec::new())),
        };

        if let Some(preset) = self.preset {
            preset.finish(attempt, secret, &mut draft);
        }

        let (content_type, body) = match content {
            Some(content) => content,
            // Alertmanager's escapes for `<`, `>` and `&` would take six bytes each from the limit.
            None if self.body.is_preset() => (JSON, format!("{}\n", draft.body).into_bytes()),
            None => (JSON, service::json_body(&draft.body)?),
        };

        let mut request = service::request_to(self.method.clone(), draft.url, body);
        if !content_type.is_empty() {
            request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        }
        Ok(request)
    }

    /// Renders the configured form fields. One whose template fails gets the plain-text message.
    async fn form_fields(&self, attempt: &mut Attempt) -> Vec<(&str, String)> {
        let Body::Form(given, _) = &self.body else { return Vec::new() };
        let mut fields = Vec::new();
        for (name, field) in given {
            let value = match attempt.secret(field).await {
                Ok(value) => value.expose().to_owned(),
                Err(failure) => {
                    attempt.record_template_error(&format!("form.{name}"), failure.error);
                    attempt.plain_message()
                }
            };
            fields.push((name.as_str(), value));
        }
        fields
    }
}

impl Body {
    fn new(
        config: &WebhookConfig,
        method: &Method,
        preset: Option<&'static dyn Preset>,
        build: &mut Build<'_>,
    ) -> Result<Self, BuildError> {
        let WebhookRequest { body, .. } = &config.request;
        let form = match body {
            Some(WebhookBody::Text(text)) if text.is_empty() => return Ok(Self::None),
            Some(WebhookBody::Text(text)) => return Ok(Self::Text(build.text("body", text))),
            Some(WebhookBody::Form(form)) => Some(form),
            None => None,
        };

        let payload = config.payload.as_ref();
        let own = preset
            .filter(|preset| if preset.is_form() { payload.is_none() } else { form.is_none() });
        match own {
            Some(preset) if preset.is_form() => {
                let mut given = form.cloned().unwrap_or_default();
                preset::check_required(preset, |name| given.contains_key(name))
                    .map_err(BuildError::Unusable)?;
                // The message is not a secret, and has to fit the limit like any other.
                let message = preset.roles().into_iter().filter_map(|(pointer, _)| {
                    let (name, text) = given.remove_entry(pointer.trim_start_matches('/'))?;
                    Some((name, text.expose().to_owned()))
                });
                let message = Payload::new(preset, "form", message.collect(), build);
                Ok(Self::Form(secrets(build, "form", &given), Some(message)))
            }
            Some(preset) => {
                let given = payload.cloned().unwrap_or_default();
                preset::check_required(preset, |name| given.get(name).is_some())
                    .map_err(BuildError::Unusable)?;
                Ok(Self::Preset(Payload::new(preset, "payload", given, build)))
            }
            None => Ok(match (payload, form) {
                (Some(payload), _) => Self::Payload(Structured::new(build, "payload", payload)),
                (None, Some(form)) => Self::Form(secrets(build, "form", form), None),
                (None, None) if has_no_body(method) => Self::None,
                (None, None) => Self::Message,
            }),
        }
    }

    /// Returns true if the body is in a preset's format. Any other is for a program that tocsin
    /// knows nothing about, so it is never shortened or replaced.
    fn is_preset(&self) -> bool {
        matches!(self, Self::Preset(_) | Self::Form(_, Some(_)))
    }
}

fn has_no_body(method: &Method) -> bool {
    matches!(*method, Method::GET | Method::HEAD | Method::DELETE)
}

/// Parses templates whose output may be secret.
fn secrets(
    build: &mut Build<'_>,
    key: &str,
    values: &BTreeMap<String, Secret>,
) -> Vec<(String, SecretField)> {
    let values = values.iter().map(|(name, value)| {
        let source = Source::Inline(value.clone());
        (name.clone(), build.secret_template(&format!("{key}.{name}"), &source))
    });
    values.collect()
}

impl Notifier for Webhook {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let request = self.request(attempt).await?;
        match self.service.send(attempt, request).await {
            Ok(response) => {
                if response.has_html_body() {
                    let warning = "counted as delivered, but the response is a web page";
                    attempt.warn(WarningKind::UnreadableResponse, warning.to_owned());
                }
                Ok(response.into())
            }
            Err(failure) if self.body.is_preset() => Err(failure),
            Err(mut failure) => {
                if failure.reason == FailureReason::TooLarge {
                    // In front, because a long error is truncated.
                    let hint = "message too large; set max_alerts, or raise the server's limit: ";
                    failure = failure.prefixed(hint);
                }
                Err(failure.without_last_resort())
            }
        }
    }

    fn max_alerts(&self) -> usize {
        self.max_alerts
    }
}

#[cfg(test)]
mod tests;
