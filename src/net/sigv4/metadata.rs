//! Role credentials from the container credentials endpoint or the EC2 instance metadata service.

use std::path::PathBuf;
use std::time::Duration;

use ::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use bytes::Bytes;
use serde::Deserialize;
use url::Url;

use super::Credentials;
use super::env::Env;
use super::sts::lifetime;
use crate::config::{Secret, Source};
use crate::model::Timestamp;
use crate::net::client::{Transport, credentials, read, transmit};

/// Short, because the service is local and outside AWS the address does not respond at all.
const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_RESPONSE_BYTES: usize = 64 * 1024;

/// The service that issues the credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Metadata {
    /// The container endpoint and its `Authorization` token.
    Container { url: Url, authorization: Option<Source<Secret>> },
    /// IMDSv2.
    Instance { endpoint: Url },
}

/// The response format of both services.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CredentialsResponse {
    access_key_id: String,
    secret_access_key: String,
    token: String,
    expiration: String,
}

impl Metadata {
    /// Returns the container endpoint if the environment names one, otherwise the instance service.
    /// `None` if `AWS_EC2_METADATA_DISABLED` rules that out.
    pub(super) fn locate(env: Env<'_>) -> Result<Option<Self>, String> {
        let parse = |url: &str| {
            Url::parse(url).map_err(|error| format!("metadata service {url:?}: {error}"))
        };

        let container = env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
            .map(|path| format!("http://169.254.170.2{path}"))
            .or_else(|| env("AWS_CONTAINER_CREDENTIALS_FULL_URI"));
        if let Some(url) = container {
            let file =
                env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").map(PathBuf::from).map(Source::File);
            let text = || {
                env("AWS_CONTAINER_AUTHORIZATION_TOKEN")
                    .map(|token| Source::Inline(Secret::new(&token)))
            };
            return Ok(Some(Self::Container {
                url: parse(&url)?,
                authorization: file.or_else(text),
            }));
        }

        if env("AWS_EC2_METADATA_DISABLED")
            .is_some_and(|disabled| disabled.eq_ignore_ascii_case("true"))
        {
            return Ok(None);
        }
        let endpoint = env("AWS_EC2_METADATA_SERVICE_ENDPOINT");
        let endpoint = parse(endpoint.as_deref().unwrap_or("http://169.254.169.254"))?;
        Ok(Some(Self::Instance { endpoint }))
    }

    /// Fetches credentials and returns them with their lifetime.
    pub(super) async fn fetch(
        &self,
        transport: &Transport,
        now: Timestamp,
    ) -> Result<(Credentials, Option<Duration>), String> {
        let request = async {
            match self {
                Self::Container { url, authorization } => {
                    let mut headers = HeaderMap::new();
                    if let Some(authorization) = authorization {
                        let token = credentials::secret("authorization token", authorization).await;
                        let token = token.map_err(|error| error.to_string())?;
                        headers.insert(
                            header::AUTHORIZATION,
                            secret_value(token.expose().as_bytes())?,
                        );
                    }
                    get(transport, Method::GET, url, headers).await
                }
                Self::Instance { endpoint } => instance(transport, endpoint).await,
            }
        };

        let response = tokio::time::timeout(TIMEOUT, request).await;
        let response = response.unwrap_or_else(|_elapsed| Err("request timed out".to_owned()));
        let response = response.map_err(|error| {
            format!("could not get SigV4 credentials: none are configured, and the metadata service at {} failed: {error}", self.url())
        })?;

        let keys: CredentialsResponse = serde_json::from_slice(&response).map_err(|_error| {
            format!("the metadata service at {} sent no credentials", self.url())
        })?;
        let credentials =
            Credentials::new(keys.access_key_id, &keys.secret_access_key, Some(keys.token));
        Ok((credentials, lifetime(&keys.expiration, now)))
    }

    fn url(&self) -> &Url {
        let (Self::Container { url, .. } | Self::Instance { endpoint: url }) = self;
        url
    }
}

/// The IMDSv2 sequence: get a session token, then the role name, then the role's credentials.
async fn instance(transport: &Transport, endpoint: &Url) -> Result<Bytes, String> {
    let at = |path: &str| endpoint.join(path).map_err(|error| error.to_string());
    let mut headers = HeaderMap::new();
    let lifetime = HeaderName::from_static("x-aws-ec2-metadata-token-ttl-seconds");
    headers.insert(lifetime, HeaderValue::from_static("60"));
    let session = get(transport, Method::PUT, &at("/latest/api/token")?, headers).await?;
    let mut headers = HeaderMap::new();
    headers.insert("x-aws-ec2-metadata-token", secret_value(&session)?);
    let roles = "/latest/meta-data/iam/security-credentials/";
    let role = get(transport, Method::GET, &at(roles)?, headers.clone()).await?;
    let role = String::from_utf8_lossy(&role);
    let role =
        role.lines().next().filter(|role| !role.is_empty()).ok_or("the instance has no role")?;
    get(transport, Method::GET, &at(&format!("{roles}{role}"))?, headers).await
}

async fn get(
    transport: &Transport,
    method: Method,
    url: &Url,
    headers: HeaderMap,
) -> Result<Bytes, String> {
    let response = transmit(transport, &method, url, headers, Bytes::new()).await;
    let response = read(response.map_err(|error| error.to_string())?, MAX_RESPONSE_BYTES).await;
    let response = response.map_err(|error| error.to_string())?;
    if response.status.is_success() {
        Ok(response.body)
    } else {
        Err(format!("unexpected status {}", response.status_text()))
    }
}

fn secret_value(secret: &[u8]) -> Result<HeaderValue, String> {
    let mut value = HeaderValue::from_bytes(secret).map_err(|_error| {
        "the token contains a character that is invalid in an HTTP header".to_owned()
    })?;
    value.set_sensitive(true);
    Ok(value)
}
