//! Builds a rustls client config from a `tls_config`.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, InconsistentKeys};

use super::verify::Verifier;
use crate::config::{Position, Secret, Source, TlsConfig, text_file};
use crate::net::certificate::version_1_key;
use crate::net::tls_versions::{self, VersionError};
use crate::net::{NetError, pem};

/// The contents of the CA, certificate and key. Compared for each request to detect rotation.
#[derive(Clone, PartialEq, Eq, Default)]
pub(in crate::net) struct TlsMaterial {
    ca: Option<Vec<u8>>,
    certificate: Option<(Vec<u8>, Vec<u8>)>,
}

/// A TLS file could not be read.
#[derive(Debug, thiserror::Error)]
#[error("unable to read {what} {}: {source}", path.display())]
pub(in crate::net) struct ReadError {
    pub(in crate::net) what: &'static str,
    pub(in crate::net) path: PathBuf,
    pub(in crate::net) source: io::Error,
}

impl ReadError {
    pub(in crate::net) fn at(self, position: &Position) -> NetError {
        NetError::File {
            position: position.clone(),
            what: self.what,
            path: self.path,
            source: self.source,
        }
    }
}

const CA: &str = "CA cert";
const CERT: &str = "client cert";
const KEY: &str = "client key";

impl std::fmt::Debug for TlsMaterial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Material(<secret>)")
    }
}

impl TlsMaterial {
    /// Reads the files in `config`. This blocks, so the request path calls it in `spawn_blocking`.
    pub(in crate::net) fn read(config: &TlsConfig) -> Result<Self, ReadError> {
        let ca =
            config.ca.as_ref().map(|ca| read_source(CA, ca, |text| text.as_bytes())).transpose()?;
        let certificate = match &config.certificate {
            Some(pair) => {
                let cert = read_source(CERT, &pair.cert, |text| text.as_bytes())?;
                let key = read_source(KEY, &pair.key, |key: &Secret| key.expose().as_bytes())?;
                Some((cert, key))
            }
            None => None,
        };
        Ok(Self { ca, certificate })
    }
}

/// Returns the PEM text of `source`. `what` names it in the error.
pub(in crate::net) fn read_source<T>(
    what: &'static str,
    source: &Source<T>,
    inline: impl Fn(&T) -> &[u8],
) -> Result<Vec<u8>, ReadError> {
    match source {
        Source::Inline(text) => Ok(inline(text).to_vec()),
        Source::File(path) => text_file::read_pem(path).map_err(|source| ReadError {
            what,
            path: path.clone(),
            source,
        }),
    }
}

/// Returns true if any part comes from a file and must be checked for each request.
pub(super) fn has_files(config: &TlsConfig) -> bool {
    let certificate = config.certificate.as_ref();
    matches!(config.ca, Some(Source::File(_)))
        || certificate.is_some_and(|pair| {
            matches!(pair.cert, Source::File(_)) || matches!(pair.key, Source::File(_))
        })
}

/// Builds the rustls config for a `tls_config`.
pub(in crate::net) fn client_config(
    config: &TlsConfig,
    material: &TlsMaterial,
    http2: bool,
) -> Result<ClientConfig, String> {
    let provider = Arc::new(default_provider());
    let versions = tls_versions::range(config.min_version, config.max_version).map_err(
        |error| match error {
            VersionError::TooOld(key, version) => {
                format!("tls_config: {key} {version} is not supported: use TLS12 or TLS13")
            }
            VersionError::MaxBelowMin => {
                "tls_config.max_version is lower than min_version".to_owned()
            }
        },
    )?;

    let name = config.server_name.as_deref().map(server_name).transpose()?;
    let verifier = match (&material.ca, config.insecure_skip_verify) {
        (Some(ca), skip) => {
            let bad = |error| {
                format!(
                    "unable to use specified CA cert {}: {error}",
                    source_name(config.ca.as_ref())
                )
            };
            let roots = pem::certificates(ca).map_err(bad)?;
            let verifier = Verifier::configured(Arc::clone(&provider), name, roots).map_err(bad)?;
            if skip { Verifier::insecure(Arc::clone(&provider)) } else { verifier }
        }
        (None, true) => Verifier::insecure(Arc::clone(&provider)),
        (None, false) => Verifier::system(Arc::clone(&provider), name),
    };

    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions)
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut tls = match &material.certificate {
        None => builder.with_no_client_auth(),
        Some((cert, key)) => {
            let pair = config.certificate.as_ref();
            let cert_name = source_name(pair.map(|pair| &pair.cert));
            let key_name = source_name(pair.map(|pair| &pair.key));
            let chain = pem::certificates(cert).map_err(|error| {
                format!("unable to use specified client cert ({cert_name}): {error}")
            })?;
            let key = pem::private_key(key).map_err(|error| {
                format!("unable to use specified client key ({key_name}): {error}")
            })?;
            let pair = certified_key(chain, key, &provider).map_err(|error| {
                format!(
                    "unable to use specified client cert ({cert_name}) & key ({key_name}): {error}"
                )
            })?;
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair)))
        }
    };

    if http2 {
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    } else {
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    }
    Ok(tls)
}

/// Pairs a chain with its key. rustls checks that they match only for X.509 version 3.
fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, rustls::Error> {
    let Some(certified) = chain.first().and_then(|leaf| version_1_key(leaf)) else {
        return CertifiedKey::from_der(chain, key, provider);
    };
    let key = provider.key_provider.load_private_key(key)?;
    if key.public_key().is_some_and(|public| public.as_ref() != certified.der) {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(CertifiedKey::new(chain, key))
}

pub(super) fn server_name(name: &str) -> Result<ServerName<'static>, String> {
    ServerName::try_from(name.to_owned()).map_err(|_error| {
        format!("tls_config: server_name {name:?} is neither a DNS name nor an IP address")
    })
}

/// The file name for error messages, or `inline`.
fn source_name<T>(source: Option<&Source<T>>) -> String {
    match source {
        Some(Source::File(path)) => Path::display(path).to_string(),
        Some(Source::Inline(_)) | None => "inline".to_owned(),
    }
}
