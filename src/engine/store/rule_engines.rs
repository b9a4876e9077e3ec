//! Detects rule engines that have stopped pushing, and that have no always-firing `Watchdog` alert
//! to show that. tocsin then raises the alert `RuleEngineSilent`, or no one would notice that
//! alerting has stopped.
//!
//! A rule engine resends firing alerts until they resolve. If all of its alerts time out instead,
//! it is down or cannot reach tocsin, and the alerts may well still be real. It gets a few more
//! minutes, because a restarted rule engine holds back alerts that have a `for`. It then counts as
//! *silent* until it pushes again, or for a day.
//!
//! A rule engine is identified by [`Alert::sender`]. These senders are not watched:
//!
//! - those that omit `generatorURL` or `endsAt`, and so need not resend;
//! - those with a dead man's switch alert, which the daemon watches by its labels;
//! - all, once `--prometheus.url` polls one: the daemon has better evidence about that one, and the
//!   others may just have restarted;
//! - those that have pushed only once;
//! - senders of one-off alerts, which may stop pushing because their job has recovered;
//! - those whose alerts another sender has taken over, as a replaced pod does.
//!
//! A ruler can serve several tenants. Each gets its own alert, so that no other tenant is paged.
//!
//! Only pushes since startup count, so none of this state is journaled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::alerts::Alerts;
use super::ends::Audience;
use crate::config::TENANT_LABEL;
use crate::model::{Alert, Change, LabelSet, Timestamp};

/// The name of tocsin's alert about a dead rule engine.
pub const RULE_ENGINE_SILENT: &str = "RuleEngineSilent";
/// A push can name any number of rule engines, so the number watched is limited.
pub(in crate::engine) const MAX_RULE_ENGINES: usize = 100;
/// A push can name any number of tenants too.
const MAX_TENANTS: usize = 1_000;
/// The characters that end the host of a URL.
const AFTER_HOST: [char; 3] = ['/', '?', '#'];
/// After this long, a silent rule engine is assumed to have been removed.
pub(crate) const MAX_SILENT_DURATION: Duration = Duration::from_hours(24);

/// A rule engine is silent after this many validity periods without a push. For Prometheus that is
/// 12m. After a restart, it resends alerts with a `for` of 10m or more at once, and lets the others
/// start over.
pub(crate) const SILENT_AFTER_PERIODS: u32 = 3;

/// A rule engine that has stopped pushing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SilentRuleEngine {
    /// See [`Alert::sender`].
    pub name: Box<str>,
    /// The time of its last push.
    pub last_push_at: Timestamp,
    /// How many of its firing alerts timed out.
    pub alerts: usize,
}

/// The rule engines that have firing alerts or are silent.
#[derive(Debug, Default)]
pub(crate) struct RuleEngines {
    known: BTreeMap<Box<str>, RuleEngine>,
    /// Whether `--prometheus.url` polls a rule engine.
    is_polling: bool,
    /// The senders whose Watchdog the daemon watches. The store does not show them all: a Watchdog
    /// may have resolved or timed out before the sender's other alerts did.
    pub(in crate::engine) with_watchdog: BTreeSet<Box<str>>,
}

#[derive(Debug)]
struct RuleEngine {
    last_push_at: Timestamp,
    /// How long its alerts stay firing without a resend.
    validity: Duration,
    check_at: Timestamp,
    /// How many of its alerts have timed out since its last push.
    timed_out: usize,
    /// How many alerts had timed out when it went silent. 0 while it is not silent.
    left_firing: usize,
    /// Whether it has pushed more than once.
    has_resent: bool,
    /// Whether another sender has pushed its alerts since its last push.
    is_replaced: bool,
    /// The tenants of its pushes. The empty name stands for a push without one.
    tenants: BTreeSet<Box<str>>,
}

impl RuleEngine {
    fn resolves(&self, name: &str, now: Timestamp) -> impl Iterator<Item = Alert> {
        self.tenants.iter().map(move |tenant| resolved_silent_alert(name, tenant, now))
    }
}

impl RuleEngines {
    pub(crate) fn stop_watching(&mut self) {
        self.is_polling = true;
    }

