//! Maps a method and path to a handler. The set of routes is closed, so it is safe as a metric
//! label.

use http::{HeaderValue, Method, StatusCode, Uri};

/// An endpoint, identified by its path below the route prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Route {
    /// `GET /`
    Root,
    /// `GET /ui/HASH/FILE`: a static file of the web UI
    UiFile,
    /// `GET /-/healthy`
    Healthy,
    /// `GET /-/ready`
    Ready,
    /// `POST /-/reload`
    Reload,
    /// `GET /metrics`
    Metrics,
    /// `GET /api/v1/alertmanagers`, as in Prometheus
    Alertmanagers,
    /// `GET /api/v1/check`
    Check,
    /// `GET /api/v1/check/rules`
    CheckRules,
    /// `POST /api/v1/check/drill`
    Drill,
    /// `GET /api/v1/queues`
    Queues,
    /// `POST /api/v1/rejected/retry`
    RetryRejected,
    /// `GET /api/v1/history`
    History,
    /// `GET /api/v1/history/copy`
    HistoryCopy,
    /// `GET /api/v1/history/{id}`
    HistoryNotification,
    /// `GET /api/v1/explain`, or `/api/v1/explain/{fingerprint}`
    Explain,
    /// `GET /api/v1/compare`
    Compare,
    /// `GET /api/v1/report`
    Report,
    /// `GET /api/v1/groups`: firing alerts for the web UI
    UiGroups,
    /// `GET /api/v1/timeline`: their last 24 hours
    Timeline,
    /// `GET /api/v1/acknowledgements`
    Acknowledgements,
    /// `GET /api/v1/silenced`
    Silenced,
    /// `GET /api/v1/preview/silence`
    PreviewSilence,
    /// `GET /api/v1/matchers`
    Matchers,
    /// `GET /api/v1/routes`
    Routes,
    /// `GET /api/v1/openapi.json`
    OpenApiV1,
    /// `GET /api/v2/status`
    Status,
    /// `GET /api/v2/alerts`
    GetAlerts,
    /// `POST /api/v2/alerts`
    PostAlerts,
    /// `POST /api/v1/alerts`
    PostAlertsV1,
    /// The rest of Alertmanager's API v1, which was removed in 0.27
    RemovedV1,
    /// `GET /api/v2/alerts/groups`
    Groups,
    /// `GET /api/v2/receivers`
    Receivers,
    /// `GET /api/v2/silences`
    GetSilences,
    /// `POST /api/v2/silences`
    PostSilences,
    /// `GET /api/v2/silence/{silenceID}`
    GetSilence,
    /// `DELETE /api/v2/silence/{silenceID}`
    DeleteSilence,
    /// `GET /api/v2/swagger.json`
    OpenApi,
}

/// Why a request has no route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoRoute {
    NotFound,
    /// The path exists, but not for this method. Holds the value of the `Allow` header.
    Method(&'static str),
}

impl Route {
    /// Returns true if `--web.get-concurrency` does not apply. A rejected probe would make tocsin
    /// look dead (`tocsin queues` is one), and one missing file leaves the web UI blank. Reports
    /// and timelines wait for their turn, and must not hold slots meanwhile.
    #[must_use]
    pub(crate) const fn is_exempt_from_get_limit(self) -> bool {
        matches!(self, Self::Root | Self::UiFile | Self::Healthy | Self::Ready | Self::Metrics)
            || matches!(self, Self::Queues | Self::Report | Self::Compare | Self::Timeline)
    }

    /// The value of the `handler` metric label.
    #[must_use]
    pub const fn handler(self) -> &'static str {
        match self {
            Self::Root => "/",
            Self::UiFile => "/ui",
            Self::Healthy => "/-/healthy",
            Self::Ready => "/-/ready",
            Self::Reload => "/-/reload",
            Self::Metrics => "/metrics",
            Self::Alertmanagers => "/api/v1/alertmanagers",
            Self::Check => "/api/v1/check",
            Self::CheckRules => "/api/v1/check/rules",
            Self::Drill => "/api/v1/check/drill",
            Self::Queues => "/api/v1/queues",
            Self::RetryRejected => "/api/v1/rejected/retry",
            Self::History => "/api/v1/history",
            Self::HistoryCopy => "/api/v1/history/copy",
            Self::HistoryNotification => "/api/v1/history/{id}",
            Self::Explain => "/api/v1/explain",
            Self::Compare => "/api/v1/compare",
            Self::Report => "/api/v1/report",
            Self::UiGroups => "/api/v1/groups",
            Self::Timeline => "/api/v1/timeline",
            Self::Acknowledgements => "/api/v1/acknowledgements",
            Self::Silenced => "/api/v1/silenced",
            Self::PreviewSilence => "/api/v1/preview/silence",
            Self::Matchers => "/api/v1/matchers",
            Self::Routes => "/api/v1/routes",
            Self::OpenApiV1 => "/api/v1/openapi.json",
            Self::Status => "/api/v2/status",
            Self::GetAlerts | Self::PostAlerts => "/api/v2/alerts",
            Self::PostAlertsV1 => "/api/v1/alerts",
            Self::RemovedV1 => "/api/v1",
            Self::Groups => "/api/v2/alerts/groups",
            Self::Receivers => "/api/v2/receivers",
            Self::GetSilences | Self::PostSilences => "/api/v2/silences",
            Self::GetSilence | Self::DeleteSilence => "/api/v2/silence/{silenceID}",
            Self::OpenApi => "/api/v2/swagger.json",
        }
    }
}

