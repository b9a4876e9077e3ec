//! Reads the configuration files, detects the kind of each, and parses them into one [`Config`].

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::alertmanager::AlertmanagerFile;
use super::error::ConfigError;
use super::files::Config;
use super::kind::FileKind;
use super::position::Position;
use super::prometheus::PrometheusConfig;
use super::tocsin::TocsinFile;
use super::yaml::Input;
use super::{flags, text_file};
use crate::model::MatcherMode;

/// A text that is read in place of an invalid file, so that the other files can load.
#[derive(Debug, Clone)]
pub struct StandIn {
    pub path: PathBuf,
    pub text: String,
}

/// Which of the files has the local routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LocalRoutes {
    None,
    /// The last path is that of `--delivery.local-routes`.
    LastFile,
    /// `--delivery.local=always` means the same as to pass the `alertmanager.yml` in that flag.
    /// Only a load can tell which file that is, because it may be a pipe or have a stand-in.
    AlertmanagerFile,
}

/// The files of one load.
#[derive(Clone, Copy)]
pub(super) struct Sources<'a> {
    pub(super) paths: &'a [PathBuf],
    pub(super) local_routes: LocalRoutes,
    /// The paths whose `flags` are read.
    pub(super) with_flags: &'a [PathBuf],
    pub(super) stand_ins: &'a [StandIn],
}

impl Config {
    /// Reads files without applying them.
    pub fn load(
        paths: &[PathBuf],
        environment: &dyn Fn(&str) -> Option<String>,
        mode: MatcherMode,
        expand_env: bool,
    ) -> Result<Self, ConfigError> {
        let sources =
            Sources { paths, local_routes: LocalRoutes::None, with_flags: paths, stand_ins: &[] };
        load(sources, &Self::default(), environment, mode, expand_env).map(|(config, _)| config)
    }
}

/// Checks the kind of the file that follows those in `config`.
fn check_kind(
    path: &Path,
    kind: FileKind,
    is_local: bool,
    config: &Config,
    previous: &Config,
) -> Result<(), ConfigError> {
    let (path, earlier) = (path.to_owned(), config.files.iter().find(|(seen, ..)| *seen == kind));
    match (previous.files.get(config.files.len()), earlier) {
        (Some((was, ..)), _) if *was != kind => {
            Err(ConfigError::KindChanged { path, was: was.name(), is: kind.name() })
        }
        _ if is_local && kind != FileKind::Alertmanager => Err(ConfigError::at(
            &Position::new(path.into(), 1, 1),
            format!(
                "--delivery.local-routes needs a file with `route` and `receivers`; pass a {} in --config.file",
                kind.name()
            ),
        )),
        (_, Some((_, first, _))) if !is_local && kind != FileKind::Tocsin => {
            Err(ConfigError::DuplicateKind {
                kind: kind.name(),
                first: first.clone(),
                second: path,
            })
        }
        _ => Ok(()),
    }
}

/// Rejects `flags` that no startup would read.
fn check_flags(path: &Path, text: &str, with_flags: &[PathBuf]) -> Result<(), ConfigError> {
    let is_read = path.is_file() && with_flags.iter().any(|it| it == path);
    if !is_read && let Some(position) = flags::key::position(path, text) {
        let message = "flags: this key works only in a regular file that the command line names; \
                       move it to that file";
        return Err(ConfigError::at(&position, message));
    }
    Ok(())
}

/// Reads all files and reports their errors together. Each file must be of the same kind as in
/// `previous`. Also returns the hash of their contents.
pub(super) fn load(
    Sources { paths, local_routes, with_flags, stand_ins }: Sources<'_>,
    previous: &Config,
    environment: &dyn Fn(&str) -> Option<String>,
    mode: MatcherMode,
    expand_env: bool,
) -> Result<(Config, u64), ConfigError> {
    let lookup = expand_env.then_some(environment);
    let mut config = Config::default();
    let mut errors = Vec::new();
    let mut tocsin_texts = Vec::new();
    let mut digest = md5::Context::new();

    for (index, path) in paths.iter().enumerate() {
        let unreadable = |error| ConfigError::read(path, error);
        let (bytes, lookup) = match stand_ins.iter().find(|it| it.path == *path) {
            Some(stand_in) => {
                config.disabled.push(path.clone());
                (stand_in.text.clone().into_bytes(), None)
            }
            None => (text_file::read_bytes(path).map_err(unreadable)?, lookup),
        };
        let text = text_file::decode(&bytes).map_err(unreadable)?;
        digest.consume(&bytes);

        let parsed = FileKind::of(path, &text).and_then(|kind| {
            let is_local = local_routes == LocalRoutes::LastFile && index + 1 == paths.len();
            check_kind(path, kind, is_local, &config, previous)?;

            config.files.push((kind, path.clone(), format!("{:x}", md5::compute(&bytes))));
            let input = Input::new(&text, lookup);
            match kind {
                FileKind::Prometheus => PrometheusConfig::parse(path, input, environment)
                    .map(|prometheus| config.prometheus = Some(Arc::new(prometheus))),
                FileKind::Alertmanager
                    if is_local || local_routes == LocalRoutes::AlertmanagerFile =>
                {
                    config.set_local_routes(AlertmanagerFile::parse(path, input, mode)?)
                }
                FileKind::Alertmanager => AlertmanagerFile::parse(path, input, mode)
                    .map(|file| config.alertmanager = Some(Arc::new(file))),
                FileKind::Tocsin => {
                    tocsin_texts.push((path.as_path(), text.to_string(), lookup));
                    check_flags(path, &text, with_flags)
                }
            }
        });

        match parsed {
            Ok(()) => {}
            Err(ConfigError::Invalid(found)) => errors.extend(found),
            Err(error) => return Err(error),
        }
    }

    if !errors.is_empty() {
        return Err(ConfigError::Invalid(errors));
    }

    // They extend the `alertmanager.yml`, so they come last.
    if !tocsin_texts.is_empty() {
        let files =
            tocsin_texts.iter().map(|(path, text, lookup)| (*path, Input::new(text, *lookup)));
        let file = TocsinFile::join(files, mode, &Vec::from_iter(config.roots()))?;
        config.tocsin = Some(Arc::new(file));
    }

    let digest = digest.finalize();
    // The hash has 48 bits, so that a float64 metric holds it exactly.
    let hash = digest.0.iter().take(6).rev().fold(0, |hash, byte| (hash << 8) | u64::from(*byte));
    Ok((config, hash))
}
