//! Fetches OAuth 2 access tokens.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ::http::{HeaderMap, HeaderValue, Method, header};
use bytes::Bytes;
use serde::Deserialize;
use url::form_urlencoded;

use super::credentials;
use super::error::SendError;
use super::jwt;
use super::request::Response;
use super::transmit::{read, transmit};
use super::transport::{ConnectOptions, Transport};
use crate::config::{Grant, OAuth2, Secret};
use crate::net::token_cache::TokenCache;
use crate::net::{NetError, Redactor, clock};

/// A token is renewed this long before it expires, as in golang.org/x/oauth2.
const EXPIRY_MARGIN: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Fetches and caches the access token of one `oauth2` block. A changed secret file invalidates the
/// token.
#[derive(Debug)]
pub(crate) struct TokenSource {
    config: OAuth2,
    transport: Transport,
    user_agent: HeaderValue,
    token: TokenCache<Token>,
    /// Whether the server wants the client ID and secret in the form instead of a header. Detected
    /// by trying both.
    in_form: AtomicBool,
}

#[derive(Debug, Clone)]
struct Token {
    access_token: Secret,
    header: HeaderValue,
    /// The client secret or key that it was fetched with.
    secret: Secret,
}

/// The relevant fields of a token response (RFC 6749 5.1 and 5.2).
#[derive(Debug, Deserialize)]
struct TokenResponse {
    #[serde(default)]
    access_token: String,
    #[serde(default)]
    token_type: String,
    expires_in: Option<serde_json::Value>,
    #[serde(default)]
    error: String,
    #[serde(default)]
    error_description: String,
}

impl TokenSource {
    pub(crate) fn new(config: &OAuth2, user_agent: HeaderValue) -> Result<Self, NetError> {
        if let Some(name) = config
            .endpoint_params
            .keys()
            .find(|name| matches!(name.as_str(), "scope" if !config.scopes.is_empty()))
        {
            return Err(NetError::Setup {
                position: config.position.clone(),
                message: format!("oauth2: endpoint_params cannot overwrite parameter {name:?}"),
            });
        }
        let options = ConnectOptions { http2: true, ..ConnectOptions::default() };
        let transport = Transport::new(&config.tls_config, config.proxy.as_ref(), options)?;
        Ok(Self {
            config: config.clone(),
            transport,
            user_agent,
            token: TokenCache::new(),
            in_form: AtomicBool::new(false),
        })
    }

    /// Returns the `Authorization` header, fetching a token unless a valid one is cached.
    pub(super) async fn header(&self) -> Result<HeaderValue, SendError> {
        Ok(self.current().await?.header)
    }

    /// Like [`Self::header`], but returns the bare token.
    pub(crate) async fn access_token(&self) -> Result<Secret, SendError> {
        Ok(self.current().await?.access_token)
    }

    async fn current(&self) -> Result<Token, SendError> {
        let (what, source) = match &self.config.grant {
            Grant::ClientCredentials { client_secret } => ("oauth2 client secret", client_secret),
            Grant::JwtBearer(jwt) => ("oauth2 client certificate key", &jwt.key),
        };
        let secret = credentials::secret(what, source).await?;
        self.token.get(|token| token.secret == secret, self.fetch(&secret)).await
    }

    /// Drops a token after a server rejected it with 401.
    pub(super) fn forget(&self, header: &HeaderValue) {
        self.token.forget(|token| token.header == *header);
    }

    /// Drops a token from [`Self::access_token`] after a server rejected it.
    pub(crate) fn forget_access_token(&self, access_token: &Secret) {
        self.token.forget(|token| token.access_token == *access_token);
    }

    async fn fetch(&self, secret: &Secret) -> Result<(Token, Option<Duration>), SendError> {
        let granted = match &self.config.grant {
            Grant::JwtBearer(jwt) => {
                let assertion = jwt::assertion(&self.config, jwt, secret, clock::now())
                    .map_err(SendError::Token)?;
                let fields = [("grant_type", jwt::GRANT_TYPE), ("assertion", assertion.as_str())];
                self.request_token(&fields, None).await.and_then(parse_response)
            }
            Grant::ClientCredentials { .. } => self.client_credentials(secret).await,
        };

        // The token endpoint's error may echo the client secret.
        let granted = granted.map_err(|error| {
            let text = if let SendError::Token(text) = error { text } else { error.to_string() };
            let mut redactor = Redactor::default();
            redactor.add_login(&self.config.client_id, secret);
            SendError::Token(redactor.redact(text).chars().take(500).collect())
        })?;

        let lifetime = granted
            .expires_in
            .as_ref()
            .and_then(parse_expires_in)
            .map(|lifetime| lifetime.saturating_sub(EXPIRY_MARGIN));
        let header = credentials::header_value(&format!(
            "{} {}",
            auth_scheme(&granted.token_type),
            granted.access_token
        ))?;
        let access_token = Secret::new(&granted.access_token);
        Ok((Token { access_token, header, secret: secret.clone() }, lifetime))
    }

