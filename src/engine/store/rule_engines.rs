//! Rule engines that have fallen silent.
//!
//! A rule engine repeats what fires until it is resolved. If all alerts that fired when it was last heard time out, it
//! is down or cannot reach us: nothing says that they are over. It has some minutes more, since one that has just started
//! holds back what has a `for`. It is silent until it is heard again, or for a day; then it is taken for gone.
//!
//! A rule engine is known by where the `generatorURL` of its alerts leads, such as `http://prometheus-0:9090`. Who gives
//! none, or leaves `endsAt` out, need not repeat anything and is not watched; nor is who was heard only once, or whose
//! alerts another has taken over since: a new pod has a new name. Only what was heard since our own start
//! counts, so nothing of this is in the journal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::alerts::{Alerts, StoredAlert};
use crate::model::{Alert, Change, LabelSet, Timestamp};

/// The name of the alert that we notify of it.
pub(super) const ALERT_NAME: &str = "RuleEngineSilent";
/// How many rule engines are watched. A push can name any.
const MAX_RULE_ENGINES: usize = 100;
/// The longest name, in bytes.
const MAX_NAME_BYTES: usize = 256;
/// How long a rule engine is called silent.
const MAX_SILENT_DURATION: Duration = Duration::from_hours(24);

/// How many times as long as its alerts fire without a repeat a rule engine may say nothing. With Prometheus that is twelve
/// minutes: after its own start alerts with a `for` of less than ten minutes begin anew, the others go on.
const SILENT_AFTER_PERIODS: u32 = 3;

/// A rule engine that has fallen silent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SilentRuleEngine {
    /// Where its alerts come from.
    pub name: Box<str>,
    /// When it was last heard.
    pub heard_at: Timestamp,
    /// How many of its alerts timed out while they fired.
    pub alerts: usize,
}

/// The rule engines whose alerts fire, and those that are silent.
#[derive(Debug, Default)]
pub(crate) struct RuleEngines(BTreeMap<Box<str>, RuleEngine>);

#[derive(Debug)]
struct RuleEngine {
    heard_at: Timestamp,
    /// For how long its alerts fire without a repeat.
    validity: Duration,
    check_at: Timestamp,
    /// How many of its alerts have timed out since it was heard.
    timed_out: usize,
    /// How many alerts it left firing; 0 while it is not silent.
    left_firing: usize,
    /// Whether it was heard more than once.
    has_resent: bool,
    /// Whether another repeats its alerts since it was last heard.
    is_replaced: bool,
}

impl RuleEngines {
    /// Takes note of who sent these alerts. Gives the rule engines that were silent, or that nothing was known of.
    pub(crate) fn record_push(&mut self, now: Timestamp, alerts: &[Alert]) -> Vec<Box<str>> {
        let mut returned = Vec::new();
        // Alerts of one rule share the text. Without looking at that first, this would be a tenth of what a repeat costs.
        let is_same = |left: &Alert, right: &Alert| {
            Arc::ptr_eq(&left.generator_url, &right.generator_url) || name(left) == name(right)
        };
        for alerts in alerts.chunk_by(is_same) {
            let Some(name) = alerts.first().and_then(name) else { continue };
            let firing =
                alerts.iter().filter(|alert| is_resent(alert) && !alert.is_resolved_at(now));
            let validity = firing.map(|alert| alert.ends_at.since(now)).max();
            let is_full = self.0.len() >= MAX_RULE_ENGINES;
            let Some(known) = self.0.get_mut(name) else {
                returned.push(name.into());
                if let Some(validity) = validity.filter(|_| !is_full) {
                    let known = RuleEngine {
                        heard_at: now,
                        validity,
                        check_at: round_up_to_second(now + validity),
                        timed_out: 0,
                        left_firing: 0,
                        has_resent: false,
                        is_replaced: false,
                    };
                    self.0.insert(name.into(), known);
                }
                continue;
            };
            if known.left_firing > 0 {
                returned.push(name.into());
            }
            known.has_resent |= known.heard_at < now;
            known.is_replaced = false;
            known.validity = validity.unwrap_or(known.validity);
            known.heard_at = now;
            known.check_at = round_up_to_second(now + known.validity);
            known.timed_out = 0;
            known.left_firing = 0;
        }
        returned
    }

    /// An alert was pushed that another rule engine may have pushed before. Gives that one if it was silent.
    pub(crate) fn record_takeover(&mut self, before: &Alert, alert: &Alert) -> Option<Box<str>> {
        if Arc::ptr_eq(&before.generator_url, &alert.generator_url) || name(before) == name(alert) {
            return None;
        }
        let former = name(before)?;
        let known = self.0.get_mut(former)?;
        if known.left_firing > 0 {
            self.0.remove(former);
            return Some(former.into());
        }
        known.is_replaced = true;
        None
    }

    /// Time passed of which we know nothing: who was not silent before has to be heard first.
    pub(crate) fn forget(&mut self) {
        self.0.retain(|_, known| known.left_firing > 0);
    }

