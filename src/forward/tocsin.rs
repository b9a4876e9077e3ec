//! Tocsins in the place of Alertmanagers: whether anybody notifies people behind them.
//!
//! A tocsin answers as soon as it has an alert, though all behind it may be dead, and whoever notifies in their place has
//! to know. So an answer names the tocsins through which somebody is reached who notifies, as routers do that exchange
//! whole paths: nobody relies on one that relies on him, however they are connected.

use std::sync::Arc;

use ::http::HeaderMap;

/// The header that carries ids of tocsins, separated by commas. In a request: of those that the alerts came through, the
/// sender's last. In an answer: of those through which somebody is reached who notifies people, its own first; there is
/// none where nobody is.
pub const TOCSIN_PATH: &str = "tocsin-path";

/// The response header by which a tocsin says which one it is.
pub const TOCSIN_ID: &str = "tocsin-id";

/// How many ids of a path are taken over, and how long each may be: beyond them a loop is not recognised.
const PATH_MAX: usize = 16;
const ID_MAX: usize = 64;

/// The last ids in the [`TOCSIN_PATH`] headers that can be ids.
#[must_use]
pub fn tocsin_path(headers: &HeaderMap) -> Arc<str> {
    let is_id = |id: &&str| {
        !id.is_empty()
            && id.len() <= ID_MAX
            && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let values = headers.get_all(TOCSIN_PATH).iter().filter_map(|value| value.to_str().ok());
    let ids: Vec<&str> =
        values.flat_map(|value| value.split(',')).map(str::trim).filter(is_id).collect();
    Arc::from(ids[ids.len().saturating_sub(PATH_MAX)..].join(","))
}

/// Whether a path leads through a tocsin.
#[must_use]
pub fn leads_through(path: &str, id: &str) -> bool {
    path.split(',').any(|through| through == id)
}

/// What an answer says of a tocsin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tocsin {
    /// Which one it is.
    pub id: Arc<str>,
    /// Through whom somebody is reached who notifies people, itself first; empty if nobody is.
    pub path: Arc<str>,
}

impl Tocsin {
    /// Reads it from the headers of an answer; `None` if they are not a tocsin's.
    #[must_use]
    pub fn of(headers: &HeaderMap) -> Option<Self> {
        let id = headers.get(TOCSIN_ID)?.to_str().ok()?;
        Some(Self { id: Arc::from(id), path: tocsin_path(headers) })
    }

    /// Whether somebody notifies behind it, and it does not rely on the tocsin `own` for that.
    #[must_use]
    pub fn notifies(&self, own: &str) -> bool {
        !self.path.is_empty() && !leads_through(&self.path, own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forward::view::Discovered;

    fn tocsin(path: &str) -> Option<Tocsin> {
        Some(Tocsin {
            id: Arc::from(path.split(',').next().unwrap_or_default()),
            path: Arc::from(path),
        })
    }

    fn path(answering: &[Option<Tocsin>], asking: &str) -> Option<String> {
        Discovered { answering: answering.to_vec(), ..Discovered::default() }.path("us", asking)
    }

    #[test]
    fn the_shortest_way_to_somebody_who_notifies_is_named() {
        assert_eq!(path(&[], "them"), None);
        assert_eq!(path(&[None, tocsin("a")], "them").as_deref(), Some("us"));
        assert_eq!(path(&[tocsin("a,b"), tocsin("c")], "them").as_deref(), Some("us,c"));
        assert_eq!(path(&[tocsin("")], "them"), None, "nobody is alive behind it");
    }

    #[test]
    fn nobody_relies_on_one_that_relies_on_him() {
        assert_eq!(path(&[tocsin("a,us")], "them"), None);
        assert_eq!(path(&[tocsin("a,them")], "them"), None);
        assert_eq!(path(&[tocsin("a,them")], "another").as_deref(), Some("us,a,them"));
    }
}
