//! Basic authentication with bcrypt.

use std::collections::hash_map::RandomState;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::BuildHasher as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ::http::HeaderValue;
use aws_lc_rs::digest;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::sync::Semaphore;

use crate::config::{Secret, WebConfig};

/// When the cache of wrong passwords reaches this size it is cleared, which only costs time.
const MAX_CACHED_FAILURES: usize = 256;
/// The number of queues for bcrypt checks.
const QUEUES: usize = 16;

/// The `basic_auth_users` of a web configuration file. Cheap to clone.
#[derive(Debug, Clone)]
pub struct WebAuth(Arc<Inner>);

/// bcrypt is slow by design, so password guessing must not starve valid users or use every CPU. One
/// check runs at a time. Callers queue by address and user, and only the head of each queue
/// competes for it. A password that has been verified is cached and needs no check.
#[derive(Debug)]
struct Inner {
    users: BTreeMap<String, Secret>,
    /// Never held across an await.
    cached: Mutex<Cache>,
    queues: [Arc<Semaphore>; QUEUES],
    /// Assigns callers to queues. Randomly keyed, so that clients cannot predict the assignment.
    hasher: RandomState,
    bcrypt_permit: Arc<Semaphore>,
}

/// Results of bcrypt checks, keyed by the SHA-256 of user, hash and password.
#[derive(Debug, Default)]
struct Cache {
    /// The verified password digest of each user.
    valid: HashMap<String, [u8; 32]>,
    invalid: HashSet<[u8; 32]>,
}

/// The request has no valid credentials. Respond with 401 and `WWW-Authenticate: Basic`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("Unauthorized")]
pub struct Unauthorized;

impl WebAuth {
    /// Builds the check from a web config.
    #[must_use]
    pub fn new(config: &WebConfig) -> Self {
        Self(Arc::new(Inner {
            users: config.users.clone(),
            cached: Mutex::default(),
            queues: std::array::from_fn(|_| Arc::new(Semaphore::new(1))),
            hasher: RandomState::new(),
            bcrypt_permit: Arc::new(Semaphore::new(1)),
        }))
    }

    /// Returns true if any users are configured.
    #[must_use]
    pub fn is_required(&self) -> bool {
        !self.0.users.is_empty()
    }

    /// Checks a request's `Authorization` header. `from` is the client's address. bcrypt runs on a
    /// blocking thread.
    ///
    /// # Errors
    ///
    /// Users are configured and the header matches none of them.
    pub async fn check(
        &self,
        authorization: Option<&HeaderValue>,
        from: &str,
    ) -> Result<(), Unauthorized> {
        if !self.is_required() {
            return Ok(());
        }

        let inner = &*self.0;
        let (user, password) = authorization.and_then(credentials).ok_or(Unauthorized)?;
        // For an unknown user, check against another user's hash, so that timing does not reveal
        // which users exist.
        let name_hash = usize::try_from(inner.hasher.hash_one(&user) >> 1).unwrap_or(0);
        let hash = inner
            .users
            .get(&user)
            .or_else(|| inner.users.values().nth(name_hash % inner.users.len()));
        let hash = hash.ok_or(Unauthorized)?.expose();

        let key = cache_key(&user, hash, password.expose());
        if let Some(cached) = inner.cached(&user, &key) {
            return cached;
        }

        let queue =
            usize::try_from(inner.hasher.hash_one((&user, from)) >> 1).unwrap_or(0) % QUEUES;
        let queue_permit = Arc::clone(&inner.queues[queue]).acquire_owned().await;
        let bcrypt_permit = Arc::clone(&inner.bcrypt_permit).acquire_owned().await;
        // An earlier request in the queue may have checked the same password.
        if let Some(cached) = inner.cached(&user, &key) {
            return cached;
        }

        let inner = Arc::clone(&self.0);
        let hash = hash.to_owned();
        // The permits move into the task, because bcrypt keeps running if the client disconnects.
        let compare = move || {
            let _permits = (queue_permit, bcrypt_permit);
            let is_valid = bcrypt::verify(password.expose(), &hash).unwrap_or(false);
            // An unknown user was checked against another user's hash, and must never pass.
            let is_valid = is_valid && inner.users.contains_key(&user);
            inner.remember(user, key, is_valid);
            is_valid
        };

        if tokio::task::spawn_blocking(compare).await.unwrap_or(false) {
            Ok(())
        } else {
            Err(Unauthorized)
        }
    }
}

