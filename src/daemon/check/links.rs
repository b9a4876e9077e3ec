//! The links from the rule engine to the Alertmanagers.

use std::net::SocketAddr;

use super::verdict::{Finding, ago};
use crate::config::Config;
use crate::daemon::prometheus::{Observation, Pushes, is_implied, needs_credentials};
use crate::engine::SilentRuleEngine;
use crate::forward::QueueView;
use crate::model::{Destination, Timestamp};

const ALWAYS_FIRING: &str = "Add a rule that always fires, such as `alert: Watchdog` with \
                             `expr: vector(1)`, and wait for its evaluation.";
const CANNOT_REACH: &str = "Check that Prometheus can reach tocsin at the listed address, with the \
                            right scheme, path_prefix and credentials. Its log has the error.";
const PASS_A_FILE: &str = "Pass a prometheus.yml that lists the Alertmanagers with --config.file.";

/// `address` is where tocsin listens.
pub(super) fn prometheus(
    observed: &Observation,
    pushes: &Pushes,
    address: Option<SocketAddr>,
    now: Timestamp,
) -> Finding {
    if let Some((error, is_rejected)) = observed.failure() {
        let fix = if is_rejected {
            "Check the path in --prometheus.url, and the credentials in --prometheus.http.config.file."
        } else {
            "Start Prometheus, or correct --prometheus.url."
        };
        return Finding::failed(format!("{} is not ready: {error}", observed.url), fix);
    }
    match &observed.lists_tocsin {
        Ok(true) => {}
        Ok(false) => {
            let target = match address {
                Some(address) if address.ip().is_unspecified() => {
                    format!("HOST:{}", address.port())
                }
                Some(address) => address.to_string(),
                None => "tocsin".to_owned(),
            };
            let fix = format!(
                "Add `- static_configs: [{{targets: ['{target}']}}]` to alerting.alertmanagers, and \
                 reload Prometheus."
            );
            return Finding::failed(format!("{target} is not among its Alertmanagers"), &fix);
        }
        Err(error) => {
            let message = format!("its Alertmanagers are unknown: {error}");
            return Finding::unknown(message, "Check that --prometheus.url names a Prometheus.");
        }
    }
    let suffix = observed.state.origin_suffix.as_ref();
    let last = suffix.and_then(|suffix| pushes.latest(suffix)).map(|(_, at)| at);
    match (&observed.overdue_push, last) {
        (Some((rule, since)), _) if last < Some(*since) => {
            Finding::failed(format!("{rule} is firing, but no push arrives"), CANNOT_REACH)
        }
        (_, Some(at)) => Finding::ok(format!("ready, and last pushed {}", ago(now, at))),
        _ if observed.state.pushed_as.is_some() => Finding::ok("ready, and has pushed before"),
        _ if observed.has_firing_rule() => Finding::unknown(
            "a rule is firing, but no push has arrived yet",
            &format!("Prometheus resends about once a minute. If none arrives: {CANNOT_REACH}"),
        ),
        _ => Finding::unknown("lists tocsin, but has had no alert to push", ALWAYS_FIRING),
    }
}

/// Without `--prometheus.url`. `has_pushed` includes earlier runs.
pub(super) fn rule_engine(pushes: &Pushes, has_pushed: bool, now: Timestamp) -> Finding {
    match pushes.latest("") {
        Some((_, at)) => Finding::ok(format!("last pushed {}", ago(now, at))),
        None if has_pushed => Finding::ok("has pushed before"),
        None => Finding::unknown(
            "no rule engine has ever pushed",
            &format!("Add tocsin to Prometheus's alerting.alertmanagers. {ALWAYS_FIRING}"),
        ),
    }
}

pub(super) fn silent(engine: &SilentRuleEngine, now: Timestamp) -> Finding {
    let message =
        format!("{} is silent, and last pushed {}", engine.name, ago(now, engine.last_push_at));
    Finding::failed(message, "Check that it runs and can reach tocsin.")
}

