//! A string type that cannot be printed.

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};

/// The placeholder for secrets, the same as in Prometheus and Alertmanager.
const REDACTED: &str = "<secret>";

thread_local! {
    /// Receives the secrets that serialization redacts, while this thread hashes a config.
    static DIGEST: RefCell<Option<md5::Context>> = const { RefCell::new(None) };
}

/// A password, token or key. `Debug` and `Serialize` write `<secret>`, and there is no `Display`.
/// Call [`Secret::expose`] to get the value.
///
/// An empty secret prints as an empty string, which shows that it is not set.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(Arc<str>);

impl Secret {
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(Arc::from(text))
    }

    /// Returns the value for use in a request or handshake. Never log, store or display it.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// An empty secret counts as not set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Runs `serialize` and returns its result with the MD5 of the secrets it visited. This lets
    /// secrets affect a hash without appearing in any output.
    pub(super) fn hashing<R>(serialize: impl FnOnce() -> R) -> (R, md5::Digest) {
        DIGEST.set(Some(md5::Context::new()));
        let result = serialize();
        let hashing = DIGEST.take().unwrap_or_default();
        (result, hashing.finalize())
    }

    /// Adds the value to the digest, if a config is being hashed.
    pub(super) fn add_to_hash(&self) {
        DIGEST.with_borrow_mut(|hashing| {
            if let Some(digest) = hashing {
                // The length prefix keeps ("ab", "c") distinct from ("a", "bc").
                digest.consume(self.0.len().to_le_bytes());
                digest.consume(self.0.as_bytes());
            }
        });
    }

    fn redacted(&self) -> &'static str {
        if self.is_empty() { "" } else { REDACTED }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.redacted())
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.add_to_hash();
        serializer.serialize_str(self.redacted())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn never_prints() {
        let secret = Secret::new("hunter2");
        assert_eq!(format!("{secret:?} {:?}", [&secret]), "<secret> [<secret>]");
        assert_eq!(serde_json::to_string(&secret).unwrap(), "\"<secret>\"");
        assert_eq!(serde_json::to_string(&Secret::default()).unwrap(), "\"\"");
        assert_eq!(secret.expose(), "hunter2");
    }

    #[test]
    fn affects_the_hash_without_being_printed() {
        let digest = |texts: &[&str]| {
            let secrets: Vec<Secret> = texts.iter().map(|text| Secret::new(text)).collect();
            let (json, digest) = Secret::hashing(|| serde_json::to_string(&secrets).unwrap());
            assert!(!json.contains("ab"), "{json}");
            digest
        };
        assert_eq!(digest(&["ab", "c"]), digest(&["ab", "c"]));
        assert_ne!(digest(&["ab", "c"]), digest(&["ab", "d"]));
        assert_ne!(digest(&["ab", "c"]), digest(&["a", "bc"]));
        assert_eq!(serde_json::to_string(&Secret::new("ab")).unwrap(), "\"<secret>\"");
    }
}
