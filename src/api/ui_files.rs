//! Serves the web UI's static files, which are embedded from `src/api/ui`.
//!
//! Each file's URL contains a hash of all files, so browsers can cache them forever and never mix
//! two versions.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use http::header::{CACHE_CONTROL, HeaderMap, HeaderValue, LOCATION, VARY};
use http::{HeaderName, StatusCode};
use xxhash_rust::xxh64::Xxh64;

use super::http::etag::with_etag;
use super::http::response::{self, Response};
use crate::daemon::read_ui_folder;
use crate::flags::UiMode;

/// Security headers for the HTML page: no inline scripts, no external resources and no framing.
const PAGE_HEADERS: [(&str, &str); 3] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'; trusted-types tocsin",
    ),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-opener-policy", "same-origin"),
];
/// Security headers for the HTML page and every other file.
const COMMON_HEADERS: [(&str, &str); 2] =
    [("x-content-type-options", "nosniff"), ("cross-origin-resource-policy", "same-origin")];
const CACHE_FOREVER: &str = "public, max-age=31536000, immutable";

macro_rules! embedded {
    ($($name:literal)*) => { [$(($name, include_bytes!(concat!("ui/", $name)).as_slice())),*] };
}

/// Every file in `src/api/ui`. A test checks that the list is complete.
const EMBEDDED: [(&str, &[u8]); 54] = embedded!(
    "ack.css" "ack.js" "acknowledgements.js" "actions.js" "address.js" "alert.js" "alert_list.js"
    "alerts.css" "alerts.js" "app.js" "author.js" "base.css" "check.js" "delivery.js" "feed.js"
    "filters.css" "history.js" "history_entries.js" "history_range.js" "html.js" "icon.svg"
    "icons.js" "index.html" "jobs.js" "layout.css" "links.js" "matchers.js" "on_demand.js"
    "panel.css" "panel_focus.js" "parts.js" "path.css" "pending.js" "report.css" "report.js"
    "report_charts.js" "routes.js" "row_labels.js" "rules.js" "screen.js" "search.js" "settings.js"
    "silence_form.js" "silence_preview.js" "silences.css" "silences.js" "strip.css" "strip.js"
    "time.js" "time_field.js" "upstream.js" "verdict.js" "views.css" "writes.js"
);

/// The web UI's static files.
#[derive(Debug)]
pub struct UiFiles {
    mode: UiMode,
    /// For UI development: a folder that is read on every request instead of the embedded files.
    folder: Option<PathBuf>,
    embedded: Arc<Bundle>,
}

/// One version of all files.
#[derive(Debug)]
struct Bundle {
    hash: String,
    files: Vec<(String, Bytes)>,
}

impl UiFiles {
    /// Serves the files in `folder` if it is given, and the embedded ones otherwise.
    #[must_use]
    pub fn new(mode: UiMode, folder: Option<PathBuf>) -> Self {
        let files =
            EMBEDDED.iter().map(|(name, text)| ((*name).to_owned(), Bytes::from_static(text)));
        Self { mode, folder, embedded: Arc::new(Bundle::new(files.collect())) }
    }

    async fn version(&self) -> Arc<Bundle> {
        let Some(folder) = self.folder.clone() else { return Arc::clone(&self.embedded) };
        let read = tokio::task::spawn_blocking(move || read_ui_folder(&folder));
        Arc::new(Bundle::new(read.await.unwrap_or_default()))
    }

    /// `GET /` from a browser. Redirects if `path` lacks the trailing slash, which the page's
    /// relative URLs need. `settings` holds the words that `settings.js` reads.
    pub(crate) async fn page(&self, path: &str, headers: &HeaderMap, settings: &str) -> Response {
        if !path.ends_with('/') {
            let last = path.rsplit('/').next().unwrap_or_default();
            let mut response = response::empty(StatusCode::FOUND);
            if let Ok(location) = HeaderValue::from_str(&format!("{last}/")) {
                response.headers_mut().insert(LOCATION, location);
            }
            return response;
        }

        let version = self.version().await;
        let Some(page) = version.get("index.html") else { return not_found() };
        let modules = version.initial_modules().into_iter();
        let preload = |name: &str| {
            format!("<link rel=\"modulepreload\" href=\"ui/{}/{name}\">", version.hash)
        };
        let mode = if self.mode == UiMode::ReadOnly { " read-only" } else { "" };
        let page = String::from_utf8_lossy(page)
            .replace("/VERSION/", &format!("/{}/", version.hash))
            .replace("PRELOAD", &modules.map(preload).collect::<Vec<_>>().join("\n"))
            // Last, because the settings contain a user name.
            .replace("SETTINGS", &format!("{settings}{mode}"));

        let response = with_etag(headers, "text/html; charset=utf-8", page.into());
        let mut response = with_headers(with_headers(response, &COMMON_HEADERS), &PAGE_HEADERS);
        response.headers_mut().append(VARY, HeaderValue::from_static("Accept"));
        response
    }

