//! What tocsin knows about the polled Prometheus.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::own_alert::{HOST, Raised};
use super::pushes::Push;
use crate::engine::SilentRuleEngine;
use crate::model::Timestamp;
use crate::net::Redirect;
use crate::remote::denials::Denials;
use crate::remote::prometheus::server::sender_with_suffix;
use crate::remote::prometheus::targets::{Targets, origin};
use crate::remote::prometheus::{OwnTarget, ReadError, Rule, Server, Settings};

const UNREAD: &str = "Prometheus has not been ready yet";
const MAX_FORMER_SENDERS: usize = 16;

/// `prometheus.json` in the data directory. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct State {
    /// The URL at which its list, or the rules of a server without one, were last read.
    pub(super) ready_url: String,
    /// Whether the server at that URL has a list of Alertmanagers.
    pub(super) has_list: bool,
    pub(super) has_listed_tocsin: bool,
    pub(super) targets: Targets,
    /// Whether forwarding follows the list, which may have no Alertmanager.
    pub(super) is_adopted: bool,
    /// Whether one of them has accepted a request since `clients` gained an element.
    pub(super) has_accepted: bool,
    /// [`Settings::clients`]
    pub(super) clients: Option<BTreeSet<String>>,
    /// [`Settings::text`]
    pub(super) settings: String,
    /// [`Server::sender_suffix`]
    pub(super) origin_suffix: Option<String>,
    /// The sender of its last push.
    pub(super) pushed_as: Option<String>,
    /// The names under which it pushed before its host name or external URL changed, latest first.
    pub(super) former_senders: Vec<String>,
    /// The URL under which it listed tocsin at that push.
    pub(super) pushed_to: Option<String>,
    /// Whether that sender has pushed an alert of one of its rules. Until then it may be another
    /// rule engine that matches the suffix.
    pub(super) is_sender_certain: bool,
    /// While it stores no samples: how many it had appended when it stopped.
    pub(super) stalled_at: Option<u64>,
    /// Whether its alerts have timed out since it last pushed or could be read.
    pub(super) has_timed_out: bool,
    /// For how much of tocsin's running time each poll has found a fault.
    pub(super) silent_for: Duration,
    pub(super) raised: Option<Raised>,
    /// The 401s of its pushes since the last accepted one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) denials: Option<Denials>,
}

/// Its list of Alertmanagers at the last poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum List {
    Unreadable(ReadError),
    /// This kind of server has none, as vmalert and Thanos Ruler.
    Unsupported,
    Empty,
    Read,
}

/// Whether its present list has an Alertmanager, and not only sidecars.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listed {
    /// Also if there is no list.
    Some,
    /// Its discovery may still be starting.
    NoneYet,
    None,
}

/// A rule that must cause pushes.
#[derive(Debug, Clone)]
pub(crate) struct ExpectedPush {
    pub(crate) rule: String,
    /// A push should have arrived since this time. `None` until such a rule has fired for that long.
    pub(crate) due_since: Option<Timestamp>,
}

/// The result of the last poll.
#[derive(Debug, Clone)]
pub(crate) struct Observation {
    pub(crate) url: String,
    /// Whether `--prometheus.http.config.file` is set.
    pub(crate) has_http_config: bool,
    pub(super) state: State,
    pub(crate) ready: Result<(), ReadError>,
    pub(crate) list: List,
    pub(crate) listed: Listed,
    /// [`Metrics::failed_reload`](crate::remote::prometheus::Metrics::failed_reload)
    pub(crate) failed_reload: Option<&'static str>,
    /// Whether the server is Thanos Query, and so no rule engine.
    pub(crate) is_thanos_query: bool,
    pub(super) version: Option<(u32, u32)>,
    /// The capacity of its queue, if that has overflowed lately.
    pub(crate) overflowed_capacity: Option<u64>,
    /// The push URLs of the Alertmanagers for which it counts more and more errors.
    pub(crate) failing_targets: Vec<String>,
    /// The firing rules whose alerts tocsin should have received by now, and has not.
    pub(crate) lacking: BTreeSet<String>,
    pub(super) server: Server,
    /// The last settings that were read, even before a restart.
    pub(super) settings: Arc<Settings>,
    /// Why the last read of the settings failed.
    pub(crate) settings_error: Option<ReadError>,
    /// Why the last read of its metrics failed, unless it has none.
    pub(crate) metrics_error: Option<ReadError>,
    pub(crate) rules: Result<Arc<[Rule]>, String>,
    /// Why the last read of the rules failed.
    pub(super) rules_error: Option<ReadError>,
    pub(crate) rules_read_at: Option<Timestamp>,
    /// Changes with the rules' names, labels and health, but not with their state.
    pub(crate) rules_version: u64,
    /// Whether a rule is firing whose alerts Prometheus sends to every entry.
    pub(crate) has_alerts_to_push: bool,
    pub(crate) expected_push: Option<ExpectedPush>,
    /// Its last push since tocsin's startup.
    pub(crate) last_push_at: Option<Timestamp>,
    /// For a rule engine without a list: when its shortest-lived alert times out without a push.
    pub(super) resend_due_at: Option<Timestamp>,
    /// Two listed Alertmanagers that have long been in separate clusters.
    pub(crate) separate_pair: Option<[String; 2]>,
    /// Whether the backup pages for all alerts that the listed Alertmanagers do not accept.
    pub(crate) is_proven: bool,
    /// The push URLs that Prometheus delivers to, while tocsin cannot connect or log in.
    pub(crate) locked_out: BTreeSet<String>,
    /// Set once a fault has lasted long enough for `RuleEngineSilent`.
    pub(crate) silent: Option<SilentRuleEngine>,
    /// When the last poll that read the rules began.
    pub(super) refreshed_at: Option<Instant>,
}

