//! `GET /api/v1/openapi.json`: the OpenAPI document for this API. `tests/schemas` checks it against
//! real responses.

use http::StatusCode;

use crate::api::http::response::{self, Response};

const DOCUMENT: &str = include_str!("openapi.json");
/// The only part of the document that depends on the route prefix.
const SERVER: &str = r#""url": "/api/v1""#;

/// Returns the document with `prefix` added to its server's URL.
pub(crate) fn document(prefix: &str) -> Response {
    let url = serde_json::Value::from(format!("{}/api/v1", prefix.trim_end_matches('/')));
    response::json(StatusCode::OK, DOCUMENT.replacen(SERVER, &format!(r#""url": {url}"#), 1))
}