/// Finds the route. `path` is relative to the route prefix and starts with `/`.
pub fn route(method: &Method, path: &str) -> Result<Route, NoRoute> {
    if let Some(rest) = path.strip_prefix("/api/v2/") {
        // go-openapi ignores a trailing slash.
        return api_v2(method, rest.strip_suffix('/').unwrap_or(rest));
    }

    let read = |route| {
        if matches!(*method, Method::GET | Method::HEAD) {
            Ok(route)
        } else {
            Err(NoRoute::Method("GET"))
        }
    };

    match path {
        "/" => read(Route::Root),
        "/-/healthy" => read(Route::Healthy),
        "/-/ready" => read(Route::Ready),
        "/-/reload" if matches!(*method, Method::POST | Method::PUT) => Ok(Route::Reload),
        "/-/reload" => Err(NoRoute::Method("POST,PUT")),
        "/metrics" => read(Route::Metrics),
        "/api/v1/alertmanagers" => read(Route::Alertmanagers),
        "/api/v1/check" => read(Route::Check),
        "/api/v1/check/rules" => read(Route::CheckRules),
        "/api/v1/check/drill" if *method == Method::POST => Ok(Route::Drill),
        "/api/v1/check/drill" => Err(NoRoute::Method("POST")),
        "/api/v1/queues" => read(Route::Queues),
        "/api/v1/rejected/retry" if *method == Method::POST => Ok(Route::RetryRejected),
        "/api/v1/rejected/retry" => Err(NoRoute::Method("POST")),
        "/api/v1/history" => read(Route::History),
        "/api/v1/history/copy" => read(Route::HistoryCopy),
        "/api/v1/explain" => read(Route::Explain),
        "/api/v1/compare" => read(Route::Compare),
        "/api/v1/report" => read(Route::Report),
        "/api/v1/groups" => read(Route::UiGroups),
        "/api/v1/timeline" => read(Route::Timeline),
        "/api/v1/acknowledgements" => read(Route::Acknowledgements),
        "/api/v1/silenced" => read(Route::Silenced),
        "/api/v1/preview/silence" => read(Route::PreviewSilence),
        "/api/v1/matchers" => read(Route::Matchers),
        "/api/v1/routes" => read(Route::Routes),
        "/api/v1/openapi.json" => read(Route::OpenApiV1),
        "/api/v1/alerts" | "/api/v1/alerts/" if *method == Method::POST => Ok(Route::PostAlertsV1),
        "/api/v1/alerts" | "/api/v1/status" | "/api/v1/receivers" | "/api/v1/silences" => {
            Ok(Route::RemovedV1)
        }
        _ if path.starts_with("/api/v1/explain/") => read(Route::Explain),
        _ if path.starts_with("/api/v1/history/") => read(Route::HistoryNotification),
        _ if path.starts_with("/ui/") => read(Route::UiFile),
        _ if path.starts_with("/api/v1/silence/") => Ok(Route::RemovedV1),
        _ => Err(NoRoute::NotFound),
    }
}

/// Finds the route for the part of a path after `/api/v2/`.
fn api_v2(method: &Method, path: &str) -> Result<Route, NoRoute> {
    let get = |route| if *method == Method::GET { Ok(route) } else { Err(NoRoute::Method("GET")) };
    match path {
        "status" => get(Route::Status),
        "receivers" => get(Route::Receivers),
        "swagger.json" => get(Route::OpenApi),
        "alerts/groups" => get(Route::Groups),
        "alerts" => match *method {
            Method::GET => Ok(Route::GetAlerts),
            Method::POST => Ok(Route::PostAlerts),
            _ => Err(NoRoute::Method("GET,POST")),
        },
        "silences" => match *method {
            Method::GET => Ok(Route::GetSilences),
            Method::POST => Ok(Route::PostSilences),
            _ => Err(NoRoute::Method("GET,POST")),
        },
        _ => match path.strip_prefix("silence/") {
            Some(id) if !id.is_empty() && !id.contains('/') => match *method {
                Method::GET => Ok(Route::GetSilence),
                Method::DELETE => Ok(Route::DeleteSilence),
                _ => Err(NoRoute::Method("DELETE,GET")),
            },
            _ => Err(NoRoute::NotFound),
        },
    }
}

