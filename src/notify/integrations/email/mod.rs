//! Email: sends a multipart message with text and HTML parts.

mod address;
mod mime;
#[cfg(test)]
mod tests;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::config::Secret;
use crate::config::alertmanager::{EmailConfig, ThreadByDate};
use crate::net::{Credentials, Envelope, SmtpError, SmtpServer, deliver, host_name};
use crate::notify::attempt::Attempt;
use crate::notify::data::hex;
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::notifier::{BoxFuture, Build, BuildError, Delivered, Notifier};
use crate::notify::plain;

#[derive(Debug)]
pub(super) struct Email {
    server: SmtpServer,
    username: String,
    password: Option<SecretField>,
    secret: Option<SecretField>,
    identity: String,
    from: Field,
    to: Field,
    /// Names are in canonical form.
    headers: Vec<(String, Field)>,
    text: Field,
    html: Field,
    threading: Option<ThreadByDate>,
    /// The host name, for Message-Id.
    hostname: String,
}

/// Used in Message-Id if the host has no name.
const NO_HOSTNAME: &str = "localhost.localdomain";

impl Email {
    pub(super) fn new(config: &EmailConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let implicit_tls = config.force_implicit_tls.unwrap_or(config.smarthost.port == "465");
        let server = SmtpServer {
            host: config.smarthost.host.clone(),
            port: config.smarthost.port.clone(),
            hello: config.hello.clone(),
            implicit_tls,
            require_tls: config.require_tls,
            tls: config.tls_config.clone(),
        };
        let headers = config.headers.iter();
        let headers = headers
            .map(|(name, value)| (name.clone(), build.text(&format!("headers.{name}"), value)));
        let headers = headers.collect();
        let hostname = host_name();
        let hostname = hostname.as_deref().unwrap_or(NO_HOSTNAME);
        Ok(Self {
            server,
            username: config.auth_username.clone(),
            password: config
                .auth_password
                .as_ref()
                .map(|source| SecretField::literal("auth_password", source)),
            secret: config
                .auth_secret
                .as_ref()
                .map(|source| SecretField::literal("auth_secret", source)),
            identity: config.auth_identity.clone(),
            from: build.text("from", &config.from),
            to: build.text("to", &config.to),
            headers,
            text: build.text("text", &config.text),
            html: build.html("html", &config.html),
            threading: config.threading,
            hostname: hostname.to_owned(),
        })
    }

    /// Resolves the SMTP credentials. `None` if `auth_username` is unset.
    async fn credentials(&self, attempt: &mut Attempt) -> Result<Option<Credentials>, Failure> {
        if self.username.is_empty() {
            return Ok(None);
        }
        let mut credentials = Credentials {
            username: self.username.clone(),
            identity: self.identity.clone(),
            ..Credentials::default()
        };
        if let Some(password) = &self.password {
            let password = attempt.secret(password).await?;
            // Also redact the base64 forms that PLAIN and LOGIN send.
            let plain = format!("{}\0{}\0{}", self.identity, self.username, password.expose());
            for sent in [plain.as_str(), password.expose()] {
                attempt.add_secret(&Secret::new(&STANDARD.encode(sent)));
            }
            credentials.password = Some(password);
        }
        if let Some(secret) = &self.secret {
            credentials.secret = Some(attempt.secret(secret).await?);
        }
        Ok(Some(credentials))
    }

