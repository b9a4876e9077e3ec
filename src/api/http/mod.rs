//! What all endpoints share: routing, limits, authentication, compression and caching.

pub mod access;
pub(crate) mod backlog;
mod bare_query;
pub mod body;
pub mod cache;
pub(crate) mod client_stream;
pub mod compress;
pub mod cors;
pub mod etag;
pub mod get_limit;
pub mod logins;
pub mod min_rate;
pub mod query;
pub(super) mod refusals;
pub mod request_body;
pub mod response;
pub mod route;
pub mod stream;
pub mod web_config;
