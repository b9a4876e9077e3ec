//! `GET /api/v1/check` and `POST /api/v1/check/drill`.

use http::StatusCode;
use serde_json::json;

use super::error::error_response;
use crate::api::http::response::{self, Response};
use crate::daemon::{DrillError, Handle};

fn parameter(query: Option<&str>, wanted: &str) -> Option<String> {
    let mut pairs = url::form_urlencoded::parse(query?.as_bytes());
    pairs.find(|(name, _)| name == wanted).map(|(_, value)| value.into_owned())
}

/// Responds with 200 for either verdict.
pub(crate) async fn get(daemon: &Handle, query: Option<&str>) -> Response {
    let verdict = daemon.check(parameter(query, "refresh").is_some_and(|it| it == "true")).await;
    response::json(StatusCode::OK, format!("{}\n", json!(*verdict)))
}

pub(crate) async fn drill(daemon: &Handle, query: Option<&str>) -> Response {
    match daemon.drill(parameter(query, "receiver").as_deref()).await {
        Ok(results) => response::json(StatusCode::OK, format!("{}\n", json!({ "drill": results }))),
        Err(error) => {
            let status = match error {
                DrillError::Running => StatusCode::CONFLICT,
                DrillError::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
                _ => StatusCode::BAD_REQUEST,
            };
            *error_response(status, &error.to_string())
        }
    }
}
