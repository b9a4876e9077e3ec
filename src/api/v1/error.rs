//! The error responses of `/api/v1`: `{"error": "…"}`, with a message for the user.

use http::StatusCode;
use serde_json::json;

use crate::api::http::response::{self, Answer};
use crate::explain::ExplainError;
use crate::history::HistoryError;

pub(super) fn refuse(status: StatusCode, why: &str) -> Box<Answer> {
    Box::new(response::json(status, format!("{}\n", json!({ "error": why }))))
}

pub(super) fn stopping() -> Box<Answer> {
    refuse(StatusCode::SERVICE_UNAVAILABLE, "tocsin is stopping")
}

pub(super) fn off() -> Box<Answer> {
    refuse(StatusCode::NOT_FOUND, "No history is kept: tocsin runs with --history.enabled=false.")
}

pub(super) fn unreadable(error: &HistoryError) -> Box<Answer> {
    let status = match error {
        HistoryError::TooLong => StatusCode::BAD_REQUEST,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    refuse(status, &error.to_string())
}

pub(super) fn explain_error(error: &ExplainError) -> Box<Answer> {
    match error {
        ExplainError::NotFound(why) => refuse(StatusCode::NOT_FOUND, why),
        ExplainError::Dropped(why) => {
            let body = json!({ "error": why, "verdict": { "answer": "dropped" } });
            Box::new(response::json(StatusCode::NOT_FOUND, format!("{body}\n")))
        }
        ExplainError::UnknownReceiver(why) => refuse(StatusCode::BAD_REQUEST, why),
        ExplainError::History(error) => unreadable(error),
    }
}
