//! `GET /api/v2/silence/{id}` and `DELETE /api/v2/silence/{id}`.

use http::StatusCode;
use smol_str::SmolStr;

use super::answer::{self, Answer};
use super::operations;
use super::silences::refuse_sets;
use crate::daemon::{Handle, SilenceRefusal, clock};
use crate::engine::SilenceError;
use crate::model::{GettableSilence, push_json, quote};

/// Returns a silence in any state, until retention removes it.
pub(super) async fn get(daemon: &Handle, id: &str) -> Answer {
    if let Some(refusal) = refuse_id(id) {
        return refusal;
    }
    let Some(view) = daemon.delivery().await else { return operations::local_delivery() };
    let Some(silence) = view.silences().get(id) else {
        return answer::empty(StatusCode::NOT_FOUND);
    };
    if let Some(refusal) = refuse_sets(silence) {
        return refusal;
    }
    let mut json = Vec::new();
    push_json(&GettableSilence::new(silence, clock::now()), &mut json);
    json.push(b'\n');
    answer::json(StatusCode::OK, json)
}

/// Expires a silence, and responds once that is durable. An expired silence is left unchanged.
pub(super) async fn delete(daemon: &Handle, id: &str) -> Answer {
    if let Some(refusal) = refuse_id(id) {
        return refusal;
    }
    if daemon.alertmanager_config().is_none() {
        return operations::local_delivery();
    }
    match daemon.expire_silence(SmolStr::new(id)).await {
        Ok(()) => answer::empty(StatusCode::OK),
        Err(error @ SilenceRefusal::Refused(SilenceError::NotHere)) => {
            answer::json_string(StatusCode::BAD_REQUEST, &error.to_string())
        }
        Err(SilenceRefusal::Refused(_)) => answer::empty(StatusCode::NOT_FOUND),
        Err(error @ SilenceRefusal::Stopping) => {
            answer::json_string(StatusCode::SERVICE_UNAVAILABLE, &error.to_string())
        }
    }
}

/// Returns go-openapi's 422 response if `id` is not a UUID.
fn refuse_id(id: &str) -> Option<Answer> {
    uuid::Uuid::parse_str(id).is_err().then(|| {
        let message = format!("silenceID in path must be of type uuid: {}", quote(id));
        answer::framework_error(StatusCode::UNPROCESSABLE_ENTITY, 601, &message)
    })
}