/// Why Prometheus's list cannot stand in for a `prometheus.yml`.
pub(super) fn unusable_list(observed: &Observation) -> Option<Finding> {
    match (&observed.settings, &observed.separate_pair) {
        (Ok(settings), _) if settings.relabels_per_entry => Some(Finding::failed(
            "an entry in Prometheus's alerting.alertmanagers has its own alert_relabel_configs, so \
             tocsin cannot tell which Alertmanager should get an alert",
            PASS_A_FILE,
        )),
        (_, Some([first, other])) => Some(Finding::failed(
            format!("{first} and {other} are in separate clusters"),
            "Join them, or pass a prometheus.yml with an entry for each cluster.",
        )),
        (Err(error), _) if observed.failure().is_none() => {
            Some(Finding::unknown(format!("cannot read Prometheus's {error}"), PASS_A_FILE))
        }
        _ => None,
    }
}

/// The Alertmanagers link.
pub(super) fn alertmanager_findings(
    observed: Option<&Observation>,
    forwarding: &Forwarding,
    config: &Config,
    is_fallback: bool,
) -> Vec<Finding> {
    if is_implied(config)
        && let Some(finding) = observed.and_then(unusable_list)
    {
        return vec![finding];
    }
    forwarding.findings(config, is_fallback)
}

/// The state of forwarding.
pub(super) struct Forwarding {
    pub(super) active: Vec<Destination>,
    pub(super) queues: Vec<QueueView>,
    /// An alert that was queued before this time is stuck, even if empty requests succeed.
    pub(super) stuck_before: Timestamp,
}

impl Forwarding {
    /// Why an Alertmanager does not accept alerts.
    fn error(&self, queue: &QueueView) -> Option<String> {
        let oldest = queue.oldest.as_deref().and_then(|at| Timestamp::parse(at).ok());
        let last = queue.last_response.as_ref().filter(|last| !last.delivered);
        let error = last.map_or("alerts are stuck in its queue", |last| &last.error);
        (queue.failing || oldest.is_some_and(|at| at < self.stuck_before)).then(|| error.to_owned())
    }

    /// Only a fallback probes idle Alertmanagers, so only it `needs_response` as proof.
    pub(super) fn findings(&self, config: &Config, needs_response: bool) -> Vec<Finding> {
        let mut findings = Vec::new();
        for entry in config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers) {
            let set = *entry.hash().as_bytes();
            let is_member = |queue: &&QueueView| {
                self.active.iter().any(|it| it.set == set && *it.url == *queue.alertmanager)
            };
            let members: Vec<&QueueView> = self.queues.iter().filter(is_member).collect();
            let is_tried = |queue: &&&QueueView| !needs_response || queue.last_response.is_some();
            let accepting = members.iter().filter(is_tried).filter(|it| self.error(it).is_none());
            let (accepting, before) = (accepting.count(), findings.len());
            for (queue, error) in members.iter().filter_map(|it| Some((it, self.error(it)?))) {
                let message = format!("{} accepts no alerts: {error}", queue.alertmanager);
                let fix = if is_implied(config) && needs_credentials(&error) {
                    "Pass a prometheus.yml with its credentials and CA with --config.file."
                } else {
                    "Check that it runs at this address, with this scheme and these credentials."
                };
                findings.push(match accepting {
                    0 if needs_response => {
                        Finding::failed(format!("only the fallback can page; {message}"), fix)
                    }
                    0 => Finding::failed(message, fix),
                    _ => Finding::warning(message, fix),
                });
            }
            findings.extend(match (members.len(), accepting) {
                (0, _) if is_implied(config) => Some(Finding::unknown(
                    "tocsin knows none",
                    "Prometheus must be ready, and list its Alertmanagers beside tocsin.",
                )),
                (0, _) => Some(Finding::failed(
                    format!("the entry at {} has discovered none", entry.position),
                    "See `tocsin queues`.",
                )),
                (_, 0) if findings.len() > before => None,
                (_, 0) => Some(Finding::unknown("none has responded yet", "")),
                (all, _) => Some(Finding::ok(format!("{accepting} of {all} accept alerts"))),
            });
        }
        findings
    }
}
