//! Chains of tocsins: detects loops, and whether anything at the end of a chain notifies receivers.
//!
//! A tocsin responds as soon as it has stored an alert, even if every Alertmanager behind it is
//! down. The sender's backup needs to know that. So each response lists the tocsins on the path
//! to an instance that notifies. As in path-vector routing, a tocsin ignores any path that contains
//! itself, so two tocsins never rely on each other.

use std::sync::Arc;

use ::http::HeaderMap;

/// A header with comma-separated tocsin IDs. In a request, it lists the tocsins that the alerts
/// came through, ending with the sender. In a response, it lists the path to an instance that
/// notifies, starting with the responder, and is absent if there is no such path.
pub const TOCSIN_PATH: &str = "tocsin-path";

/// The response header with the responder's ID.
pub const TOCSIN_ID: &str = "tocsin-id";

/// Loops through more tocsins than this are not detected.
const MAX_PATH_IDS: usize = 16;
const MAX_ID_BYTES: usize = 64;

/// Returns the last valid IDs in the [`TOCSIN_PATH`] headers, comma-separated.
#[must_use]
pub fn tocsin_path(headers: &HeaderMap) -> Arc<str> {
    let is_id = |id: &&str| {
        !id.is_empty()
            && id.len() <= MAX_ID_BYTES
            && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let values = headers.get_all(TOCSIN_PATH).iter().filter_map(|value| value.to_str().ok());
    let ids: Vec<&str> =
        values.flat_map(|value| value.split(',')).map(str::trim).filter(is_id).collect();
    Arc::from(ids[ids.len().saturating_sub(MAX_PATH_IDS)..].join(","))
}

/// Whether `path` contains the tocsin `id`.
#[must_use]
pub fn leads_through(path: &str, id: &str) -> bool {
    path.split(',').any(|through| through == id)
}

/// What another tocsin reports about itself in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerInfo {
    pub id: Arc<str>,
    /// Its path to an instance that notifies, starting with its own ID. Empty if there is none.
    pub path: Arc<str>,
}

impl PeerInfo {
    /// Parses response headers. Returns `None` if the responder is not a tocsin.
    #[must_use]
    pub fn of(headers: &HeaderMap) -> Option<Self> {
        let id = headers.get(TOCSIN_ID)?.to_str().ok()?;
        Some(Self { id: Arc::from(id), path: tocsin_path(headers) })
    }

    /// Whether it reaches an instance that notifies without going through the tocsin `own`.
    #[must_use]
    pub fn notifies(&self, own: &str) -> bool {
        !self.path.is_empty() && !leads_through(&self.path, own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forward::view::Discovered;

    fn tocsin(path: &str) -> Option<PeerInfo> {
        Some(PeerInfo {
            id: Arc::from(path.split(',').next().unwrap_or_default()),
            path: Arc::from(path),
        })
    }

    fn path(healthy: &[Option<PeerInfo>], asking: &str) -> Option<String> {
        Discovered { healthy: healthy.to_vec(), ..Discovered::default() }.path("us", asking)
    }

    #[test]
    fn the_shortest_path_to_a_notifier_is_chosen() {
        assert_eq!(path(&[], "them"), None);
        assert_eq!(path(&[None, tocsin("a")], "them").as_deref(), Some("us"));
        assert_eq!(path(&[tocsin("a,b"), tocsin("c")], "them").as_deref(), Some("us,c"));
        assert_eq!(path(&[tocsin("")], "them"), None, "it reaches no notifier");
    }

    #[test]
    fn paths_through_this_or_the_asking_tocsin_are_ignored() {
        assert_eq!(path(&[tocsin("a,us")], "them"), None);
        assert_eq!(path(&[tocsin("a,them")], "them"), None);
        assert_eq!(path(&[tocsin("a,them")], "another").as_deref(), Some("us,a,them"));
    }
}
