use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ::http::{HeaderName, HeaderValue, Method, StatusCode, header};

use super::metrics::{Metrics, RefreshMetrics};
use super::refresh::{Updates, poll};
use super::target_group::TargetGroup;
use crate::config::HttpSdConfig;
use crate::net::blocking::run_sized;
use crate::net::{ClientOptions, HttpClient, NetError, Request, Response};

const MAX_BODY_BYTES: usize = 64 << 20;
const META_URL: &str = "__meta_url";
const REFRESH_INTERVAL: HeaderName =
    HeaderName::from_static("x-prometheus-refresh-interval-seconds");

/// Discovers targets from an HTTP endpoint that returns a JSON list (`http_sd_configs`).
#[derive(Debug, Clone)]
pub(super) struct HttpDiscovery {
    config: Arc<HttpSdConfig>,
    client: HttpClient,
    metrics: Metrics,
    /// The number of groups in the last response.
    group_count: Arc<AtomicUsize>,
}

impl HttpDiscovery {
    pub(super) fn new(config: &HttpSdConfig, metrics: Metrics) -> Result<Self, NetError> {
        let client = HttpClient::new(&config.http_client, ClientOptions::default())?;
        Ok(Self { config: Arc::new(config.clone()), client, metrics, group_count: Arc::default() })
    }

    pub(super) async fn run(self, refresh: RefreshMetrics, updates: Updates) {
        poll(self.config.refresh_interval, refresh, updates, || self.refresh()).await;
    }

    pub(super) async fn refresh(&self) -> Result<Vec<TargetGroup>, String> {
        let result = self.fetch().await;
        if result.is_err() {
            self.metrics.http_failures.inc();
        }
        let url = self.config.url.to_string();
        let groups = result
            .map_err(|error| format!("http_sd {}: {error}", self.config.url.without_query()))?;
        let found = groups.len();
        let source = |index: usize| format!("{url}:{index}");
        let groups = groups.into_iter().enumerate();
        let mut groups: Vec<_> =
            groups.map(|(index, group)| group.with_source(source(index), META_URL, &url)).collect();
        let group_count = self.group_count.swap(found, Ordering::Relaxed);
        groups.extend((found..group_count).map(|index| TargetGroup::gone(source(index))));
        Ok(groups)
    }

    async fn fetch(&self) -> Result<Vec<TargetGroup>, String> {
        let interval = self.config.refresh_interval;
        let mut request = Request::new(Method::GET, self.config.url.parsed().clone(), interval);
        request.max_response_bytes = MAX_BODY_BYTES;
        request.headers.insert(header::ACCEPT, HeaderValue::from_static("application/json"));
        let seconds = interval.as_secs_f64().to_string();
        request.headers.insert(
            REFRESH_INTERVAL,
            HeaderValue::from_str(&seconds).map_err(|error| error.to_string())?,
        );
        let response = self.client.send(request).await.map_err(|error| error.to_string())?;
        decode(&response)
    }
}

fn decode(response: &Response) -> Result<Vec<TargetGroup>, String> {
    if response.status != StatusCode::OK {
        return Err(format!("server returned HTTP status {}", response.status_text()));
    }
    let content_type =
        response.headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    let content_type = String::from_utf8_lossy(content_type);
    if !is_json(&content_type) {
        return Err(format!("unsupported content type {content_type:?}"));
    }
    if response.truncated {
        return Err(format!("the response is larger than {} MiB", MAX_BODY_BYTES >> 20));
    }
    run_sized(response.body.len(), || TargetGroup::from_json(&response.body))
        .map_err(|error| error.to_string())
}

/// Accepts what Prometheus does: `application/json` with an optional UTF-8 charset, in any case.
fn is_json(content_type: &str) -> bool {
    let text = content_type.trim().to_ascii_lowercase();
    match text.split_once(';') {
        None => text == "application/json",
        Some((kind, parameter)) => {
            let parameter = parameter.strip_prefix(' ').unwrap_or(parameter);
            kind == "application/json" && matches!(parameter, "charset=utf-8" | "charset=\"utf-8\"")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_json_with_at_most_a_utf8_charset_is_accepted() {
        let media_types =
            [("application/json", true), ("application/jsonl", false), ("json", false)];
        let parameters = [
            ("", true),
            (" charset=utf-8", true),
            ("charset=\"utf-8\"", true),
            (" charset=utf-16", false),
            ("  charset=utf-8", false),
            (" charset=utf-8; version=2", false),
        ];
        for (media_type, is_valid_type) in media_types {
            for (parameter, is_valid_parameter) in parameters {
                let separator = if parameter.is_empty() { "" } else { ";" };
                let header = format!("{media_type}{separator}{parameter}");
                for header in [header.to_uppercase(), format!("\t{header} "), header] {
                    assert_eq!(is_json(&header), is_valid_type && is_valid_parameter, "{header:?}");
                }
            }
        }
    }
}
