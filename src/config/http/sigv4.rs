//! AWS Signature Version 4.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::config::position::Position;
use crate::config::secret::Secret;
use crate::config::yaml::Fields;

/// `sigv4`: AWS Signature Version 4 over each request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SigV4Config {
    /// `region`; unset: from the AWS environment.
    pub region: Option<String>,
    /// `access_key` and `secret_key`. If unset, the default AWS credential chain is used.
    #[serde(rename = "")]
    pub keys: Option<AwsKeys>,
    /// `profile` of the shared AWS files.
    pub profile: Option<String>,
    /// `role_arn` to assume.
    pub role_arn: Option<String>,
    /// `external_id`, only with a role.
    pub external_id: Option<String>,
    /// `session_name` of the role. This and `tags` are skipped if unset, so that an entry without
    /// them keeps the hash under which its pending changes are stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_name: Option<String>,
    /// `tags` of the role's session.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// `use_fips_sts_endpoint`.
    pub use_fips_sts_endpoint: bool,
    /// `service_name`, `aps` by default.
    pub service_name: String,
    #[serde(skip)]
    pub position: Position,
}

/// A pair of AWS keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AwsKeys {
    /// `access_key`: the key ID, which is not a secret.
    pub access_key: String,
    /// `secret_key`.
    pub secret_key: Secret,
}

impl SigV4Config {
    /// Decodes the `sigv4` block. `default_service` is the default for `service_name`.
    pub(crate) fn decode(fields: &mut Fields<'_>, default_service: &str) -> Self {
        let access_key = fields.text("access_key");
        let secret_key = fields.get_if_set("secret_key");
        let role_arn = fields.text("role_arn");
        let external_id = fields.text("external_id");
        if access_key.is_some() != secret_key.is_some() {
            fields.error_at_keys(
                &["access_key", "secret_key"],
                "set both access_key and secret_key, or neither",
            );
        }

        let session_name = fields.text("session_name");
        let tags: BTreeMap<String, String> = fields.get_or_default("tags");
        for (key, is_set) in [
            ("external_id", external_id.is_some()),
            ("session_name", session_name.is_some()),
            ("tags", !tags.is_empty()),
        ] {
            if is_set && role_arn.is_none() {
                fields.error_at_keys(&[key], &format!("{key} can only be used with role_arn"));
            }
        }

        Self {
            region: fields.text("region"),
            keys: access_key
                .zip(secret_key)
                .map(|(access_key, secret_key)| AwsKeys { access_key, secret_key }),
            profile: fields.text("profile"),
            role_arn,
            external_id,
            session_name,
            tags,
            use_fips_sts_endpoint: fields.get_or_default("use_fips_sts_endpoint"),
            service_name: fields.text("service_name").unwrap_or_else(|| default_service.to_owned()),
            position: fields.position(),
        }
    }
}
