//! `/api/v2/silences` and `/api/v2/silence/{id}`.

use std::collections::BTreeMap;

use http::{Request, StatusCode};
use percent_encoding::percent_decode_str;
use serde::Serialize;
use serde_json::json;
use smol_str::SmolStr;

use super::alert_filter::bad_request;
use crate::api::http::body::IncomingBody;
use crate::api::http::query::{Query, run_query};
use crate::api::http::request_body::BodyLimits;
use crate::api::http::response::{self, Response};
use crate::api::http::stream;
use crate::daemon::{Caller, Handle, SilenceEditError, clock};
use crate::engine::{DeliveryView, SilenceError, SilenceQuery};
use crate::model::{
    GettableSilence, MatcherMode, RegexBudget, Silence, SilenceMatcher, SilenceState, Timestamp,
    decode_silence, push_json, quote,
};
use crate::net::blocking::run_sized;

/// Lists the silences that contain every matcher of `filter` literally and are in a requested
/// state. Active ones come first, by end time; then pending ones, by start time; then expired ones,
/// most recent first.
pub(crate) async fn list(daemon: &Handle, query: Option<&str>, mode: MatcherMode) -> Response {
    let Some(view) = daemon.delivery().await else { return response::no_alertmanager_config() };
    let notes = daemon.change_notes(&view);
    list_from(view, notes, query, mode, clock::now()).await
}

/// Builds the same response from a given engine state and time.
pub async fn list_from(
    view: DeliveryView,
    notes: BTreeMap<SmolStr, String>,
    query: Option<&str>,
    mode: MatcherMode,
    now: Timestamp,
) -> Response {
    let query = Query::new(query);
    let (query, matchers) = match run_query(move || {
        let matchers = query.matchers("filter", mode, &mut RegexBudget::default());
        matchers.map(|matchers| (query, matchers)).map_err(|error| bad_request(&error))
    })
    .await
    {
        Ok(read) => read,
        Err(rejection) => return *rejection,
    };

    let states: Vec<SilenceState> =
        [SilenceState::Active, SilenceState::Pending, SilenceState::Expired]
            .into_iter()
            .filter(|state| query.boolean(state.as_str(), true))
            .collect();
    if states.is_empty() {
        return response::json(StatusCode::OK, "[]\n");
    }

    let wanted = SilenceQuery {
        ids: None,
        matchers: matchers.iter().map(SilenceMatcher::from).collect(),
        states,
    };
    let silences = view.silences().query(&wanted, now);
    if let Some(rejection) = silences.iter().find_map(|silence| check_matcher_sets(silence)) {
        return rejection;
    }
    stream::list(silences.into_iter(), move |silence, json| {
        push_silence(&view, &silence, notes.get(&silence.id).cloned(), now, json)
    })
}

/// Appends a silence in Alertmanager's format, with a `warning` if it does not fully apply, and a
/// `note` if it does not mute the Alertmanagers or has a `change_note`. Its state cannot say so,
/// because clients reject unknown states.
fn push_silence(
    view: &DeliveryView,
    silence: &Silence,
    change_note: Option<String>,
    now: Timestamp,
    json: &mut Vec<u8>,
) {
    #[derive(Serialize)]
    struct Listed {
        #[serde(flatten)]
        silence: GettableSilence,
        #[serde(skip_serializing_if = "Option::is_none")]
        warning: Option<String>,
    }
    let warning = silence.warning(now);
    let note = view.silences().owners().scope(silence).note();
    let note = note.filter(|_| silence.api_state_at(now) != SilenceState::Expired);
    let note = change_note.or_else(|| note.map(str::to_owned));
    let silence = GettableSilence { note, ..GettableSilence::new(silence, now) };
    push_json(&Listed { silence, warning }, json);
}

/// Far above the size limit of a silence, which gives the more specific error.
const MAX_BODY_BYTES: usize = 8 << 20;

