//! The link from tocsin to the Alertmanagers.

use super::common;
use super::verdict::{Finding, Subject, list};
use crate::config::{AlertmanagerConfig, Config, SdConfig};
use crate::daemon::backup::prometheus::{List, Listed, Observation, is_implied, needs_credentials};
use crate::engine::{Plan, Root};
use crate::forward::QueueView;
use crate::model::{Destination, Timestamp};
use crate::remote::prometheus::{ReadError, ReadErrorKind};

const PASS_A_FILE: &str = "Pass a prometheus.yml that lists the Alertmanagers with --config.file.";

/// The state of forwarding.
pub(super) struct Forwarding {
    pub(super) active: Vec<Destination>,
    pub(super) queues: Vec<QueueView>,
    /// An alert that was queued before this time is stuck, even if empty requests succeed.
    pub(super) stuck_before: Timestamp,
}

impl Forwarding {
    pub(super) fn is_accepting(&self, queue: &QueueView) -> bool {
        self.error(queue).is_none() && queue.last_response.is_some()
    }

    /// Why an Alertmanager does not accept alerts.
    fn error<'a>(&self, queue: &'a QueueView) -> Option<&'a str> {
        let oldest = queue.oldest.as_deref().and_then(|at| Timestamp::parse(at).ok());
        if !queue.failing && oldest.is_none_or(|at| at >= self.stuck_before) {
            return None;
        }
        match &queue.last_response {
            Some(last) if !last.delivered => Some(&last.error),
            _ => Some("alerts are stuck in its queue"),
        }
    }
}

pub(super) fn alertmanager_findings(
    observed: Option<&Observation>,
    forwarding: &Forwarding,
    config: &Config,
    backup: Option<&Plan>,
) -> Vec<Finding> {
    let followed = if is_implied(config) { observed } else { None };
    if let Some(finding) = followed.and_then(unusable_list) {
        return vec![finding];
    }

    let link = Link { forwarding, observed, followed, backup };
    let entries = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
    let mut findings: Vec<Finding> = entries.flat_map(|entry| link.entry(entry)).collect();
    link.add_empty_list(&mut findings);

    if let Some(observed) = observed {
        findings.extend(other_push_errors(observed, forwarding));
        findings.extend(leaked_relabeling(observed));
        findings.extend(link.unreadable_settings(observed));
    }
    findings
}

fn leaked_relabeling(observed: &Observation) -> Option<Finding> {
    observed.leaks_relabeling().then(|| {
        Finding::warning(
            "an entry's own alert_relabel_configs need Prometheus 3.7: older versions leak them into \
             tocsin's entry, so an alert can page twice",
            "Move the rules to Prometheus's global alerting.alert_relabel_configs, and remove them \
             from tocsin's prometheus.yml.",
        )
    })
}

/// An Alertmanager that fails tocsin too already has a finding.
fn other_push_errors(observed: &Observation, forwarding: &Forwarding) -> Option<Finding> {
    let mut urls = observed.failing_targets.clone();
    for queue in forwarding.queues.iter().filter(|queue| forwarding.error(queue).is_some()) {
        urls.retain(|url| *url != queue.alertmanager);
    }
    common::push_errors(&urls)
}

/// Why Prometheus's list cannot stand in for a `prometheus.yml`.
fn unusable_list(observed: &Observation) -> Option<Finding> {
    if observed.list == List::Unsupported {
        let message = format!("tocsin cannot read the Alertmanagers of {}", observed.url);
        let fix = format!("Check that this is your rule engine's port. If so: {PASS_A_FILE}");
        return Some(Finding::failed(message, &fix));
    }

    if observed.relabels_per_entry() {
        return Some(Finding::failed(
            "an entry in Prometheus's alerting.alertmanagers has its own alert_relabel_configs, so \
             tocsin cannot tell which Alertmanager should get an alert",
            "Move the rules to the global alerting.alert_relabel_configs. Or, with Prometheus 3.7 \
             or later, copy each Alertmanager's entry into a prometheus.yml for --config.file.",
        ));
    }

    if let Some([first, other]) = &observed.separate_pair {
        return Some(Finding::failed(
            format!("{first} and {other} are in separate clusters"),
            "Join them, or pass a prometheus.yml with an entry for each cluster.",
        ));
    }

    match &observed.settings_error {
        Some(error) if !observed.has_settings() => Some(Finding::unknown(
            format!("cannot read Prometheus's {}", error.message),
            &settings_fix(error),
        )),
        _ => None,
    }
}

