//! Amazon SNS: publishes to a topic, a phone number or a target ARN.

use std::path::PathBuf;

use ::http::{HeaderValue, Method, header};

use crate::config::alertmanager::SnsConfig;
use crate::config::{HttpClientConfig, SigV4Config, Source};
use crate::model::{FailureReason, query_escape};
use crate::net::{ClientOptions, HttpClient, Response, xml_element};
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::Field;
use crate::notify::limit::Limit;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{self, Service, USER_AGENT};

/// For the message and its attributes together.
const MAX_MESSAGE_BYTES: usize = 256 * 1024;
const SMS_BYTES: Limit = Limit::Bytes(1600);
const SUBJECT_LIMIT: Limit = Limit::Utf16(99);
const ATTRIBUTE_TYPE: &str = "String";

#[derive(Debug)]
pub(super) struct Sns {
    service: Service,
    api_url: Field,
    topic_arn: Field,
    phone_number: Field,
    target_arn: Field,
    subject: Field,
    message: Field,
    /// Applies if the message goes to a phone number.
    sms_limit: Limit,
    attributes: Vec<(Field, Field)>,
}

impl Sns {
    pub(super) fn new(config: &SnsConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let sigv4 = SigV4Config { service_name: "sns".to_owned(), ..config.sigv4.clone() };
        let options = ClientOptions {
            user_agent: USER_AGENT.to_owned(),
            sigv4: Some(sigv4),
            ..ClientOptions::default()
        };
        let bundle =
            std::env::var_os("AWS_CA_BUNDLE").filter(|path| !path.is_empty()).map(PathBuf::from);
        let http = build.config.http_config.clone().unwrap_or_default();
        let client = if config.use_aws_http_client || bundle.is_some() {
            HttpClient::new(&aws_client_config(http, bundle), options)?
        } else {
            HttpClient::new(&http, options)?
        };

        let attributes = config.attributes.iter().map(|(name, value)| {
            let key = format!("attributes.{name}");
            (build.text(&key, name), build.text(&key, value))
        });
        let attributes = attributes.collect();

        let policy =
            ResponsePolicy { details: error_message, check_body, ..ResponsePolicy::default() };
        let message = build.text("message", &config.message);
        let is_default = build.backup_defaults(&config.message).is_some()
            || build.is_default(&config.message, &message);

        Ok(Self {
            service: Service {
                client,
                policy,
                name: build.config.kind,
                timeout: std::time::Duration::ZERO,
            },
            api_url: build.text("api_url", &config.api_url),
            topic_arn: build.text("topic_arn", &config.topic_arn),
            phone_number: build.text("phone_number", &config.phone_number),
            target_arn: build.text("target_arn", &config.target_arn),
            subject: build.text("subject", &config.subject),
            message,
            sms_limit: if is_default { Limit::ShortSms } else { Limit::Sms },
            attributes,
        })
    }

    fn url(&self, attempt: &Attempt) -> Result<String, Failure> {
        let url = attempt.render_required(&self.api_url)?;
        if !url.is_empty() {
            return Ok(url);
        }
        let endpoint = self.service.client.aws_endpoint();
        Ok(endpoint.map(ToString::to_string).unwrap_or_default())
    }

    /// The attributes, without the empty ones that SNS rejects. The last resort keeps them, because
    /// subscriptions filter by them.
    fn attributes(&self, attempt: &mut Attempt) -> Vec<(String, String)> {
        let mut attributes = Vec::new();
        for (name, field) in &self.attributes {
            match attempt.try_render(name).zip(attempt.try_render(field)) {
                Some((name, value)) if name.is_empty() || value.is_empty() => {
                    attempt.repaired(field, "is empty; omitted it");
                }
                attribute => attributes.extend(attribute),
            }
        }
        if attempt.is_shortened() {
            attributes.retain(|(name, _)| name != "truncated");
            attributes.push(("truncated".to_owned(), "true".to_owned()));
        }
        attributes.sort_unstable();
        attributes
    }

    fn message(&self, attempt: &mut Attempt) -> String {
        if self.phone_number.is_empty() {
            return attempt.render_body(&self.message, Limit::None);
        }

        let text = attempt.render_body(&self.message, self.sms_limit);
        attempt.limit_text(&text, SMS_BYTES);
        // The last resort is not fitted.
        SMS_BYTES.truncate(&text)
    }

