//! Decides what a service's response means: delivered, worth a retry, or rejected.

use ::http::StatusCode;
use serde::de::IgnoredAny;

use super::failure::{Cause, Failure};
use crate::model::{FailureReason, has_unknown_outcome};
use crate::net::Response;

/// Statuses that blame the message, not the destination or the credentials.
const CONTENT_STATUSES: [u16; 6] = [400, 413, 414, 415, 422, 431];

/// How an integration reads responses. 408, 429 and 5xx are always retried.
#[derive(Debug, Clone, Copy)]
pub(super) struct ResponsePolicy {
    /// Additional statuses to retry.
    pub(super) retried: &'static [u16],
    /// Extracts the error details from a response whose status is not 2xx.
    pub(super) details: fn(&Response) -> String,
    /// Finds an error in the body. It turns a 2xx into a failure. With another status, it can only
    /// make the failure retryable, or a rate limit.
    pub(super) check_body: fn(&Response) -> Result<(), Failure>,
    /// Whether the receiver itself may respond with a web page. Otherwise that is a proxy's page.
    pub(super) allows_web_page: bool,
}

impl Default for ResponsePolicy {
    /// Accepts any 2xx but a web page, and quotes the whole body of an error.
    fn default() -> Self {
        Self { retried: &[], details: body_text, check_body: |_| Ok(()), allows_web_page: false }
    }
}

impl ResponsePolicy {
    pub(super) fn check(&self, response: &Response) -> Result<(), Failure> {
        if response.status.is_success() {
            return self.check_success(response);
        }

        let reported = (self.check_body)(response);
        let code = response.status.as_u16();
        let mut error = format!("unexpected status code {code}");
        let details = (self.details)(response);
        if !details.is_empty() {
            error.push_str(": ");
            error.push_str(&details);
        }

        let mut failure = status_failure(response.status, error);
        failure.retry |= self.retried.contains(&code);
        // The body can report a temporary error under a status that is otherwise permanent.
        if let Err(reported) = reported
            && reported.retry
            && reported.cause != Cause::Unreadable
        {
            failure.retry = true;
            failure.retry_after = reported.retry_after;
            if reported.reason.is_rate_limit() {
                failure.reason = reported.reason;
            }
        }

        Err(failure)
    }

    fn check_success(&self, response: &Response) -> Result<(), Failure> {
        // `Content-Type` says nothing here: services also send `ok` and XML as `text/html`.
        if !self.allows_web_page && response.has_html_body() {
            let error = format!(
                "status code {} came with a web page, not the service's response; check the URL \
                 and any proxy",
                response.status.as_u16()
            );
            return Err(Failure { cause: Cause::Unreadable, ..Failure::retryable(error) });
        }
        (self.check_body)(response).map_err(|failure| match failure.cause {
            Cause::Unreadable if is_incomplete(response) => {
                Failure { cause: Cause::Incomplete, ..failure }
            }
            _ => failure,
        })
    }
}

/// Returns true if the body is blank or breaks off. Without a `Content-Length`, only unfinished
/// JSON shows that it does.
fn is_incomplete(response: &Response) -> bool {
    response.truncated
        || serde_json::from_slice::<IgnoredAny>(&response.body).is_err_and(|error| error.is_eof())
}

/// Classifies an error status, whether it comes from the status line or from a body.
pub(super) fn status_failure(status: StatusCode, error: String) -> Failure {
    let code = status.as_u16();
    let failure = match code {
        _ if has_unknown_outcome(code) => Failure::retryable(error).unconfirmed(),
        408 | 429 => Failure::retryable(error),
        _ if CONTENT_STATUSES.contains(&code) => Failure::permanent(error).content_rejected(),
        _ => Failure::permanent(error),
    };
    failure.with_reason(FailureReason::of_status(code, false))
}

pub(super) fn body_text(response: &Response) -> String {
    String::from_utf8_lossy(&response.body).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_are_classified() {
        let policy = |status: u16, retried: &'static [u16]| {
            let response = Response {
                status: StatusCode::from_u16(status).unwrap(),
                headers: ::http::HeaderMap::new(),
                body: "why".into(),
                truncated: false,
            };
            let result = ResponsePolicy { retried, ..ResponsePolicy::default() }.check(&response);
            result.map_err(|failure| (failure.retry, failure.reason, failure.error))
        };
        use FailureReason::{
            AuthError, ClientError, RateLimited, Redirected, ServerError, TooLarge,
        };
        assert_eq!(policy(200, &[]), Ok(()));
        assert_eq!(policy(299, &[]), Ok(()));
        for (status, retried, retry, reason) in [
            (301, &[][..], false, Redirected),
            (400, &[], false, ClientError),
            (401, &[], false, AuthError),
            (403, &[403], true, AuthError),
            (408, &[], true, ClientError),
            (413, &[], false, TooLarge),
            (429, &[], true, RateLimited),
            (500, &[], true, ServerError),
            (599, &[], true, ServerError),
        ] {
            let error = format!("unexpected status code {status}: why");
            assert_eq!(policy(status, retried), Err((retry, reason, error)));
        }
    }
}
