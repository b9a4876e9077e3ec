//! What confirmation needs from an Alertmanager's `/api/v2/status`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::config::alertmanager::Outline;
use crate::confirm::{ReadConfig, UnknownReason};
use crate::engine::{Plan, PlanDefinition};
use crate::model::{ReportedStatus, Timestamp, parse_version, truncate_for_display};

/// The field `tocsin` of a tocsin's status: what `config.original` does not show.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryStatus {
    /// `always`, `fallback`, `shadow`, or `never` without an `alertmanager.yml`.
    pub(crate) notifies: String,
    /// Whether it changes the labels of the alerts that it receives.
    pub(crate) relabels: bool,
    /// The kind of each integration, by receiver. `config.original` omits tocsin's own kinds and
    /// those that use environment variables.
    pub(crate) integrations: BTreeMap<String, Vec<String>>,
}

/// An Alertmanager whose notification log or counters can confirm alerts.
#[derive(Debug)]
pub(crate) struct Status {
    pub(crate) started_at: Timestamp,
    /// `None` if clustering is off.
    pub(crate) member: Option<Member>,
    /// The size of its cluster.
    pub(crate) peers: usize,
    pub(crate) plan: Arc<Plan>,
    pub(crate) reports_time_mutes: bool,
    pub(crate) is_tocsin: bool,
}

/// An Alertmanager's name in its cluster, and the address that it advertises there.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) address: Option<SocketAddr>,
}

/// Compiles an Alertmanager's configuration only when it changes.
#[derive(Debug, Default)]
pub(crate) struct PlanCache {
    source: (String, Option<DeliveryStatus>),
    plan: Option<Result<Arc<Plan>, UnknownReason>>,
    /// The result for the last status.
    pub(crate) latest: Option<ReadConfig>,
}

impl Status {
    /// The error says why the target gives no evidence, and what to change.
    pub(crate) fn parse(body: &[u8], plans: &mut PlanCache) -> Result<Self, UnknownReason> {
        let not_a_status = |error: &str| {
            let error = truncate_for_display(error);
            let cause = format!("/api/v2/status is not an Alertmanager's status ({error})");
            UnknownReason::new(cause, "check the target")
        };
        let status =
            ReportedStatus::decode(body).map_err(|error| not_a_status(&error.to_string()))?;
        let started_at =
            status.started_at.ok_or_else(|| not_a_status("it has no valid `uptime`"))?;

        let tocsin = DeliveryStatus::deserialize(&status.tocsin).ok();
        if status.is_tocsin {
            check_tocsin(tocsin.as_ref())?;
        }

        Ok(Self {
            started_at,
            peers: status.peers.len(),
            member: Member::of(&status),
            reports_time_mutes: has_muted_by(&status.version),
            is_tocsin: status.is_tocsin,
            plan: plans.get((status.config.unwrap_or_default(), tocsin))?,
        })
    }
}

fn check_tocsin(status: Option<&DeliveryStatus>) -> Result<(), UnknownReason> {
    match status {
        None => Err(UnknownReason::new(
            "the target is a tocsin that does not report whether it notifies",
            "upgrade it to 0.3 or later",
        )),
        Some(status) if status.notifies != "always" => Err(UnknownReason::new(
            "the target is a tocsin that does not itself notify of all alerts",
            "set --delivery.pagers on the tocsin that forwards to the Alertmanagers",
        )),
        Some(status) if status.relabels => Err(UnknownReason::new(
            "the target is a tocsin that changes the alerts' labels",
            "start it with --alerts.relabel=false, and relabel here",
        )),
        // A configuration has at least one receiver.
        Some(status) if status.integrations.is_empty() => Err(UnknownReason::new(
            "the target is a tocsin that hides its configuration from this one",
            "add this tocsin's user to the target's group",
        )),
        Some(_) => Ok(()),
    }
}

/// Alertmanager reports `mutedBy` from 0.28.
fn has_muted_by(version: &str) -> bool {
    parse_version(version) >= Some((0, 28))
}

