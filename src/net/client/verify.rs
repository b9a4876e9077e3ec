//! Server certificate verification.

use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::net::blocking::run_blocking;
use crate::net::handshake_signature;

/// Verifies server certificates according to a `tls_config`.
#[derive(Debug)]
pub(super) struct Verifier {
    trust: Trust,
    /// `server_name`, verified instead of the URL's host.
    name: Option<ServerName<'static>>,
    provider: Arc<CryptoProvider>,
}

#[derive(Debug)]
enum Trust {
    /// `insecure_skip_verify`.
    Insecure,
    /// Only the configured certificates.
    Configured(Roots),
    /// The system's roots. They are loaded at the first handshake, so plain HTTP does not pay for
    /// them.
    System,
}

/// Trusted certificates. A server may present one of them, or one that they have signed.
#[derive(Debug)]
struct Roots {
    anchors: RootCertStore,
    certificates: Vec<CertificateDer<'static>>,
}

/// The system's roots, read once per process as Go does.
fn system_roots() -> &'static Roots {
    static ROOTS: OnceLock<Roots> = OnceLock::new();
    // Waiting for another handshake's read blocks too.
    ROOTS.get().unwrap_or_else(|| run_blocking(|| ROOTS.get_or_init(load_system_roots)))
}

fn load_system_roots() -> Roots {
    let loaded = rustls_native_certs::load_native_certs();
    for err in &loaded.errors {
        tracing::warn!(component = "tls", %err, "Failed to load system CA certificates");
    }
    let mut anchors = RootCertStore::empty();
    anchors.add_parsable_certificates(loaded.certs.iter().cloned());
    Roots { anchors, certificates: loaded.certs }
}

impl Verifier {
    pub(super) fn insecure(provider: Arc<CryptoProvider>) -> Self {
        Self { trust: Trust::Insecure, name: None, provider }
    }

    pub(super) fn system(provider: Arc<CryptoProvider>, name: Option<ServerName<'static>>) -> Self {
        Self { trust: Trust::System, name, provider }
    }

    pub(super) fn configured(
        provider: Arc<CryptoProvider>,
        name: Option<ServerName<'static>>,
        certificates: Vec<CertificateDer<'static>>,
    ) -> Result<Self, String> {
        let mut anchors = RootCertStore::empty();
        for certificate in &certificates {
            anchors.add(certificate.clone()).map_err(|error| error.to_string())?;
        }
        Ok(Self { trust: Trust::Configured(Roots { anchors, certificates }), name, provider })
    }

    fn algorithms(&self) -> &WebPkiSupportedAlgorithms {
        &self.provider.signature_verification_algorithms
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        dialled: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let roots = match &self.trust {
            Trust::Insecure => return Ok(ServerCertVerified::assertion()),
            Trust::Configured(roots) => roots,
            Trust::System if system_roots().anchors.is_empty() => {
                let problem = "the system has no CA certificates: install them, or set \
                               tls_config.ca_file";
                return Err(Error::General(problem.to_owned()));
            }
            Trust::System => system_roots(),
        };

        let parsed = ParsedCertificate::try_from(end_entity)?;
        let verify_chain = |anchors: &RootCertStore, intermediates: &[CertificateDer<'_>]| {
            let algorithms = self.algorithms().all;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                anchors,
                intermediates,
                now,
                algorithms,
            )
        };
        if contains(&roots.certificates, end_entity) {
            // A pinned certificate needs no issuer. webpki checks its dates before either error.
            match verify_chain(&RootCertStore::empty(), &[]) {
                Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {}
                Err(error) if is_ca_certificate_error(&error) => {}
                verified => verified?,
            }
        } else {
            verify_chain(&roots.anchors, intermediates)?;
        }

        verify_server_name(&parsed, self.name.as_ref().unwrap_or(dialled))?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        handshake_signature::verify_tls12(message, certificate, signature, self.algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        handshake_signature::verify_tls13(message, certificate, signature, self.algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms().supported_schemes()
    }
}

/// Returns true if a certificate was rejected only for being a CA and is itself a configured root.
/// `openssl req -x509` creates such self-signed certificates; Go accepts them and webpki does not.
pub(in crate::net) fn is_known_ca(
    error: &Error,
    certificate: &CertificateDer<'_>,
    configured: &[CertificateDer<'_>],
) -> bool {
    is_ca_certificate_error(error) && contains(configured, certificate)
}

fn contains(certificates: &[CertificateDer<'_>], certificate: &CertificateDer<'_>) -> bool {
    certificates.iter().any(|known| known.as_ref() == certificate.as_ref())
}

/// Returns true if a peer presented a CA certificate as its own.
pub(super) fn is_ca_certificate_error(error: &Error) -> bool {
    is_webpki_error(error, "CaUsedAsEndEntity")
}

/// Identifies a certificate error for which rustls has no variant.
pub(super) fn is_webpki_error(error: &Error, name: &str) -> bool {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else { return false };
    format!("{other:?}").contains(name)
}
