//! `sns_configs`.

use std::collections::BTreeMap;

use serde::Serializer;

use super::IntegrationContext;
use crate::config::alertmanager::settings::template;
use crate::config::http::SigV4Config;
use crate::config::yaml::always;

settings! {
    /// Settings for Amazon SNS.
    SnsConfig(_context: &IntegrationContext<'_>) {
        /// Empty means the region's endpoint.
        api_url: String,
        #[serde(serialize_with = "serialize_sigv4")]
        sigv4: SigV4Config => |key| {
            let decode = |fields: &mut _| SigV4Config::decode(fields, "sns");
            key.fields.block(key.name, decode).or_else(|| key.fields.empty_block(decode))
        },
        topic_arn: String,
        phone_number: String,
        target_arn: String => |key| {
            // Alertmanager combines the three with XOR, so it accepts one or all three.
            if key.fields.present(&["topic_arn", "phone_number", "target_arn"]).len() % 2 == 0 {
                let message = "set exactly one of topic_arn, target_arn and phone_number";
                key.fields.value().error(message);
            }
            Some(key.or_default())
        },
        subject: String = template("sns.default.subject"),
        message: String = template("sns.default.message"),
        /// Both names and values are templates.
        attributes: BTreeMap<String, String>,
        /// If set, only the TLS and proxy settings of `http_config` apply.
        use_aws_http_client: bool,
    }
}

/// Omits the service name, which is always `sns`.
fn serialize_sigv4<S: Serializer>(sigv4: &SigV4Config, serializer: S) -> Result<S::Ok, S::Error> {
    let shown = SigV4Config { service_name: String::new(), ..sigv4.clone() };
    always(&shown, serializer)
}