impl Member {
    fn of(status: &ReportedStatus) -> Option<Self> {
        let name = status.cluster_name.clone()?;
        let own = status.peers.iter().find(|peer| peer.name == name);
        Some(Self { name, address: own.and_then(|peer| peer.address.parse().ok()) })
    }
}

impl PlanCache {
    fn get(
        &mut self,
        source: (String, Option<DeliveryStatus>),
    ) -> Result<Arc<Plan>, UnknownReason> {
        if self.source != source {
            *self = Self { source, ..Self::default() };
        }
        let (text, tocsin) = &self.source;
        let compile = || {
            compile(text, tocsin.as_ref()).map_err(|error| {
                let error = truncate_for_display(error.lines().next().unwrap_or_default());
                let cause = format!("cannot read the configuration in /api/v2/status ({error})");
                UnknownReason::new(cause, "change that part, or upgrade tocsin")
            })
        };
        let plan = self.plan.get_or_insert_with(compile).clone();
        self.latest = Some(plan.clone().map_or(ReadConfig::NotUnderstood, ReadConfig::Understood));
        plan
    }
}

pub(crate) fn compile(text: &str, tocsin: Option<&DeliveryStatus>) -> Result<Arc<Plan>, String> {
    let mut outline = Outline::parse(text).map_err(|error| error.to_string())?;
    if let Some(tocsin) = tocsin {
        outline.integrations.clone_from(&tocsin.integrations);
    }
    let plan = Plan::new(PlanDefinition::from_outline(&outline));
    plan.map(Arc::new).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::model::LabelSet;

    const CONFIG: &str = "
global: {future_key: 1, smtp_auth_password_file: /nonexistent}
route:
  receiver: rest
  future_key: [1]
  routes:
  - receiver: unowned
    match_re: {team: null, zone: a|b}
    group_interval: 30m
    mute_time_intervals: [never]
  - receiver: db
    matchers: ['team=\"db\"']
receivers:
- name: rest
- name: unowned
  pigeon_configs: [{loft: <secret>}]
- name: db
  webhook_configs: [{url: <secret>}, {url_file: /nonexistent}]
templates: ['[']
time_intervals:
- {name: never, time_intervals: [{location: Nowhere/Known}]}
";

    fn response() -> Value {
        json!({
            "uptime": "2026-01-01T00:00:00.000Z",
            "cluster": { "name": "b", "peers": [
                { "name": "a", "address": "10.0.0.1:9094" },
                { "name": "b", "address": "[fd00::2]:9095" },
            ] },
            "config": { "original": CONFIG },
            "versionInfo": { "version": "0.28.1+ds" },
        })
    }

    fn parse(response: &Value, plans: &mut PlanCache) -> Result<Status, UnknownReason> {
        Status::parse(response.to_string().as_bytes(), plans)
    }

    fn notified(plan: &Plan, labels: &[(&str, &str)]) -> String {
        let receivers = plan.receivers_of(&labels.iter().copied().collect::<LabelSet>());
        let integrations = &plan.receiver(&receivers[0]).unwrap().integrations;
        let ids: Vec<_> = integrations.iter().map(|(id, _)| id.to_string()).collect();
        ids.join(" ")
    }

    #[test]
    fn a_newer_configuration_gives_each_alerts_integrations() {
        let status = parse(&response(), &mut PlanCache::default()).unwrap();
        assert_eq!(status.member.unwrap().address.unwrap().to_string(), "[fd00::2]:9095");
        assert_eq!(notified(&status.plan, &[("zone", "a")]), "unowned/pigeon/0");
        assert_eq!(notified(&status.plan, &[("zone", "a"), ("team", "web")]), "");
        assert_eq!(notified(&status.plan, &[("team", "db")]), "db/webhook/0 db/webhook/1");
        let route = status.plan.routes.iter().nth(1).unwrap();
        assert_eq!(route.options.group_interval.as_secs(), 1800);
        assert_eq!(route.options.mute_time_intervals, [Arc::from("never")]);
    }

    #[test]
    fn only_the_mutes_that_can_be_read_are_copied() {
        let mutes = "
- {name: night, time_intervals: [{times: [{start_time: '00:00', end_time: '06:00'}]}]}
- {name: empty, time_intervals: [{}]}
- {name: local, time_intervals: [{weekdays: [monday], location: Local}]}
inhibit_rules:
- {source_matchers: ['a=\"1\"'], target_match: {b: '2'}, equal: [zone]}
- {source_matchers: ['a=\"1\"'], target_matchers: ['b=\"3\"'], future_condition: true}
- {source_matchers: ['a=~\"(\"'], target_matchers: ['b=\"4\"']}
";
        let config = CONFIG.replace("[never]", "[never, night, empty, local]") + mutes;
        let mut response = response();
        response["config"]["original"] = config.into();
        let plan = parse(&response, &mut PlanCache::default()).unwrap().plan;
        let is_empty = |name| plan.time_intervals.is_empty(name);
        assert_eq!(["never", "night", "empty", "local"].map(is_empty), [true, false, true, true]);
        let [rule] = &plan.inhibit_rules[..] else { panic!("{:?}", plan.inhibit_rules) };
        assert_eq!((rule.target_matchers[0].value(), &rule.equal[..]), ("2", &["zone".into()][..]));
    }

    #[test]
    fn the_configuration_is_known_with_clustering_off() {
        let (mut response, mut plans) = (response(), PlanCache::default());
        response["cluster"] = json!({ "status": "disabled" });
        assert!(parse(&response, &mut plans).unwrap().member.is_none());
        assert!(matches!(plans.latest, Some(ReadConfig::Understood(_))));
    }

    #[test]
    fn the_plan_is_compiled_again_only_when_the_text_changes() {
        let (mut response, mut plans) = (response(), PlanCache::default());
        let first = parse(&response, &mut plans).unwrap().plan;
        assert!(Arc::ptr_eq(&first, &parse(&response, &mut plans).unwrap().plan));
        response["config"]["original"] = CONFIG.replace("team=\"db\"", "team=\"sql\"").into();
        assert_eq!(notified(&parse(&response, &mut plans).unwrap().plan, &[("team", "db")]), "");
    }

    #[test]
    fn a_tocsin_lists_the_integrations_that_its_configuration_omits() {
        let mut response = response();
        response["versionInfo"]["branch"] = "tocsin".into();
        let integrations = json!({ "rest": ["exec"], "unowned": [], "db": [] });
        response["tocsin"] =
            json!({ "notifies": "always", "relabels": false, "integrations": integrations });
        let status = parse(&response, &mut PlanCache::default()).unwrap();
        assert_eq!(notified(&status.plan, &[]), "rest/exec/0");
    }

    #[test]
    fn each_unusable_status_says_what_to_change() {
        let tocsin = |notifies, relabels| json!({ "notifies": notifies, "relabels": relabels, "integrations": {} });
        for (is_tocsin, key, value, advice) in [
            (false, "config", json!({ "original": "" }), "no route provided"),
            (false, "config", json!({ "original": "route: {receiver: x}" }), "undefined receiver"),
            (false, "uptime", Value::Null, "check the target"),
            (true, "tocsin", Value::Null, "upgrade it"),
            (true, "tocsin", tocsin("shadow", false), "does not itself notify"),
            (true, "tocsin", tocsin("always", true), "--alerts.relabel=false"),
            (true, "tocsin", tocsin("always", false), "the target's group"),
        ] {
            let mut response = response();
            response["versionInfo"]["branch"] = if is_tocsin { "tocsin" } else { "HEAD" }.into();
            response[key] = value;
            let reason = parse(&response, &mut PlanCache::default()).unwrap_err();
            assert!(reason.contains(advice), "{reason}");
        }
    }

    #[test]
    fn time_mutes_are_reported_from_0_28() {
        let versions = ["0.27.0", "0.9.1", "", "main", "0.28.0-rc.0", "v0.33.1", "1.0.0"];
        assert_eq!(versions.map(has_muted_by), [false, false, false, false, true, true, true]);
    }
}
