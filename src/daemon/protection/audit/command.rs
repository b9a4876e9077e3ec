//! The command that starts the server for the audited setup.

use std::collections::BTreeSet;

use serde::Serialize;

use super::options::AuditOptions;
use super::read::{Alertmanager, AuditedSetup};
use crate::config::PagerList;
use crate::daemon::protection::check::{ON_CALL_SERVICES, RuleAnswer};
use crate::engine::Paging;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Suggestion {
    /// Quoted for a POSIX shell.
    pub(crate) command: String,
    /// Whether the server cannot use Prometheus's list of Alertmanagers.
    pub(crate) needs_prometheus_file: bool,
    /// Whether an Alertmanager needs `--enable-feature=receiver-name-in-metrics`.
    pub(crate) needs_receiver_names: bool,
}

impl Suggestion {
    pub(super) fn new(options: &AuditOptions, setup: &AuditedSetup, pagers: &PagerList) -> Self {
        let needs_prometheus_file = options.http_config.is_some()
            || setup.settings.as_ref().is_none_or(|settings| settings.relabels_per_entry());
        let mut words = vec!["tocsin".to_owned(), flag("prometheus.url", &setup.url)];
        if let Some(path) = &options.prometheus_http_config {
            words.push(flag("prometheus.http.config.file", &path.to_string_lossy()));
        }
        if needs_prometheus_file {
            words.push(flag("config.file", "alerting.yml"));
        }
        words.push(flag("config.file", "fallback.yml"));
        words.push(flag("delivery.pagers", &pagers.to_string()));
        for selector in &options.must_page {
            words.push(flag("delivery.must-page", &selector.to_string()));
        }
        for name in &options.dead_mans_switches {
            words.push(flag("alerts.dead-mans-switch", name));
        }
        let needs_receiver_names =
            setup.alertmanagers.iter().any(|it| !it.is_clustered && shares_counters(it, pagers));
        Self { command: words.join(" "), needs_prometheus_file, needs_receiver_names }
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

/// The user's own flag, or else the on-call services that the rules reach, or else all that they
/// reach.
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
    let others = rules.flat_map(|rule| &rule.other_receivers);
    let possible = others.flat_map(|other| &other.receiver.integrations);
    if kinds.is_empty() {
        kinds.extend(possible.clone());
    }
    let is_on_call = |kind: &&String| ON_CALL_SERVICES.contains(&kind.as_str());
    if kinds.iter().any(is_on_call) {
        kinds.retain(is_on_call);
    }
    // The check would at once ask for these.
    kinds.extend(possible.filter(is_on_call));
    let items = Vec::from_iter(kinds.into_iter().map(|kind| PagerList::item_for_type(kind)));
    items.join(",").parse().ok()
}

fn flag(name: &str, value: &str) -> String {
    if value.chars().all(|it| it.is_ascii_alphanumeric() || "-_./:,".contains(it)) {
        format!("--{name}={value}")
    } else {
        format!("--{name}='{}'", value.replace('\'', r"'\''"))
    }
}