/// Returns true if the request is meant as a push, whatever its prefix and API version.
#[must_use]
pub fn is_push(method: &Method, path: &str) -> bool {
    *method == Method::POST && path.trim_end_matches('/').ends_with("/alerts")
}

/// The path by which a request is routed. A push may have repeated slashes, because `curl --fail`
/// takes a redirect for success. Those in the route prefix must stay.
#[must_use]
pub(crate) fn routed_path(prefix: &str, method: &Method, path: &str) -> String {
    if is_push(method, path) && path.contains("//") && !prefix.contains("//") {
        merge_slashes(path)
    } else {
        path.to_owned()
    }
}

fn merge_slashes(path: &str) -> String {
    let mut letters: Vec<char> = path.chars().collect();
    letters.dedup_by(|next, previous| (*previous, *next) == ('/', '/'));
    letters.into_iter().collect()
}

/// The path that accepts pushes under this route prefix.
#[must_use]
pub fn push_path(prefix: &str) -> String {
    format!("{}/api/v2/alerts", prefix.trim_end_matches('/'))
}

/// Strips `prefix` from `path`, or returns `None` if `path` is outside it. `prefix` is `/` or has
/// no trailing slash.
#[must_use]
pub fn strip_route_prefix<'a>(prefix: &str, path: &'a str) -> Option<&'a str> {
    if prefix == "/" {
        return Some(path);
    }
    match path.strip_prefix(prefix)? {
        "" => Some("/"),
        rest if rest.starts_with('/') => Some(rest),
        _ => None,
    }
}

/// Where to redirect a request that has no route: from `/` to the route prefix, or to the same path
/// without repeated slashes.
#[must_use]
pub fn redirect(prefix: &str, method: &Method, uri: &Uri) -> Option<(StatusCode, HeaderValue)> {
    let is_read = matches!(*method, Method::GET | Method::HEAD);
    if uri.path() == "/" && is_read {
        return Some((StatusCode::FOUND, prefix.parse().ok()?));
    }
    let mut location = merge_slashes(uri.path());
    route(method, strip_route_prefix(prefix, &location)?).ok()?;
    location.extend(uri.query().into_iter().flat_map(|query| ["?", query]));
    // After a 301, a client would repeat a write as a GET, and take its 200 for success.
    let status =
        if is_read { StatusCode::MOVED_PERMANENTLY } else { StatusCode::PERMANENT_REDIRECT };
    Some((status, location.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_by_method_and_path() {
        let cases = [
            (Method::GET, "/-/healthy", Ok(Route::Healthy)),
            (Method::HEAD, "/-/ready", Ok(Route::Ready)),
            (Method::POST, "/api/v2/alerts", Ok(Route::PostAlerts)),
            (Method::PUT, "/api/v2/alerts", Err(NoRoute::Method("GET,POST"))),
            (Method::GET, "/-/reload", Err(NoRoute::Method("POST,PUT"))),
            (Method::POST, "/metrics", Err(NoRoute::Method("GET"))),
            (Method::POST, "/api/v1/alerts", Ok(Route::PostAlertsV1)),
            (Method::PUT, "/api/v1/alerts", Ok(Route::RemovedV1)),
            (Method::DELETE, "/api/v2/silence/8d6c0b2e", Ok(Route::DeleteSilence)),
            (Method::POST, "/api/v2/silence/8d6c0b2e", Err(NoRoute::Method("DELETE,GET"))),
            (Method::GET, "/api/v2/silence/", Err(NoRoute::NotFound)),
            (Method::GET, "/api/v2/silence/a/b", Err(NoRoute::NotFound)),
            (Method::GET, "/api/v2/alerts/", Ok(Route::GetAlerts)),
            (Method::HEAD, "/api/v2/receivers", Err(NoRoute::Method("GET"))),
            (Method::GET, "/api/v2/alerts/groups/", Ok(Route::Groups)),
            (Method::GET, "/api/v1/explain/97cb14bfec48497f", Ok(Route::Explain)),
            (Method::GET, "/api/v1/history/57", Ok(Route::HistoryNotification)),
            (Method::GET, "/ui/0123/app.js", Ok(Route::UiFile)),
            (Method::GET, "/nothing", Err(NoRoute::NotFound)),
        ];
        for (method, path, expected) in cases {
            assert_eq!(route(&method, path), expected, "{method} {path}");
        }
    }

    #[test]
    fn strips_the_route_prefix() {
        assert_eq!(strip_route_prefix("/", "/metrics"), Some("/metrics"));
        assert_eq!(strip_route_prefix("/tocsin", "/tocsin/metrics"), Some("/metrics"));
        assert_eq!(strip_route_prefix("/tocsin", "/tocsin"), Some("/"));
        assert_eq!(strip_route_prefix("/tocsin", "/tocsins/metrics"), None);
        assert_eq!(strip_route_prefix("/tocsin", "/metrics"), None);
    }
}
