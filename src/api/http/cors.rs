//! CORS and protection against cross-site request forgery.
//!
//! A browser sends another site's requests with the user's network access and credentials, so other
//! origins are denied unless `--web.cors.origin` allows them.
//!
//! A request that changes state is checked by the headers that only browsers send. The origin of
//! the external URL is tocsin's own, whatever a proxy makes of `Host`. For any other,
//! `Sec-Fetch-Site` decides if it is present. Over plain HTTP there is only `Origin`, which must
//! equal `Host`. A site can point its own name at tocsin's address (DNS rebinding), so that host
//! must also be a name that no other site can control. Other clients send neither header. Their
//! `Host` matters only on a sidecar's loopback port; see [`super::access`].

use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD,
    CONTENT_TYPE, HOST, HeaderMap, HeaderValue, ORIGIN, VARY,
};
use http::{Method, Request, StatusCode};

use super::refusals;
use super::response::{self, Response};
use crate::flags::UiMode;
use crate::model::Regex;

/// Which origins may use the API from a browser.
#[derive(Debug, Default)]
pub struct Origins {
    /// `--web.cors.origin`
    allowed: Option<Regex>,
    /// The origin of the external URL, as a browser sends it.
    external: Option<String>,
    /// The hostname, and the host of the external URL.
    own_names: Vec<String>,
    /// `--web.page=read-only`
    is_ui_read_only: bool,
}

impl Origins {
    /// Allows the origins that match `allowed` in full, and tocsin's own web UI. The UI may be
    /// reached by `external_url`, one of `own_names`, an IP address, or a name without a dot.
    #[must_use]
    pub fn new(
        allowed: Option<Regex>,
        external_url: &str,
        own_names: Vec<String>,
        page: UiMode,
    ) -> Self {
        // An opaque origin is written `null`, which any site can send.
        let external = url::Url::parse(external_url).ok().map(|url| url.origin());
        let external =
            external.filter(url::Origin::is_tuple).map(|origin| origin.ascii_serialization());
        Self { allowed, external, own_names, is_ui_read_only: page == UiMode::ReadOnly }
    }

    fn allows(&self, origin: Option<&HeaderValue>) -> bool {
        let origin = origin.and_then(|origin| origin.to_str().ok());
        let allowed = self.allowed.as_ref();
        origin.is_some_and(|origin| allowed.is_some_and(|allowed| allowed.is_match(origin)))
    }

    /// Returns the reason to reject a state-changing browser request, or `None` if it is allowed.
    pub(crate) fn check<B>(&self, request: &Request<B>) -> Option<String> {
        let headers = request.headers();
        let text =
            |name| headers.get(name).map(|value: &HeaderValue| value.to_str().unwrap_or("?"));
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS);
        let site = text("sec-fetch-site");
        let origin = text(ORIGIN.as_str());
        // A request without either header does not come from a browser.
        if is_read || (site.is_none() && origin.is_none()) {
            return None;
        }

        let origin = origin.unwrap_or("another site");
        let host = host(request);
        let is_host =
            origin.split_once("://").is_some_and(|(_, page)| page.eq_ignore_ascii_case(host));
        let is_external = self.external.as_deref() == Some(origin);
        let is_allowed = self.allows(headers.get(ORIGIN));

        // Behind a proxy the web UI can have any origin, so only other allowed origins are exempt.
        if self.is_ui_read_only && (is_external || is_host || !is_allowed) {
            let why = "The web UI is read-only (--web.page=read-only). Use amtool or the API.";
            return Some(why.to_owned());
        }

