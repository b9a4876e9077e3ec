use ::http::{HeaderMap, HeaderName, HeaderValue};

use crate::config::WebConfig;

/// The headers that the web config adds to every response. The config parser has already rejected
/// invalid ones.
#[must_use]
pub fn response_headers(config: &WebConfig) -> HeaderMap {
    let pairs = config.headers.iter().filter_map(|(name, value)| {
        Some((HeaderName::from_bytes(name.as_bytes()).ok()?, HeaderValue::from_str(value).ok()?))
    });
    pairs.collect()
}