impl Inner {
    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn cached(&self, user: &str, key: &[u8; 32]) -> Option<Result<(), Unauthorized>> {
        let cached = self.lock();
        if cached.valid.get(user) == Some(key) {
            return Some(Ok(()));
        }
        cached.invalid.contains(key).then_some(Err(Unauthorized))
    }

    fn remember(&self, user: String, key: [u8; 32], is_valid: bool) {
        let mut cached = self.lock();
        if is_valid {
            cached.valid.insert(user, key);
            return;
        }
        if cached.invalid.len() >= MAX_CACHED_FAILURES {
            cached.invalid.clear();
        }
        cached.invalid.insert(key);
    }
}

/// User and password of an `Authorization: Basic` header (RFC 7617).
pub(super) fn credentials(header: &HeaderValue) -> Option<(String, Secret)> {
    let (scheme, encoded) = header.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (user, password) = text.split_once(':')?;
    Some((user.to_owned(), Secret::new(password)))
}

fn cache_key(user: &str, hash: &str, password: &str) -> [u8; 32] {
    let mut context = digest::Context::new(&digest::SHA256);
    for part in [user, hash, password] {
        context.update(&part.len().to_le_bytes());
        context.update(part.as_bytes());
    }
    let mut key = [0; 32];
    key.copy_from_slice(context.finish().as_ref());
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(user: &str, password: &str) -> HeaderValue {
        HeaderValue::from_str(&format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))))
            .unwrap()
    }

    #[tokio::test]
    async fn users_log_in_with_bcrypt() {
        let hash = bcrypt::hash("pass:word", 4).unwrap();
        let users = BTreeMap::from([("me".to_owned(), Secret::new(&hash))]);
        let auth = WebAuth::new(&WebConfig { users, ..WebConfig::default() });
        assert!(auth.is_required());
        for _cached in 0..2 {
            assert_eq!(auth.check(Some(&header("me", "pass:word")), "here").await, Ok(()));
            assert_eq!(auth.check(Some(&header("me", "wrong")), "here").await, Err(Unauthorized));
            assert_eq!(
                auth.check(Some(&header("you", "pass:word")), "here").await,
                Err(Unauthorized)
            );
        }
        for bad in ["Basic", "Basic !", "Bearer x", "Basic bWU="] {
            assert_eq!(
                auth.check(Some(&HeaderValue::from_static(bad)), "here").await,
                Err(Unauthorized),
                "{bad}"
            );
        }
        assert_eq!(auth.check(None, "here").await, Err(Unauthorized));
        let open = WebAuth::new(&WebConfig::default());
        assert_eq!(open.check(None, "here").await, Ok(()));
    }

    #[tokio::test]
    async fn a_password_works_only_for_its_own_user() {
        let names = ["ann", "bob"];
        let user = |name: &str| (name.to_owned(), Secret::new(&bcrypt::hash(name, 4).unwrap()));
        let users = BTreeMap::from(names.map(user));
        let auth = WebAuth::new(&WebConfig { users, ..WebConfig::default() });
        // The second round uses the cache.
        for user in names.repeat(2) {
            for password in ["ann", "bob", ""] {
                let result = auth.check(Some(&header(user, password)), "here").await;
                assert_eq!(result.is_ok(), user == password, "{user}:{password}");
            }
        }
    }

    #[tokio::test]
    #[ignore = "slow"]
    async fn password_guessing_does_not_block_known_users() {
        let hash = bcrypt::hash("right", 4).unwrap();
        let users = BTreeMap::from([("me".to_owned(), Secret::new(&hash))]);
        let auth = WebAuth::new(&WebConfig { users, ..WebConfig::default() });
        assert_eq!(auth.check(Some(&header("me", "right")), "here").await, Ok(()));
        for guess in 0..2 * MAX_CACHED_FAILURES {
            assert_eq!(
                auth.check(Some(&header("me", &guess.to_string())), "there").await,
                Err(Unauthorized)
            );
        }
        let _comparing = auth.0.bcrypt_permit.acquire().await;
        assert_eq!(
            auth.check(Some(&header("me", "right")), "here").await,
            Ok(()),
            "no comparison is needed"
        );
        for user in ["me", "nobody"] {
            let header = header(user, "new");
            let timeout = std::time::Duration::from_millis(20);
            let guess = tokio::time::timeout(timeout, auth.check(Some(&header), "there"));
            assert!(guess.await.is_err(), "{user}: unknown users are compared like others");
        }
    }
}