    /// When [`Self::check`] has something to do next.
    pub(crate) fn next_check(&self) -> Option<Timestamp> {
        self.0.values().map(|known| known.check_at).min()
    }

    /// Looks at those that have not been heard for as long as their alerts fire without a repeat. Gives the ones that are
    /// silent from now on.
    pub(crate) fn check(
        &mut self,
        now: Timestamp,
        started_at: Timestamp,
        alerts: &Alerts,
    ) -> Vec<SilentRuleEngine> {
        let is_due = |known: &&RuleEngine| known.check_at <= now && known.left_firing == 0;
        let mut fired: BTreeMap<&str, (usize, Timestamp)> = BTreeMap::new();
        let firing = alerts.iter().filter(|stored| {
            stored.phase == Change::Firing
                && stored.alert.updated_at >= started_at
                && is_resent(&stored.alert)
        });
        for StoredAlert { alert, .. } in firing {
            let Some(name) = name(alert) else { continue };
            if self.0.get(name).filter(is_due).is_some_and(|known| alert.ends_at > known.heard_at) {
                let (count, last) = fired.entry(name).or_insert((0, Timestamp::ZERO));
                *count = *count + 1;
                *last = alert.ends_at.max(*last);
            }
        }
        let mut silent = Vec::new();
        self.0.retain(|name, known| {
            if known.check_at > now {
                return true;
            }
            let (alerts, last) = fired.get(&**name).copied().unwrap_or_default();
            known.timed_out = known.timed_out.max(alerts);
            if known.left_firing > 0
                || known.timed_out == 0
                || !known.has_resent
                || known.is_replaced
            {
                return false;
            }
            let silent_at = last.max(known.heard_at + known.validity * SILENT_AFTER_PERIODS);
            if silent_at > now {
                known.check_at = round_up_to_second(silent_at);
            } else {
                known.left_firing = known.timed_out;
                known.check_at = now + MAX_SILENT_DURATION;
                let name = name.clone();
                let heard_at = known.heard_at;
                let alerts = known.left_firing;
                silent.push(SilentRuleEngine { name, heard_at, alerts });
            }
            true
        });
        silent
    }

    /// Those that are silent, by name.
    pub(crate) fn silent(&self) -> impl Iterator<Item = SilentRuleEngine> {
        self.0.iter().filter(|(_, known)| known.left_firing > 0).map(|(name, known)| {
            SilentRuleEngine {
                name: name.clone(),
                heard_at: known.heard_at,
                alerts: known.left_firing,
            }
        })
    }
}

/// The alert by which people are notified; it fires until the rule engine is heard again.
pub(crate) fn silent_alert(silent: &SilentRuleEngine, now: Timestamp) -> Alert {
    let SilentRuleEngine { name, heard_at, alerts } = silent;
    let summary = format!("The rule engine {name} has fallen silent");
    let description = format!(
        "It was last heard at {}, when {alerts} of its alerts fired. They have timed out since; nothing says that they are \
         over, and nobody is notified of what else it would find. It is down, it cannot reach tocsin, or the rules of these \
         alerts were removed.",
        heard_at.to_rfc3339_millis()
    );
    Alert {
        labels: labels_of(name),
        annotations: LabelSet::from_iter([
            ("summary", summary.as_str()),
            ("description", description.as_str()),
        ]),
        starts_at: now,
        ends_at: now + MAX_SILENT_DURATION,
        updated_at: now,
        generator_url: "".into(),
        timeout: false,
    }
}

/// That alert, once the rule engine is heard again.
pub(crate) fn resolved_silent_alert(rule_engine: &str, now: Timestamp) -> Alert {
    Alert {
        labels: labels_of(rule_engine),
        annotations: LabelSet::default(),
        starts_at: now,
        ends_at: now,
        updated_at: now,
        generator_url: "".into(),
        timeout: false,
    }
}

fn labels_of(rule_engine: &str) -> LabelSet {
    LabelSet::from_iter([
        ("alertname", ALERT_NAME),
        ("rule_engine", rule_engine),
        ("severity", "critical"),
    ])
}

/// Whether its sender has to repeat the alert while it fires.
fn is_resent(alert: &Alert) -> bool {
    !alert.timeout && !alert.ends_at.is_zero()
}

/// Scheme and host of the generator URL, unless there is a password in it.
fn name(alert: &Alert) -> Option<&str> {
    let url = &*alert.generator_url;
    let host = url.find("://")? + 3;
    let end = url[host..].find(['/', '?', '#']).map_or(url.len(), |end| host + end);
    let name = &url[..end];
    (end > host && end <= MAX_NAME_BYTES && !name.contains('@')).then_some(name)
}

/// The whole second that is not before `time`. A check looks through the store, so there is one in a second at most.
fn round_up_to_second(time: Timestamp) -> Timestamp {
    let second = Timestamp::from_unix(time.unix_seconds(), 0);
    if second < time { second + Duration::from_secs(1) } else { second }
}
