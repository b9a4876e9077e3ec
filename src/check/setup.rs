//! The links about tocsin itself: its mode, configuration and peers.
//!
//! `/-/ready?verbose` describes each component. Every problem that it shows there is a finding here.

use std::net::SocketAddr;
use std::path::Path;

use super::facts::backup_of;
use super::verdict::{Finding, Subject, count};
use super::{common, flags, reloads};
use crate::config::flags::{identity, key};
use crate::config::{ClientAuth, Config, FileRole, PrometheusConfig, WebConfig, glob, text_file};
use crate::daemon::Handle;
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::flags::Options;
use crate::forward::QueueView;

/// The file that the installer and the packages lay down.
const INSTALLED_FILE: &str = "/etc/tocsin/tocsin.yml";

/// Fails in the modes that never notify.
pub(super) fn mode(prepared: &PreparedDelivery) -> Vec<Finding> {
    if prepared.is_shadow() {
        let fix = "Remove --delivery.local=shadow when the trial is over.";
        vec![Finding::failed("a shadow sends no notifications", fix)]
    } else if prepared.plan.is_none() {
        let fix = "Pass a fallback.yml with a backup in --config.file.";
        vec![Finding::failed("a sidecar without a backup pages no one", fix)]
    } else {
        Vec::new()
    }
}

pub(super) fn configuration(daemon: &Handle, options: &Options) -> Vec<Finding> {
    let mut findings = reloads::findings(&daemon.reloader.status());
    // No such mistake keeps a plain forwarder from forwarding.
    let has_receivers = daemon.prepared.borrow().plan.is_some();
    let finding = if has_receivers { Finding::failed } else { Finding::warning };
    for mistake in flags::mistakes(options) {
        findings.push(finding(mistake, "Correct the flag, and restart tocsin."));
    }
    findings.extend(flags::must_page_without_pagers(options));
    if !options.backup.fallback_on.is_empty() && backup_of(&daemon.prepared.borrow()).is_none() {
        let fix = "Pass a fallback.yml with a backup in --config.file, or remove the flag.";
        findings.push(Finding::warning("--delivery.fallback-on has no backup to page", fix));
    }
    for problem in daemon.broken_escalations() {
        findings.push(Finding::warning(problem, "Correct the escalation rule."));
    }
    findings
}

/// Warns if other hosts can use tocsin's credentials for an Alertmanager. This blocks.
pub(super) fn open_listener(
    file: Option<&PrometheusConfig>,
    options: &Options,
    listeners: &[SocketAddr],
) -> Option<Finding> {
    let address = listeners.iter().find(|address| !address.ip().to_canonical().is_loopback())?;
    let mut entries = file?.alerting.alertmanagers.iter();
    entries.find(|entry| entry.has_credentials())?;

    // With an invalid file, the server keeps its last settings.
    let web = options
        .web
        .config_file
        .as_deref()
        .map(WebConfig::load)
        .transpose()
        .ok()?
        .unwrap_or_default();
    if !web.users.is_empty()
        || web.tls.is_some_and(|tls| tls.client_auth == ClientAuth::RequireAndVerify)
    {
        return None;
    }

    Some(Finding::warning(
        format!("anyone who reaches {address} can push with tocsin's credentials for Alertmanager"),
        "Require a password or a client certificate with --web.config.file.",
    ))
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

    if let Some(summary) = daemon.confirmation() {
        findings.extend(summary.has_failed_reload.then(|| common::failed_reload("Alertmanager")));
        let (peers, listed) = (summary.peers, summary.logs.len());
        if peers > listed && !has_joined(daemon) {
            findings.push(Finding::warning(
                format!(
                    "their cluster has {peers} peers, and tocsin knows the address of {listed}"
                ),
                "List each replica, and no load balancer. A replica that gets only some of the \
                 pushes sends false resolves.",
            ));
        }
    }

    findings.extend(discovery(daemon));
    // During an outage, these would only repeat it.
    if queues.iter().any(|queue| !queue.failing) {
        for warning in daemon.upstream.warnings() {
            findings.push(Finding::warning(format!("silences: {warning}"), ""));
        }
    }
    findings
}

