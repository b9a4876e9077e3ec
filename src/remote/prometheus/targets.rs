//! The targets that Prometheus lists, and which of them are Alertmanagers. Pure: the time is an
//! argument.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use url::{Host, Url};

use crate::discovery::TargetGroup;
use crate::model::{Alert, LabelSet, ReportedStatus, Timestamp, with_api_v2};
use crate::remote::timers::scaled;

const REMOVAL_DELAY: Duration = Duration::from_mins(1);
/// Prometheus's list is empty for about 5s after its startup, however often tocsin polls.
pub(crate) const MAX_EMPTY_AT_STARTUP: Duration = Duration::from_secs(10);

/// How long a list without Alertmanagers must last before forwarding follows it.
pub(crate) fn empty_list_delay(poll_interval: Duration) -> Duration {
    scaled(REMOVAL_DELAY, poll_interval).max(MAX_EMPTY_AT_STARTUP)
}

/// The scheme and host of a URL. Empty if it has none, or credentials.
pub(crate) fn origin(url: &str) -> &str {
    Alert::sender_of(url).unwrap_or_default()
}

/// The host and port of a URL.
pub(super) fn address(url: &str) -> &str {
    origin(url).split_once("://").unwrap_or_default().1
}

/// What a target has said about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Identity {
    Itself,
    /// A tocsin that does not itself notify of all alerts, such as the other one of a pair.
    Sidecar,
    /// With its cluster's peers, including itself, as `NAME@ADDRESS`. A name alone is not unique: the
    /// operator uses the pod's, which can recur in another namespace.
    Alertmanager(BTreeSet<String>),
}

impl Identity {
    pub(crate) fn of(status: &ReportedStatus) -> Self {
        if status.tocsin["notifies"].as_str().is_some_and(|notifies| notifies != "always") {
            return Self::Sidecar;
        }
        Self::Alertmanager(Self::peers(status))
    }

    /// Two servers are in one cluster if they have one of these in common.
    pub(crate) fn peers(status: &ReportedStatus) -> BTreeSet<String> {
        status.peers.iter().map(|peer| format!("{}@{}", peer.name, peer.address)).collect()
    }
}

/// A target's response to a request for its status.
#[derive(Debug)]
pub(crate) enum Reply {
    Status(Identity),
    /// A tocsin wants credentials. It reveals only its ID, so its identity is a default.
    Denied(Identity),
}

/// The target that is this tocsin.
#[derive(Debug)]
pub(crate) struct OwnTarget<'a> {
    pub(crate) url: &'a str,
    /// Its host and port.
    pub(crate) address: &'a str,
    /// Whether it returns this tocsin's status to a request without credentials.
    pub(crate) is_reachable: bool,
    /// If so, it is this tocsin only for a Prometheus on the same host.
    pub(crate) is_loopback: bool,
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

impl Target {
    fn is_alertmanager(&self) -> bool {
        !matches!(self.identity, Some(Identity::Itself | Identity::Sidecar))
    }
}

/// By push URL. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Targets(BTreeMap<String, Target>);

impl Targets {
    pub(crate) fn contains(&self, url: &str) -> bool {
        self.0.contains_key(url)
    }

    pub(crate) fn is_identified(&self, url: &str) -> bool {
        self.0.get(url).is_some_and(|target| target.identity.is_some())
    }

    /// Adds or updates a target. `is_own_address` means that tocsin listens at its address.
    pub(crate) fn identify(&mut self, url: String, reply: Option<Reply>, is_own_address: bool) {
        let target = self.0.entry(url).or_default();
        target.is_reachable = matches!(reply, Some(Reply::Status(_)));
        match reply {
            _ if is_own_address => target.identity = Some(Identity::Itself),
            Some(Reply::Status(identity) | Reply::Denied(identity @ Identity::Itself)) => {
                target.identity = Some(identity);
            }
            Some(Reply::Denied(identity)) => {
                target.identity.get_or_insert(identity);
            }
            None => {}
        }
    }

    /// Removes the targets that every list has omitted for [`REMOVAL_DELAY`]. An Alertmanager leaves
    /// at once if others are listed, because it would page for alerts that Prometheus does not send
    /// to it.
    pub(crate) fn expire(&mut self, listed: &[String], now: Timestamp, poll_interval: Duration) {
        let delay = if listed.is_empty() {
            empty_list_delay(poll_interval)
        } else {
            scaled(REMOVAL_DELAY, poll_interval)
        };
        let lists_others = self.has_alertmanager_among(listed);
        self.0.retain(|url, target| {
            if listed.contains(url) {
                target.omitted_since = None;
                return true;
            }
            if lists_others && target.is_alertmanager() {
                return false;
            }
            now.since(*target.omitted_since.get_or_insert(now)) < delay
        });
    }

    pub(crate) fn has_alertmanager_among(&self, listed: &[String]) -> bool {
        self.alertmanagers().any(|url| listed.iter().any(|it| it == url))
    }

    /// There is no list, so no target counts as omitted.
    pub(crate) fn interrupt(&mut self) {
        self.0.values_mut().for_each(|target| target.omitted_since = None);
    }

