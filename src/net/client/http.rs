//! The HTTP client: authentication, redirects and timeouts.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use bytes::Bytes;
use tokio::time::Instant;
use url::Url;

use super::connect_guard;
use super::credentials;
use super::error::SendError;
use super::oauth2::TokenSource;
use super::redirect;
use super::request::{DEFAULT_MAX_BODY_BYTES, Request, Response};
use super::transmit::{read, read_available, transmit, transmit_leniently};
use super::transport::{ConnectOptions, Transport};
use crate::config::{Authentication, HttpClientConfig, SigV4Config};
use crate::net::sigv4::Signer;
use crate::net::{NetError, Redactor};

/// Settings of an [`HttpClient`] that are not part of `http_config`.
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// The default `User-Agent`.
    pub user_agent: String,
    /// Signs every request with AWS SigV4.
    pub sigv4: Option<SigV4Config>,
    /// Connects to this socket regardless of the URL's host. Proxies do not apply.
    pub unix_socket: Option<PathBuf>,
    /// Enforces [`Request::may_connect`], which adds 18 allocations to every request.
    pub guards_connections: bool,
}

impl Default for ClientOptions {
    fn default() -> Self {
        let user_agent = concat!("tocsin/", env!("CARGO_PKG_VERSION")).to_owned();
        Self { user_agent, sigv4: None, unix_socket: None, guards_connections: false }
    }
}

/// An HTTP client for one `http_config`. Cheap to clone; clones share a connection pool.
#[derive(Debug, Clone)]
pub struct HttpClient(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    config: HttpClientConfig,
    user_agent: HeaderValue,
    transport: Transport,
    tokens: Option<TokenSource>,
    signer: Option<Signer>,
}

impl HttpClient {
    /// Builds a client. This validates certificates and keys and picks the AWS credential source.
    /// Passwords and tokens are read later, for each request.
    ///
    /// # Errors
    ///
    /// [`NetError::File`] if a certificate or key file is unreadable, [`NetError::Setup`] if it,
    /// the TLS version or the proxy is invalid, and [`NetError::Aws`] if no AWS region or
    /// credentials are found.
    pub fn new(config: &HttpClientConfig, options: ClientOptions) -> Result<Self, NetError> {
        let ClientOptions { user_agent, sigv4, unix_socket, guards_connections } = options;
        let user_agent = HeaderValue::from_str(&user_agent).map_err(|_error| NetError::Setup {
            position: config.position.clone(),
            message: format!("{user_agent:?} is not a valid User-Agent"),
        })?;
        let transport = Transport::new(
            &config.tls_config,
            config.proxy.as_ref(),
            ConnectOptions { http2: config.enable_http2, unix_socket, guards_connections },
        )?;
        let tokens = match &config.authentication {
            Some(Authentication::Oauth2(oauth2)) => {
                Some(TokenSource::new(oauth2, user_agent.clone())?)
            }
            Some(Authentication::BasicAuth(_) | Authentication::Authorization(_)) | None => None,
        };
        let signer = sigv4.as_ref().map(Signer::new).transpose()?;
        Ok(Self(Arc::new(Inner { config: config.clone(), user_agent, transport, tokens, signer })))
    }

    /// Builds a client with the default `http_config`.
    #[cfg(test)]
    pub(crate) fn plain(options: ClientOptions) -> Result<Self, NetError> {
        Self::new(&HttpClientConfig::default(), options)
    }

    /// The endpoint of the AWS service that requests are signed for. `None` without
    /// [`ClientOptions::sigv4`].
    #[must_use]
    pub fn aws_endpoint(&self) -> Option<&Url> {
        self.0.signer.as_ref().map(Signer::endpoint)
    }

    /// Posts `body`. The caller checks the response status.
    ///
    /// # Errors
    ///
    /// The request fails or exceeds `timeout`.
    pub async fn post(
        &self,
        url: &Url,
        body: Bytes,
        content_type: &str,
        timeout: Duration,
    ) -> Result<Response, SendError> {
        let mut request = Request::new(Method::POST, url.clone(), timeout);
        request.body = body;
        let content_type = HeaderValue::from_str(content_type)
            .map_err(|error| SendError::Request(error.to_string()))?;
        request.headers.insert(header::CONTENT_TYPE, content_type);
        self.send(request).await
    }

    /// Sends a request, follows redirects if configured, and reads the response. The body of a
    /// non-2xx response ends up in error messages, so configured secrets are redacted from it.
    ///
    /// # Errors
    ///
    /// The request fails or exceeds its timeout.
    pub async fn send(&self, request: Request) -> Result<Response, SendError> {
        let timeout = request.timeout;
        let max = request.max_response_bytes;
        let body_is_optional = request.body_is_optional;
        let exchange = async {
            let started = Instant::now();
            let response = self.0.follow_redirects(request).await?;
            let response = if body_is_optional {
                let left = timeout.saturating_sub(started.elapsed());
                read_available(response, max, Instant::now() + left / 2).await
            } else {
                read(response, max).await?
            };
            Ok(if response.status.is_success() {
                response
            } else {
                Box::pin(self.0.redact_body(response)).await
            })
        };
        tokio::time::timeout(timeout, pin!(exchange))
            .await
            .map_err(|_elapsed| SendError::Timeout(timeout))?
    }

