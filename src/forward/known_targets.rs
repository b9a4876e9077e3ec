//! Which targets have served API v2. This outlives a restart, or a proxy that responds in place of
//! an Alertmanager would then pass for a target that never had the API. Their start
//! times outlive it too, so that a restart of tocsin does not pass for one of theirs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::ConfigHash;
use crate::model::{Destination, Refill, Timestamp};

/// Beyond this many targets, the oldest that are not discovered are forgotten.
const MAX_TARGETS: usize = 1000;

/// The targets that tocsin has discovered, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownTargets(Vec<Target>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    url: Arc<str>,
    /// The hash of the entry that has discovered it. Tenants share a URL, and each has its own refill.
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

impl Target {
    fn starts(&self) -> [&Option<String>; 2] {
        [&self.refilled_start, &self.refilling_start]
    }
}

impl KnownTargets {
    /// Whether the target or a predecessor has served API v2.
    pub(super) fn expects_api(&self, url: &str) -> bool {
        self.0.iter().any(|target| target.expects_api && *target.url == *url)
    }

    /// Notes that an entry has discovered these targets. A new one may be a replaced pod, so it
    /// must serve the API if an earlier target of the entry did. If its entry was only edited, its
    /// process needs no refill. `entries` are those that are configured.
    pub(super) fn add(&mut self, entry: ConfigHash, urls: &[Arc<str>], entries: &[String]) {
        let entry = entry.to_string();
        let expects_api = self.0.iter().any(|target| target.expects_api && target.entry == entry);
        for url in urls {
            if self.0.iter().any(|it| it.url == *url && it.entry == entry) {
                continue;
            }

            let replaced = Vec::from_iter(
                self.0.iter().filter(|it| it.url == *url && !entries.contains(&it.entry)),
            );
            let agrees = |first: &&&Target| replaced.iter().all(|it| it.starts() == first.starts());
            let known = replaced.first().filter(agrees).map(|it| Target::clone(it));
            let expects_api = expects_api && replaced.is_empty();
            let known = known.unwrap_or_else(|| Target {
                url: Arc::clone(url),
                expects_api,
                ..Target::default()
            });
            self.0.push(Target { entry: entry.clone(), ..known });
        }
    }

    /// Forgets the targets of edited entries, once their successors have been added.
    pub(super) fn forget_replaced(&mut self, entries: &[String]) {
        let current = self.0.iter().filter(|it| entries.contains(&it.entry));
        let urls = BTreeSet::from_iter(current.map(|it| Arc::clone(&it.url)));
        self.0.retain(|it| entries.contains(&it.entry) || !urls.contains(&it.url));
    }

    /// Notes that a discovered target has served the API.
    pub(super) fn set_served_api(&mut self, url: &str) {
        self.0.iter_mut().filter(|it| *it.url == *url).for_each(|it| it.expects_api = true);
    }

    fn index_of(&self, destination: &Destination) -> Option<usize> {
        let entry = ConfigHash::from_bytes(destination.set).to_string();
        self.0.iter().position(|it| it.url == destination.url && it.entry == entry)
    }

    /// What the target's process that started at this time still needs.
    pub(super) fn refill(&self, of: &Destination, started_at: Timestamp) -> Refill {
        let start = Some(started_at.to_rfc3339_millis());
        match self.index_of(of).map(|index| &self.0[index]) {
            Some(target) if target.refilled_start == start => Refill::Nothing,
            Some(target) if target.refilling_start == start => Refill::Interrupted,
            _ => Refill::All,
        }
    }

    pub(super) fn set_refilling(&mut self, of: &Destination, started_at: Timestamp) {
        if let Some(index) = self.index_of(of) {
            self.0[index].refilling_start = Some(started_at.to_rfc3339_millis());
        }
    }

    pub(super) fn set_refilled(&mut self, of: &Destination, started_at: Timestamp) {
        if let Some(index) = self.index_of(of) {
            self.0[index].refilled_start = Some(started_at.to_rfc3339_millis());
            self.0[index].refilling_start = None;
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
        known.add(ConfigHash::from_bytes([entry; 16]), &urls, &[]);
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