    /// Builds the body of a `Publish` call (AWS query protocol), sorted by parameter name.
    fn call(&self, attempt: &mut Attempt) -> Result<String, Failure> {
        let mut parameters = vec![
            ("Action".to_owned(), "Publish".to_owned()),
            ("Version".to_owned(), "2010-03-31".to_owned()),
        ];
        let mut set =
            |name: &str, value: &str| parameters.push((name.to_owned(), value.to_owned()));

        for (name, field) in [
            ("TopicArn", &self.topic_arn),
            ("PhoneNumber", &self.phone_number),
            ("TargetArn", &self.target_arn),
        ] {
            if field.is_empty() {
                continue;
            }
            let target = attempt.render_required(field)?;
            if name == "TopicArn" && target.ends_with(".fifo") {
                // A FIFO topic drops a message whose ID it has seen within 5m.
                set("MessageDeduplicationId", &attempt.state_hash());
                set("MessageGroupId", &attempt.key_hash());
            }
            set(name, &target);
        }

        if !self.subject.is_empty()
            && (attempt.is_last_resort() || attempt.includes("subject", Part::Decoration))
        {
            let subject = attempt.render_title(&self.subject);
            let subject = attempt.single_line(&self.subject, subject);
            if subject.trim().is_empty() {
                attempt.repaired(&self.subject, "is empty; omitted it");
            } else {
                set("Subject", &attempt.truncate(&self.subject, subject, SUBJECT_LIMIT));
            }
        }

        let attributes = self.attributes(attempt);
        let message = self.message(attempt);
        let sizes =
            attributes.iter().map(|(name, value)| name.len() + ATTRIBUTE_TYPE.len() + value.len());
        attempt.limit_size(message.len() + sizes.sum::<usize>(), MAX_MESSAGE_BYTES);
        set("Message", &message);

        for (index, (name, value)) in (1..).zip(&attributes) {
            let entry = format!("MessageAttributes.entry.{index}");
            set(&format!("{entry}.Name"), name);
            set(&format!("{entry}.Value.DataType"), ATTRIBUTE_TYPE);
            set(&format!("{entry}.Value.StringValue"), value);
        }

        parameters.sort_unstable();
        let pairs = parameters.iter();
        let pairs =
            pairs.map(|(name, value)| format!("{}={}", query_escape(name), query_escape(value)));
        Ok(pairs.collect::<Vec<_>>().join("&"))
    }
}

impl Notifier for Sns {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let url = self.url(attempt)?;
        let body = attempt.fit(|attempt| self.call(attempt))?;
        let mut request = service::request(Method::POST, &url, body)?;
        let form = HeaderValue::from_static("application/x-www-form-urlencoded");
        request.headers.insert(header::CONTENT_TYPE, form);
        Ok(self.service.send(attempt, request).await?.into())
    }
}

/// With `use_aws_http_client`, only the TLS and proxy settings of `http_config` apply. `bundle` is
/// `AWS_CA_BUNDLE`.
fn aws_client_config(http: HttpClientConfig, bundle: Option<PathBuf>) -> HttpClientConfig {
    let HttpClientConfig { mut tls_config, proxy, position, .. } = http;
    if tls_config.ca.is_none() {
        tls_config.ca = bundle.map(Source::File);
    }
    HttpClientConfig { tls_config, proxy, position, ..HttpClientConfig::default() }
}

/// Extracts the message from an AWS error response.
fn error_message(response: &Response) -> String {
    let body = String::from_utf8_lossy(&response.body);
    xml_element(&body, "Message").unwrap_or_default()
}

/// AWS also reports throttling with status 400, and its SDK retries that. A body without a message
/// ID comes from something else, such as a proxy.
fn check_body(response: &Response) -> Result<(), Failure> {
    let body = String::from_utf8_lossy(&response.body);
    let code = xml_element(&body, "Code").unwrap_or_default();
    if code.contains("Throttl") || code == "RequestLimitExceeded" {
        Err(Failure::retryable(code).with_reason(FailureReason::RateLimited))
    } else if !body.is_empty() && xml_element(&body, "MessageId").is_none() {
        Err(Failure::unreadable("the response has no MessageId"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