    /// Sends a request with a long-lived response body, such as a watch. The request's timeout
    /// covers only the response headers.
    ///
    /// # Errors
    ///
    /// The request fails or exceeds its timeout.
    pub async fn stream(&self, request: Request) -> Result<StreamedResponse, SendError> {
        let timeout = request.timeout;
        let max = request.max_response_bytes;
        let response = tokio::time::timeout(timeout, self.0.follow_redirects(request)).await;
        Ok(StreamedResponse {
            response: response.map_err(|_elapsed| SendError::Timeout(timeout))??,
            timeout,
            max,
        })
    }
}

/// A response whose body is read incrementally.
#[derive(Debug)]
pub struct StreamedResponse {
    response: reqwest::Response,
    timeout: Duration,
    max: usize,
}

impl StreamedResponse {
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Returns the next chunk, or `None` at the end. Cancel-safe.
    ///
    /// # Errors
    ///
    /// The connection closed before the end of the body.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, SendError> {
        self.response.chunk().await.map_err(SendError::from_reqwest)
    }

    /// Reads the rest of the body within the request's timeout. Use it for error responses.
    ///
    /// # Errors
    ///
    /// The read times out or the connection closes early.
    pub async fn read_to_end(self) -> Result<Response, SendError> {
        let whole = tokio::time::timeout(self.timeout, read(self.response, self.max)).await;
        whole.map_err(|_elapsed| SendError::Timeout(self.timeout))?
    }
}

impl Inner {
    /// Sends the request and follows redirects. Returns the final response with its body unread.
    async fn follow_redirects(&self, mut request: Request) -> Result<reqwest::Response, SendError> {
        let mut origin = None;
        // After one redirect to another host, no later hop gets credentials.
        let mut trusted = true;
        for _hop in 0..redirect::MAX_HOPS {
            let response = self.exchange(&mut request, trusted).await?;
            let target = if self.config.follow_redirects && request.follows_redirects {
                redirect::target(
                    &request.method,
                    &request.url,
                    response.status(),
                    response.headers(),
                )?
            } else {
                None
            };
            let Some(target) = target else { return Ok(response) };

            let origin = origin.get_or_insert_with(|| request.url.clone());
            trusted = trusted && redirect::is_trusted(&target, origin);
            if !trusted {
                redirect::strip_credentials(&mut request.headers);
            }
            request.url = target;
        }
        Err(SendError::TooManyRedirects)
    }

    async fn redact_body(&self, response: Response) -> Response {
        let mut redactor = Redactor::default();
        redactor.add_config(&self.config).await;
        let (head, rest) = response.body.split_at(response.body.len().min(DEFAULT_MAX_BODY_BYTES));
        let body = redactor.redact(String::from_utf8_lossy(head).into_owned()).into();
        Response { truncated: response.truncated || !rest.is_empty(), body, ..response }
    }

    /// Authenticates and sends one hop. Returns the response with its body unread.
    async fn exchange(
        &self,
        request: &mut Request,
        trusted: bool,
    ) -> Result<reqwest::Response, SendError> {
        let mut headers = request.headers.clone();
        headers.entry(header::USER_AGENT).or_insert_with(|| self.user_agent.clone());

        let mut token = None;
        if trusted && !headers.contains_key(header::AUTHORIZATION) {
            token = self.authenticate(&mut headers).await?;
        }
        if let Some(signer) = self.signer.as_ref().filter(|_| trusted) {
            // Boxed so that the large credential-fetching future does not bloat every request.
            Box::pin(signer.sign(&request.method, &mut request.url, &mut headers, &request.body))
                .await?;
        }

        for header in &self.config.http_headers {
            for (name, value) in credentials::header_values(header).await? {
                headers.append(name, value);
            }
        }
        // The configured `http_headers` may hold credentials too, so this comes after them.
        if !trusted {
            redirect::strip_credentials(&mut headers);
        }

        let Request { method, url, body, body_is_optional, .. } = &*request;
        let sent = async {
            if *body_is_optional {
                transmit_leniently(&self.transport, method, url, headers, body.clone()).await
            } else {
                transmit(&self.transport, method, url, headers, body.clone()).await
            }
        };
        debug_assert!(request.may_connect || self.transport.options.guards_connections);
        let response = connect_guard::run(request.may_connect, pin!(sent)).await?;

        if response.status() == StatusCode::UNAUTHORIZED
            && let (Some(tokens), Some(token)) = (&self.tokens, &token)
        {
            // The token may be revoked, so the next request fetches a new one.
            tokens.forget(token);
        }
        Ok(response)
    }

    /// Adds the `Authorization` header. Returns its value if it is an OAuth 2 token.
    async fn authenticate(
        &self,
        headers: &mut HeaderMap,
    ) -> Result<Option<HeaderValue>, SendError> {
        let (value, fetched) = match (&self.config.authentication, &self.tokens) {
            (Some(Authentication::BasicAuth(basic)), _) => {
                (credentials::basic(basic).await?, false)
            }
            (Some(Authentication::Authorization(fixed)), _) => {
                (credentials::authorization(fixed).await?, false)
            }
            (Some(Authentication::Oauth2(_)), Some(tokens)) => {
                (Box::pin(tokens.header()).await?, true)
            }
            (Some(Authentication::Oauth2(_)) | None, _) => return Ok(None),
        };
        headers.insert(header::AUTHORIZATION, value.clone());
        Ok(fetched.then_some(value))
    }
}
