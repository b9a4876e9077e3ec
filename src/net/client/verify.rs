//! Server certificate verification.

use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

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
    /// Only the configured CA certificates.
    Configured { verifier: Arc<WebPkiServerVerifier>, roots: Vec<CertificateDer<'static>> },
    /// The system's roots. They are loaded at the first handshake, so plain HTTP does not pay for
    /// them.
    System,
}

/// The system's roots, read once per process as Go does.
static SYSTEM: OnceLock<Result<rustls_platform_verifier::Verifier, String>> = OnceLock::new();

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
        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            roots.add(certificate.clone()).map_err(|error| error.to_string())?;
        }
        let verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider))
                .build()
                .map_err(|error| error.to_string())?;
        Ok(Self { trust: Trust::Configured { verifier, roots: certificates }, name, provider })
    }

    fn system_roots(&self) -> Result<&'static rustls_platform_verifier::Verifier, Error> {
        let loaded = SYSTEM.get_or_init(|| {
            rustls_platform_verifier::Verifier::new(Arc::clone(&self.provider))
                .map_err(|error| error.to_string())
        });
        loaded.as_ref().map_err(|error| {
            Error::General(format!("cannot load the system's CA certificates: {error}"))
        })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        dialled: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let name = self.name.as_ref().unwrap_or(dialled);
        match &self.trust {
            Trust::Insecure => Ok(ServerCertVerified::assertion()),
            Trust::System => {
                self.system_roots()?.verify_server_cert(end_entity, intermediates, name, ocsp, now)
            }
            Trust::Configured { verifier, roots } => {
                let verified =
                    verifier.verify_server_cert(end_entity, intermediates, name, ocsp, now);
                match verified {
                    // webpki checks validity dates before this error and the name after it, so only
                    // the name is left to check.
                    Err(error) if is_known_ca(&error, end_entity, roots) => {
                        verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
                        Ok(ServerCertVerified::assertion())
                    }
                    verified => verified,
                }
            }
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Returns true if a certificate was rejected only for being a CA and is itself a configured root.
/// `openssl req -x509` creates such self-signed certificates; Go accepts them and webpki does not.
pub(in crate::net) fn is_known_ca(
    error: &Error,
    certificate: &CertificateDer<'_>,
    configured: &[CertificateDer<'_>],
) -> bool {
    is_ca_certificate_error(error)
        && configured.iter().any(|known| known.as_ref() == certificate.as_ref())
}

/// Returns true if a peer presented a CA certificate as its own. rustls has no variant for this.
pub(super) fn is_ca_certificate_error(error: &Error) -> bool {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else { return false };
    format!("{other:?}").contains("CaUsedAsEndEntity")
}
