//! Finds the optional files that tocsin must run without.
//!
//! Not every error names its file: a template or a CA may be broken instead. So the search first
//! replaces every optional file with a stand-in, and then tries each real one.

use std::path::PathBuf;
use std::sync::Arc;

use crate::config::{AlertmanagerFile, Config, ConfigError, Coordinator, FileKind, StandIn};
use crate::flags::Options;

/// A file that was invalid at startup, and still is.
#[derive(Debug, Clone)]
pub(crate) struct DisabledFile {
    pub(crate) path: PathBuf,
    pub(crate) part: Part,
    pub(crate) error: ConfigError,
}

/// What a disabled file configures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Backup,
    LocalRoutes,
    /// The keys of a `tocsin.yml` other than `flags`.
    Jobs,
}

impl Part {
    fn of(stand_in: &StandIn, config: &Config, options: &Options) -> Self {
        let path = &stand_in.path;
        let is_its_file = |file: &Arc<AlertmanagerFile>| file.route.position.file() == path;
        if config.files.iter().any(|(kind, it, _)| it == path && *kind == FileKind::Tocsin) {
            Self::Jobs
        } else if config.alertmanager.as_ref().is_some_and(is_its_file) && !options.is_shadow() {
            Self::Backup
        } else {
            Self::LocalRoutes
        }
    }

    /// Completes "FILE is invalid, so".
    pub(crate) fn consequence(self) -> &'static str {
        match self {
            Self::Backup => "the backup is disabled",
            Self::LocalRoutes => "the local routes are disabled",
            Self::Jobs => "its expected alerts, receiver tests and extra receivers are disabled",
        }
    }
}

/// Returns those of the `optional` files that are invalid, with their stand-ins. Returns `None` if
/// tocsin would not forward even without all of them.
pub(super) fn find(
    coordinator: &mut Coordinator,
    options: &Options,
    optional: Vec<StandIn>,
) -> Option<(Vec<DisabledFile>, Vec<StandIn>)> {
    let config = coordinator.validate(&optional).ok().filter(|config| config.forwards())?;

    let (mut disabled, mut stand_ins) = (Vec::new(), optional.clone());
    for tried in optional {
        stand_ins.retain(|it| it.path != tried.path);
        if let Err(error) = coordinator.validate(&stand_ins) {
            let part = Part::of(&tried, &config, options);
            disabled.push(DisabledFile { path: tried.path.clone(), part, error });
            stand_ins.push(tried);
        }
    }
    Some((disabled, stand_ins))
}
