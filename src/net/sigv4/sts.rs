use std::time::Duration;

use ::http::{HeaderMap, HeaderValue, Method, header};
use bytes::Bytes;
use url::{Url, form_urlencoded};

use super::Credentials;
use super::sign::signed_headers;
use crate::config::Secret;
use crate::model::Timestamp;
use crate::net::client::{Transport, read, transmit};

/// The largest answer of STS that is read.
const MAX_RESPONSE_BYTES: usize = 256 * 1024;
/// Keys are renewed this long before they expire, or they would expire under way.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);

/// Asks STS for keys. `signed_by` signs the request; a web identity is asked for unsigned.
///
/// # Errors
///
/// STS did not answer, refused, or sent something else.
pub(super) async fn fetch(
    transport: &Transport,
    endpoint: &Url,
    region: &str,
    fields: &[(&str, &str)],
    signed_by: Option<&Credentials>,
    now: Timestamp,
) -> Result<(Credentials, Option<Duration>), String> {
    let body = form(fields);
    let mut headers = HeaderMap::new();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/x-www-form-urlencoded"),
    );
    if let Some(credentials) = signed_by {
        headers = signed_headers(
            credentials,
            region,
            "sts",
            now,
            &Method::POST,
            endpoint,
            headers,
            &body,
        )?;
    }
    let failed = |error: crate::net::SendError| format!("cannot reach STS at {endpoint}: {error}");
    let response =
        transmit(transport, &Method::POST, endpoint, headers, body).await.map_err(failed)?;
    let response = read(response, MAX_RESPONSE_BYTES).await.map_err(failed)?;
    let text = String::from_utf8_lossy(&response.body);
    if !response.status.is_success() {
        let code = element(&text, "Code").unwrap_or_default();
        let message = element(&text, "Message").unwrap_or_default();
        return Err(format!(
            "STS at {endpoint} answered {}: {code} {message}",
            response.status_text()
        ));
    }
    parse_credentials(&text, now).ok_or_else(|| format!("STS at {endpoint} sent no credentials"))
}

fn form(fields: &[(&str, &str)]) -> Bytes {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.append_pair("Version", "2011-06-15").extend_pairs(fields);
    Bytes::from(form.finish())
}

/// The keys in an answer, and how long they may be used from `now`.
pub(super) fn parse_credentials(
    text: &str,
    now: Timestamp,
) -> Option<(Credentials, Option<Duration>)> {
    let credentials = Credentials {
        access_key: element(text, "AccessKeyId")?,
        secret_key: Secret::new(&element(text, "SecretAccessKey")?),
        session_token: Some(Secret::new(&element(text, "SessionToken")?)),
    };
    Some((credentials, Some(lifetime(&element(text, "Expiration")?, now)?)))
}

/// How long keys may be used from `now` that expire then.
pub(super) fn lifetime(expiration: &str, now: Timestamp) -> Option<Duration> {
    let expires = Timestamp::parse(expiration).ok()?;
    Some(expires.since(now).saturating_sub(EXPIRY_MARGIN))
}

/// The text of the first element of this name: the answers of STS and SNS are flat and known, so no parser of XML is
/// needed.
pub(crate) fn element(text: &str, name: &str) -> Option<String> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    let (inside, _) = rest.split_once(&format!("</{name}>"))?;
    let plain = inside
        .trim()
        .replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&quot;", "\"")
        .replace("&apos;", "'");
    Some(plain.replace("&amp;", "&"))
}
