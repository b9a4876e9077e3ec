//! Which targets have served API v2. This outlives a restart, or a proxy that responds in place of
//! an Alertmanager would then pass for a target that never had the API. Their start
//! times outlive it too, so that a restart of tocsin does not pass for one of theirs.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::ConfigHash;
use crate::model::{Refill, Timestamp};

/// Beyond this many targets, the oldest that are not discovered are forgotten.
const MAX_TARGETS: usize = 1000;

/// The targets that tocsin has discovered, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownTargets(Vec<Target>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    url: Arc<str>,
    /// The hash of the entry that last discovered it.
    entry: String,
    expects_api: bool,
    /// The start time of the last process that was sent all firing alerts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refilled_start: Option<String>,
    /// The start time of a later process, while resolves wait for its firing alerts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refilling_start: Option<String>,
    /// The longest of its entry, for the events that arrive before the first status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    resolve_timeout: Option<Duration>,
}

impl KnownTargets {
    /// Whether the target or a predecessor has served API v2.
    pub(super) fn expects_api(&self, url: &str) -> bool {
        self.0.iter().any(|target| target.expects_api && *target.url == *url)
    }

    /// Notes that an entry has discovered these targets. A new one may be a replaced pod, so it
    /// must serve the API if an earlier target of the entry did.
    pub(super) fn add(&mut self, entry: ConfigHash, urls: &[Arc<str>]) {
        let entry = entry.to_string();
        let expects_api = self.0.iter().any(|target| target.expects_api && target.entry == entry);
        for url in urls {
            match self.0.iter_mut().find(|target| target.url == *url) {
                Some(known) => known.entry.clone_from(&entry),
                None => {
                    let (url, entry) = (Arc::clone(url), entry.clone());
                    self.0.push(Target { url, entry, expects_api, ..Target::default() });
                }
            }
        }
    }

    /// Notes that a discovered target has served the API.
    pub(super) fn set_served_api(&mut self, url: &str) {
        if let Some(target) = self.0.iter_mut().find(|target| *target.url == *url) {
            target.expects_api = true;
        }
    }

    /// What the target's process that started at this time still needs.
    pub(super) fn refill(&self, url: &str, started_at: Timestamp) -> Refill {
        let start = Some(started_at.to_rfc3339_millis());
        match self.0.iter().find(|target| *target.url == *url) {
            Some(target) if target.refilled_start == start => Refill::Nothing,
            Some(target) if target.refilling_start == start => Refill::Interrupted,
            _ => Refill::All,
        }
    }

    pub(super) fn set_refilling(&mut self, url: &str, started_at: Timestamp) {
        if let Some(target) = self.0.iter_mut().find(|target| *target.url == *url) {
            target.refilling_start = Some(started_at.to_rfc3339_millis());
        }
    }

    pub(super) fn set_refilled(&mut self, url: &str, started_at: Timestamp) {
        if let Some(target) = self.0.iter_mut().find(|target| *target.url == *url) {
            target.refilled_start = Some(started_at.to_rfc3339_millis());
            target.refilling_start = None;
        }
    }

    pub(super) fn resolve_timeout(&self, entry: ConfigHash) -> Option<Duration> {
        let entry = entry.to_string();
        self.0.iter().filter(|target| target.entry == entry).find_map(|it| it.resolve_timeout)
    }

    pub(super) fn set_resolve_timeout(&mut self, entry: ConfigHash, timeout: Duration) {
        let entry = entry.to_string();
        for target in self.0.iter_mut().filter(|target| target.entry == entry) {
            target.resolve_timeout = Some(timeout);
        }
    }

    pub(super) fn prune(&mut self, is_discovered: impl Fn(&str) -> bool) {
        let mut excess = self.0.len().saturating_sub(MAX_TARGETS);
        self.0.retain(|target| {
            let is_forgotten = excess > 0 && !is_discovered(&target.url);
            excess -= usize::from(is_forgotten);
            !is_forgotten
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(known: &mut KnownTargets, entry: u8, urls: &[&str]) {
        let urls: Vec<Arc<str>> = urls.iter().map(|url| Arc::from(*url)).collect();
        known.add(ConfigHash::from_bytes([entry; 16]), &urls);
    }

    #[test]
    fn only_a_new_target_of_the_same_entry_inherits_the_expectation() {
        let mut known = KnownTargets::default();
        add(&mut known, 1, &["am", "bridge"]);
        known.set_served_api("am");
        add(&mut known, 1, &["bridge", "successor"]);
        add(&mut known, 2, &["am", "other"]);
        let expected = ["am", "bridge", "successor", "other"].map(|url| known.expects_api(url));
        assert_eq!(expected, [true, false, true, false]);
    }

    #[test]
    fn the_oldest_undiscovered_targets_are_forgotten() {
        let mut known = KnownTargets::default();
        for url in (0..MAX_TARGETS + 1).map(|number| number.to_string()) {
            add(&mut known, 1, &[&url]);
            known.set_served_api(&url);
        }
        known.prune(|url| url == "0");
        assert_eq!(["0", "1", "2"].map(|url| known.expects_api(url)), [true, false, true]);
    }

    /// A file as 0.3.0 writes it. Every later release must read it.
    #[test]
    fn the_stored_format_round_trips() {
        let stored = r#"[{"url":"http://am/api/v2/alerts","entry":"0a1b","expectsApi":true}]"#;
        let known: KnownTargets = serde_json::from_str(stored).unwrap();
        assert!(known.expects_api("http://am/api/v2/alerts"));
        assert_eq!(serde_json::to_string(&known).unwrap(), stored);
    }
}