fn settings_fix(error: &ReadError) -> String {
    let is_newer = error.kind == ReadErrorKind::NotUnderstood;
    format!(
        "{}. Otherwise: {PASS_A_FILE}",
        if is_newer { "Upgrade tocsin" } else { "Make it readable" }
    )
}

struct Link<'a> {
    forwarding: &'a Forwarding,
    observed: Option<&'a Observation>,
    /// Set if the Alertmanagers are those that Prometheus lists.
    followed: Option<&'a Observation>,
    /// The plan, if it has a backup.
    backup: Option<&'a Plan>,
}

impl Link<'_> {
    /// Forwarding keeps the Alertmanagers of an earlier list for a while, which proves nothing.
    fn add_empty_list(&self, findings: &mut Vec<Finding>) {
        let observed = self.followed.or_else(|| self.observed.filter(|it| it.list == List::Empty));
        match observed.map(|it| it.listed) {
            Some(Listed::None) if self.forwarding.active.is_empty() => {
                *findings = vec![common::no_alertmanagers()];
            }
            Some(Listed::None) => findings.insert(0, common::no_alertmanagers()),
            Some(Listed::NoneYet) => findings.push(
                Finding::warning(
                    "Prometheus lists none at the moment",
                    "That is normal for a few seconds after its startup or a reload.",
                )
                .about(Subject::Normal),
            ),
            Some(Listed::Some) | None => {}
        }
    }

    fn unreadable_settings(&self, observed: &Observation) -> Option<Finding> {
        let error = observed.settings_error.as_ref()?;
        if self.followed.is_some() {
            Some(Finding::warning(
                format!("tocsin uses an earlier copy of Prometheus's {}", error.message),
                &settings_fix(error),
            ))
        } else if matches!(observed.list, List::Unsupported | List::Unreadable(_)) {
            // A server without a list has no settings either, and one that is down may be of that kind.
            None
        } else {
            Some(Finding::warning(
                format!("cannot read Prometheus's {}", error.message),
                "Make it readable, so that tocsin sees its external labels and alert relabeling.",
            ))
        }
    }

    fn entry(&self, entry: &AlertmanagerConfig) -> Vec<Finding> {
        let Forwarding { active, queues, .. } = self.forwarding;
        let set = *entry.hash().as_bytes();
        let is_member =
            |queue: &&QueueView| queue.set == set && active.iter().any(|it| queue.leads_to(it));
        let members: Vec<&QueueView> = queues.iter().filter(is_member).collect();
        if members.is_empty() {
            return vec![self.none_discovered(entry)];
        }

        let accepting = members.iter().filter(|queue| self.forwarding.is_accepting(queue)).count();
        let is_locked_out = self.observed.is_some_and(|observed| {
            members.iter().any(|queue| observed.locked_out.contains(&queue.alertmanager))
        });
        let mut findings = Vec::new();
        for queue in &members {
            if let Some(error) = self.forwarding.error(queue) {
                let entry = queue.shares_url(queues).then(|| entry.position.to_string());
                let finding =
                    self.failing(queue, entry.as_deref(), error, accepting, is_locked_out);
                let (url, error) = (queue.alertmanager.clone(), error.to_owned());
                findings.push(finding.about(Subject::Alertmanager { url, entry, error }));
            }
        }

        if accepting > 0 {
            let source = if self.followed.is_some() { ", from Prometheus's list" } else { "" };
            let finding =
                Finding::ok(format!("{accepting} of {} accept alerts{source}", members.len()));
            findings.push(finding.about(Subject::WorkingMembers));
        } else if findings.is_empty() {
            findings.push(Finding::unknown("no Alertmanager has responded yet", ""));
        }
        findings
    }

    fn none_discovered(&self, entry: &AlertmanagerConfig) -> Finding {
        if self.followed.is_some() {
            return Finding::unknown(
                "tocsin knows no Alertmanager",
                "Prometheus must be ready, and list its Alertmanagers beside tocsin.",
            );
        }

        let fix = if self.observed.is_some() || self.backup.is_some() {
            "See tocsin's log. If this is Prometheus's own file, its relative paths and its \
             discovery may not work here. With --prometheus.url, tocsin needs no prometheus.yml."
        } else {
            "Check its targets or its discovery, and see tocsin's log."
        };
        let files = entry.service_discovery.iter().flat_map(|section| match section {
            SdConfig::File(config) => &config.files[..],
            _ => &[],
        });
        let files = list(files.map(|file| file.display().to_string()));
        let place = if files.is_empty() { files } else { format!(" in {files}") };
        Finding::failed(
            format!("the entry at {} has discovered no Alertmanager{place}", entry.position),
            fix,
        )
    }

    /// Names a redirect that no credentials would avoid.
    fn redirected(&self, queue: &QueueView) -> Option<Finding> {
        let (url, redirect) =
            (&queue.alertmanager, queue.last_response.as_ref()?.redirect.as_ref()?);
        let is_lost =
            self.followed.map_or(redirect.keeps_api_path, |it| it.loses_pushes(url, redirect));
        is_lost.then(|| common::redirected(url, redirect))
    }

    /// `entry` is its entry's position, if the URL is ambiguous. `accepting` counts the other
    /// Alertmanagers of its entry that accept alerts. `is_locked_out` means that Prometheus still
    /// delivers to the entry.
    fn failing(
        &self,
        queue: &QueueView,
        entry: Option<&str>,
        error: &str,
        accepting: usize,
        is_locked_out: bool,
    ) -> Finding {
        let is_unproven = accepting == 0 && self.followed.is_some_and(|it| !it.is_proven);
        let entry =
            entry.map(|position| format!(" from the entry at {position}")).unwrap_or_default();
        let (message, fix) = match self.redirected(queue) {
            Some(redirected) => (redirected.message, redirected.fix),
            None => (
                format!("{} accepts no alerts{entry}: {error}", queue.alertmanager),
                self.fix(queue, is_unproven, is_locked_out).to_owned(),
            ),
        };

        if accepting > 0 {
            return Finding::warning(message, &fix);
        }
        let Some(plan) = self.backup else { return Finding::failed(message, &fix) };

        let consequence = if is_unproven {
            "the backup is not paged until forwarding has worked"
        } else if is_locked_out {
            "only tocsin is locked out, and Prometheus still delivers"
        } else if plan.has(Root::Local) {
            "only the backup and the local routes can be notified"
        } else {
            "only the backup can be paged"
        };
        Finding::failed(format!("{consequence}; {message}"), &fix)
    }

    /// `is_unproven` means that forwarding to Prometheus's Alertmanagers has never worked.
    fn fix(&self, queue: &QueueView, is_unproven: bool, is_locked_out: bool) -> &'static str {
        let reason = queue.last_response.as_ref().and_then(|last| last.reason);
        if self.followed.is_some() && reason.is_some_and(needs_credentials) {
            "Pass a prometheus.yml with its credentials and CA with --config.file, and protect \
             tocsin's own port with --web.config.file."
        } else if is_unproven {
            "If it runs, Prometheus may reach it in a way that tocsin cannot. Pass a prometheus.yml \
             with its address, proxy and credentials with --config.file."
        } else if is_locked_out {
            "Give tocsin the same network access and credentials as Prometheus."
        } else {
            "Check that it runs at this address, with this scheme, path_prefix and credentials."
        }
    }
}
