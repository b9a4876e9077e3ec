//! The targets that Prometheus lists, and which of them are Alertmanagers. Pure: the time is an
//! argument.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::origin;
use crate::discovery::TargetGroup;
use crate::model::{LabelSet, Timestamp};

/// What a target has said about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Identity {
    Itself,
    /// A tocsin that does not itself notify of all alerts, such as the other one of a pair.
    Sidecar,
    /// With the names of its cluster's peers, including its own.
    Alertmanager(BTreeSet<String>),
}

impl Identity {
    /// Reads a response to `/api/v2/status`.
    pub(super) fn of(status: &Value) -> Self {
        if status["tocsin"]["notifies"].as_str().is_some_and(|notifies| notifies != "always") {
            return Self::Sidecar;
        }
        let peers = status["cluster"]["peers"].as_array().into_iter().flatten();
        Self::Alertmanager(peers.filter_map(|peer| Some(peer["name"].as_str()?.into())).collect())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Target {
    /// A target that has never responded counts as an Alertmanager that is down.
    identity: Option<Identity>,
    #[serde(skip)]
    is_reachable: bool,
    #[serde(skip)]
    omitted_since: Option<Timestamp>,
}

/// By push URL. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Targets(BTreeMap<String, Target>);

impl Targets {
    pub(super) fn contains(&self, url: &str) -> bool {
        self.0.contains_key(url)
    }

    pub(super) fn is_identified(&self, url: &str) -> bool {
        self.0.get(url).is_some_and(|target| target.identity.is_some())
    }

    /// Adds or updates a target. `response` is `None` if it gave no status.
    pub(super) fn identify(&mut self, url: String, response: Option<Identity>) {
        let target = self.0.entry(url).or_default();
        target.is_reachable = response.is_some();
        target.identity = response.or_else(|| target.identity.take());
    }

    /// Removes the targets that every list has omitted for `delay`. Prometheus's list is empty for a
    /// few seconds after its startup.
    pub(super) fn expire(&mut self, listed: &[String], now: Timestamp, delay: Duration) {
        self.0.retain(|url, target| {
            let since = target.omitted_since.unwrap_or(now);
            target.omitted_since = (!listed.contains(url)).then_some(since);
            target.omitted_since.is_none_or(|since| now.since(since) < delay)
        });
    }

    /// There is no list, so no target counts as omitted.
    pub(super) fn interrupt(&mut self) {
        self.0.values_mut().for_each(|target| target.omitted_since = None);
    }

    pub(super) fn has_itself(&self) -> bool {
        self.0.values().any(|target| target.identity == Some(Identity::Itself))
    }

    /// One group for each Alertmanager.
    pub(super) fn groups(&self) -> Vec<TargetGroup> {
        let alertmanagers = self.0.iter().filter(|(_, target)| {
            !matches!(target.identity, Some(Identity::Itself | Identity::Sidecar))
        });
        let group = |(url, _): (&String, _)| {
            let origin = origin(url);
            let (scheme, address) = origin.split_once("://")?;
            // Forwarding escapes the path again.
            let path = url[origin.len()..].replace('+', "%2B").replace('&', "%26");
            let query = format!("={path}");
            let (_, path) = url::form_urlencoded::parse(query.as_bytes()).next()?;
            let labels = LabelSet::from_iter([("__scheme__", scheme), ("__alerts_path__", &*path)]);
            Some(TargetGroup::new(url.clone(), &[address.to_owned()], labels))
        };
        alertmanagers.filter_map(group).collect()
    }

    /// Two reachable Alertmanagers that have no peer in common.
    pub(super) fn separate_pair(&self) -> Option<[String; 2]> {
        let mut clusters = self.0.iter().filter_map(|(url, target)| match &target.identity {
            Some(Identity::Alertmanager(peers)) if target.is_reachable && !peers.is_empty() => {
                Some((url, peers))
            }
            _ => None,
        });
        let (first, own) = clusters.next()?;
        let (other, _) = clusters.find(|(_, peers)| peers.is_disjoint(own))?;
        Some([first, other].map(|url| origin(url).to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_leaves_only_after_an_unbroken_series_of_lists_without_it() {
        let mut targets = Targets::default();
        targets.identify("https://a:1/my%20am+/api/v2/alerts".to_owned(), None);
        let omit = |targets: &mut Targets, seconds| {
            targets.expire(&[], Timestamp::from_unix(seconds, 0), Duration::from_mins(1));
            targets.groups().pop()
        };
        assert!(omit(&mut targets, 0).is_some());
        targets.interrupt();
        assert!(omit(&mut targets, 300).is_some());
        let labels = omit(&mut targets, 359).unwrap().labels;
        assert_eq!(labels.get("__alerts_path__"), Some("/my am+/api/v2/alerts"));
        assert_eq!(omit(&mut targets, 360), None);
    }
}
