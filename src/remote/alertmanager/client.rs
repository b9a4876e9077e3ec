//! Requests to an Alertmanager's API v2, with the HTTP settings of its entry in `alertmanagers`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, StatusCode, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use smol_str::SmolStr;
use tokio::sync::watch;
use url::Url;

use crate::config::{Config, Coordinator, parse_url};
use crate::forward::{PeerInfo, TOCSIN_PATH};
use crate::model::{
    AlertStatus, Destination, GettableAlert, GettableSilence, LabelSet, MatchType, PostableSilence,
    SilenceMatcher, base_url, printable_line,
};
use crate::net::blocking::run_sized;
use crate::net::{ClientOptions, HttpClient, NetError, Request, Response};

pub(crate) const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// How much of an error response is quoted.
const MAX_ERROR_CHARS: usize = 500;

/// The HTTP settings of each entry of `alertmanagers`, by the entry's hash.
#[derive(Debug, Default)]
pub(crate) struct Clients(HashMap<[u8; 16], Settings>);

#[derive(Debug, Clone)]
struct Settings {
    http: HttpClient,
    timeout: Duration,
    tenant: Option<Arc<str>>,
}

impl Clients {
    pub(crate) fn get(&self, destination: &Destination, own_id: &Arc<str>) -> Option<Client> {
        let Settings { http, timeout, tenant } = self.0.get(&destination.set)?.clone();
        Some(Client {
            url: Arc::clone(&destination.url),
            set: destination.set,
            tenant,
            http,
            timeout,
            own_id: Arc::clone(own_id),
        })
    }

    /// Each entry's hash, with the tenant that it sends.
    pub(crate) fn tenants(&self) -> impl Iterator<Item = ([u8; 16], Option<&str>)> {
        self.0.iter().map(|(set, settings)| (*set, settings.tenant.as_deref()))
    }
}

/// Rebuilds the clients at each reload.
pub(crate) fn subscribe(coordinator: &mut Coordinator) -> watch::Receiver<Arc<Clients>> {
    let (publish, clients) = watch::channel(Arc::default());
    coordinator.subscribe(move |config: &Arc<Config>| {
        let entries =
            config.prometheus.iter().flat_map(|prometheus| &prometheus.alerting.alertmanagers);
        let built = entries.map(|entry| {
            let options = ClientOptions { sigv4: entry.sigv4.clone(), ..ClientOptions::default() };
            let http = HttpClient::new(&entry.http_client, options)?;
            let tenant = entry.alert_relabel_configs.tenant().map(Arc::from);
            Ok((*entry.hash().as_bytes(), Settings { http, timeout: entry.timeout, tenant }))
        });
        let built = Arc::new(Clients(built.collect::<Result<_, NetError>>()?));
        let publish = publish.clone();
        Ok(Box::new(move || {
            publish.send_replace(built);
        }))
    });
    clients
}

/// A client for one Alertmanager.
#[derive(Debug)]
pub(crate) struct Client {
    /// The push URL.
    pub(crate) url: Arc<str>,
    /// Its entry's `ConfigHash`.
    pub(crate) set: [u8; 16],
    /// The `X-Scope-OrgID` that its entry sends.
    pub(crate) tenant: Option<Arc<str>>,
    http: HttpClient,
    timeout: Duration,
    own_id: Arc<str>,
}

/// An Alertmanager's silences.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) silences: Vec<GettableSilence>,
    /// False for another tocsin behind which nothing notifies.
    pub(crate) notifies: bool,
}

/// An alert without its labels and annotations, which would take much memory in a storm.
#[derive(Debug, Deserialize)]
pub(crate) struct SuppressedAlert {
    pub(crate) fingerprint: String,
    pub(crate) status: AlertStatus,
}

/// Why a silence was not created, updated or expired.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    /// The Alertmanager, or a proxy, did not accept the request.
    #[error("{0}")]
    Rejected(String),
    /// The Alertmanager may have processed the request, or may still do so, or may accept a retry.
    #[error("{0}")]
    Unknown(String),
}

impl ChangeError {
    fn of(response: &Response) -> Self {
        // Alertmanager gives its reason as a JSON string.
        let text = serde_json::from_slice(&response.body)
            .unwrap_or_else(|_| String::from_utf8_lossy(&response.body).into_owned());
        let text = String::from_iter(text.trim().chars().take(MAX_ERROR_CHARS));
        let error = format!("{}: {}", response.status_text(), printable_line(&text));
        match response.status {
            StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => Self::Unknown(error),
            // A proxy can fail after it has passed the request on.
            status if status.is_server_error() => Self::Unknown(error),
            _ => Self::Rejected(error),
        }
    }
}

impl Client {
    pub(crate) fn destination(&self) -> Destination {
        Destination { set: self.set, url: Arc::clone(&self.url) }
    }

    pub(crate) async fn silences(&self) -> Result<Listing, String> {
        let (silences, tocsin) = self.get(self.endpoint(&["silences"])?).await?;
        Ok(self.listing(silences, tocsin))
    }

    /// A listing of only this silence.
    pub(crate) async fn silence(&self, id: &str) -> Result<Listing, String> {
        let (silence, tocsin) =
            self.get::<GettableSilence>(self.endpoint(&["silence", id])?).await?;
        if silence.id == id {
            Ok(self.listing(vec![silence], tocsin))
        } else {
            Err("the response is another silence".to_owned())
        }
    }

    fn listing(&self, silences: Vec<GettableSilence>, tocsin: Option<PeerInfo>) -> Listing {
        Listing { silences, notifies: tocsin.is_none_or(|tocsin| tocsin.notifies(&self.own_id)) }
    }

