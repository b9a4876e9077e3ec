//! Warns of flags that need something that the configuration lacks. They are no error, because
//! a failed startup loses pages.

use crate::config::{Config, Warning, WarningCode};
use crate::flags::Options;

#[derive(Debug, Clone, Copy)]
enum Need {
    Receivers,
    Backup,
    LocalRoutes,
    BackupOrLocalRoutes,
    Confirmation,
    Pagers,
    /// Confirmation reads the Alertmanagers' cluster ports.
    ReceiversOrConfirmation,
}

/// The first prefix that matches a flag applies.
const NEEDS: &[(&str, Need)] = &[
    ("cluster.label", Need::ReceiversOrConfirmation),
    ("cluster.tcp-timeout", Need::ReceiversOrConfirmation),
    ("cluster.tls-config", Need::ReceiversOrConfirmation),
    ("cluster.", Need::Receivers),
    ("data.", Need::Receivers),
    ("delivery.confirm-interval", Need::Confirmation),
    ("delivery.fallback-name", Need::BackupOrLocalRoutes),
    ("delivery.fallback-on", Need::Backup),
    ("delivery.local", Need::Receivers),
    ("delivery.must-page", Need::Pagers),
    ("dispatch.max-aggregation-groups", Need::Receivers),
    ("dispatch.start-delay", Need::Receivers),
    ("enable-feature=event-recorder", Need::Receivers),
    ("enable-feature=receiver-name-in-metrics", Need::Receivers),
    ("log.silences", Need::Receivers),
    ("notify.", Need::Receivers),
    ("silences.copy", Need::LocalRoutes),
    ("silences.", Need::Receivers),
    ("web.user-from", Need::Receivers),
];

impl Need {
    fn is_met(self, options: &Options, config: &Config) -> bool {
        let has_receivers = config.leading_root().is_some();
        let is_beside_alertmanagers = config.forwards() && !options.is_shadow();
        match self {
            Self::Receivers => has_receivers,
            Self::Backup => is_beside_alertmanagers && config.alertmanager.is_some(),
            Self::LocalRoutes => is_beside_alertmanagers && config.local_routes.is_some(),
            Self::BackupOrLocalRoutes => is_beside_alertmanagers && has_receivers,
            Self::Confirmation => options.backup.confirm,
            Self::Pagers => options.backup.pagers.is_some(),
            Self::ReceiversOrConfirmation => has_receivers || options.backup.confirm,
        }
    }

    fn describe(self) -> &'static str {
        match self {
            Self::Receivers => "receivers, from an alertmanager.yml in --config.file",
            Self::Backup => "receivers, Alertmanagers and --delivery.local=fallback",
            Self::LocalRoutes => "Alertmanagers and --delivery.local-routes",
            Self::BackupOrLocalRoutes => "a backup or local routes",
            Self::Confirmation => "--delivery.pagers or --delivery.confirm",
            Self::Pagers => "--delivery.pagers",
            Self::ReceiversOrConfirmation => "receivers or --delivery.confirm",
        }
    }
}

pub(super) fn check(options: &Options, config: &Config) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for flag in options.sources.requests() {
        if let Some((_, need)) = NEEDS.iter().find(|(prefix, _)| flag.starts_with(prefix))
            && !need.is_met(options, config)
        {
            let message = format!("--{flag} needs {}; otherwise remove it", need.describe());
            warnings.push(Warning { code: WarningCode::NoEffect, position: None, message });
        }
    }

    for name in &options.sources.overridden {
        let message =
            format!("flags.{name} has no effect while the command line sets --{name}; remove one");
        warnings.push(Warning { code: WarningCode::NoEffect, position: None, message });
    }
    warnings
}
