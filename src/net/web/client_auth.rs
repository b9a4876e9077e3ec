//! Client certificate verification.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};

use crate::config::ClientAuth;
use crate::net::certificate::alternative_names;
use crate::net::client::is_known_ca;
use crate::net::handshake_signature;

/// Builds the verifier for a `client_auth_type`, or `None` if no client certificate is requested.
///
/// # Errors
///
/// The client CA certificates are invalid.
pub(super) fn verifier(
    kind: ClientAuth,
    roots: Vec<CertificateDer<'static>>,
    allowed_sans: Option<&[String]>,
    provider: &Arc<CryptoProvider>,
) -> Result<Option<Arc<dyn ClientCertVerifier>>, String> {
    let verified = || {
        let mut store = RootCertStore::empty();
        for root in &roots {
            store.add(root.clone()).map_err(|error| error.to_string())?;
        }
        Ok::<_, String>(WebPkiClientVerifier::builder_with_provider(
            Arc::new(store),
            Arc::clone(provider),
        ))
    };
    let any = |mandatory| -> Arc<dyn ClientCertVerifier> {
        Arc::new(AcceptAnyClient { mandatory, provider: Arc::clone(provider) })
    };
    let inner: Arc<dyn ClientCertVerifier> = match kind {
        ClientAuth::None => return Ok(None),
        ClientAuth::Request => any(false),
        ClientAuth::RequireAny => any(true),
        ClientAuth::VerifyIfGiven => {
            verified()?.allow_unauthenticated().build().map_err(|error| error.to_string())?
        }
        ClientAuth::RequireAndVerify => verified()?.build().map_err(|error| error.to_string())?,
    };
    Ok(Some(Arc::new(AllowedClients { inner, roots, names: allowed_sans.map(<[String]>::to_vec) })))
}

/// Accepts any certificate whose private key the client holds.
#[derive(Debug)]
struct AcceptAnyClient {
    mandatory: bool,
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for AcceptAnyClient {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        handshake_signature::verify_tls12(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        handshake_signature::verify_tls13(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Accepts what `inner` accepts, plus self-signed certificates that are configured as roots. If
/// `client_allowed_sans` is set, the certificate must also contain one of those names.
#[derive(Debug)]
struct AllowedClients {
    inner: Arc<dyn ClientCertVerifier>,
    roots: Vec<CertificateDer<'static>>,
    names: Option<Vec<String>>,
}

impl ClientCertVerifier for AllowedClients {
    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = match self.inner.verify_client_cert(end_entity, intermediates, now) {
            Err(error) if is_known_ca(&error, end_entity, &self.roots) => {
                ClientCertVerified::assertion()
            }
            verified => verified?,
        };
        let is_allowed = |names: &Vec<String>| {
            alternative_names(end_entity).iter().any(|name| names.contains(name))
        };
        if self.names.as_ref().is_none_or(is_allowed) {
            Ok(verified)
        } else {
            Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure))
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