        match site {
            _ if is_external || is_allowed => None,
            Some("same-origin" | "none") => None,
            None if is_host => (!self.is_trusted_host(host)).then(|| {
                format!(
                    "{host:?} is not a known hostname of this tocsin. Set it in --web.external-url, \
                     or allow {origin:?} with --web.cors.origin."
                )
            }),
            None if is_proxied(request) => None,
            _ => Some(format!(
                "Cross-origin request from {origin:?} rejected. If that is tocsin's own address, \
                 set it in --web.external-url. Otherwise allow it with --web.cors.origin."
            )),
        }
    }

    /// Returns the reason to reject a request whose `Host` another site may control.
    pub(crate) fn check_host<B>(&self, request: &Request<B>) -> Option<String> {
        let host = host(request);
        (!self.is_trusted_host(host)).then(|| {
            format!(
                "{host:?} is not a known hostname of this tocsin. Set it in --web.external-url."
            )
        })
    }

    /// Returns true if `host`, from the `Host` header, cannot be the result of DNS rebinding.
    fn is_trusted_host(&self, host: &str) -> bool {
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
            _ => host,
        };
        let is_address = name.starts_with('[') || name.parse::<std::net::Ipv4Addr>().is_ok();
        is_address
            || !name.contains('.')
            || self.own_names.iter().any(|own| own.eq_ignore_ascii_case(name))
    }

    /// The response to a CORS preflight request.
    pub(crate) fn preflight(&self, headers: &HeaderMap) -> Response {
        let mut response = response::empty(StatusCode::NO_CONTENT);
        let origin = headers.get(ORIGIN);
        if self.allows(origin) {
            response.headers_mut().insert(
                ACCESS_CONTROL_ALLOW_METHODS,
                HeaderValue::from_static("GET, POST, DELETE, OPTIONS"),
            );
            if let Some(wanted) = headers.get(ACCESS_CONTROL_REQUEST_HEADERS) {
                response.headers_mut().insert(ACCESS_CONTROL_ALLOW_HEADERS, wanted.clone());
            }
        } else if let Some(origin) = origin {
            let err = format!("--web.cors.origin does not allow {origin:?}");
            refusals::log("Rejected a CORS preflight", None, &err);
        }
        self.allow(response, origin)
    }

    /// Adds the headers that let `origin` read the response. If every origin is allowed, none may
    /// send the browser's credentials.
    pub(crate) fn allow(&self, mut response: Response, origin: Option<&HeaderValue>) -> Response {
        let headers = response.headers_mut();
        headers.append(VARY, HeaderValue::from_static("Origin"));
        if self.allowed.as_ref().is_some_and(|allowed| allowed.source() == ".*") {
            headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
        } else if let Some(origin) = origin.filter(|_| self.allows(origin)) {
            headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
            headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        }
        response
    }
}

/// HTTP/2 has the host in the URL. It is empty if the request names none.
fn host<B>(request: &Request<B>) -> &str {
    let header = || request.headers().get(HOST).map(|host| host.to_str().unwrap_or("?"));
    request
        .uri()
        .authority()
        .map(|authority| authority.as_str())
        .or_else(header)
        .unwrap_or_default()
}

pub(crate) fn is_preflight(method: &Method, headers: &HeaderMap) -> bool {
    *method == Method::OPTIONS && headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD)
}

