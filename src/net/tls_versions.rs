//! Maps configured TLS versions to those that rustls supports.

use rustls::SupportedProtocolVersion;
use rustls::version::{TLS12, TLS13};

use crate::config::TlsVersion;

/// Why a version range is unusable.
pub(super) enum VersionError {
    /// TLS 1.0 or 1.1 was configured. Holds the config key and its value.
    TooOld(&'static str, &'static str),
    MaxBelowMin,
}

/// The versions from `min` to `max`, by default TLS 1.2 and 1.3. rustls does not support TLS 1.0 or
/// 1.1, so configuring either is an error.
pub(super) fn range(
    min: Option<TlsVersion>,
    max: Option<TlsVersion>,
) -> Result<Vec<&'static SupportedProtocolVersion>, VersionError> {
    for (key, bound) in [("min_version", min), ("max_version", max)] {
        match bound {
            Some(TlsVersion::Tls10) => return Err(VersionError::TooOld(key, "TLS10")),
            Some(TlsVersion::Tls11) => return Err(VersionError::TooOld(key, "TLS11")),
            Some(TlsVersion::Tls12 | TlsVersion::Tls13) | None => {}
        }
    }
    let min = min.unwrap_or(TlsVersion::Tls12);
    let max = max.unwrap_or(TlsVersion::Tls13);
    if max < min {
        return Err(VersionError::MaxBelowMin);
    }
    let known = [(TlsVersion::Tls12, &TLS12), (TlsVersion::Tls13, &TLS13)];
    Ok(known
        .into_iter()
        .filter(|(version, _)| (min..=max).contains(version))
        .map(|(_, tls)| tls)
        .collect())
}
