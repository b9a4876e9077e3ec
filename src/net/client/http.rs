use std::path::PathBuf;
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
use super::transmit::{read, read_within, transmit};
use super::transport::Transport;
use crate::config::{Authentication, HttpClientConfig, SigV4Config};
use crate::net::sigv4::Signer;
use crate::net::{NetError, Redactor};

/// How long a body is waited for where the status suffices.
const OPTIONAL_BODY_TIMEOUT: Duration = Duration::from_secs(2);

/// What an [`HttpClient`] needs beside its configuration.
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// `User-Agent` of every request that brings none.
    pub user_agent: String,
    /// Signs every request for AWS.
    pub sigv4: Option<SigV4Config>,
    /// Connects to this socket whatever host the URL names; proxies do not apply.
    pub unix_socket: Option<PathBuf>,
}

impl Default for ClientOptions {
    fn default() -> Self {
        let user_agent = concat!("tocsin/", env!("CARGO_PKG_VERSION")).to_owned();
        Self { user_agent, sigv4: None, unix_socket: None }
    }
}

/// An HTTP client with one configuration. Cheap to clone; the clones share their connections.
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
    /// Builds a client. Certificates and keys are read and checked here, and AWS credentials found; passwords and
    /// tokens are not, since they are read for each request.
    ///
    /// # Errors
    ///
    /// [`NetError::File`] for a certificate or key file that cannot be read, [`NetError::Setup`] for one that
    /// cannot be used, a TLS version or proxy that is not possible, a region or credentials that AWS's files and
    /// environment do not give.
    pub fn new(config: &HttpClientConfig, options: ClientOptions) -> Result<Self, NetError> {
        let ClientOptions { user_agent, sigv4, unix_socket } = options;
        let user_agent = HeaderValue::from_str(&user_agent).map_err(|_error| NetError::Setup {
            position: config.position.clone(),
            message: format!("{user_agent:?} cannot be a User-Agent"),
        })?;
        let transport = Transport::new(
            &config.tls_config,
            config.proxy.as_ref(),
            config.enable_http2,
            unix_socket,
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

    /// Builds a client with the defaults of every `http_config`: for peers that no configuration describes.
    ///
    /// # Errors
    ///
    /// The system's certificates cannot be used.
    pub fn plain(options: ClientOptions) -> Result<Self, NetError> {
        Self::new(&HttpClientConfig::default(), options)
    }

    /// Where the service of AWS is called that requests are signed for; `None` without [`ClientOptions::sigv4`].
    #[must_use]
    pub fn aws_endpoint(&self) -> Option<&Url> {
        self.0.signer.as_ref().map(Signer::endpoint)
    }

    /// Posts `body`. The answer may have any status: whether it is a success is the caller's to judge.
    ///
    /// # Errors
    ///
    /// There is no answer, or not within `timeout`.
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

    /// Sends a request, follows redirects as configured, and reads the answer. A refusal is there to be shown: it comes
    /// without the secrets of the configuration.
    ///
    /// # Errors
    ///
    /// There is no answer, or not within the request's timeout.
    pub async fn send(&self, request: Request) -> Result<Response, SendError> {
        let timeout = request.timeout;
        let max = request.max_answer;
        let body_is_optional = request.body_is_optional;
        let exchange = async {
            let started = Instant::now();
            let response = self.0.follow_redirects(request).await?;
            let response = if body_is_optional {
                read_within(
                    response,
                    max,
                    OPTIONAL_BODY_TIMEOUT.min(timeout.saturating_sub(started.elapsed()) / 2),
                )
                .await
            } else {
                read(response, max).await?
            };
            Ok(if response.status.is_success() {
                response
            } else {
                Box::pin(self.0.redact_body(response)).await
            })
        };
        tokio::time::timeout(timeout, exchange)
            .await
            .map_err(|_elapsed| SendError::Timeout(timeout))?
    }

    /// Sends a request whose answer goes on for as long as the server has something to say. The request's timeout is
    /// that of the answer's head.
    ///
    /// # Errors
    ///
    /// There is no answer, or not within the request's timeout.
    pub async fn stream(&self, request: Request) -> Result<Streamed, SendError> {
        let timeout = request.timeout;
        let max = request.max_answer;
        let response = tokio::time::timeout(timeout, self.0.follow_redirects(request)).await;
        Ok(Streamed {
            response: response.map_err(|_elapsed| SendError::Timeout(timeout))??,
            timeout,
            max,
        })
    }
}

/// An answer whose body is read as it comes.
#[derive(Debug)]
pub struct Streamed {
    response: reqwest::Response,
    timeout: Duration,
    max: usize,
}

impl Streamed {
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// The next bytes; `None` at the end. Can be cancelled.
    ///
    /// # Errors
    ///
    /// The connection ended before the answer did.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, SendError> {
        self.response.chunk().await.map_err(SendError::from_reqwest)
    }

    /// Reads the rest as [`HttpClient::send`] does, within the request's timeout: for an answer that turned out to be
    /// an error.
    ///
    /// # Errors
    ///
    /// The answer does not end in time, or the connection ended before it.
    pub async fn whole(self) -> Result<Response, SendError> {
        let whole = tokio::time::timeout(self.timeout, read(self.response, self.max)).await;
        whole.map_err(|_elapsed| SendError::Timeout(self.timeout))?
    }
}

impl Inner {
    /// The head of the final answer.
    async fn follow_redirects(&self, mut request: Request) -> Result<reqwest::Response, SendError> {
        let origin = request.url.clone();
        // Once a hop has left the host, the credentials stay away for the rest of the chain.
        let mut trusted = true;
        for _hop in 0..redirect::MAX_HOPS {
            let response = self.exchange(&mut request, trusted).await?;
            let target = if self.config.follow_redirects {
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
            trusted = trusted && redirect::is_trusted(&target, &origin);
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

    /// One request and the head of its answer.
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
            // Boxed, as the token below: what they may have to fetch would take room in every request.
            Box::pin(signer.sign(&request.method, &mut request.url, &mut headers, &request.body))
                .await?;
        }
        for header in &self.config.http_headers {
            for (name, value) in credentials::header_values(header).await? {
                headers.append(name, value);
            }
        }
        if !trusted {
            redirect::strip_credentials(&mut headers);
        }
        let sent =
            transmit(&self.transport, &request.method, &request.url, headers, request.body.clone());
        let response = connect_guard::run(request.opens, sent).await?;
        if response.status() == StatusCode::UNAUTHORIZED
            && let (Some(tokens), Some(token)) = (&self.tokens, &token)
        {
            // The server has revoked it: the next request fetches another.
            tokens.forget(token);
        }
        Ok(response)
    }

    /// Adds the `Authorization` header; returns the token in it when that was fetched.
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