/// Returns true if the site's own server proxied the request, as karma does. The proxy sets
/// `X-Forwarded-For`, and a browser would have needed a preflight to send this request directly.
fn is_proxied<B>(request: &Request<B>) -> bool {
    let headers = request.headers();
    let is_json = headers
        .get(CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"application/json"));
    headers.contains_key("x-forwarded-for") && (is_json || *request.method() == Method::DELETE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origins(allowed: Option<&str>) -> Origins {
        let allowed = allowed.map(|allowed| Regex::matcher(allowed).unwrap());
        Origins::new(
            allowed,
            "http://Ops.example.org:80/am",
            vec!["tocsin.example.org".to_owned()],
            UiMode::Full,
        )
    }

    fn post(headers: &[(&str, &str)]) -> Request<()> {
        let request = headers
            .iter()
            .fold(Request::post("/"), |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap()
    }

    #[test]
    fn rejects_cross_site_writes() {
        let none = origins(None);
        for passes in [
            // Clients other than browsers.
            &[("host", "alertmanager-main.monitoring.svc:9093")][..],
            &[("host", "whatever"), ("x-forwarded-for", "10.0.0.1")],
            // tocsin's own UI: over TLS or on localhost, then over plain HTTP.
            &[("host", "x"), ("origin", "https://y"), ("sec-fetch-site", "same-origin")],
            &[("host", "mon01:9093"), ("origin", "http://mon01:9093")],
            &[("host", "10.1.2.3:9093"), ("origin", "http://10.1.2.3:9093")],
            &[("host", "[::1]:9093"), ("origin", "http://[::1]:9093")],
            &[("host", "Tocsin.example.org"), ("origin", "http://tocsin.example.org")],
            // Through a proxy that replaces `Host`.
            &[("host", "127.0.0.1:9093"), ("origin", "http://ops.example.org")],
            // karma's UI, proxied by karma.
            &[
                ("host", "tocsin:9093"),
                ("origin", "http://karma.example.org:8080"),
                ("x-forwarded-for", "10.0.0.1"),
                ("content-type", "application/json"),
            ],
        ] {
            assert_eq!(none.check(&post(passes)), None, "{passes:?}");
        }
        for rejected in [
            &[("host", "mon01:9093"), ("origin", "http://evil.example")][..],
            &[("host", "mon01:9093"), ("origin", "http://mon01:8080")],
            &[("host", "mon01:9093"), ("origin", "null")],
            &[
                ("host", "localhost:9093"),
                ("origin", "http://localhost:9093"),
                ("sec-fetch-site", "same-site"),
            ],
            &[("host", "localhost:9093"), ("sec-fetch-site", "cross-site")],
            // The host of the external URL, with another port or scheme.
            &[("host", "127.0.0.1:9093"), ("origin", "http://ops.example.org:3000")],
            &[("host", "127.0.0.1:9093"), ("origin", "https://ops.example.org")],
            // DNS rebinding.
            &[("host", "evil.example:9093"), ("origin", "http://evil.example:9093")],
            // A form submitted through a reverse proxy.
            &[
                ("host", "mon01:9093"),
                ("origin", "http://evil.example"),
                ("x-forwarded-for", "10.0.0.1"),
            ],
        ] {
            let why = none.check(&post(rejected)).unwrap_or_default();
            assert!(why.contains("--web.cors.origin"), "{rejected:?}: {why}");
        }
        let get = Request::get("/").header("origin", "http://evil.example").body(()).unwrap();
        assert_eq!(none.check(&get), None);
    }

    #[test]
    fn rejects_writes_from_a_read_only_ui() {
        let none = Origins { is_ui_read_only: true, ..origins(None) };
        let page = [("host", "mon01"), ("origin", "http://mon01")];
        for own in [
            &page[..],
            &[("host", "x"), ("origin", "https://y"), ("sec-fetch-site", "same-origin")],
        ] {
            assert!(none.check(&post(own)).unwrap_or_default().contains("--web.page"), "{own:?}");
        }
        assert_eq!(none.check(&post(&[("host", "mon01")])), None, "amtool");
    }

    #[test]
    fn read_only_mode_exempts_only_other_allowed_origins() {
        let wide = Origins { is_ui_read_only: true, ..origins(Some(r"http://.*\.example\.org")) };
        for (origin, is_rejected) in [
            ("http://ops.example.org", true),
            ("http://tocsin.example.org", true),
            ("http://karma.example.org", false),
        ] {
            let why = wide.check(&post(&[("host", "tocsin.example.org"), ("origin", origin)]));
            assert_eq!(why.is_some(), is_rejected, "{origin}");
        }
    }

    #[test]
    fn an_external_url_without_an_origin_does_not_allow_null() {
        let origins = Origins::new(None, "mon01:9093", Vec::new(), UiMode::Full);
        assert!(origins.check(&post(&[("host", "mon01:9093"), ("origin", "null")])).is_some());
    }

    #[test]
    fn allows_the_configured_origins() {
        let some = origins(Some("https?://karma\\.example(:\\d+)?"));
        let headers = |origin: &'static str| {
            HeaderMap::from_iter([(ORIGIN, HeaderValue::from_static(origin))])
        };
        let karma = some.preflight(&headers("http://karma.example:8080"));
        assert_eq!(karma.headers()[ACCESS_CONTROL_ALLOW_ORIGIN], "http://karma.example:8080");
        assert!(karma.headers().contains_key(ACCESS_CONTROL_ALLOW_METHODS));
        let evil = some.preflight(&headers("http://karma.example.evil"));
        assert!(!evil.headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN));
        assert_eq!(
            some.check(&post(&[
                ("origin", "http://karma.example"),
                ("sec-fetch-site", "cross-site")
            ])),
            None
        );
    }
}
