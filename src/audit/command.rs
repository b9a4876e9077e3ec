//! The command that starts the server for the audited setup.

use std::collections::BTreeSet;

use serde::Serialize;
use url::Url;

use super::options::AuditOptions;
use super::read::{Alertmanager, AuditedSetup};
use crate::check::common::OWN_RULES;
use crate::check::{Receiver, RuleAnswer, RuleJudge, URGENT_SEVERITIES};
use crate::config::{PagerList, PrometheusConfig, Purpose};
use crate::daemon::backup::alertmanagers::logs::cluster_listen_address;
use crate::engine::Paging;
use crate::model::shell_word;

/// With more pairs than this, the command names their types.
const MAX_PAIRS: usize = 20;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Suggestion {
    /// Quoted for a POSIX shell.
    pub(crate) command: String,
    /// Whether the server cannot use Prometheus's list of Alertmanagers.
    pub(crate) needs_prometheus_file: bool,
    /// Whether the server would have Alertmanager's credentials, and so needs a password itself.
    pub(crate) needs_web_config: bool,
    /// Whether an Alertmanager needs `--enable-feature=receiver-name-in-metrics`.
    pub(crate) needs_receiver_names: bool,
    /// The `--cluster.listen-address` for an Alertmanager whose clustering is off.
    pub(crate) cluster_listen_address: Option<&'static str>,
}

impl Suggestion {
    /// `severities` are those that [always page](paging_severities).
    pub(super) fn new(
        options: &AuditOptions,
        setup: &AuditedSetup,
        pagers: &PagerList,
        severities: &BTreeSet<&str>,
    ) -> Self {
        let needs_prometheus_file = options.http_config.is_some()
            || !setup.passed.is_empty()
            || setup.settings.as_ref().is_none_or(|settings| settings.relabels_per_entry());
        let mut words = vec!["tocsin".to_owned(), flag("prometheus.url", &setup.url)];
        if let Some(path) = &options.prometheus_http_config {
            words.push(flag("prometheus.http.config.file", &path.to_string_lossy()));
        }
        if needs_prometheus_file {
            words.push(flag("config.file", "alerting.yml"));
        }
        let needs_web_config = setup.has_credentials;
        if needs_web_config {
            words.push(flag("web.config.file", "web.yml"));
        }

        words.push(flag("config.file", "fallback.yml"));
        words.push(flag("delivery.pagers", &pagers.to_string()));
        for selector in &options.must_page {
            words.push(flag("delivery.must-page", &selector.to_string()));
        }
        if options.must_page.is_empty() {
            words.extend(
                severities.iter().map(|it| flag("delivery.must-page", &format!("severity={it}"))),
            );
        }
        for name in &options.dead_mans_switches {
            words.push(flag("alerts.dead-mans-switch", name));
        }

        let needs_receiver_names =
            setup.alertmanagers.iter().any(|it| !it.is_clustered && shares_counters(it, pagers));
        let unclustered = setup.alertmanagers.iter().find(|it| !it.is_clustered);
        // The address that the audit reads may be a port-forward, so Prometheus's list comes first.
        let url = unclustered
            .map(|it| setup.listed.get(&it.url).or_else(|| setup.listed.last()).unwrap_or(&it.url));

        Self {
            cluster_listen_address: url
                .map(|url| cluster_listen_address(Url::parse(url).ok().as_ref())),
            command: words.join(" "),
            needs_prometheus_file,
            needs_web_config,
            needs_receiver_names,
        }
    }
}

/// Returns true if it counts a pager's requests together with another receiver's.
fn shares_counters(alertmanager: &Alertmanager, pagers: &PagerList) -> bool {
    let Alertmanager { plan, counters: Ok(Some(counters)), .. } = alertmanager else {
        return false;
    };
    let routed = || (0..plan.routes.iter().len()).flat_map(|route| plan.integrations_of(route));
    counters.series.keys().all(|series| series.receiver.is_none())
        && routed().filter(|id| pagers.contains(&id.receiver, &id.kind)).any(|pager| {
            routed().any(|other| other.kind == pager.kind && other.receiver != pager.receiver)
        })
}

