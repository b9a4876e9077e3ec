//! Turns a failed TLS handshake into its cause and the setting to change.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

use super::verify::{is_ca_certificate_error, is_webpki_error};
use crate::model::Timestamp;

/// Describes a handshake error. `without_tls` says how to configure a port that has no TLS.
pub(in crate::net) fn describe_tls_error(error: &Error, without_tls: &str) -> String {
    match error {
        _ if is_ca_certificate_error(error) => "the server's certificate is self-signed or a CA \
            certificate: add it to tls_config.ca_file"
            .to_owned(),
        _ if is_webpki_error(error, "UnsupportedCertVersion") => "the server's certificate is \
            X.509 version 1, which cannot be verified: reissue it with a subjectAltName, or set \
            tls_config.insecure_skip_verify"
            .to_owned(),
        Error::InvalidCertificate(problem) => describe_certificate(problem),
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => format!("the server did not respond with TLS: check the port, or {without_tls}"),
        Error::AlertReceived(alert) => match alert_cause(*alert) {
            Some(cause) => format!("{error}: {cause}"),
            None => error.to_string(),
        },
        Error::PeerIncompatible(_) => {
            format!("{error}: {NO_COMMON_VERSION}")
        }
        Error::General(text) => text.clone(),
        _ => error.to_string(),
    }
}

const NO_COMMON_VERSION: &str =
    "the server must support TLS 1.2 or 1.3, within tls_config.min_version and max_version";

fn describe_certificate(problem: &CertificateError) -> String {
    let date = |seconds: u64| Timestamp::from_unix(seconds.cast_signed(), 0).to_rfc3339_millis();
    match problem {
        CertificateError::UnknownIssuer => "the server's certificate is not signed by a trusted \
            CA: add it or its CA to tls_config.ca_file"
            .to_owned(),
        CertificateError::BadSignature => "the server's certificate or handshake has an invalid \
            signature: check that tls_config.ca_file has the current certificate"
            .to_owned(),
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            format!("{problem}: reissue it with a subjectAltName")
        }
        CertificateError::NotValidForNameContext { .. } => {
            format!("{problem}: set tls_config.server_name to a name in the certificate")
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("the server's certificate expired at {}: renew it", date(not_after.as_secs()))
        }
        CertificateError::NotValidYetContext { not_before, .. } => format!(
            "the server's certificate is not valid before {}: check this host's clock",
            date(not_before.as_secs())
        ),
        _ => format!("the server's certificate is invalid: {problem}"),
    }
}

fn alert_cause(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::CertificateRequired
        | AlertDescription::BadCertificate
        | AlertDescription::UnknownCA
        | AlertDescription::CertificateUnknown
        | AlertDescription::CertificateExpired
        | AlertDescription::UnsupportedCertificate => {
            "the server requires a client certificate that it trusts; check tls_config.cert_file"
        }
        AlertDescription::ProtocolVersion => NO_COMMON_VERSION,
        AlertDescription::HandshakeFailure | AlertDescription::InsufficientSecurity => {
            "the server requires a client certificate (tls_config.cert_file), or offers only \
             unsupported algorithms, such as CBC cipher suites or P-521 key exchange"
        }
        AlertDescription::UnrecognisedName => {
            "the server does not know the host name; check tls_config.server_name"
        }
        _ => return None,
    })
}
