//! The audit's result. The field names are those of `tocsin audit --json`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use super::arrival::Arrival;
use super::command::{self, Suggestion};
use super::options::AuditOptions;
use super::problems;
use super::read::AuditedSetup;
use crate::check::{Level, Problem, Receiver, Router, RuleAnswer, Watched, count};
use crate::config::PagerList;
use crate::engine::{Paging, Plan};
use crate::model::format_duration;

const RELABELS: &str = "The alerts pass a tocsin that changes their labels. These routes are for the \
                        labels that Prometheus sends.";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AuditReport {
    pub(crate) prometheus: String,
    /// Their URLs, including those that could not be read.
    pub(crate) alertmanagers: Vec<String>,
    /// Whether those URLs are from Prometheus's list, and not from `--alertmanager.url`.
    pub(crate) alertmanagers_listed: bool,
    /// Whether Prometheus reaches them only through a tocsin.
    #[serde(skip)]
    pub(crate) is_through_tocsin: bool,
    /// Set if nothing shows whether alerts arrive, or with which labels.
    pub(crate) caveat: Option<String>,
    /// Advice that is not about a problem.
    pub(crate) tip: Option<String>,
    /// Errors first.
    pub(crate) problems: Vec<Problem>,
    /// Those that known labels reach. The likely pagers come first, and then the busiest.
    /// Those that no rule can reach come last.
    pub(crate) receivers: Vec<ReceiverRules>,
    pub(crate) rules: Vec<RuleAnswer>,
    /// `None` if no rule can reach an integration, or the alerts pass a tocsin with receivers.
    pub(crate) suggestion: Option<Suggestion>,
}

#[derive(Serialize)]
pub(crate) struct ReceiverRules {
    #[serde(flatten)]
    pub(crate) receiver: Arc<Receiver>,
    pub(crate) rules: Vec<String>,
}

impl AuditReport {
    pub(crate) fn new(options: &AuditOptions, setup: &AuditedSetup) -> anyhow::Result<Self> {
        let mut plans = Vec::new();
        for alertmanager in &setup.alertmanagers {
            if !plans.contains(&alertmanager.plan) {
                plans.push(Arc::clone(&alertmanager.plan));
            }
        }
        let settings = setup.settings.clone().unwrap_or_default();
        let paging_with = |pagers: Option<&PagerList>| {
            Paging::with_plans(
                options.paging_flags(pagers),
                &settings.entries(&setup.listed),
                &plans,
            )
        };
        let paging = paging_with(options.pagers.as_ref())?;
        let router = Router::new(&paging, Some(&settings.config), None);
        let rules = router.answers(&setup.rules, None);
        let watched = Watched::new(&paging, options.pagers.as_ref());
        let pagers = command::likely_pagers(options, &paging, &rules);
        let suggested = paging_with(pagers.as_ref())?;
        let severities = command::paging_severities(&suggested, &settings.config, &rules);
        // That tocsin has a backup already, or local routes, which exclude one.
        let has_receivers = setup.passed.iter().any(|tocsin| !tocsin.integrations.is_empty());
        let suggestion = (pagers.as_ref().filter(|_| !has_receivers))
            .map(|it| Suggestion::new(options, setup, it, &severities));

        let mut receivers = by_receiver(&rules);
        receivers.sort_by_cached_key(|ReceiverRules { receiver, rules }| {
            let is_pager =
                |kind: &String| pagers.iter().any(|it| it.contains(&receiver.name, kind));
            Reverse((receiver.integrations.iter().any(is_pager), rules.len()))
        });
        receivers.extend(unreached(&plans, &rules));
        let arrival = Arrival::of(setup);
        let read = setup.alertmanagers.iter().map(|alertmanager| &alertmanager.url);
        Ok(Self {
            prometheus: setup.url.clone(),
            alertmanagers: read
                .chain(setup.unreadable.iter().map(|(url, _)| url))
                .cloned()
                .collect(),
            alertmanagers_listed: options.alertmanager_urls.is_empty(),
            is_through_tocsin: !setup.passed.is_empty(),
            caveat: (setup
                .passed
                .iter()
                .any(|tocsin| tocsin.relabels)
                .then(|| RELABELS.to_owned()))
            .or_else(|| arrival.caveat(setup)),
            tip: restart_tip(setup, &suggested),
            problems: problems::find(setup, &paging, &router, &watched, &rules, &arrival),
            receivers,
            rules,
            suggestion,
        })
    }

    pub(crate) fn has_errors(&self) -> bool {
        self.problems.iter().any(|problem| problem.level == Level::Error)
    }
}

/// Counts the paging rules whose alerts a restart of Prometheus would resolve.
fn restart_tip(setup: &AuditedSetup, paging: &Paging) -> Option<String> {
    let mut holds = Vec::new();
    let version = setup.metrics.as_ref().ok().and_then(|metrics| metrics.version);
    for rule in setup.rules.iter().filter(|it| it.times_out_in_a_restart(&setup.server, version)) {
        if rule.labels.as_ref().is_some_and(|labels| paging.of(&labels.known).may_page()) {
            holds.push(rule.hold);
        }
    }
    let grace = format_duration(*holds.iter().min()?.min(&Duration::from_mins(1)));
    // The status does not show whether tocsin knows that it is the only path, and adds the grace.
    let start = if setup.passed.is_empty() { "A" } else { "Unless tocsin has --prometheus.url, a" };
    Some(format!(
        "{start} Prometheus restart can resolve the alerts of {}, and page again. Start it with \
         --rules.alert.for-grace-period={grace}.",
        count(holds.len(), "paging rule")
    ))
}

fn by_receiver(rules: &[RuleAnswer]) -> Vec<ReceiverRules> {
    let mut names: BTreeMap<Arc<Receiver>, Vec<String>> = BTreeMap::new();
    for rule in rules {
        for receiver in rule.receivers.iter().filter(|receiver| receiver.notifies()) {
            names.entry(Arc::clone(receiver)).or_default().push(rule.name.clone());
        }
    }
    names.into_iter().map(|(receiver, rules)| ReceiverRules { receiver, rules }).collect()
}

/// The receivers with integrations that no rule can reach, whatever its series' labels.
fn unreached(plans: &[Arc<Plan>], rules: &[RuleAnswer]) -> Vec<ReceiverRules> {
    let mut seen = HashSet::new();
    for rule in rules {
        let others = rule.other_receivers.iter().map(|other| &other.receiver);
        seen.extend(rule.receivers.iter().chain(others).map(|receiver| &*receiver.name));
    }
    let mut unreached = Vec::new();
    for plan in plans {
        for name in plan.definition().receivers.iter().map(|receiver| &*receiver.name) {
            let ids = plan.receiver(name).into_iter().flat_map(|receiver| &receiver.integrations);
            let receiver = Receiver {
                name: name.into(),
                integrations: ids.map(|(id, _)| id.kind.to_string()).collect(),
            };
            if receiver.notifies() && seen.insert(name) {
                unreached.push(ReceiverRules { receiver: Arc::new(receiver), rules: Vec::new() });
            }
        }
    }
    unreached
}
