//! AWS Signature Version 4.
//!
//! The credential source is chosen when the client is built, so that a bad config is reported at
//! load time. The first of these applies:
//!
//! - `access_key` and `secret_key`
//! - `profile`, from the shared files
//! - `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`
//! - `AWS_WEB_IDENTITY_TOKEN_FILE` and `AWS_ROLE_ARN`
//! - the default profile
//! - the container's or instance's role
//!
//! Temporary credentials are fetched when the first request needs them. `credential_process` and
//! SSO are unsupported and give an error.

mod chain;
mod env;
mod metadata;
mod sign;
mod signer;
mod sts;
#[cfg(test)]
mod tests;

use sign::Credentials;
pub(crate) use sign::clean_path;
pub(super) use signer::Signer;
pub(crate) use sts::element;

/// Lets a mock server verify signatures.
#[cfg(test)]
pub(super) mod testing {
    pub(in crate::net) use super::sign::{Credentials, Scope, authorization};
}