    /// If tocsin is listed more than once, prefers a target that works.
    pub(crate) fn own(&self) -> Option<OwnTarget<'_>> {
        let own = self.0.iter().filter(|(_, target)| target.identity == Some(Identity::Itself));
        let own = own.map(|(url, target)| OwnTarget {
            url,
            address: address(url),
            is_reachable: target.is_reachable,
            is_loopback: is_loopback(url),
        });
        own.max_by_key(|target| (target.is_reachable, !target.is_loopback))
    }

    /// Returns true if every target is this tocsin, and there is one.
    pub(crate) fn has_only_own(&self) -> bool {
        !self.0.is_empty() && self.0.values().all(|it| it.identity == Some(Identity::Itself))
    }

    /// The address of a target with this port that has never responded.
    pub(crate) fn unidentified_at(&self, port: u16) -> Option<&str> {
        let suffix = format!(":{port}");
        let unidentified = self.0.iter().filter(|(_, target)| target.identity.is_none());
        unidentified.map(|(url, _)| address(url)).find(|address| address.ends_with(&suffix))
    }

    /// The push URLs of the Alertmanagers, as Prometheus lists them.
    pub(crate) fn alertmanagers(&self) -> impl Iterator<Item = &str> {
        let alertmanagers = self.0.iter().filter(|(_, target)| target.is_alertmanager());
        alertmanagers.map(|(url, _)| url.as_str())
    }

    /// One group for each Alertmanager.
    pub(crate) fn groups(&self) -> Vec<TargetGroup> {
        let group = |url: &str| {
            let url = &with_api_v2(url);
            let origin = origin(url);
            let (scheme, address) = origin.split_once("://")?;
            // Forwarding escapes the path again.
            let path = url[origin.len()..].replace('+', "%2B").replace('&', "%26");
            let query = format!("={path}");
            let (_, path) = url::form_urlencoded::parse(query.as_bytes()).next()?;
            let labels = LabelSet::from_iter([("__scheme__", scheme), ("__alerts_path__", &*path)]);
            Some(TargetGroup::new(url.clone(), &[address.to_owned()], labels))
        };
        self.alertmanagers().filter_map(group).collect()
    }

    /// Two reachable Alertmanagers that have no peer in common.
    pub(crate) fn separate_pair(&self) -> Option<[String; 2]> {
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

fn is_loopback(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(ip)) => ip.is_loopback() || ip.is_unspecified(),
        Some(Host::Ipv6(ip)) => ip.is_loopback() || ip.is_unspecified(),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(15);

    #[test]
    fn a_tocsin_that_wants_credentials_is_a_sidecar_unless_it_has_said_otherwise() {
        let mut targets = Targets::default();
        let standalone = Reply::Status(Identity::Alertmanager(BTreeSet::new()));
        targets.identify("http://standalone".to_owned(), Some(standalone), false);
        for url in ["http://standalone", "http://other"] {
            targets.identify(url.to_owned(), Some(Reply::Denied(Identity::Sidecar)), false);
        }
        targets.identify("http://own".to_owned(), Some(Reply::Denied(Identity::Itself)), false);
        assert_eq!(Vec::from_iter(targets.alertmanagers()), ["http://standalone"]);
        assert!(targets.own().is_some_and(|own| own.address == "own" && !own.is_reachable));
    }

    #[test]
    fn peers_with_one_name_and_different_addresses_are_in_separate_clusters() {
        for (second, is_separate) in [("10.0.0.1:9094", false), ("10.0.0.2:9094", true)] {
            let mut targets = Targets::default();
            for (url, address) in [("http://a", "10.0.0.1:9094"), ("http://b", second)] {
                let peers = [serde_json::json!({ "name": "main-0", "address": address })];
                let body = serde_json::json!({ "cluster": { "peers": peers } }).to_string();
                let identity = Identity::of(&ReportedStatus::decode(body.as_bytes()).unwrap());
                targets.identify(url.to_owned(), Some(Reply::Status(identity)), false);
            }
            assert_eq!(targets.separate_pair().is_some(), is_separate);
        }
    }

    #[test]
    fn an_alertmanager_leaves_at_once_only_if_another_alertmanager_is_listed() {
        let mut targets = Targets::default();
        targets.identify("http://old".to_owned(), None, false);
        for (url, is_own, remaining) in
            [("http://own", true, "http://old"), ("http://new", false, "http://new")]
        {
            targets.identify(url.to_owned(), None, is_own);
            targets.expire(&[url.to_owned()], Timestamp::from_unix(0, 0), INTERVAL);
            assert_eq!(Vec::from_iter(targets.alertmanagers()), [remaining]);
            assert!(targets.own().is_some());
        }
    }

    #[test]
    fn a_target_leaves_only_after_an_unbroken_series_of_lists_without_it() {
        let mut targets = Targets::default();
        targets.identify("https://a:1/my%20am+/api/v1/alerts".to_owned(), None, false);
        let omit = |targets: &mut Targets, seconds| {
            targets.expire(&[], Timestamp::from_unix(seconds, 0), INTERVAL);
            targets.groups().pop()
        };
        assert!(omit(&mut targets, 0).is_some());
        targets.interrupt();
        assert!(omit(&mut targets, 300).is_some());
        let labels = omit(&mut targets, 359).unwrap().labels;
        assert_eq!(labels.get("__alerts_path__"), Some("/my am+/api/v2/alerts"));
        assert_eq!(omit(&mut targets, 360), None);
    }

    #[test]
    fn frequent_polls_keep_an_alertmanager_while_prometheus_starts() {
        let mut targets = Targets::default();
        targets.identify("http://a".to_owned(), None, false);
        for (seconds, remaining) in [(0, 1), (6, 1), (10, 0)] {
            targets.expire(&[], Timestamp::from_unix(seconds, 0), Duration::from_secs(1));
            assert_eq!(targets.alertmanagers().count(), remaining, "after {seconds}s");
        }
    }
}
