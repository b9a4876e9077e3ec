//! The findings about settings that are in the files, but not in effect.

use std::path::Path;

use super::receivers::RoutedIntegration;
use super::verdict::Finding;
use crate::config::flags::{self, identity};
use crate::config::{ConfigError, text_file};
use crate::daemon::Options;
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::daemon::reload::reloader::Status;

/// The file that the installer and the packages lay down.
const INSTALLED_FILE: &str = "/etc/tocsin/tocsin.yml";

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

/// Warns if someone has put flags into the installed file, which an older host may not load. This
/// blocks.
pub(super) fn unloaded_file(options: &Options) -> Option<Finding> {
    unloaded(Path::new(INSTALLED_FILE), options)
}

fn unloaded(path: &Path, options: &Options) -> Option<Finding> {
    flags::key::position(path, &text_file::read(path).ok()?)?;
    let wanted = identity(path);
    let is_loaded = options.config_files.iter().any(|file| identity(file) == wanted);

    let path = path.display();
    (!is_loaded).then(|| {
        Finding::warning(
            format!("{path} has flags, but tocsin does not load it"),
            &format!(
                "Add --config.file={path} to ARGS in /etc/default/tocsin, and restart tocsin."
            ),
        )
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_installed_file_gets_a_warning_only_for_flags_that_are_not_loaded() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tocsin.yml");
        let config_files = vec![directory.path().join("./tocsin.yml")];
        let (without, with) = (Options::default(), Options { config_files, ..Options::default() });
        assert!(unloaded(&path, &without).is_none());

        std::fs::write(&path, "receiver_tests: [{receiver: backup, every: 1w}]").unwrap();
        assert!(unloaded(&path, &without).is_none());

        std::fs::write(&path, "flags: {log.level: debug}").unwrap();
        assert!(unloaded(&path, &without).unwrap().message.ends_with("does not load it"));
        assert!(unloaded(&path, &with).is_none());
    }
}
