//! Certificates and keys in PEM (RFC 7468).

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// Parses all certificates in order, skipping other sections.
///
/// # Errors
///
/// The input is not PEM or contains no certificate.
pub(super) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match found {
        Ok(found) if found.is_empty() => Err("no PEM certificate found".to_owned()),
        Ok(found) => Ok(found),
        Err(error) => Err(error.to_string()),
    }
}

/// Parses the first private key: PKCS #8, PKCS #1 or SEC 1.
///
/// # Errors
///
/// The input is not PEM or contains no unencrypted private key.
pub(super) fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_slice(pem).map_err(|error| match error {
        rustls::pki_types::pem::Error::NoItemsFound => {
            "no unencrypted PEM private key found".to_owned()
        }
        error => error.to_string(),
    })
}