    /// Only for the daemon's `StatusReader`, which shares the response.
    pub(crate) async fn status(&self) -> Result<Response, String> {
        self.send_get(self.endpoint(&["status"])?).await
    }

    /// The alert with exactly these labels.
    pub(crate) async fn alert(&self, labels: &LabelSet) -> Result<Option<GettableAlert>, String> {
        let mut url = self.endpoint(&["alerts"])?;
        for (name, value) in labels {
            let filter =
                SilenceMatcher { kind: MatchType::Equal, name: name.into(), value: value.into() };
            url.query_pairs_mut().append_pair("filter", &filter.to_string());
        }
        let (alerts, _) = self.get::<Vec<GettableAlert>>(url).await?;
        let has_labels = |alert: &GettableAlert| {
            alert.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).eq(labels)
        };
        Ok(alerts.into_iter().find(has_labels))
    }

    /// The alerts that are silenced, inhibited or muted.
    pub(crate) async fn suppressed_alerts(&self) -> Result<Vec<SuppressedAlert>, String> {
        let mut url = self.endpoint(&["alerts"])?;
        url.set_query(Some("active=false"));
        Ok(self.get(url).await?.0)
    }

    /// Creates a silence, or updates the one with its ID. Returns the ID of the result.
    pub(crate) async fn post_silence(
        &self,
        silence: &PostableSilence,
    ) -> Result<SmolStr, ChangeError> {
        let url = self.endpoint(&["silences"]).map_err(ChangeError::Rejected)?;
        let body = serde_json::to_vec(silence);
        let mut request = Request::new(Method::POST, url, self.timeout);
        request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.body = body.map_err(|error| ChangeError::Rejected(error.to_string()))?.into();

        let response = self.send_change(request).await?;
        // It has lost the silence since it listed it, so the next attempt creates one.
        if silence.id.is_some() && response.status == StatusCode::NOT_FOUND {
            return Err(ChangeError::Unknown(response.status_text()));
        }
        let body: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
        body["silenceID"].as_str().map(SmolStr::new).ok_or_else(|| ChangeError::of(&response))
    }

    pub(crate) async fn expire_silence(&self, id: &str) -> Result<(), ChangeError> {
        let url = self.endpoint(&["silence", id]).map_err(ChangeError::Rejected)?;
        let response = self.send_change(Request::new(Method::DELETE, url, self.timeout)).await?;
        if response.status.is_success() { Ok(()) } else { Err(ChangeError::of(&response)) }
    }

    async fn send_change(&self, request: Request) -> Result<Response, ChangeError> {
        self.http.send(request).await.map_err(|error| ChangeError::Unknown(error.to_string()))
    }

    /// The undecoded response to a `GET` below `/api/v2`. An alert must match all `filters`.
    pub(crate) async fn body(&self, path: &[&str], filters: &[String]) -> Result<Bytes, String> {
        let mut url = self.endpoint(path)?;
        for filter in filters {
            url.query_pairs_mut().append_pair("filter", filter);
        }
        Ok(self.send_get(url).await?.body)
    }

    /// The response to `GET /metrics`.
    pub(crate) async fn metrics(&self) -> Result<Bytes, String> {
        Ok(self.send_get(below_prefix(&self.url, &["metrics"])?).await?.body)
    }

    fn endpoint(&self, path: &[&str]) -> Result<Url, String> {
        below_prefix(&self.url, &[&["api", "v2"], path].concat())
    }

    /// Also returns the server's identity if it is a tocsin.
    async fn get<T: DeserializeOwned>(&self, url: Url) -> Result<(T, Option<PeerInfo>), String> {
        let response = self.send_get(url).await?;
        let value = run_sized(response.body.len(), || serde_json::from_slice(&response.body));
        Ok((value.map_err(|error| error.to_string())?, PeerInfo::of(&response.headers)))
    }

    async fn send_get(&self, url: Url) -> Result<Response, String> {
        let mut request = Request::new(Method::GET, url, self.timeout);
        let path = HeaderValue::from_str(&self.own_id);
        request.headers.extend(path.map(|path| (HeaderName::from_static(TOCSIN_PATH), path)));
        request.max_response_bytes = MAX_RESPONSE_BYTES;
        let response = self.http.send(request).await.map_err(|error| error.to_string())?;
        if response.status != StatusCode::OK {
            return Err(response.status_text());
        }
        if response.truncated {
            return Err(format!("the response is larger than {MAX_RESPONSE_BYTES} bytes"));
        }
        Ok(response)
    }
}

/// A URL below the Alertmanager's path prefix. Prometheus 2 may list a push URL of API v1, and an
/// Alertmanager that serves that also serves v2.
fn below_prefix(push_url: &str, path: &[&str]) -> Result<Url, String> {
    let base = base_url(push_url).ok_or("not a push URL")?;
    let mut url = parse_url(base).map_err(|error| error.to_string())?;
    url.path_segments_mut().map_err(|()| "not a push URL")?.pop_if_empty().extend(path);
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_keep_the_path_prefix_of_either_api_version() {
        for (push_url, expected) in [
            ("http://am:9093/api/v2/alerts", "http://am:9093/api/v2/status"),
            ("http://am:9093/eu/api/v1/alerts", "http://am:9093/eu/api/v2/status"),
        ] {
            assert_eq!(
                below_prefix(push_url, &["api", "v2", "status"]).unwrap().as_str(),
                expected
            );
        }
    }
}
