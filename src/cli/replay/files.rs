//! Selects the configuration files of the two sides.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};

use crate::config::FileKind;
use crate::history::HistoryReader;

/// The files that decide about notifications.
#[derive(Debug)]
pub(super) struct ConfigFiles {
    pub(super) alertmanager: PathBuf,
    pub(super) tocsin: Vec<PathBuf>,
}

/// Returns the baseline and the new side. The baseline is `old`, or else the running configuration.
/// The new side takes from it the kinds of file that `new` lacks.
pub(super) fn select(
    recording: &HistoryReader,
    old: &[PathBuf],
    new: &[PathBuf],
) -> anyhow::Result<[ConfigFiles; 2]> {
    let (alertmanager, tocsin, sums) = if old.is_empty() {
        let alertmanager = recording.configuration(FileKind::Alertmanager)?.pop();
        let tocsin = recording.configuration(FileKind::Tocsin)?;
        let sums: Vec<_> = alertmanager.iter().chain(&tocsin).cloned().collect();
        (
            alertmanager.map(|(file, _)| file),
            tocsin.into_iter().map(|(file, _)| file).collect(),
            sums,
        )
    } else {
        let (alertmanager, tocsin) = by_kind(old)?;
        (alertmanager, tocsin, Vec::new())
    };
    let alertmanager = alertmanager.context(if old.is_empty() {
        "the history does not record an alertmanager.yml: pass the baseline with --old.file"
    } else {
        "the baseline needs an alertmanager.yml: pass it with another --old.file"
    })?;

    let running = |new: &PathBuf| {
        let new = new.canonicalize().ok()?;
        let mut files = std::iter::once(&alertmanager).chain(&tocsin);
        files.find(|old| old.canonicalize().is_ok_and(|old| old == new))
    };
    if let Some([old, ..]) = new.iter().map(running).collect::<Option<Vec<_>>>().as_deref() {
        bail!(
            "{} is the running config. Pass the new one with --config.file, or a baseline with \
             --old.file",
            old.display()
        );
    }
    sums.iter().try_for_each(|(file, md5)| is_as_loaded(file, md5))?;

    let (new_alertmanager, new_tocsin) = by_kind(new)?;
    let new = ConfigFiles {
        alertmanager: new_alertmanager.unwrap_or_else(|| alertmanager.clone()),
        tocsin: if new_tocsin.is_empty() { tocsin.clone() } else { new_tocsin },
    };
    Ok([ConfigFiles { alertmanager, tocsin }, new])
}

/// Returns the `alertmanager.yml` and each `tocsin.yml` among `files`. Any other file counts as the
/// former, whose loader reports what is wrong with it.
fn by_kind(files: &[PathBuf]) -> anyhow::Result<(Option<PathBuf>, Vec<PathBuf>)> {
    let (mut alertmanager, mut tocsin) = (None, Vec::new());
    for file in files {
        if FileKind::of_file(file) == Some(FileKind::Tocsin) {
            tocsin.push(file.clone());
        } else if let Some(first) = alertmanager.replace(file.clone()) {
            bail!(
                "pass at most one alertmanager.yml, not both {} and {}",
                first.display(),
                file.display()
            );
        }
    }
    Ok((alertmanager, tocsin))
}

/// Fails if the file was edited after tocsin loaded it, because it is then not the running
/// configuration.
pub(super) fn is_as_loaded(file: &Path, md5: &str) -> anyhow::Result<()> {
    let text = std::fs::read(file).with_context(|| file.display().to_string())?;
    if format!("{:x}", md5::compute(text)) != md5 {
        bail!(
            "{} has changed since tocsin loaded it: pass a copy of the running config with \
             --old.file",
            file.display()
        );
    }
    Ok(())
}
