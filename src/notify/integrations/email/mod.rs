//! Email: sends a multipart message with text and HTML parts.

mod address;
mod header;
mod mime;
mod progress;
#[cfg(test)]
mod tests;

use std::time::Duration;

use ::http::HeaderValue;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

pub use self::address::check_email_addresses;
use self::progress::Progress;
use crate::config::Secret;
use crate::config::alertmanager::{EmailConfig, ThreadByDate};
use crate::model::{FailureReason, hex};
use crate::net::{
    Accepted, Credentials, Envelope, RejectedRecipient, SendError, SmtpError, SmtpServer,
    SmtpTimeouts, TokenSource, deliver, host_name, xoauth2_response,
};
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::plain;
use crate::notify::service::USER_AGENT;
use crate::notify::warning::WarningKind;

/// The limit of each SMTP step in a first attempt. It is short, so that a hang is reported soon.
const FIRST_STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit in later attempts, so that a slow server still gets the email (RFC 5321 4.5.3.2).
const STEP_TIMEOUT: Duration = Duration::from_mins(5);
/// SMTP gives up this long before the attempt's deadline, so that the error names the step.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);
/// What fits on one line in ASCII.
const SUBJECT_LIMIT: Limit = Limit::Chars(header::MAX_LINE_BYTES - "Subject: ".len());

#[derive(Debug)]
pub(super) struct Email {
    server: SmtpServer,
    username: String,
    password: Option<SecretField>,
    secret: Option<SecretField>,
    identity: String,
    tokens: Option<TokenSource>,
    from: Field,
    to: Field,
    /// Names are in canonical form.
    headers: Vec<(String, Field)>,
    text: Field,
    html: Field,
    threading: Option<ThreadByDate>,
    /// The host name, for Message-Id.
    hostname: String,
    progress: Progress,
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
        let oauth2 = config.auth_xoauth2.as_ref();
        let tokens =
            oauth2.map(|oauth2| TokenSource::new(oauth2, HeaderValue::from_static(USER_AGENT)));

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
            tokens: tokens.transpose()?,
            from: build.text("from", &config.from),
            to: build.text("to", &config.to),
            headers,
            text: build.text("text", &config.text),
            html: build.html("html", &config.html),
            threading: config.threading,
            hostname: hostname.to_owned(),
            progress: Progress::default(),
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

        if let Some(tokens) = self.tokens.as_ref().filter(|_| !attempt.is_preview()) {
            let token = access_token(tokens, timeouts(attempt).next_step()).await?;
            attempt.add_secret(&token);
            attempt.add_secret(&Secret::new(&xoauth2_response(&self.username, &token)));
            credentials.token = Some(token);
        }

