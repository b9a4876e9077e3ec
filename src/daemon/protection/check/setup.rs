//! The links about tocsin itself: its mode, configuration and peers.
//!
//! `/-/ready?verbose` describes each component. Every problem that it shows there is a finding here.

use super::flags;
use super::verdict::Finding;
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::daemon::{Handle, Options};
use crate::forward::QueueView;

/// Fails in the modes that never notify.
pub(super) fn mode(prepared: &PreparedDelivery) -> Vec<Finding> {
    if prepared.is_shadow() {
        let fix = "Remove --delivery.local=shadow when the trial is over.";
        vec![Finding::failed("a shadow sends no notifications", fix)]
    } else if prepared.plan.is_none() {
        let fix = "Pass a fallback.yml with a backup in --config.file.";
        vec![Finding::failed("a sidecar without a fallback pages no one", fix)]
    } else {
        Vec::new()
    }
}

pub(super) fn configuration(daemon: &Handle, options: &Options) -> Vec<Finding> {
    let mut findings = Vec::new();
    for mistake in flags::mistakes(options) {
        findings.push(Finding::failed(mistake, "Correct the flag, and restart tocsin."));
    }
    if daemon.has_failed_reload() {
        let message = "the last reload failed, so tocsin would not start with the present files";
        findings.push(Finding::warning(message, "Run `tocsin check-config`."));
    }
    if let Some(warning) = daemon.fallback_name_warning() {
        findings.push(Finding::warning(warning, ""));
    }
    for problem in daemon.broken_escalations() {
        findings.push(Finding::warning(problem, "Correct the escalation rule."));
    }
    findings
}

/// The problems of the Alertmanagers that make no request fail.
pub(super) fn alertmanager_warnings(daemon: &Handle, queues: &[QueueView]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let stale = daemon.upstream.status.stale();
    for queue in queues {
        let url = queue.alertmanager.as_str();
        if let Some(error) = stale.get(url).filter(|_| !queue.failing) {
            findings.push(Finding::warning(
                format!(
                    "{url}: GET /api/v2/status fails ({error}), so its last known routes apply"
                ),
                "Check the Alertmanager's load, and any proxy in between.",
            ));
        }
        for warning in &queue.warnings {
            findings.push(Finding::warning(format!("{}: {warning}", queue.alertmanager), ""));
        }
    }
    for failure in daemon.discovery_failures.current() {
        let message = format!("discovery fails: {}: {}", failure.source, failure.error);
        findings.push(Finding::warning(message, ""));
    }
    for warning in daemon.upstream.warnings() {
        findings.push(Finding::warning(format!("silences: {warning}"), ""));
    }
    findings
}

pub(super) fn peers(daemon: &Handle, options: &Options) -> Vec<Finding> {
    let Some(cluster) = daemon.cluster() else { return Vec::new() };
    if let Some(summary) = daemon.confirmation()
        && cluster.members.iter().any(|(name, _)| summary.cluster_names.contains(name))
    {
        return vec![Finding::warning(
            "tocsin has joined the Alertmanagers' cluster, which can delay their notifications",
            "Give the tocsins a port of their own in --cluster.listen-address and --cluster.peer, \
             such as 9096.",
        )];
    }
    let count = cluster.members.len();
    if count == 1 && !options.cluster.peers.is_empty() {
        return vec![Finding::warning(
            "no other peer is connected, so notifications may be sent twice",
            "Check --cluster.peer, and that the peers can reach each other's cluster port.",
        )];
    }
    vec![Finding::ok(format!("{count} in the cluster"))]
}
