//! A client for the API of a running tocsin.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::amtool::{http_client, split_credentials};
use crate::config;
use crate::model::{Endpoint, PathFlag, complete_url, printable_line, redact_login};
use crate::net::{HttpClient, Request, Response};

const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// In the help, these flags follow those of the command.
const HEADING: &str = "Connection";

/// The flags that locate the server.
#[derive(Debug, Clone, Args)]
pub(super) struct Connection {
    /// URL of the running tocsin: http://HOST:PORT, optionally with USER:PASSWORD@ before the host,
    /// or unix:PATH. Also read from TOCSIN_URL.
    #[arg(
        long = "tocsin.url",
        alias = "alertmanager.url",
        value_name = "URL",
        default_value = "http://127.0.0.1:9095",
        help_heading = HEADING
    )]
    url: String,
    /// File with the CA, client certificate and credentials, in http_config format. Also read from
    /// TOCSIN_HTTP_CONFIG_FILE.
    #[arg(long = "http.config.file", value_name = "FILE", help_heading = HEADING,
        value_parser = PathFlag::MayBeEmpty)]
    http_config: Option<PathBuf>,
    /// Timeout for a response.
    #[arg(long, value_name = "DURATION", default_value = "10s",
        value_parser = crate::model::parse_flag_duration, help_heading = HEADING)]
    timeout: Duration,
}

impl Connection {
    pub(super) fn new(url: String, http_config: Option<PathBuf>, timeout: Duration) -> Self {
        Self { url, http_config, timeout }
    }

    /// For a request that is known to be slow.
    pub(super) fn with_min_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: self.timeout.max(timeout), ..self.clone() }
    }

    /// Sends a GET request and returns the status and the JSON body.
    pub(super) fn get(
        &self,
        path: &str,
        query: &[(&str, String)],
    ) -> anyhow::Result<(StatusCode, Value)> {
        self.send(Method::GET, path, query, None)
    }

    /// Like [`Self::get`], but any status other than 200 is an error.
    pub(super) fn get_ok(&self, path: &str, query: &[(&str, String)]) -> anyhow::Result<Value> {
        let (status, body) = self.get(path, query)?;
        self.check_status(status, &body)?;
        Ok(body)
    }

    /// Gives a response its type.
    pub(super) fn decode<T: DeserializeOwned>(&self, body: Value) -> anyhow::Result<T> {
        serde_json::from_value(body).with_context(|| {
            format!(
                "cannot read the response of {}; use a tocsin of its version",
                self.display_url()
            )
        })
    }

    /// Fails with the error in a response of `/api/v1`, unless its status is 200.
    pub(super) fn check_status(&self, status: StatusCode, body: &Value) -> anyhow::Result<()> {
        if status != StatusCode::OK {
            let error = body["error"].as_str().or_else(|| body.as_str()).unwrap_or_default();
            bail!("{} returned {status}: {}", self.display_url(), printable_line(error));
        }
        Ok(())
    }

    /// Sends a POST request with a JSON body.
    pub(super) fn post(
        &self,
        path: &str,
        query: &[(&str, String)],
        body: &impl Serialize,
    ) -> anyhow::Result<(StatusCode, Value)> {
        self.send(Method::POST, path, query, Some(serde_json::to_vec(body)?))
    }

    /// Sends a DELETE request, and fails unless the response is a success.
    pub(super) fn delete(&self, path: &str) -> anyhow::Result<()> {
        let runtime = runtime()?;
        let (client, request) = self.request(&runtime, Method::DELETE, path, &[])?;
        let response =
            runtime.block_on(client.send(request)).with_context(|| self.no_response())?;
        if !response.status.is_success() {
            let reason = serde_json::from_slice(&response.body).unwrap_or_default();
            return self.check_status(response.status, &reason);
        }
        Ok(())
    }

    fn send(
        &self,
        method: Method,
        path: &str,
        query: &[(&str, String)],
        body: Option<Vec<u8>>,
    ) -> anyhow::Result<(StatusCode, Value)> {
        let runtime = runtime()?;
        let (client, mut request) = self.request(&runtime, method, path, query)?;
        if let Some(body) = body {
            request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
            request.body = body.into();
        }
        let response =
            runtime.block_on(client.send(request)).with_context(|| self.no_response())?;
        Ok((response.status, self.read(&response, path)?))
    }

    /// Sends a GET request and passes each chunk of the response to `take`. The size is unlimited.
    pub(super) fn stream(
        &self,
        path: &str,
        mut take: impl FnMut(&[u8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let runtime = runtime()?;
        let (client, request) = self.request(&runtime, Method::GET, path, &[])?;
        runtime.block_on(async {
            let mut response = client.stream(request).await.with_context(|| self.no_response())?;
            if response.status() != StatusCode::OK {
                let response = response.read_to_end().await.with_context(|| self.no_response())?;
                return self.check_status(response.status, &self.read(&response, path)?);
            }
            loop {
                let next = tokio::time::timeout(self.timeout, response.chunk());
                match next.await.with_context(|| self.no_response())?? {
                    Some(chunk) => take(&chunk)?,
                    None => return Ok(()),
                }
            }
        })
    }

    fn request(
        &self,
        runtime: &Runtime,
        method: Method,
        path: &str,
        query: &[(&str, String)],
    ) -> anyhow::Result<(HttpClient, Request)> {
        let _entered = runtime.enter();
        let (url, login) = split_credentials(&self.url);
        let endpoint = Endpoint::parse(&url)?;
        let client = http_client(&endpoint, login, self.http_config.as_deref())?;
        let mut target = endpoint.url(path);
        if !query.is_empty() {
            target.query_pairs_mut().extend_pairs(query);
        }
        let request = Request {
            max_response_bytes: MAX_RESPONSE_BYTES,
            ..Request::new(method, target, self.timeout)
        };
        Ok((client, request))
    }

    fn read(&self, response: &Response, path: &str) -> anyhow::Result<Value> {
        serde_json::from_slice(&response.body).ok().with_context(|| {
            format!(
                "{} returned {}{}",
                self.display_url(),
                response.status_text(),
                hint(response, path)
            )
        })
    }

    fn no_response(&self) -> String {
        format!("no response from {} (set the address with --tocsin.url)", self.display_url())
    }

    /// The URL with its password redacted.
    pub(super) fn display_url(&self) -> String {
        let url = complete_url(&self.url).ok().and_then(|url| config::Url::parse(&url).ok());
        url.map_or_else(|| redact_login(&self.url), |url| url.to_string())
    }
}

fn runtime() -> std::io::Result<Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// A hint for a response that is not JSON.
fn hint(response: &Response, path: &str) -> String {
    let status = response.status;
    match status {
        StatusCode::BAD_REQUEST => {
            format!(": {:.200}", printable_line(String::from_utf8_lossy(&response.body).trim()))
        }
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
            ": add credentials to the file in TOCSIN_HTTP_CONFIG_FILE or --http.config.file, or to \
             --tocsin.url"
                .to_owned()
        }
        _ if status.is_success() || status == StatusCode::NOT_FOUND => {
            format!(
                "; --tocsin.url lacks the server's route prefix, or it is not a tocsin, or too \
                 old to have {path}"
            )
        }
        _ => String::new(),
    }
}
