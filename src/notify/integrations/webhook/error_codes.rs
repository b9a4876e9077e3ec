//! Error codes and signatures of chat bots, which report errors in a 200 response.

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::model::FailureReason;
use crate::net::Response;
use crate::notify::failure::Failure;

/// How a bot API reports errors.
#[derive(Debug, Clone, Copy)]
pub(super) struct ErrorCodes {
    /// The JSON fields that may hold the code. 0 is success.
    pub(super) code: &'static [&'static str],
    /// The JSON fields that may hold the message.
    pub(super) text: &'static [&'static str],
    /// The code of a passing error of the service.
    pub(super) busy: i64,
    pub(super) rate_limited: &'static [i64],
}

impl ErrorCodes {
    /// Checks the code in a response.
    pub(super) fn check(&self, response: &Response) -> Result<(), Failure> {
        let (code, text) = self.parse(response);
        let Some(code) = code else {
            let body = String::from_utf8_lossy(&response.body);
            return Err(Failure::unreadable(format!("unexpected response: {body}")));
        };
        if code == 0 {
            return Ok(());
        }
        let error = format!("rejected with code {code}: {text}");
        if code == self.busy {
            return Err(Failure::retryable(error));
        }
        if self.rate_limited.contains(&code) {
            return Err(Failure::retryable(error).with_reason(FailureReason::RateLimited));
        }
        Err(Failure::permanent(error).content_rejected().with_reason(FailureReason::ClientError))
    }

    /// Extracts the code and message from a response.
    fn parse(&self, response: &Response) -> (Option<i64>, String) {
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let field = |names: &[&str]| names.iter().find_map(|name| body.get(name));
        let text = field(self.text).and_then(Value::as_str).unwrap_or_default().to_owned();
        (field(self.code).and_then(Value::as_i64), text)
    }
}

/// HMAC-SHA256 in Base64.
pub(super) fn signature(key: &str, text: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
    STANDARD.encode(hmac::sign(&key, text.as_bytes()))
}
