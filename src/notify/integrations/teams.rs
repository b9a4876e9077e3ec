//! The size limit and the error responses that both Microsoft Teams integrations share.

use ::http::StatusCode;

use crate::net::Response;
use crate::notify::failure::Failure;
use crate::notify::response::{ResponsePolicy, body_text, status_failure};

/// Teams drops a message above about 28 KB, including what it adds itself. A workflow does so after
/// it has returned 202, so this limit leaves a wide margin.
pub(super) const MAX_REQUEST_BYTES: usize = 20_000;

pub(super) fn policy() -> ResponsePolicy {
    ResponsePolicy { check_body, ..ResponsePolicy::default() }
}

/// A connector returns 200 even if the delivery failed, with the real status in the body.
fn check_body(response: &Response) -> Result<(), Failure> {
    let body = body_text(response);
    let code = body.split_once("HTTP error ").and_then(|(_, rest)| rest.as_bytes().get(..3));
    let status = code.and_then(|code| StatusCode::from_bytes(code).ok());
    let error = format!("error response from Teams: {body}");
    match status {
        Some(status) => Err(status_failure(status, error)),
        None if body.contains("delivery failed") => Err(Failure::retryable(error)),
        None => Ok(()),
    }
}
