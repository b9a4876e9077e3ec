//! Reads the credentials of an `http_config` and turns them into headers.

use std::path::Path;

use ::http::{HeaderName, HeaderValue};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::error::SendError;
use crate::config::{self, Authorization, BasicAuth, HttpHeader, Secret, Source, text_file};

/// Reads a credentials file and trims whitespace. Callers read it again for each request.
pub(in crate::net) async fn read_file(
    what: &'static str,
    path: &Path,
) -> Result<String, SendError> {
    let text = text_file::read_async(path).await;
    text.map(|text| text.trim().to_owned()).map_err(|source| SendError::AuthFile {
        what,
        path: path.to_owned(),
        source,
    })
}

pub(in crate::net) async fn secret(
    what: &'static str,
    source: &Source<Secret>,
) -> Result<Secret, SendError> {
    match source {
        Source::Inline(secret) => Ok(secret.clone()),
        Source::File(path) => Ok(Secret::new(&read_file(what, path).await?)),
    }
}

pub(in crate::net) async fn username(config: &BasicAuth) -> Result<String, SendError> {
    match &config.username {
        Source::Inline(text) => Ok(text.clone()),
        Source::File(path) => read_file("basic auth username", path).await,
    }
}

/// Encodes a login for basic authentication (RFC 7617).
pub(in crate::net) fn encode_basic(username: &str, password: &str) -> Secret {
    Secret::new(&STANDARD.encode(format!("{username}:{password}")))
}

/// The `Authorization` header of `basic_auth`.
pub(super) async fn basic(config: &BasicAuth) -> Result<HeaderValue, SendError> {
    let username = username(config).await?;
    let password = secret("basic auth password", &config.password).await?;
    basic_header(&username, &password)
}

pub(super) fn basic_header(username: &str, password: &Secret) -> Result<HeaderValue, SendError> {
    header_value(&format!("Basic {}", encode_basic(username, password.expose()).expose()))
}

/// The `Authorization` header of `authorization`.
pub(super) async fn authorization(config: &Authorization) -> Result<HeaderValue, SendError> {
    let credentials = secret("authorization credentials", &config.credentials).await?;
    header_value(&format!("{} {}", config.scheme, credentials.expose()))
}

/// Builds a header value marked as sensitive, so that `Debug` does not print it.
pub(super) fn header_value(text: &str) -> Result<HeaderValue, SendError> {
    let mut value = HeaderValue::from_bytes(text.as_bytes()).map_err(|_error| {
        SendError::Request(
            "the credentials contain a character that is invalid in an HTTP header".to_owned(),
        )
    })?;
    value.set_sensitive(true);
    Ok(value)
}

/// Resolves the values of one `http_headers` entry, in order.
pub(super) async fn header_values(
    header: &HttpHeader,
) -> Result<Vec<(HeaderName, HeaderValue)>, SendError> {
    let name = HeaderName::from_bytes(header.name.as_bytes()).map_err(|_error| {
        SendError::Request(format!("http_headers: {:?} is not a valid header name", header.name))
    })?;

    let mut values = Vec::with_capacity(header.values.len());
    for value in &header.values {
        let text = match value {
            config::HeaderValue::Plain(text) => Secret::new(text),
            config::HeaderValue::Secret(value) | config::HeaderValue::Loaded { value, .. } => {
                value.clone()
            }
            config::HeaderValue::File(path) => {
                Secret::new(&read_file("http headers file", path).await?)
            }
        };

        let is_secret = !matches!(value, config::HeaderValue::Plain(_));
        let mut value = HeaderValue::from_bytes(text.expose().as_bytes()).map_err(|_error| {
            SendError::Request(format!(
                "http_headers: a value of {} contains a character that is invalid in an HTTP header",
                header.name
            ))
        })?;
        value.set_sensitive(is_secret);
        values.push((name.clone(), value));
    }
    Ok(values)
}
