//! The Receivers link: whether the server can use each integration, and has delivered through it.
//! This reads the secret files, so it runs on a blocking thread.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::verdict::{Finding, ago, list};
use crate::config::alertmanager::ReceiverConfig;
use crate::config::{Config, ConfigHash, FileReference, FileRole, text_file};
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::daemon::reload::referenced_files;
use crate::engine::IntegrationCounts;
use crate::model::{IntegrationId, Timestamp};
use crate::notify::Integration;

const DRILL: &str = "Run `tocsin check --drill`.";

/// When an integration's present settings were first seen. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SettingsVersion {
    hash: String,
    /// Unix milliseconds.
    since: i64,
}

/// By integration name.
pub(super) type Versions = BTreeMap<String, SettingsVersion>;

/// The integrations of the receivers that a route names.
pub(super) fn routed(prepared: &PreparedDelivery) -> impl Iterator<Item = &Arc<Integration>> {
    let routes = prepared.plan.iter().flat_map(|plan| plan.routes.iter());
    let names: HashSet<&str> = routes.map(|route| &*route.options.receiver).collect();
    prepared.integrations.iter().filter(move |it| names.contains(&*it.id().receiver))
}

/// A fallback is rarely used, so it `needs_delivery` as proof. Other modes need no failure.
pub(super) fn findings(
    prepared: &PreparedDelivery,
    counts: &BTreeMap<IntegrationId, IntegrationCounts>,
    needs_delivery: bool,
    versions: &mut Versions,
    now: Timestamp,
) -> Vec<Finding> {
    let mut old = std::mem::take(versions);
    let (mut findings, mut working) = (Vec::new(), Vec::new());
    let index = Index::new(&prepared.config);
    for integration in routed(prepared) {
        let id = integration.id();
        let number = if id.index == 0 { String::new() } else { format!("[{}]", id.index) };
        let name = format!("{} ({}{number})", id.receiver, id.kind);
        let known = old.remove(&id.name());
        let hash = integration.broken_reason().map(str::to_owned);
        let hash = match hash.map_or_else(|| index.hash_settings(id), Err) {
            Ok(hash) => hash,
            Err(problem) => {
                versions.extend(known.map(|known| (id.name(), known)));
                findings.push(Finding::failed(format!("{name} is unusable: {problem}"), ""));
                continue;
            }
        };
        let since = known
            .filter(|known| known.hash == hash)
            .map_or_else(|| now.unix_millis(), |it| it.since);
        if needs_delivery {
            versions.insert(id.name(), SettingsVersion { hash, since });
        }
        let counts = counts.get(id);
        let streak = counts.and_then(|counts| counts.failure_streak.as_ref());
        match (streak, counts.and_then(|counts| counts.succeeded_at)) {
            (Some(streak), _) => findings.push(Finding::failed(
                format!("{name} is failing: {}", streak.error),
                "Repair it, and run `tocsin check --drill`.",
            )),
            (None, Some(at)) if !needs_delivery || at.unix_millis() >= since => {
                working.push(format!("{name} delivered {}", ago(now, at)));
            }
            (None, _) if !needs_delivery => working.push(format!("{name} has not failed")),
            (None, None) => {
                findings.push(Finding::unknown(format!("{name} has never delivered"), DRILL));
            }
            (None, Some(_)) => findings.push(Finding::unknown(
                format!("{name} has not delivered with its present settings"),
                DRILL,
            )),
        }
    }
    if !working.is_empty() {
        findings.push(Finding::ok(list(working)));
    } else if findings.is_empty() {
        let fix = "Add a pager to the alertmanager.yml, and a route to it.";
        findings.push(Finding::failed("no route leads to an integration", fix));
    }
    findings
}

/// The receivers by name, and the files that the configuration names by path.
struct Index<'a> {
    config: &'a Config,
    receivers: HashMap<&'a str, &'a ReceiverConfig>,
    files: HashMap<&'a str, &'a FileReference>,
}

impl<'a> Index<'a> {
    fn new(config: &'a Config) -> Self {
        let files = config.remarks().flat_map(|remarks| &remarks.files);
        Self {
            config,
            receivers: config.receivers().map(|it| (it.name.as_str(), it)).collect(),
            files: files.filter_map(|file| Some((file.path.to_str()?, file))).collect(),
        }
    }

    /// Hashes an integration's settings and the secrets in its files. Fails if a file is unusable.
    fn hash_settings(&self, id: &IntegrationId) -> Result<String, String> {
        let receiver = self.receivers.get(&*id.receiver).into_iter();
        let mut integrations = receiver.flat_map(|receiver| &receiver.integrations);
        let integration = integrations.find(|it| *it.kind == *id.kind && it.index == id.index);
        let settings = integration.map(|it| it.all_settings());
        // An integration can inherit a file from `global`, so its files are found by their paths.
        let text = serde_json::to_string(&settings).unwrap_or_default();
        let mut secrets = Vec::new();
        for file in text.split('"').filter_map(|part| self.files.get(part)) {
            if let Some(warning) = referenced_files::check(file).pop() {
                return Err(self.config.redact(&warning.message));
            }
            // Reading a pipe could block.
            if file.role == FileRole::Secret && file.path.is_file() {
                secrets.push(text_file::read(&file.path).unwrap_or_default().trim().to_owned());
            }
        }
        Ok(ConfigHash::of(&(settings, secrets)).to_string())
    }
}
