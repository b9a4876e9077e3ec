//! Temporary credentials from AWS STS.

use std::collections::BTreeMap;
use std::time::Duration;

use ::http::{HeaderMap, HeaderValue, Method, header};
use bytes::Bytes;
use url::{Url, form_urlencoded};

use super::Credentials;
use super::sign::{Scope, sign_headers};
use crate::config::{Position, Proxy, ProxyAddress, Secret, SigV4Config, TlsConfig};
use crate::model::Timestamp;
use crate::net::client::{ConnectOptions, Transport, read, transmit};
use crate::net::clock;
use crate::net::token_cache::TokenCache;

const MAX_RESPONSE_BYTES: usize = 256 * 1024;
/// Credentials are renewed this long before expiry, so that they do not expire in flight.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Sts {
    endpoint: Url,
    transport: Transport,
    /// Cached web identity credentials.
    pub(super) identity: TokenCache<Credentials>,
    /// Cached credentials of the assumed role.
    pub(super) role: TokenCache<Credentials>,
}

impl Sts {
    pub(super) fn new(endpoint: Url, config: &SigV4Config) -> Result<Self, String> {
        // AWS tools honor the proxy environment variables for STS, so users expect the same here.
        let proxy = Proxy { address: ProxyAddress::Environment, connect_header: BTreeMap::new() };
        let tls = TlsConfig { position: Position::clone(&config.position), ..TlsConfig::default() };
        let transport = Transport::new(
            &tls,
            Some(&proxy),
            ConnectOptions { http2: true, ..ConnectOptions::default() },
        )
        .map_err(|error| error.to_string())?;
        Ok(Self { endpoint, transport, identity: TokenCache::new(), role: TokenCache::new() })
    }

    /// Requests credentials from STS. `signed_by` is `None` for a web identity, whose request is
    /// unsigned.
    ///
    /// # Errors
    ///
    /// STS is unreachable, rejects the request or returns no credentials.
    pub(super) async fn fetch(
        &self,
        region: &str,
        fields: &[(&str, &str)],
        signed_by: Option<&Credentials>,
    ) -> Result<(Credentials, Option<Duration>), String> {
        let Self { transport, endpoint, .. } = self;
        let now = clock::now();
        let body = form(fields);
        let mut headers = HeaderMap::new();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        );
        if let Some(credentials) = signed_by {
            let scope = Scope { credentials, region, service: "sts", now };
            sign_headers(scope, &Method::POST, endpoint, &mut headers, &body)?;
        }

        let failed =
            |error: crate::net::SendError| format!("cannot reach STS at {endpoint}: {error}");
        let response =
            transmit(transport, &Method::POST, endpoint, headers, body).await.map_err(failed)?;
        let response = read(response, MAX_RESPONSE_BYTES).await.map_err(failed)?;

        let text = String::from_utf8_lossy(&response.body);
        if !response.status.is_success() {
            let code = element(&text, "Code").unwrap_or_default();
            let message = element(&text, "Message").unwrap_or_default();
            return Err(format!(
                "STS at {endpoint} returned {}: {code} {message}",
                response.status_text()
            ));
        }
        parse_credentials(&text, now)
            .ok_or_else(|| format!("STS at {endpoint} sent no credentials"))
    }
}

fn form(fields: &[(&str, &str)]) -> Bytes {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.append_pair("Version", "2011-06-15").extend_pairs(fields);
    Bytes::from(form.finish())
}

/// Extracts the credentials and their lifetime from an STS response.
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

/// How long credentials that expire at `expiration` may be used from `now`.
pub(super) fn lifetime(expiration: &str, now: Timestamp) -> Option<Duration> {
    let expires = Timestamp::parse(expiration).ok()?;
    Some(expires.since(now).saturating_sub(EXPIRY_MARGIN))
}

/// Returns the text of the first XML element called `name`. STS and SNS responses are simple enough
/// not to need an XML parser.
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