impl Observation {
    /// The state before the first poll.
    pub(super) fn restored(url: &str, has_http_config: bool, mut state: State) -> Self {
        // What tocsin learned about one Prometheus does not apply after `--prometheus.url` has
        // changed.
        if state.ready_url != url {
            state.has_list = false;
            state.has_listed_tocsin = false;
            state.origin_suffix = None;
            state.pushed_as = None;
            state.former_senders.clear();
            state.is_sender_certain = false;
            state.stalled_at = None;
            state.denials = None;
        }

        Self {
            url: url.to_owned(),
            has_http_config,
            ready: Err(ReadError::other("no response yet")),
            list: List::Unreadable(ReadError::other(UNREAD)),
            listed: Listed::Some,
            failed_reload: None,
            is_thanos_query: false,
            version: None,
            overflowed_capacity: None,
            failing_targets: Vec::new(),
            lacking: BTreeSet::new(),
            server: Server::default(),
            settings: Arc::new(Settings::parse(state.settings.clone()).unwrap_or_default()),
            settings_error: None,
            metrics_error: None,
            rules: Err(UNREAD.to_owned()),
            rules_error: None,
            rules_read_at: None,
            rules_version: 0,
            has_alerts_to_push: false,
            expected_push: None,
            last_push_at: None,
            resend_due_at: None,
            separate_pair: None,
            is_proven: state.has_accepted,
            locked_out: BTreeSet::new(),
            silent: None,
            refreshed_at: None,
            state,
        }
    }

    /// The value of the label `rule_engine`. A sender without a host would name no server.
    pub(crate) fn name(&self) -> &str {
        match self.state.pushed_as.as_deref() {
            Some(sender) if sender.contains("://") => sender,
            _ => origin(&self.url),
        }
    }

    /// The name under which it certainly pushes.
    pub(super) fn sender(&self) -> Option<&str> {
        match self.state.pushed_as.as_deref() {
            Some(sender) if self.state.is_sender_certain && !sender.is_empty() => Some(sender),
            _ => None,
        }
    }

    /// The same, or until its first push the name that its flags imply. That push may be the one
    /// that a restarting Alertmanager misses.
    pub(super) fn expected_sender(&self) -> Option<Box<str>> {
        match self.sender() {
            Some(sender) => Some(sender.into()),
            None => {
                sender_with_suffix(self.state.origin_suffix.as_deref()?, &self.url, self.version)
            }
        }
    }

    /// Finds its last push among those that match its suffix, latest first.
    pub(super) fn record_pushes(&mut self, pushes: &[Push]) {
        self.record_rename();
        let rules = self.rules.as_deref().unwrap_or_default();
        let state = &mut self.state;
        let is_own = |push: &&Push| {
            let name = push.labels.get("alertname").unwrap_or_default();
            let is_known =
                state.is_sender_certain && state.pushed_as.as_ref() == Some(&push.sender);
            is_known || rules.iter().any(|rule| rule.is_named(name))
        };
        let own = pushes.iter().find(is_own);
        if own.is_some() {
            state.is_sender_certain = true;
        }
        // An empty suffix matches every sender.
        let has_suffix = state.origin_suffix.as_ref().is_some_and(|suffix| !suffix.is_empty());
        let last = if has_suffix && !state.is_sender_certain { pushes.first() } else { own };
        if let Some(push) = last {
            if self.last_push_at != Some(push.at) {
                state.pushed_to = state.targets.own().map(|target| target.url.to_owned());
            }
            state.pushed_as = Some(push.sender.clone());
            self.last_push_at = Some(push.at);
        }
    }

    /// Remembers its name once it reports another, as in a recreated container. A push under a new
    /// name would not prove that, because it may be another replica's.
    fn record_rename(&mut self) {
        let sender = self.sender().map(str::to_owned);
        let State { former_senders, origin_suffix: Some(suffix), .. } = &mut self.state else {
            return;
        };
        if let Some(sender) = sender.filter(|sender| !former_senders.contains(sender)) {
            former_senders.insert(0, sender);
        }
        former_senders.retain(|name| !name.ends_with(suffix.as_str()));
        former_senders.truncate(MAX_FORMER_SENDERS);
    }

    /// Why its list, or the rules of a server without one, cannot be read.
    pub(crate) fn read_error(&self) -> Option<&ReadError> {
        match &self.list {
            List::Unreadable(error) => Some(error),
            List::Unsupported => self.rules_error.as_ref(),
            List::Empty | List::Read => None,
        }
    }