    /// Records a push. Returns the resolves of `RuleEngineSilent` for the senders that were silent or
    /// unknown.
    pub(crate) fn record_push(&mut self, now: Timestamp, alerts: &[Alert]) -> Vec<Alert> {
        let mut returned = Vec::new();
        for (name, alerts) in runs_by_name(alerts) {
            let tenant = alerts.first().and_then(|it| it.labels.get(TENANT_LABEL));
            let tenant = tenant.unwrap_or_default();
            let firing =
                alerts.iter().filter(|alert| is_resent(alert) && !alert.is_resolved_at(now));
            let validity = firing.map(|alert| alert.ends_at.since(now)).max();
            let is_full = self.known.len() >= MAX_RULE_ENGINES;
            let Some(known) = self.known.get_mut(name) else {
                // An earlier release may have raised `RuleEngineSilent` without the tenant.
                returned.push(resolved_silent_alert(name, "", now));
                if !tenant.is_empty() {
                    returned.push(resolved_silent_alert(name, tenant, now));
                }
                if let Some(validity) = validity.filter(|_| !is_full) {
                    let known = RuleEngine {
                        last_push_at: now,
                        validity,
                        check_at: round_up_to_second(now + validity),
                        timed_out: 0,
                        left_firing: 0,
                        has_resent: false,
                        is_replaced: false,
                        tenants: BTreeSet::from([tenant.into()]),
                    };
                    self.known.insert(name.into(), known);
                }
                continue;
            };

            if known.left_firing > 0 {
                returned.extend(known.resolves(name, now));
            }
            if !known.tenants.contains(tenant) && known.tenants.len() < MAX_TENANTS {
                known.tenants.insert(tenant.into());
                returned.push(resolved_silent_alert(name, tenant, now));
            }

            known.has_resent |= known.last_push_at < now;
            known.is_replaced = false;
            known.validity = validity.unwrap_or(known.validity);
            known.last_push_at = now;
            known.check_at = round_up_to_second(now + known.validity);
            known.timed_out = 0;
            known.left_firing = 0;
        }
        returned
    }

    /// Detects that another sender has taken over an alert. Returns the former sender's resolves if it
    /// was silent.
    pub(crate) fn record_takeover(&mut self, before: &Alert, alert: &Alert) -> Option<Vec<Alert>> {
        if Arc::ptr_eq(&before.generator_url, &alert.generator_url) || name(before) == name(alert) {
            return None;
        }
        let former = name(before)?;
        let known = self.known.get_mut(former)?;
        if known.left_firing > 0 {
            return Some(self.known.remove(former)?.resolves(former, alert.updated_at).collect());
        }
        known.is_replaced = true;
        None
    }

    /// The `RuleEngineSilent` alert for each tenant of a rule engine.
    pub(crate) fn silent_alerts(&self, silent: &SilentRuleEngine, now: Timestamp) -> Vec<Alert> {
        let tenants = self.known.get(&silent.name).into_iter().flat_map(|known| &known.tenants);
        tenants.map(|tenant| silent_alert(silent, tenant, now)).collect()
    }

    /// After downtime or a clock step, forgets the rule engines that are not already silent.
    pub(crate) fn forget(&mut self) {
        self.known.retain(|_, known| known.left_firing > 0);
    }

    /// When [`Self::check`] next has work.
    pub(crate) fn next_check(&self) -> Option<Timestamp> {
        self.known.values().map(|known| known.check_at).min()
    }

    /// Checks the rule engines that have not pushed for a validity period. Returns those that have
    /// just gone silent. `switches` are the names of the dead man's switches.
    pub(crate) fn check(
        &mut self,
        now: Timestamp,
        started_at: Timestamp,
        alerts: &Alerts,
        switches: &[String],
    ) -> Vec<SilentRuleEngine> {
        let is_due = |known: &&RuleEngine| known.check_at <= now && known.left_firing == 0;
        let mut fired: BTreeMap<&str, (usize, Timestamp)> = BTreeMap::new();
        let (mut watched, mut with_switch) = (BTreeSet::new(), BTreeSet::new());
        for stored in alerts.iter().filter(|it| it.phase == Change::Firing && is_resent(&it.alert))
        {
            let Some(name) = name(&stored.alert) else { continue };
            let valid_until = stored.end(Audience::Sender);
            let known = self.known.get(name).filter(is_due);
            if known.is_none_or(|known| valid_until <= known.last_push_at) {
                continue;
            }

            if switches.iter().any(|switch| switch == stored.alert.name()) {
                with_switch.insert(name);
            } else if stored.alert.updated_at >= started_at {
                let (count, last) = fired.entry(name).or_insert((0, Timestamp::ZERO));
                *count += 1;
                *last = valid_until.max(*last);
                watched.extend((!stored.is_event()).then_some(name));
            }
        }
        fired.retain(|name, _| watched.contains(name) && !with_switch.contains(name));

        let mut silent = Vec::new();
        self.known.retain(|name, known| {
            if known.check_at > now {
                return true;
            }

            let (alerts, last) = fired.get(&**name).copied().unwrap_or_default();
            known.timed_out = known.timed_out.max(alerts);
            if known.left_firing > 0
                || known.timed_out == 0
                || !known.has_resent
                || known.is_replaced
                || self.is_polling
                || self.with_watchdog.contains(name)
            {
                return false;
            }

            let silent_at = last.max(known.last_push_at + known.validity * SILENT_AFTER_PERIODS);
            if silent_at > now {
                known.check_at = round_up_to_second(silent_at);
            } else {
                known.left_firing = known.timed_out;
                known.check_at = now + MAX_SILENT_DURATION;
                let name = name.clone();
                let last_push_at = known.last_push_at;
                let alerts = known.left_firing;
                silent.push(SilentRuleEngine { name, last_push_at, alerts });
            }
            true
        });
        silent
    }