    async fn client_credentials(&self, secret: &Secret) -> Result<TokenResponse, SendError> {
        let id = self.config.client_id.as_str();
        let grant = ("grant_type", "client_credentials");
        let in_form = [grant, ("client_id", id), ("client_secret", secret.expose())];
        if self.in_form.load(Ordering::Relaxed) {
            return self.request_token(&in_form, None).await.and_then(parse_response);
        }
        let escaped =
            |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
        let header =
            credentials::basic_header(&escaped(id), &Secret::new(&escaped(secret.expose())))?;
        let first_error =
            match self.request_token(&[grant], Some(header)).await.map(parse_response)? {
                Ok(granted) => return Ok(granted),
                Err(first_error) => first_error,
            };
        // Many servers support only one of the two methods in RFC 6749 2.3.1.
        match self.request_token(&in_form, None).await.and_then(parse_response) {
            Ok(granted) => {
                self.in_form.store(true, Ordering::Relaxed);
                Ok(granted)
            }
            Err(_) => Err(first_error),
        }
    }

    async fn request_token(
        &self,
        fields: &[(&str, &str)],
        authorization: Option<HeaderValue>,
    ) -> Result<Response, SendError> {
        let body = self.form(fields);
        let mut headers = HeaderMap::new();
        headers.insert(header::USER_AGENT, self.user_agent.clone());
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        );
        if let Some(authorization) = authorization {
            headers.insert(header::AUTHORIZATION, authorization);
        }
        let url = self.config.token_url.parsed();
        let response = transmit(&self.transport, &Method::POST, url, headers, body).await?;
        read(response, MAX_RESPONSE_BYTES).await
    }

    /// Encodes `fields`, the scope and `endpoint_params`, sorted by name. `endpoint_params` may
    /// override `grant_type`.
    fn form(&self, fields: &[(&str, &str)]) -> Bytes {
        let scope = self.config.scopes.join(" ");
        let mut form: BTreeMap<&str, &str> = fields.iter().copied().collect();
        if !scope.is_empty() {
            form.insert("scope", &scope);
        }
        form.extend(
            self.config.endpoint_params.iter().map(|(name, value)| (name.as_str(), value.as_str())),
        );
        Bytes::from(form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish())
    }
}

/// Parses a token response, which is JSON or form-encoded.
fn parse_response(response: Response) -> Result<TokenResponse, SendError> {
    let text = String::from_utf8_lossy(&response.body);
    if !response.status.is_success() {
        return Err(SendError::Token(format!("{}: {}", response.status_text(), text.trim())));
    }

    let content_type = response
        .headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or("");
    let kind = content_type.split(';').next().unwrap_or_default().trim();
    let granted = if matches!(kind, "application/x-www-form-urlencoded" | "text/plain") {
        let fields: BTreeMap<_, _> = form_urlencoded::parse(&response.body).into_owned().collect();
        let field = |name: &str| fields.get(name).cloned().unwrap_or_default();
        TokenResponse {
            access_token: field("access_token"),
            token_type: field("token_type"),
            expires_in: fields.get("expires_in").map(|text| text.as_str().into()),
            error: field("error"),
            error_description: field("error_description"),
        }
    } else {
        serde_json::from_slice(&response.body)
            .map_err(|error| SendError::Token(format!("cannot parse the response: {error}")))?
    };

    if !granted.error.is_empty() {
        return Err(SendError::Token(
            format!("{} {}", granted.error, granted.error_description).trim().to_owned(),
        ));
    }
    if granted.access_token.is_empty() {
        return Err(SendError::Token("server response missing access_token".to_owned()));
    }
    Ok(granted)
}

/// Parses `expires_in`, which some servers send as a string. 0 means that the token never expires.
fn parse_expires_in(value: &serde_json::Value) -> Option<Duration> {
    let seconds = match value {
        serde_json::Value::String(text) => text.parse().ok(),
        other => other.as_u64(),
    };
    // Capped at a century, so that the expiry cannot overflow `Instant`.
    seconds
        .filter(|seconds| *seconds > 0)
        .map(|seconds: u64| Duration::from_secs(seconds.min(3_155_760_000)))
}

/// The `Authorization` scheme for a token type.
fn auth_scheme(token_type: &str) -> &str {
    if token_type.is_empty() || token_type.eq_ignore_ascii_case("bearer") {
        "Bearer"
    } else {
        token_type
    }
}