/// Creates a silence, or updates the one with the given ID, and responds once that is durable. An
/// update that would change what the silence muted in the past expires it and creates a new one.
/// `user` replaces the author in the body.
pub(crate) async fn post(
    daemon: &Handle,
    limits: &BodyLimits,
    request: Request<impl IncomingBody>,
    user: Option<String>,
    caller: Caller,
) -> Response {
    if let Some(rejection) = response::check_content_type(request.headers()) {
        return rejection;
    }

    let not_acceptable = response::check_accept(request.headers());
    let body = match limits.at_most(MAX_BODY_BYTES).read(request).await {
        Ok(body) => body,
        Err(error) => return response::json_string(error.status(), &error.to_string()),
    };
    // go-openapi checks `Accept` only if the request has no body.
    if let Some(rejection) = not_acceptable.filter(|_| body.as_ref().is_empty()) {
        return rejection;
    }

    if daemon.alertmanager_config().is_none() {
        return response::no_alertmanager_config();
    }

    let mut silence = match run_sized(body.as_ref().len(), || decode_silence(body.as_ref())) {
        Ok(silence) => silence,
        Err(error) => return response::undecodable(&error),
    };
    if let Some(user) = user {
        silence.created_by = user;
    }

    let result = daemon.set_silence(silence, caller).await;
    if let Ok(id) = &result
        && let Some(warning) = daemon.scope_warning(id).await
    {
        let body = json!({ "silenceID": id.as_str(), "warning": warning });
        return response::json(StatusCode::OK, format!("{body}\n"));
    }
    set_response(result)
}

/// The response to a request that sets a silence.
pub fn set_response(result: Result<SmolStr, SilenceEditError>) -> Response {
    match result {
        Ok(id) => {
            response::json(StatusCode::OK, format!("{}\n", json!({ "silenceID": id.as_str() })))
        }
        Err(SilenceEditError::Rejected(error @ SilenceError::NotFound)) => {
            response::json_string(StatusCode::NOT_FOUND, &error.to_string())
        }
        Err(SilenceEditError::Rejected(error @ SilenceError::Anonymous)) => {
            response::json_string(StatusCode::FORBIDDEN, &error.to_string())
        }
        Err(SilenceEditError::Rejected(error)) => {
            response::json_string(StatusCode::BAD_REQUEST, &error.to_string())
        }
        Err(error @ SilenceEditError::Upstream(_)) => {
            response::json_string(StatusCode::BAD_REQUEST, &error.to_string())
        }
        Err(error @ SilenceEditError::Stopping) => {
            response::json_string(StatusCode::SERVICE_UNAVAILABLE, &error.to_string())
        }
    }
}

/// Returns an error response if the silence has several matcher sets, which API v2 cannot
/// represent.
pub(crate) fn check_matcher_sets(silence: &Silence) -> Option<Response> {
    (silence.matcher_sets.len() > 1).then(|| {
        let message = format!(
            "silence '{}' has multiple matcher sets which is not supported by this API version",
            silence.id
        );
        response::json_string(StatusCode::INTERNAL_SERVER_ERROR, &message)
    })
}

/// Returns a silence in any state, until retention removes it.
pub(crate) async fn get(daemon: &Handle, id: &str) -> Response {
    let id = &percent_decode_str(id).decode_utf8_lossy();
    if let Some(rejection) = check_id(id) {
        return rejection;
    }
    daemon.refresh_silence(id).await;
    let Some(view) = daemon.delivery().await else { return response::no_alertmanager_config() };
    let Some(silence) = view.silences().get(id) else {
        return response::empty(StatusCode::NOT_FOUND);
    };
    if let Some(rejection) = check_matcher_sets(silence) {
        return rejection;
    }
    let mut json = Vec::new();
    push_silence(&view, silence, daemon.change_note(silence), clock::now(), &mut json);
    json.push(b'\n');
    response::json(StatusCode::OK, json)
}

/// Expires a silence, and responds once that is durable. An expired silence is left unchanged.
pub(crate) async fn delete(daemon: &Handle, id: &str, caller: Caller) -> Response {
    let id = &percent_decode_str(id).decode_utf8_lossy();
    if let Some(rejection) = check_id(id) {
        return rejection;
    }
    if daemon.alertmanager_config().is_none() {
        return response::no_alertmanager_config();
    }
    match daemon.expire_silence(SmolStr::new(id), caller).await {
        Ok(None) => response::empty(StatusCode::OK),
        Ok(Some(warning)) => {
            response::json(StatusCode::OK, format!("{}\n", json!({ "warning": warning })))
        }
        Err(SilenceEditError::Rejected(SilenceError::NotFound)) => {
            response::empty(StatusCode::NOT_FOUND)
        }
        Err(error) => set_response(Err(error)),
    }
}

/// Returns go-openapi's 422 response if `id` is not a UUID.
fn check_id(id: &str) -> Option<Response> {
    uuid::Uuid::parse_str(id).is_err().then(|| {
        let message = format!("silenceID in path must be of type uuid: {}", quote(id));
        response::framework_error(StatusCode::UNPROCESSABLE_ENTITY, 601, &message)
    })
}
