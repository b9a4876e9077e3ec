//! The error responses of `/api/v1`: `{"error": "…"}`, with a message for the user.

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use serde_json::json;

use crate::api::http::etag::json_with_etag;
use crate::api::http::response::{self, Response};
use crate::history::HistoryError;

pub(super) fn error_response(status: StatusCode, why: &str) -> Box<Response> {
    Box::new(response::json(status, format!("{}\n", json!({ "error": why }))))
}

/// Responds with a query's JSON body and its `ETag`, or with its error.
pub(super) fn respond(
    headers: &HeaderMap,
    result: Result<impl Into<Bytes>, Box<Response>>,
) -> Response {
    result.map_or_else(|rejection| *rejection, |body| json_with_etag(headers, body))
}

pub(super) fn shutting_down() -> Box<Response> {
    error_response(StatusCode::SERVICE_UNAVAILABLE, "tocsin is shutting down")
}

pub(super) fn history_disabled() -> Box<Response> {
    error_response(StatusCode::NOT_FOUND, "The history is disabled (--history.enabled=false).")
}

pub(super) fn history_error(error: &HistoryError) -> Box<Response> {
    let status = match error {
        HistoryError::Timeout | HistoryError::TooLarge | HistoryError::TooManyEvents => {
            StatusCode::BAD_REQUEST
        }
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    error_response(status, &error.to_string())
}
