//! Compares the receivers of two configurations. The simulation sees only their names, so it cannot
//! notice a changed channel or routing key.

use crate::config::AlertmanagerFile;
use crate::config::alertmanager::IntegrationConfig;

/// An integration that both configurations have, with different settings.
#[derive(Debug)]
pub(super) struct ChangedIntegration {
    /// For example, `team/slack[0]`.
    pub(super) name: String,
    /// Its position in the new configuration.
    pub(super) file: String,
    pub(super) line: u32,
}

/// Lists the changed integrations of the receivers that the new configuration routes to. This
/// includes changes that they inherit from `global`.
pub(super) fn changed_integrations(
    old: &AlertmanagerFile,
    new: &AlertmanagerFile,
) -> Vec<ChangedIntegration> {
    let find_old = |receiver: &str, wanted: &IntegrationConfig| {
        let integrations = &old.receivers.iter().find(|old| old.name == receiver)?.integrations;
        integrations.iter().find(|old| (old.kind, old.index) == (wanted.kind, wanted.index))
    };
    let mut changed = Vec::new();
    for receiver in new.receivers.iter().filter(|receiver| new.is_routed(&receiver.name)) {
        for integration in &receiver.integrations {
            if find_old(&receiver.name, integration).is_some_and(|old| old != integration) {
                changed.push(ChangedIntegration {
                    name: format!("{}/{}[{}]", receiver.name, integration.kind, integration.index),
                    file: integration.position.file().display().to_string(),
                    line: integration.position.line(),
                });
            }
        }
    }
    changed
}
