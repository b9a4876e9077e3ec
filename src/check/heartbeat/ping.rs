//! One request to the dead man's switch. No error contains the URL.

use std::path::{Path, PathBuf};
use std::time::Duration;

use http::{HeaderValue, Method, header};
use serde_json::Value;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use url::Url;

use crate::config::{HttpClientConfig, Proxy, Secret, SecretUrl, TlsConfig, text_file};
use crate::flags::Options;
use crate::net::{ClientOptions, HttpClient, Redactor, Request, Response};

const TIMEOUT: Duration = Duration::from_secs(10);
/// What Healthchecks.io returns, with status 200, for a ping that it has ignored.
const IGNORED: [&str; 2] = ["OK (not found)", "OK (rate limited)"];

#[derive(Debug, Clone)]
enum Target {
    Url(SecretUrl),
    /// Read for each request, so that the URL can be rotated.
    File(PathBuf),
}

#[derive(Debug, Clone)]
pub(super) struct Ping {
    target: Target,
    method: Method,
    /// `--heartbeat.http.config.file`
    own: HttpClientConfig,
}

impl Ping {
    /// Returns `None` without a URL.
    pub(super) fn new(options: &Options) -> anyhow::Result<Option<Self>> {
        let target = match (&options.heartbeat.url, &options.heartbeat.url_file) {
            (Some(url), _) => Target::Url(url.clone()),
            (None, Some(path)) => Target::File(path.clone()),
            (None, None) => return Ok(None),
        };
        let own = options.heartbeat.http_config.as_deref().map(HttpClientConfig::load);
        let own = own.transpose()?.unwrap_or_default();
        Ok(Some(Self { target, method: options.heartbeat.method.clone(), own }))
    }

    /// `global` is the receivers' `global.http_config`. Its proxy and its CA may serve only the
    /// receivers, so a request that fails with either is repeated without it.
    pub(super) async fn send(&self, global: &HttpClientConfig) -> Result<(), String> {
        let url = match &self.target {
            Target::Url(url) => url.clone(),
            Target::File(path) => read_url(path)
                .await
                .map_err(|error| format!("--heartbeat.url-file {}: {error}", path.display()))?,
        };
        let tls = &global.tls_config;
        if self.own.proxy.is_some() || global.proxy.is_none() {
            return self.send_through(&url, self.own.proxy.as_ref(), tls).await;
        }
        let Err(proxied) = self.send_through(&url, global.proxy.as_ref(), tls).await else {
            return Ok(());
        };
        let direct = self.send_through(&url, None, tls).await;
        direct.map_err(|error| format!("{proxied}; without the proxy: {error}"))
    }

    async fn send_through(
        &self,
        url: &SecretUrl,
        proxy: Option<&Proxy>,
        global_tls: &TlsConfig,
    ) -> Result<(), String> {
        let own = HttpClientConfig { proxy: proxy.cloned(), ..self.own.clone() };
        if has_verification(&own.tls_config) || !has_verification(global_tls) {
            return check_response(&self.request(url, own).await?);
        }
        // The receivers' client certificate is a credential.
        let certificate = own.tls_config.certificate.clone();
        let tls_config = TlsConfig { certificate, ..global_tls.clone() };
        let inheriting = HttpClientConfig { tls_config, ..own.clone() };
        let response = match self.request(url, inheriting).await {
            Ok(response) => response,
            Err(first) => self.request(url, own).await.map_err(|_second| first)?,
        };
        check_response(&response)
    }

    async fn request(&self, url: &SecretUrl, config: HttpClientConfig) -> Result<Response, String> {
        let build = spawn_blocking(move || HttpClient::new(&config, ClientOptions::default()));
        let Ok(Ok(client)) = timeout(TIMEOUT, build).await else {
            return Err("timed out reading the files of tls_config".to_owned());
        };
        let client = client.map_err(|error| error.to_string())?;
        let parsed = Url::parse(url.expose()).map_err(|error| format!("not a URL: {error}"))?;
        let mut request = Request::new(self.method.clone(), parsed, TIMEOUT);
        if self.method == Method::POST {
            // Some load balancers reject a POST without a length.
            request.headers.insert(header::CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        client.send(request).await.map_err(|error| {
            // An invalid redirect is quoted, and may repeat the URL.
            let mut redactor = Redactor::default();
            redactor.add_url(&Secret::new(url.expose()));
            redactor.redact(error.to_string())
        })
    }
}

/// Returns true if it changes how the server is verified.
fn has_verification(tls: &TlsConfig) -> bool {
    tls.ca.is_some() || tls.server_name.is_some() || tls.insecure_skip_verify
}

async fn read_url(path: &Path) -> Result<SecretUrl, String> {
    let read = timeout(TIMEOUT, text_file::read_async(path)).await;
    let text = read.map_err(|_elapsed| "timed out reading it")?;
    let text = text.map_err(|error| error.to_string())?;
    SecretUrl::from_file_content(&text).map_err(str::to_owned)
}

fn check_response(response: &Response) -> Result<(), String> {
    if !response.status.is_success() {
        return Err(response.status_text());
    }
    if response.has_html_body() {
        return Err("the response is a web page, such as a login page".to_owned());
    }
    let body = response.body.trim_ascii();
    if let Some(text) = IGNORED.iter().find(|text| text.as_bytes() == body) {
        return Err(format!("the switch did not record it: {text}"));
    }
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    match ["ok", "success"].into_iter().find(|field| json[*field].as_bool() == Some(false)) {
        Some(field) => Err(format!("the switch did not record it: \"{field}\" is false")),
        None => Ok(()),
    }
}
