//! The findings about settings that are in the files, but not in effect.

use super::receivers::RoutedIntegration;
use super::verdict::Finding;
use crate::config::ConfigError;
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::daemon::reload::reloader::Status;

pub(super) fn findings(status: &Status) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in &status.disabled {
        let message = format!("{} is invalid, so {}", file.path.display(), file.part.consequence());
        findings.push(Finding::failed(message, &correct(&file.error)));
    }
    if let Some(error) = &status.reload.last_error {
        // The previous configuration still pages, so there is no reason to wake anyone.
        let message = "the last reload failed, so tocsin does not run what its files say";
        findings.push(Finding::failed(message, &correct(error)).keeping_heartbeat());
    }

    if !status.restart_needed.is_empty() {
        let message = format!("restart needed for {}", status.restart_needed.join(", "));
        findings.push(Finding::warning(message, "tocsin applies flags only at startup."));
    }
    if !status.overridden.is_empty() {
        findings.push(Finding::warning(
            format!("the command line overrides {} in `flags`", status.overridden.join(", ")),
            "Set each flag in one place. The service's command line is in /etc/default/tocsin.",
        ));
    }
    findings
}

fn correct(error: &ConfigError) -> String {
    format!("Correct this error: {}", error.to_string().replace('\n', "; "))
}

/// The integrations of the disabled files. They stay listed, so that the repair needs no drill.
pub(super) fn held_integrations(
    prepared: &PreparedDelivery,
) -> impl Iterator<Item = RoutedIntegration> {
    let routes = prepared.plan.iter().flat_map(|plan| plan.routes.iter());
    let routed = Vec::from_iter(routes.map(|route| &route.options.receiver));
    let held = prepared.held_integrations().filter(move |id| routed.contains(&&id.receiver));
    held.map(|id| RoutedIntegration {
        id: id.clone(),
        settings: Err("its file is invalid, so its notifications are held".to_owned()),
    })
}