    /// `GET /ui/HASH/NAME`. A page from another version gets the current file, but may not cache it
    /// forever.
    pub(crate) async fn file(&self, path: &str, headers: &HeaderMap) -> Response {
        let mut parts = path.rsplit('/');
        let name = parts.next().unwrap_or_default();
        let hash = parts.next().unwrap_or_default();
        let version = self.version().await;
        let Some(file) = version.get(name) else { return not_found() };
        let content_type =
            match Path::new(name).extension().and_then(|extension| extension.to_str()) {
                Some("css") => "text/css; charset=utf-8",
                Some("js") => "text/javascript; charset=utf-8",
                Some("svg") => "image/svg+xml",
                _ => return not_found(),
            };
        let response =
            with_headers(with_etag(headers, content_type, file.clone()), &COMMON_HEADERS);
        let is_current = hash == version.hash;
        if is_current {
            response::with_header(response, CACHE_CONTROL, CACHE_FOREVER)
        } else {
            response
        }
    }
}

impl Bundle {
    fn new(mut files: Vec<(String, Bytes)>) -> Self {
        let mut hash = Xxh64::new(0);
        for (name, text) in &mut files {
            if name.ends_with(".js") || name.ends_with(".css") {
                *text = compact(&String::from_utf8_lossy(text)).into();
            }
            hash.update(name.as_bytes());
            hash.update(text);
        }
        Self { hash: format!("{:016x}", hash.digest()), files }
    }

    fn get(&self, name: &str) -> Option<&Bytes> {
        self.files.iter().find(|(known, _)| known == name).map(|(_, text)| text)
    }

    /// Returns `app.js` and all that it imports statically. The other modules load on demand.
    fn initial_modules(&self) -> Vec<&str> {
        let mut modules = vec!["app.js"];
        let mut next = 0;
        while let Some(name) = modules.get(next) {
            let source = self.get(name).and_then(|text| std::str::from_utf8(text).ok());
            let imports = source.unwrap_or_default().split(" from './").skip(1);
            for (import, _) in imports.filter_map(|rest| rest.split_once('\'')) {
                if !modules.contains(&import) {
                    modules.push(import);
                }
            }
            next += 1;
        }
        modules
    }
}

/// Removes indentation and whole-line comments, which a phone on a slow network would otherwise
/// download. Line numbers stay the same.
fn compact(source: &str) -> String {
    let mut compacted = String::with_capacity(source.len());
    let mut in_comment = false;
    for line in source.lines().map(str::trim_start) {
        let code = if in_comment || line.starts_with("/*") {
            let rest = line.split_once("*/").map(|(_, rest)| rest);
            in_comment = rest.is_none();
            rest.unwrap_or_default()
        } else if line.starts_with("//") {
            ""
        } else {
            line
        };
        compacted.push_str(code);
        compacted.push('\n');
    }
    compacted
}

fn not_found() -> Response {
    response::text(StatusCode::NOT_FOUND, "404 page not found\n")
}

fn with_headers(mut response: Response, headers: &[(&'static str, &'static str)]) -> Response {
    for (name, value) in headers {
        response
            .headers_mut()
            .insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn embeds_every_file_of_the_folder() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/api/ui");
        let mut on_disk: Vec<String> =
            read_ui_folder(&folder).into_iter().map(|(name, _)| name).collect();
        on_disk.sort();
        assert_eq!(on_disk, EMBEDDED.map(|(name, _)| name));
    }

    #[test]
    fn preloads_only_static_imports() {
        let files = [
            ("app.js", "import { a } from './a.js';\nconst view = () => import('./view.js');"),
            ("a.js", "import {\n  b,\n} from './b.js';\nimport { app } from './app.js';"),
            ("b.js", ""),
            ("view.js", "import { chart } from './chart.js';"),
            ("chart.js", ""),
        ];
        let files = files.map(|(name, text)| (name.to_owned(), Bytes::from(text)));
        assert_eq!(Bundle::new(files.into()).initial_modules(), ["app.js", "a.js", "b.js"]);
    }

    #[test]
    fn compacting_keeps_code_and_line_numbers() {
        let source = "// a\n/**\n * b\n */\n* {\n  /** c */ (d);\n  e('https://f'); // g\n";
        assert_eq!(compact(source), "\n\n\n\n* {\n (d);\ne('https://f'); // g\n");
    }

    #[tokio::test]
    async fn files_are_immutable_only_under_the_current_hash() {
        let files = UiFiles::new(UiMode::Full, None);
        let cache_control = async |hash: &str| {
            let response = files.file(&format!("/ui/{hash}/app.js"), &HeaderMap::new()).await;
            response.headers()[CACHE_CONTROL].clone()
        };
        assert_eq!(cache_control(&files.embedded.hash).await, CACHE_FOREVER);
        assert_eq!(cache_control("0123").await, "no-cache");
        assert_eq!(files.file("/ui/0123/../index.html", &HeaderMap::new()).await.status(), 404);
    }

    #[tokio::test]
    async fn redirects_a_route_prefix_to_a_trailing_slash() {
        let files = UiFiles::new(UiMode::ReadOnly, None);
        let response = files.page("/some/path", &HeaderMap::new(), "").await;
        assert_eq!(response.headers()[LOCATION], "path/");
        let response = files.page("/some/path/", &HeaderMap::new(), "").await;
        assert_eq!(response.status(), StatusCode::OK);
        assert!(
            response.headers()["content-security-policy"]
                .to_str()
                .unwrap()
                .contains("default-src 'none'")
        );
    }
}
