//! Warns about an entry's targets, and about its `relabel_configs`, which are easily mistaken for
//! `alert_relabel_configs`.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::{AlertmanagerConfig, SdConfig, Warning, WarningCode};
use crate::discovery::{TargetGroup, groups_in_files};
use crate::forward::{SetConfig, alertmanagers_from_group};
use crate::model::RelabelAction;

/// How many invalid targets of an entry are reported.
const MAX_TARGETS: usize = 10;

pub(super) fn check(entry: &AlertmanagerConfig) -> Vec<Warning> {
    [invalid_targets(entry), mistaken_rules(entry)].concat()
}

/// Tests the targets that are known without a request: the static ones, and those in files.
fn invalid_targets(entry: &AlertmanagerConfig) -> Vec<Warning> {
    let mut groups = Vec::new();
    for source in &entry.service_discovery {
        if let SdConfig::Static(all) = source {
            for group in all {
                let targets = TargetGroup::new(String::new(), &group.targets, group.labels.clone());
                groups.push((&group.position, targets));
            }
        } else if let SdConfig::File(files) = source {
            groups.extend(groups_in_files(files).into_iter().map(|group| (&files.position, group)));
        }
    }
    let set = SetConfig::from(entry);
    let mut warnings = Vec::new();
    for (position, group) in groups {
        for error in alertmanagers_from_group(&group, &set).errors {
            let message = format!("{}: {error}", group.file().unwrap_or("static_configs"));
            warnings.push(Warning::at(WarningCode::InvalidTarget, position, message));
        }
    }
    warnings.truncate(MAX_TARGETS);
    warnings
}

/// Returns at most one warning for each rule.
fn mistaken_rules(entry: &AlertmanagerConfig) -> Vec<Warning> {
    let mut problems = BTreeMap::new();
    for (index, label) in rules_on_absent_labels(entry) {
        problems.insert(index, format!("no target has the label {label:?}"));
    }
    for index in rules_that_leave_no_target(entry).unwrap_or_default() {
        problems.insert(index, "every static target is dropped".to_owned());
    }
    let warnings = problems.into_iter().filter_map(|(index, problem)| {
        let message = format!(
            "relabel_configs[{index}]: {problem}; these rules apply to the Alertmanagers' \
             addresses, so to filter or change alerts, use alert_relabel_configs"
        );
        let position = entry.relabel_configs.positions().get(index)?;
        Some(Warning::at(WarningCode::TargetRelabeling, position, message))
    });
    warnings.collect()
}

/// Returns `None` if a static target is left, or if the entry has other sources.
fn rules_that_leave_no_target(entry: &AlertmanagerConfig) -> Option<Vec<usize>> {
    let [SdConfig::Static(groups)] = &entry.service_discovery[..] else { return None };
    let set = SetConfig::from(entry);
    let mut rules = Vec::new();
    for group in groups {
        let targets = TargetGroup::new(String::new(), &group.targets, group.labels.clone());
        let found = alertmanagers_from_group(&targets, &set);
        if !found.active.is_empty() {
            return None;
        }
        rules.extend(found.dropped_by.iter().map(|rule| rule.index));
    }
    Some(rules)
}

/// The rules that read only labels which no target can have, each with the first of them.
fn rules_on_absent_labels(entry: &AlertmanagerConfig) -> Vec<(usize, &str)> {
    let mut known = BTreeSet::new();
    for source in &entry.service_discovery {
        match source {
            SdConfig::Static(groups) => {
                known.extend(groups.iter().flat_map(|group| &group.labels).map(|(name, _)| name));
            }
            // These can set any label.
            SdConfig::File(_) | SdConfig::Http(_) => return Vec::new(),
            SdConfig::Dns(_) | SdConfig::Kubernetes(_) | SdConfig::Consul(_) => {}
        }
    }

    let mut found = Vec::new();
    for (index, rule) in entry.relabel_configs.configured().0.iter().enumerate() {
        let mut labels = rule.source_labels.iter().flatten().map(|name| &**name);
        if labels.clone().all(|name| !name.starts_with("__") && !known.contains(name)) {
            found.extend(labels.next().map(|name| (index, name)));
        }

        // After these, any label may exist.
        if rule.action == Some(RelabelAction::LabelMap) || rule.target_label.contains('$') {
            break;
        }
        known.insert(&rule.target_label);
    }
    found
}
