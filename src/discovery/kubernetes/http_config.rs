//! HTTP client settings shared by in-cluster and kubeconfig access.

use std::collections::BTreeMap;

use crate::config::{Authentication, Authorization, Position, Proxy, ProxyAddress, Secret, Source};

pub(super) fn bearer(credentials: Source<Secret>, position: &Position) -> Authentication {
    let position = position.clone();
    Authentication::Authorization(Authorization {
        scheme: "Bearer".to_owned(),
        credentials,
        position,
    })
}

/// Kubernetes clients use the proxy environment variables by default.
pub(super) fn proxy_from_environment() -> Proxy {
    Proxy { address: ProxyAddress::Environment, connect_header: BTreeMap::new() }
}