    /// See [`Rule::must_push`].
    pub(super) fn pushing_rules(&self, period: Duration) -> impl Iterator<Item = &Rule> {
        let is_relabeling_known = self.has_settings() || self.list == List::Unsupported;
        let rules = self.rules.as_deref().unwrap_or_default().iter();
        rules.filter(move |rule| {
            is_relabeling_known && rule.must_push(&self.settings, &self.server, period)
        })
    }

    /// Returns true if it need not have pushed again by `at`. Only Prometheus reports its resend
    /// delay, so for another rule engine the validity of its alerts decides.
    pub(crate) fn may_resend_after(&self, at: Timestamp) -> bool {
        self.lacking.is_empty() && self.resend_due_at > Some(at)
    }

    /// While tocsin locks Prometheus out: the first 401 of its pushes.
    pub(crate) fn denied_since(&self, now: Timestamp, interval: Duration) -> Option<Timestamp> {
        self.state.denials?.lockout(now, interval)
    }

    /// Includes tocsin's earlier runs.
    pub(crate) fn has_pushed(&self) -> bool {
        self.state.pushed_as.is_some()
    }

    /// Returns true if it lists tocsin under another URL than at its last push.
    pub(crate) fn has_untried_target(&self) -> bool {
        match (self.own_target(), &self.state.pushed_to) {
            (Some(target), Some(url)) => target.url != url,
            _ => false,
        }
    }

    /// `None` if its list is unknown.
    pub(crate) fn lists_tocsin(&self) -> Option<bool> {
        match self.list {
            List::Empty | List::Read => Some(self.own_target().is_some()),
            List::Unreadable(_) | List::Unsupported => None,
        }
    }

    /// Returns true if it lists an Alertmanager, which it then reaches without tocsin.
    pub(crate) fn has_direct_path(&self) -> bool {
        self.listed != Listed::None && self.state.targets.alertmanagers().next().is_some()
    }

    /// The target in its list that is this tocsin.
    pub(crate) fn own_target(&self) -> Option<OwnTarget<'_>> {
        self.state.targets.own()
    }

    /// The address of a target with this port that has never responded to tocsin.
    pub(crate) fn unidentified_target(&self, port: u16) -> Option<&str> {
        self.state.targets.unidentified_at(port)
    }

    /// Its host name, if it reports one that is not tocsin's.
    pub(crate) fn other_host(&self) -> Option<&str> {
        match self.server.host.as_deref() {
            Some(host) if !HOST.is_empty() && host != HOST.as_str() => Some(host),
            _ => None,
        }
    }

    pub(crate) fn stores_no_samples(&self) -> bool {
        self.ready.is_ok() && self.state.stalled_at.is_some()
    }

    /// Returns true if its configuration has been read, even before a restart.
    pub(crate) fn has_settings(&self) -> bool {
        // Earlier releases stored neither `clients` nor the relabeling of entries, and adopted no
        // list that had any.
        self.state.clients.is_some() || self.state.is_adopted
    }

    /// Returns true if an entry of its `alertmanagers` has `alert_relabel_configs` of its own.
    pub(crate) fn relabels_per_entry(&self) -> bool {
        self.settings.relabels_per_entry()
    }

    /// Returns true if the labels that one entry's relabeling changes may reach the other entries.
    pub(crate) fn leaks_relabeling(&self) -> bool {
        self.settings.changes_labels_per_entry() && self.version < Some((3, 7))
    }

    /// See [`Settings::loses_pushes`].
    pub(crate) fn loses_pushes(&self, url: &str, redirect: &Redirect) -> bool {
        self.settings.loses_pushes(url, redirect)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::LabelSet;

    fn push(sender: &str, alertname: &str, seconds: i64) -> Push {
        let labels = LabelSet::from_iter([("alertname", alertname)]);
        Push { sender: sender.to_owned(), at: Timestamp::from_unix(seconds, 0), labels }
    }

    #[test]
    fn another_rule_engine_does_not_stand_in_for_the_polled_one() {
        let mut observed = Observation::restored("http://vmalert", false, State::default());
        observed.rules = Ok(Arc::from([Rule::for_test("Own", &[])]));
        observed.record_pushes(&[push("http://loki", "Logs", 1)]);
        assert_eq!((observed.sender(), observed.has_pushed()), (None, false));
        observed.record_pushes(&[push("http://loki", "Logs", 3), push("http://vm", "Own", 2)]);
        observed.record_pushes(&[push("http://loki", "Logs", 5), push("http://vm", "Removed", 4)]);
        assert_eq!(observed.sender(), Some("http://vm"));
        assert_eq!(observed.last_push_at, Some(Timestamp::from_unix(4, 0)));
    }

    #[test]
    fn a_push_of_the_server_at_another_url_does_not_count() {
        let (ready_url, pushed_as) = ("http://old".to_owned(), Some("http://old".to_owned()));
        let state = State { ready_url, pushed_as, ..State::default() };
        assert!(Observation::restored("http://old", false, state.clone()).has_pushed());
        assert!(!Observation::restored("http://new", false, state).has_pushed());
    }
}