    fn message(&self, attempt: &mut Attempt) -> String {
        let boundary = hex(&std::array::from_fn::<u8, 30, _>(|_| fastrand::u8(..)));
        let head = self.head(attempt, &boundary);
        let text = attempt.try_render(&self.text);
        let html = attempt.try_render(&self.html);
        let has_text = !self.text.is_empty();
        let text = match text.filter(|_| attempt.template_errors().is_empty()) {
            Some(text) => text,
            None if has_text || self.html.is_empty() => attempt.plain_message(),
            None => String::new(),
        };
        let html = match html {
            None => format!("<pre>{}</pre>", plain::escape_html(&attempt.plain_message())),
            Some(html) if attempt.template_errors().is_empty() || html.is_empty() => html,
            Some(html) => {
                format!(
                    "{html}\n<pre>{}</pre>",
                    plain::escape_html(&plain::template_errors(attempt.template_errors()))
                )
            }
        };
        let mut message = head;
        for (kind, part) in [("text/plain", text), ("text/html", html)] {
            if !part.is_empty() {
                message.push_str("--");
                message.push_str(&boundary);
                message
                    .push_str("\r\nContent-Transfer-Encoding: quoted-printable\r\nContent-Type: ");
                message.push_str(kind);
                message.push_str("; charset=UTF-8\r\n\r\n");
                message.push_str(&mime::quoted_printable(&part));
                message.push_str("\r\n");
            }
        }
        message.push_str("--");
        message.push_str(&boundary);
        message.push_str("--\r\n");
        message
    }

    /// Builds the headers, including the blank line that ends them.
    fn head(&self, attempt: &mut Attempt, boundary: &str) -> String {
        let mut head = String::new();
        let mut push = |name: &str, value: &str| {
            // Strip control characters, so that a name cannot inject another header.
            head.extend(name.chars().filter(|c| !c.is_control()));
            head.push_str(": ");
            head.push_str(value);
            head.push_str("\r\n");
        };
        for (name, field) in &self.headers {
            let value =
                if name == "Subject" { attempt.render_title(field) } else { attempt.render(field) };
            push(name, &mime::header_value(&value));
        }
        if !self.headers.iter().any(|(name, _)| name == "Message-Id") {
            let now = attempt.now();
            let nanos =
                i128::from(now.unix_seconds()) * 1_000_000_000 + i128::from(now.subsec_nanos());
            push("Message-Id", &format!("<{nanos}.{}@{}>", fastrand::u64(..), self.hostname));
        }
        let now = attempt.environment().now.with_zone(attempt.environment().local.clone());
        let written =
            |layout: &str| String::from_utf8_lossy(&now.format(layout.as_bytes())).into_owned();
        if let Some(by_date) = self.threading {
            let date = match by_date {
                ThreadByDate::None => String::new(),
                ThreadByDate::Daily => written("2006-01-02"),
            };
            let key = attempt.key_hash();
            let thread = format!("<alert-{}-{date}@alertmanager>", key.get(..16).unwrap_or(&key));
            push("References", &thread);
            push("In-Reply-To", &thread);
        }
        push("Date", &written("Mon, 02 Jan 2006 15:04:05 -0700"));
        push("Content-Type", &format!("multipart/alternative;  boundary={boundary}"));
        push("MIME-Version", "1.0");
        head.push_str("\r\n");
        head
    }
}

/// Parses the addresses in a rendered field.
fn addresses(name: &str, text: &str) -> Result<Vec<String>, Failure> {
    address::parse_list(text).map_err(|problem| {
        Failure::permanent(format!("parse '{name}' addresses {text:?}: {problem}"))
    })
}

impl Notifier for Email {
    fn notify<'a>(&'a self, attempt: &'a mut Attempt) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let from = attempt.render_required(&self.from)?;
            let from = match &addresses("from", &from)?[..] {
                [one] => one.clone(),
                several => {
                    let error =
                        format!("must be exactly one 'from' address (got: {})", several.len());
                    return Err(Failure::permanent(error));
                }
            };
            let to = addresses("to", &attempt.render_required(&self.to)?)?;
            let credentials = self.credentials(attempt).await?;
            let message = self.message(attempt);
            let envelope = Envelope { from: &from, to: &to, message: message.as_bytes() };
            match deliver(&self.server, credentials.as_ref(), envelope).await {
                Ok(response) => Ok(Delivered::with_body(response)),
                Err(error) if error.is_permanent() => Err(Failure::permanent(error.to_string())),
                Err(error @ SmtpError::Unconfirmed(_)) => {
                    Err(Failure::retryable(error.to_string()).unconfirmed())
                }
                Err(error) => Err(Failure::retryable(error.to_string())),
            }
        })
    }
}