/// The user's own flag, or else the on-call services that the rules reach, or else the receivers
/// of the urgent rules, or else all types that the rules reach.
pub(super) fn likely_pagers(
    options: &AuditOptions,
    paging: &Paging,
    rules: &[RuleAnswer],
) -> Option<PagerList> {
    if options.pagers.is_some() && !paging.matches_nothing() {
        return options.pagers.clone();
    }

    let rules = rules.iter().filter(|rule| !paging.is_exempt(&rule.labels.iter().collect()));
    let known = rules.clone().flat_map(|rule| &rule.receivers);
    let mut kinds = BTreeSet::from_iter(known.flat_map(|receiver| &receiver.integrations));
    let others = rules.clone().flat_map(|rule| &rule.other_receivers);
    let possible = others.flat_map(|other| &other.receiver.integrations);
    if kinds.is_empty() {
        kinds.extend(possible.clone());
    }

    let is_on_call = |kind: &&String| Purpose::of(kind) == Purpose::OnCall;
    let mut items = Vec::new();
    if kinds.iter().any(is_on_call) {
        kinds.retain(is_on_call);
    } else {
        for receiver in urgent_receivers(&Vec::from_iter(rules)) {
            let own = receiver.integrations.iter().filter(|kind| !is_on_call(kind));
            items.extend(own.map(|kind| PagerList::item_for(&receiver.name, kind)));
        }
        if (1..=MAX_PAIRS).contains(&items.len()) {
            kinds.clear();
        } else {
            items.clear();
        }
    }

    // The check would at once ask for these.
    kinds.extend(possible.filter(is_on_call));
    items.extend(kinds.into_iter().map(|kind| PagerList::item_for_type(kind)));
    items.join(",").parse().ok()
}

fn urgent_severity(rule: &RuleAnswer) -> Option<&str> {
    let severity = rule.labels.get("severity")?.as_str();
    (URGENT_SEVERITIES.contains(&severity) && !rule.name.starts_with(OWN_RULES)).then_some(severity)
}

/// A receiver that also gets other severities is left out if it only gets a copy of a rule's alerts.
fn urgent_receivers<'a>(rules: &[&'a RuleAnswer]) -> BTreeSet<&'a Receiver> {
    let known =
        |rule: &'a RuleAnswer| rule.receivers.iter().map(|it| &**it).filter(|it| it.notifies());
    let lesser = rules.iter().filter(|rule| {
        rule.labels.get("severity").is_some_and(|it| !URGENT_SEVERITIES.contains(&it.as_str()))
    });
    let shared = BTreeSet::from_iter(lesser.flat_map(|rule| known(rule)));
    let mut receivers = BTreeSet::new();
    for rule in rules.iter().filter(|rule| urgent_severity(rule).is_some()) {
        let has_own = known(rule).any(|it| !shared.contains(it));
        receivers.extend(known(rule).filter(|it| !has_own || !shared.contains(it)));
        let possible = rule.other_receivers.iter().map(|other| &*other.receiver);
        receivers.extend(possible.filter(|it| !shared.contains(it)));
    }
    receivers
}

/// The severities of the urgent rules, if each of those pages whatever its series' labels.
pub(super) fn paging_severities<'a>(
    paging: &Paging,
    file: &PrometheusConfig,
    rules: &'a [RuleAnswer],
) -> BTreeSet<&'a str> {
    let judge = RuleJudge::new(paging, Some(file));
    let mut severities = BTreeSet::new();
    for rule in rules {
        let known = rule.labels.iter().collect();
        let Some(severity) = urgent_severity(rule).filter(|_| !paging.is_exempt(&known)) else {
            continue;
        };
        if !rule.notifies() || !judge.always_pages(&known) {
            return BTreeSet::new();
        }
        severities.insert(severity);
    }
    severities
}

fn flag(name: &str, value: &str) -> String {
    format!("--{name}={}", shell_word(value))
}
