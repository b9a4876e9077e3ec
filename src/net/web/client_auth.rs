//! Client certificate verification.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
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
    let ca = match kind {
        ClientAuth::None => return Ok(None),
        ClientAuth::Request | ClientAuth::RequireAny => None,
        ClientAuth::VerifyIfGiven | ClientAuth::RequireAndVerify => {
            let mut store = RootCertStore::empty();
            for root in &roots {
                store.add(root.clone()).map_err(|error| error.to_string())?;
            }
            let builder =
                WebPkiClientVerifier::builder_with_provider(Arc::new(store), Arc::clone(provider));
            Some(builder.build().map_err(|error| error.to_string())?)
        }
    };

    Ok(Some(Arc::new(AllowedClients {
        mandatory: matches!(kind, ClientAuth::RequireAny | ClientAuth::RequireAndVerify),
        ca,
        roots,
        names: allowed_sans.map(<[String]>::to_vec),
        algorithms: provider.signature_verification_algorithms,
    })))
}

/// Accepts what `ca` accepts, plus self-signed certificates that are configured as roots. If
/// `client_allowed_sans` is set, the certificate must also contain one of those names.
#[derive(Debug)]
struct AllowedClients {
    mandatory: bool,
    /// `None` accepts any certificate whose private key the client holds.
    ca: Option<Arc<dyn ClientCertVerifier>>,
    roots: Vec<CertificateDer<'static>>,
    names: Option<Vec<String>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientCertVerifier for AllowedClients {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.ca.as_ref().map_or(&[], |ca| ca.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if let Some(ca) = &self.ca
            && let Err(error) = ca.verify_client_cert(end_entity, intermediates, now)
            && !is_known_ca(&error, end_entity, &self.roots)
        {
            return Err(error);
        }
        let is_allowed = |names: &Vec<String>| {
            alternative_names(end_entity).iter().any(|name| names.contains(name))
        };
        if self.names.as_ref().is_none_or(is_allowed) {
            Ok(ClientCertVerified::assertion())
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
        handshake_signature::verify_tls12(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
        handshake_signature::verify_tls13(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
