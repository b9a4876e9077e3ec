use crate::net::NetError;

/// Why a service discovery section is unusable.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The HTTP client of a section cannot be built.
    #[error(transparent)]
    Client(#[from] NetError),
    /// The section needs a Cargo feature that this build lacks.
    #[error("{position}: {section} is not in this build: build tocsin with the feature {feature}")]
    #[cfg(not(feature = "dns-sd"))]
    NotBuilt { position: crate::config::Position, section: &'static str, feature: &'static str },
}
