//! `email_configs`.

use std::collections::BTreeMap;

use serde::Serialize;

use super::IntegrationContext;
use super::webhook::is_token;
use crate::config::alertmanager::HostPort;
use crate::config::alertmanager::settings::template;
use crate::config::http::{OAuth2, Source, TlsConfig};
use crate::config::secret::Secret;
use crate::config::yaml::{Decode, Fields};

settings! {
    /// Settings for email.
    EmailConfig(context: &IntegrationContext<'_>) {
        /// Comma-separated addresses.
        to: String => |key| key.text("missing to address in email config"),
        /// One address.
        from: String => |key| {
            let from = key.fields.text(key.name).or_else(|| context.global.smtp_from.clone());
            key.require_inherited(from, "no global SMTP from set")
        },
        /// The name for EHLO. Not a template.
        hello: String => |key| key.text_or(&context.global.smtp_hello),
        /// The mail server.
        smarthost: HostPort => |key| {
            let smarthost = key.fields.get_if_set(key.name).or_else(|| context.global.smtp_smarthost.clone());
            key.require_inherited(smarthost, "no global SMTP smarthost set")
        },
        /// Empty disables authentication. Not a template.
        auth_username: String => |key| key.text_or(&context.global.smtp_auth_username),
        /// For PLAIN and LOGIN.
        auth_password: Option<Source<Secret>> => |mut key| {
            Some(key.source().or_else(|| context.global.smtp_auth_password.clone()))
        },
        /// For CRAM-MD5.
        auth_secret: Option<Source<Secret>> => |mut key| {
            Some(key.source().or_else(|| context.global.smtp_auth_secret.clone()))
        },
        /// For PLAIN. Not a template.
        auth_identity: String => |key| key.text_or(&context.global.smtp_auth_identity),
        /// For XOAUTH2. Not printed, because Alertmanager rejects it.
        #[serde(skip)]
        auth_xoauth2: Option<OAuth2> => |key| {
            // A receiver with its own password may use another server, which must not get the token.
            let own = ["auth_password", "auth_password_file", "auth_secret", "auth_secret_file"];
            let inherits = key.fields.present(&own).is_empty();
            let oauth2 = key.fields.block(key.name, OAuth2::decode);
            let oauth2 = oauth2.or_else(|| context.global.smtp_auth_xoauth2.clone().filter(|_| inherits));
            if oauth2.is_some() && auth_username.as_deref() == Some("") {
                key.fields.value().error("auth_xoauth2 requires auth_username, the mailbox to log in to");
            }
            Some(oauth2)
        },
        /// Keyed by canonical name. Always contains `Subject`, `To` and `From`.
        headers: BTreeMap<String, String> => |key| {
            let mut headers = decode_headers(key.fields);
            let subject = "{{ template \"email.default.subject\" . }}".to_owned();
            for (name, value) in [("Subject", Some(subject)), ("To", to.clone()), ("From", from.clone())] {
                headers.entry(name.to_owned()).or_insert_with(|| value.unwrap_or_default());
            }
            Some(headers)
        },
        /// HTML-escaped. Empty omits the HTML part.
        html: String = template("email.default.html"),
        /// Empty omits the plain text part.
        text: String,
        #[serde(serialize_with = "crate::config::yaml::always")]
        require_tls: bool => |key| key.pointer(None).or(Some(context.global.smtp_require_tls)),
        /// Relative paths here are not resolved against the file's directory.
        tls_config: TlsConfig => |key| {
            let is_written = key.fields.non_null(key.name).is_some();
            let own = TlsConfig::decode_at(key.fields, key.name);
            Some(if is_written { own } else { context.global.smtp_tls_config.clone() })
        },
        /// If unset, port 465 uses implicit TLS.
        force_implicit_tls: Option<bool> => |key| {
            Some(key.pointer(None).or(context.global.smtp_force_implicit_tls))
        },
        /// Puts a group's emails in one thread. Off if unset.
        threading: Option<ThreadByDate> => |key| {
            let headers = headers.as_ref()?;
            Some(key.fields.block(key.name, |fields| ThreadByDate::decode(fields, headers)))
        },
    }
}

/// Which emails of a group share a thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThreadByDate {
    /// One thread for all emails.
    None,
    /// One thread per day.
    Daily,
}

impl Serialize for ThreadByDate {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeStruct as _;
        let mut fields = serializer.serialize_struct("Threading", 2)?;
        fields.serialize_field("enabled", &true)?;
        let by_date = match self {
            Self::None => "none",
            Self::Daily => "daily",
        };
        fields.serialize_field("thread_by_date", by_date)?;
        fields.end()
    }
}

/// Decodes `headers` under their canonical names, which must be unique.
fn decode_headers(fields: &mut Fields<'_>) -> BTreeMap<String, String> {
    let not_found = |key: &str| format!("field {key} not found");
    fields.reject(&["subject"], &not_found("subject"), "write `headers: {Subject: …}`");
    fields.reject(&["body"], &not_found("body"), "write `text: …` or `html: …`");
    let mut headers = BTreeMap::new();
    for (name, value) in fields.entries("headers") {
        let name = canonical_header_name(name);
        let text = String::decode(&value);
        if headers.insert(name.clone(), text.unwrap_or_default()).is_some() {
            value.key_error(format!("duplicate header {name:?} in email config"));
        }
    }
    headers
}

/// Turns `x-foo` into `X-Foo`, like Go's `textproto.CanonicalMIMEHeaderKey`. An invalid header name
/// is returned unchanged.
fn canonical_header_name(name: &str) -> String {
    if !is_token(name) {
        return name.to_owned();
    }
    let mut upper = true;
    let letters = name.chars().map(|letter| {
        let cased = if upper { letter.to_ascii_uppercase() } else { letter.to_ascii_lowercase() };
        upper = letter == '-';
        cased
    });
    letters.collect()
}

impl ThreadByDate {
    fn decode(fields: &mut Fields<'_>, headers: &BTreeMap<String, String>) -> Option<Self> {
        let enabled: bool = fields.get_or_default("enabled");
        let by_date = fields.text("thread_by_date");
        if !enabled {
            return None;
        }
        for name in ["References", "In-Reply-To"] {
            if headers.contains_key(name) {
                let message =
                    format!("threading.enabled sets the {name} header: remove it from headers");
                fields.error_at_value("enabled", &message);
            }
        }
        match by_date.as_deref() {
            None | Some("daily") => Some(Self::Daily),
            Some("none") => Some(Self::None),
            Some(_) => {
                let message = "invalid threading.thread_by_date: use daily or none";
                fields.error_at_value("thread_by_date", message);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_names_are_canonicalized() {
        for (name, expected) in [
            ("x-foo", "X-Foo"),
            ("REFERENCES", "References"),
            ("in-reply-to", "In-Reply-To"),
            ("a b", "a b"),
            ("x--y", "X--Y"),
        ] {
            assert_eq!(canonical_header_name(name), expected);
        }
    }
}
