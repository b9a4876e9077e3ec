//! Reads the parts of a DER certificate that rustls does not expose.

use std::net::IpAddr;

use x509_cert::der::{Any, Decode as _, Encode as _};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::{Certificate, Version};

/// Returns the DNS names, email addresses, URIs and IP addresses in a certificate's subjectAltName.
/// A malformed certificate has none, so it never grants access.
#[must_use]
pub fn alternative_names(certificate: &[u8]) -> Vec<String> {
    let extension = Certificate::from_der(certificate)
        .and_then(|it| it.tbs_certificate().get_extension::<SubjectAltName>());
    let Ok(Some((_is_critical, SubjectAltName(names)))) = extension else { return Vec::new() };

    let text = |name: &GeneralName| match name {
        GeneralName::DnsName(text)
        | GeneralName::Rfc822Name(text)
        | GeneralName::UniformResourceIdentifier(text) => Some(text.to_string()),
        GeneralName::IpAddress(octets) => address(octets.as_bytes()).map(|it| it.to_string()),
        _ => None,
    };
    names.iter().filter_map(text).collect()
}

fn address(octets: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from)).ok()
}

/// A SubjectPublicKeyInfo (RFC 5280 4.1.2.7).
pub(super) struct PublicKey {
    /// The whole element.
    pub(super) der: Vec<u8>,
    /// The content of its AlgorithmIdentifier.
    pub(super) algorithm: Vec<u8>,
    pub(super) bits: Vec<u8>,
}

/// Returns the public key of an X.509 version 1 certificate, and `None` for any other input.
pub(super) fn version_1_key(certificate: &[u8]) -> Option<PublicKey> {
    let certificate = Certificate::from_der(certificate).ok()?;
    let fields = certificate.tbs_certificate();
    if fields.version() != Version::V1 {
        return None;
    }

    let key = fields.subject_public_key_info();
    let algorithm = Any::encode_from(&key.algorithm).ok()?.value().to_vec();
    let bits = key.subject_public_key.as_bytes()?.to_vec();
    Some(PublicKey { der: key.to_der().ok()?, algorithm, bits })
}