/// Discovery takes a missing file for an empty one. A pattern may match nothing. This blocks.
pub(super) fn missing_discovery_files(config: &Config) -> Vec<Finding> {
    let files = config.remarks().flat_map(|remarks| &remarks.files);
    let missing = files.filter(|file| {
        file.role == FileRole::Targets
            && !glob::has_meta(&file.path.to_string_lossy())
            && !file.path.exists()
    });
    let finding = |path: &Path| {
        let message = config.redact(&format!("the discovery file {} is missing", path.display()));
        Finding::warning(message, "Create it, or remove it from file_sd_configs.")
    };
    missing.map(|file| finding(&file.path)).collect()
}

/// The targets that get no alerts.
fn discovery(daemon: &Handle) -> Vec<Finding> {
    let mut findings = Vec::new();
    for failure in daemon.discovery_errors() {
        findings.push(Finding::warning(format!("discovery fails: {failure}"), ""));
    }
    for rule in daemon.targets_dropped_by() {
        findings.push(Finding::warning(format!("targets are dropped by {rule}"), ""));
    }
    let dropped = daemon.manager.alertmanagers().dropped.len();
    if dropped > 0 {
        let message = format!("{}; see `tocsin queues`", count(dropped, "dropped target"));
        findings.push(Finding::ok(message).about(Subject::WorkingMembers));
    }
    findings
}

/// Returns true if tocsin is a peer of the Alertmanagers' cluster.
fn has_joined(daemon: &Handle) -> bool {
    let (Some(cluster), Some(summary)) = (daemon.cluster(), daemon.confirmation()) else {
        return false;
    };
    cluster.members.iter().any(|(name, _)| summary.cluster_names.contains(name))
}

pub(super) fn peers(daemon: &Handle, options: &Options) -> Vec<Finding> {
    let Some(cluster) = daemon.cluster() else { return Vec::new() };
    if has_joined(daemon) {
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

/// Warns if someone has put flags into the installed file, which an older host may not load. This
/// blocks.
pub(super) fn unloaded_file(options: &Options) -> Option<Finding> {
    unloaded(Path::new(INSTALLED_FILE), options)
}

fn unloaded(path: &Path, options: &Options) -> Option<Finding> {
    let wanted = identity(path);
    if options.config.files.iter().any(|file| identity(file) == wanted) {
        return None;
    }
    key::position(path, &text_file::read(path).ok()?)?;

    let path = path.display();
    Some(Finding::warning(
        format!("{path} has flags, but tocsin does not load it"),
        &format!("Add --config.file={path} to ARGS in /etc/default/tocsin, and restart tocsin."),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_installed_file_gets_a_warning_only_for_flags_that_are_not_loaded() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tocsin.yml");
        let (without, mut with) = (Options::default(), Options::default());
        with.config.files = vec![directory.path().join("./tocsin.yml")];
        assert!(unloaded(&path, &without).is_none());

        std::fs::write(&path, "receiver_tests: [{receiver: backup, every: 1w}]").unwrap();
        assert!(unloaded(&path, &without).is_none());

        std::fs::write(&path, "flags: {log.level: debug}").unwrap();
        assert!(unloaded(&path, &without).unwrap().message.ends_with("does not load it"));
        assert!(unloaded(&path, &with).is_none());
    }

    #[test]
    fn a_listener_is_open_beyond_loopback_if_only_alertmanager_requires_credentials() {
        let login = "basic_auth: {username: a, password: b}";
        let users = format!("basic_auth_users: {{a: '{}'}}", bcrypt::hash("b", 4).unwrap());
        let web = tempfile::NamedTempFile::new().unwrap();
        let mut options = Options::default();
        options.web.config_file = Some(web.path().to_owned());
        for (entry, address, settings, is_open) in [
            (login, "[::]:9095", "{}", true),
            (login, "[::]:9095", users.as_str(), false),
            (login, "[::1]:9095", "{}", false),
            ("scheme: https", "[::]:9095", "{}", false),
        ] {
            std::fs::write(&web, settings).unwrap();
            let text = format!("alerting: {{alertmanagers: [{{{entry}}}]}}");
            let file =
                PrometheusConfig::parse(Path::new("p.yml"), text.as_str(), &|_| None).unwrap();
            let listeners = ["127.0.0.1:9095", address].map(|it| it.parse().unwrap());
            assert_eq!(
                open_listener(Some(&file), &options, &listeners).is_some(),
                is_open,
                "{entry} {address} {settings}"
            );
        }
    }
}