    /// The rule engines that become silent unless they push soon, with the time of their last push.
    pub(crate) fn late(&self) -> impl Iterator<Item = (&str, Timestamp)> {
        let is_late = |it: &RuleEngine| it.timed_out > 0 && it.left_firing == 0 && !it.is_replaced;
        let late = self.known.iter().filter(move |(_, known)| is_late(known));
        late.map(|(name, known)| (&**name, known.last_push_at))
    }

    /// The silent rule engines, sorted by name.
    pub(crate) fn silent(&self) -> impl Iterator<Item = SilentRuleEngine> {
        self.known.iter().filter(|(_, known)| known.left_firing > 0).map(|(name, known)| {
            SilentRuleEngine {
                name: name.clone(),
                last_push_at: known.last_push_at,
                alerts: known.left_firing,
            }
        })
    }
}

/// The `RuleEngineSilent` alert. It fires until the rule engine pushes again.
fn silent_alert(silent: &SilentRuleEngine, tenant: &str, now: Timestamp) -> Alert {
    let SilentRuleEngine { name, last_push_at, alerts } = silent;
    let summary = format!("Rule engine {name} has stopped sending alerts");
    let description = format!(
        "Its last push was at {}, with {alerts} firing alerts. They were neither resent \
         nor resolved, and new problems would go unnoticed. Check that the rule engine is \
         running and can reach tocsin, or whether these rules were removed.",
        last_push_at.to_rfc3339_millis()
    );
    Alert {
        annotations: LabelSet::from_iter([("summary", summary), ("description", description)]),
        ends_at: now + MAX_SILENT_DURATION,
        ..resolved_silent_alert(name, tenant, now)
    }
}

/// The resolve of a rule engine's `RuleEngineSilent` alert.
fn resolved_silent_alert(rule_engine: &str, tenant: &str, now: Timestamp) -> Alert {
    let labels =
        [("alertname", RULE_ENGINE_SILENT), ("rule_engine", rule_engine), ("severity", "critical")];
    let tenant = (!tenant.is_empty()).then_some((TENANT_LABEL, tenant));
    Alert::ended(labels.into_iter().chain(tenant).collect(), now)
}

/// Returns true if the sender set `endsAt`, and so must resend the alert while it fires.
pub(in crate::engine) fn is_resent(alert: &Alert) -> bool {
    !alert.timeout && !alert.ends_at.is_zero()
}

/// The name of the alert's rule engine.
pub(in crate::engine) fn name(alert: &Alert) -> Option<&str> {
    alert.sender()
}

/// Returns true if the alert's rule engine has this name. Usually cheaper than [`name`].
#[inline]
pub(in crate::engine) fn has_name(alert: &Alert, name: &str) -> bool {
    if !name.starts_with("http") {
        return alert.sender() == Some(name);
    }
    let rest = alert.generator_url.strip_prefix(name);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(AFTER_HOST))
}

/// Yields each run of consecutive alerts from one rule engine, with its name. Only the first URL of
/// a run is parsed, and a push is usually one run.
fn runs_by_name(mut alerts: &[Alert]) -> impl Iterator<Item = (&str, &[Alert])> {
    std::iter::from_fn(move || {
        let (start, name) =
            alerts.iter().enumerate().find_map(|(index, alert)| Some((index, name(alert)?)))?;
        let length = alerts[start..].iter().take_while(|alert| has_name(alert, name)).count();
        let run;
        (run, alerts) = alerts[start..].split_at(length);
        Some((name, run))
    })
}

/// Rounds up to a whole second. A check scans the store, so at most one runs per second.
fn round_up_to_second(time: Timestamp) -> Timestamp {
    let second = Timestamp::from_unix(time.unix_seconds(), 0);
    if second < time { second + Duration::from_secs(1) } else { second }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_ends_where_the_name_changes() {
        let urls = [
            "",
            "http://a/x",
            "http://a?y",
            "http://a",
            "http://a:1/x",
            "http://a:1@b/x",
            "x",
            "http://a#z",
            "http://ab",
            "/a/graph?g0.expr=http://b",
            "/a/graph",
            "/a/b/graph",
            "/graph?x",
            "/explore?left=1",
            "/explore/a",
        ];
        let alerts = urls.map(|url| Alert {
            generator_url: url.into(),
            ..resolved_silent_alert("", "", Timestamp::ZERO)
        });
        let runs: Vec<_> = runs_by_name(&alerts).map(|(name, run)| (name, run.len())).collect();
        let hosts = [("http://a", 3), ("http://a:1", 1), ("http://a", 1), ("http://ab", 1)];
        assert_eq!(
            runs,
            [&hosts[..], &[("/a", 2), ("/a/b", 1), ("/", 1), ("/explore", 2)]].concat()
        );
    }
}