        Ok(Some(credentials))
    }

    /// Finishes the notification, or asks for a retry if the server deferred some of `to`.
    fn conclude(
        &self,
        attempt: &mut Attempt,
        mut to: Vec<String>,
        accepted: Accepted,
    ) -> Result<Delivered, Failure> {
        let (deferred, rejected): (Vec<_>, Vec<_>) =
            accepted.rejected.into_iter().partition(RejectedRecipient::is_deferred);
        for recipient in rejected {
            let warning = format!("the server rejected the recipient {recipient}");
            attempt.warn(WarningKind::RecipientRejected, warning);
        }
        if deferred.is_empty() {
            self.progress.complete(attempt);
            return Ok(Delivered::with_body(accepted.reply));
        }
        to.retain(|address| deferred.iter().all(|recipient| recipient.address != *address));
        self.progress.add_finished(attempt, to);
        // Those who got the email need the resolve, even if the others never get it.
        Err(failure(&SmtpError::NoRecipients(deferred)).unconfirmed())
    }

    /// Renders the text part and the HTML part.
    fn parts(&self, attempt: &mut Attempt) -> (String, String) {
        if attempt.is_last_resort() {
            return (attempt.render_message(&self.text), String::new());
        }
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
        (text, html)
    }

    fn message(&self, attempt: &mut Attempt, from: &str) -> String {
        let boundary = hex(&std::array::from_fn::<u8, 30, _>(|_| fastrand::u8(..)));
        let mut message = self.head(attempt, from, &boundary);
        let (text, html) = self.parts(attempt);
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
    fn head(&self, attempt: &mut Attempt, from: &str, boundary: &str) -> String {
        let mut head = String::new();
        let mut push = |name: &str, value: &str| header::push(&mut head, name, value);
        for (name, field) in &self.headers {
            let value = match name.as_str() {
                "Subject" => subject(attempt, field),
                "From" | "To" if !attempt.is_last_resort() => attempt.render(field),
                // Any configured header may have caused the rejection.
                "From" => plain_addresses(attempt, field).unwrap_or_else(|| from.to_owned()),
                "To" => plain_addresses(attempt, field)
                    .unwrap_or_else(|| "undisclosed-recipients:;".to_owned()),
                _ if attempt.includes(name, Part::Decoration) => attempt.render(field),
                _ => continue,
            };
            push(name, &value);
        }

        let has_id = self.headers.iter().any(|(name, _)| name == "Message-Id");
        if !(has_id && attempt.includes("Message-Id", Part::Decoration)) {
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
    let mailboxes = address::parse_list(text).map_err(|problem| {
        Failure::permanent(format!("parse '{name}' addresses {text:?}: {problem}"))
    })?;
    Ok(mailboxes.into_iter().map(|mailbox| mailbox.address).collect())
}

/// Renders the subject as one line.
fn subject(attempt: &mut Attempt, field: &Field) -> String {
    let mut subject = attempt.render_title(field);
    if subject.contains(['\r', '\n']) {
        let lines = subject.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty());
        subject = lines.collect::<Vec<_>>().join(" ");
        attempt.repaired(field, "has line breaks; sent it as one line");
    }
    attempt.truncate(field, subject, SUBJECT_LIMIT)
}

/// Renders an address header of the last resort. Returns `None` if a server might object to it.
fn plain_addresses(attempt: &mut Attempt, field: &Field) -> Option<String> {
    let mailboxes = address::parse_list(&attempt.render(field)).ok()?;
    let addresses: Vec<_> = mailboxes.into_iter().map(|mailbox| mailbox.address).collect();
    Some(addresses.join(", ")).filter(|list| list.is_ascii())
}

fn timeouts(attempt: &Attempt) -> SmtpTimeouts {
    let step = if attempt.notification().attempt > 1 { STEP_TIMEOUT } else { FIRST_STEP_TIMEOUT };
    SmtpTimeouts { step, deadline: attempt.deadline() - DEADLINE_MARGIN }
}

async fn access_token(tokens: &TokenSource, timeout: Duration) -> Result<Secret, Failure> {
    let problem = match tokio::time::timeout(timeout, Box::pin(tokens.access_token())).await {
        Ok(Ok(token)) => return Ok(token),
        Ok(Err(error)) => error.to_string(),
        Err(_elapsed) => SendError::Timeout(timeout).to_string(),
    };
    Err(Failure::retryable(format!("auth_xoauth2: {problem}")))
}

fn failure(error: &SmtpError) -> Failure {
    let failure = match error.to_string() {
        text if error.is_content_rejected() => Failure::permanent(text).content_rejected(),
        text if error.is_permanent() => Failure::permanent(text),
        text if error.is_unconfirmed() => Failure::retryable(text).unconfirmed(),
        text => Failure::retryable(text),
    };
    if error.is_timeout() {
        failure.with_reason(FailureReason::ContextDeadlineExceeded)
    } else {
        failure
    }
}

impl Notifier for Email {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let from = attempt.render_required(&self.from)?;
        let from = match &addresses("from", &from)?[..] {
            [one] => one.clone(),
            several => {
                let error = format!("must be exactly one 'from' address (got: {})", several.len());
                return Err(Failure::permanent(error));
            }
        };
        let mut to = addresses("to", &attempt.render_required(&self.to)?)?;
        let is_partly_sent = self.progress.skip_finished(attempt, &mut to);

        let credentials = self.credentials(attempt).await?;
        let message = self.message(attempt, &from);
        let envelope = Envelope { from: &from, to: &to, message: message.as_bytes() };

        attempt.permit_sending()?;
        let sent = deliver(&self.server, credentials.as_ref(), envelope, timeouts(attempt)).await;
        let sent = match sent {
            // The others have the email, so this ends like a rejection in the first attempt.
            Err(SmtpError::NoRecipients(rejected))
                if is_partly_sent && !rejected.iter().any(RejectedRecipient::is_deferred) =>
            {
                Ok(Accepted { reply: String::new(), rejected })
            }
            sent => sent,
        };

        let token = credentials.and_then(|credentials| credentials.token);
        let accepted = sent.map_err(|error| match (&self.tokens, token) {
            // The cached token may be revoked, so a new one gets one more attempt.
            (Some(tokens), Some(token)) if error.is_auth_rejected() => {
                tokens.forget_access_token(&token);
                let retry = attempt.notification().attempt == 1 || !error.is_permanent();
                Failure { retry, ..failure(&error) }
            }
            _ => failure(&error),
        })?;

        self.conclude(attempt, to, accepted)
    }
}
