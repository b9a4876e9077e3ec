//! DNS resolution with shared lookups.
//!
//! A lookup occupies a blocking thread until the name server responds, and cannot be cancelled.
//! Concurrent lookups of one name are therefore shared, so that thousands of requests to one
//! service cannot exhaust the thread pool.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::watch;

use crate::config::NUMERIC_HOST_SUFFIX;

/// `None` while the lookup is in flight.
type LookupResult = Option<Result<Vec<SocketAddr>, (io::ErrorKind, String)>>;

/// Resolves names with the system resolver (`getaddrinfo`).
#[derive(Debug, Default)]
pub(super) struct Resolver {
    /// If set, every name resolves to the addresses of this host.
    host: Option<String>,
    in_flight: Mutex<HashMap<String, watch::Receiver<LookupResult>>>,
}

impl Resolver {
    /// A resolver that resolves every name to the addresses of `host`.
    pub(super) fn pinned_to(host: &str) -> Self {
        Self { host: Some(host.to_owned()), ..Self::default() }
    }

    fn start(host: &str) -> watch::Receiver<LookupResult> {
        let (publish, found) = watch::channel(None);
        let host = host.to_owned();
        tokio::spawn(async move {
            let addresses = tokio::net::lookup_host((host.as_str(), 0)).await;
            let result =
                addresses.map(Iterator::collect).map_err(|error| (error.kind(), error.to_string()));
            publish.send_replace(Some(result));
        });
        found
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let host = self.host.as_deref().unwrap_or_else(|| name.as_str());
        let host = host.strip_suffix(NUMERIC_HOST_SUFFIX).unwrap_or(host);
        let mut in_flight = self.in_flight.lock().unwrap_or_else(PoisonError::into_inner);
        // Finished lookups are not cached.
        in_flight.retain(|_, found| found.has_changed().is_ok());
        let mut found =
            in_flight.entry(host.to_owned()).or_insert_with(|| Self::start(host)).clone();
        drop(in_flight);
        Box::pin(async move {
            let found = found.wait_for(Option::is_some).await?.clone();
            match found {
                Some(Err((kind, error))) => Err(io::Error::new(kind, error).into()),
                found => Ok(Box::new(found.into_iter().flatten().flatten()) as Addrs),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrent_lookups_are_shared() {
        let lookup = Resolver::default();
        let lookups: Vec<Resolving> =
            (0..3).map(|_| lookup.resolve("localhost".parse().expect("a name"))).collect();
        assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), 1);
        for found in lookups {
            assert!(found.await.expect("addresses").all(|address| address.ip().is_loopback()));
        }
        let mut again =
            lookup.resolve("localhost".parse().expect("a name")).await.expect("addresses");
        assert!(again.next().is_some());
    }
}
