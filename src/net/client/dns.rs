//! Looking up the addresses of hosts.
//!
//! A lookup holds one of a few hundred threads for as long as a name server is silent, and nobody can stop it. So those
//! who ask for the same name at the same time share one: thousands of requests to one service leave threads to the rest.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::watch;

/// What the system says, or its error; `None` while it has not.
type LookupResult = Option<Result<Vec<SocketAddr>, (io::ErrorKind, String)>>;

/// Asks the system, as `getaddrinfo` does.
#[derive(Debug, Default)]
pub(super) struct Resolver {
    /// The host whose addresses every name has; `None`: its own.
    host: Option<String>,
    in_flight: Mutex<HashMap<String, watch::Receiver<LookupResult>>>,
}

impl Resolver {
    /// Gives every name the addresses of one host.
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
        let mut in_flight = self.in_flight.lock().unwrap_or_else(PoisonError::into_inner);
        // Those that have ended say nothing of now.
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
