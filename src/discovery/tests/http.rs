use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::*;
use crate::config::{HttpClientConfig, HttpSdConfig, Url};
use crate::discovery::http::HttpDiscovery;
use crate::net::testing::{MockResponse, Server, ok};

fn discovery(server: &Server, metrics: Metrics) -> HttpDiscovery {
    let config = HttpSdConfig {
        url: Url::parse(server.url("/sd").as_str()).unwrap(),
        refresh_interval: Duration::from_millis(30_500),
        http_client: HttpClientConfig::default(),
        position: Position::default(),
    };
    HttpDiscovery::new(&config, metrics).unwrap()
}

fn json(text: &str) -> MockResponse {
    (200, vec![("content-type", "application/json; charset=utf-8".to_owned())], text.to_owned())
}

#[tokio::test]
async fn each_error_leaves_the_groups_for_the_next_response_to_replace() {
    let html = (200, vec![("content-type", "text/html".to_owned())], "<p>Sign in".to_owned());
    let errors = [
        ((503, vec![], "[]".to_owned()), "server returned HTTP status 503 Service Unavailable"),
        (html, "unsupported content type \"text/html\""),
        (ok("[]"), "unsupported content type \"\""),
        (json(r#"[{"targets":[]},null]"#), "nil target group item found (index 1)"),
        (json("[{"), "EOF while parsing an object at line 1 column 2"),
    ];
    for (error, message) in errors {
        let two_zones = r#"[{"targets":["am-0:9093","am-1:9093"],"labels":{"zone":"eu"}},
                            {"targets":["am-2:9093"]}]"#;
        let script = [json(two_zones), error, json(r#"[{"targets":["am-2:9093"]}]"#), json("null")];
        let next = AtomicUsize::new(0);
        let server =
            Server::start(move |_| script[next.fetch_add(1, Ordering::Relaxed)].clone()).await;
        let (metrics, registry) = metrics();
        let discovery = discovery(&server, metrics);
        let url = server.url("/sd").to_string();
        let sources = [format!("{url}:0"), format!("{url}:1")];
        let meta = ("__meta_url", url.as_str());

        let eu = group(&sources[0], &["am-0:9093", "am-1:9093"], &[meta, ("zone", "eu")]);
        let other = |index: usize| group(&sources[index], &["am-2:9093"], &[meta]);
        let deleted = |index: usize| group(&sources[index], &[], &[]);
        assert_eq!(discovery.refresh().await, Ok(vec![eu, other(1)]));
        assert_eq!(discovery.refresh().await, Err(format!("http_sd {url}: {message}")));
        assert_eq!(discovery.refresh().await, Ok(vec![other(0), deleted(1)]));
        assert_eq!(discovery.refresh().await, Ok(vec![deleted(0)]));

        let failures = "prometheus_sd_http_failures_total";
        assert_eq!(metric_lines(&registry, failures), format!("{failures} 1"));
        let request = &server.requests()[0];
        assert_eq!(request.header("accept"), Some("application/json"));
        assert_eq!(
            request.header("user-agent"),
            Some(concat!("tocsin/", env!("CARGO_PKG_VERSION")))
        );
        assert_eq!(request.header("x-prometheus-refresh-interval-seconds"), Some("30.5"));
    }
}
