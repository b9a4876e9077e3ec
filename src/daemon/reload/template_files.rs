//! Loads the template files named in an `alertmanager.yml` or on the command line.

use std::path::{Path, PathBuf};

use crate::config::{glob, text_file};
use crate::template::{self, TemplateSet};

/// Why the templates cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum TemplateFileError {
    /// A glob pattern is invalid.
    #[error("{}: syntax error in pattern", .0.display())]
    Pattern(PathBuf),
    /// A file cannot be read.
    #[error("{}: {source}", path.display())]
    Read { path: PathBuf, source: std::io::Error },
    /// A file has a syntax error.
    #[error("{}: {source}", path.display())]
    Parse { path: PathBuf, source: template::Error },
    /// The built-in templates do not parse, which is a bug in tocsin.
    #[error("the default templates: {0}")]
    Defaults(template::Error),
}

/// Loads the built-in templates, then the files that match `patterns`, each under its base name.
/// Later definitions win: files are loaded by pattern, then by path. A pattern may match nothing.
/// Invalid UTF-8 becomes U+FFFD, as it does in the JSON that Alertmanager sends.
pub fn load_templates(patterns: &[impl AsRef<Path>]) -> Result<TemplateSet, TemplateFileError> {
    let mut set = TemplateSet::with_defaults().map_err(TemplateFileError::Defaults)?;
    for pattern in patterns.iter().map(AsRef::as_ref) {
        if !glob::is_valid(pattern) {
            return Err(TemplateFileError::Pattern(pattern.to_owned()));
        }
        for path in glob::files(pattern) {
            let (text, _invalid) = text_file::read_lossy(&path)
                .map_err(|source| TemplateFileError::Read { path: path.clone(), source })?;
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            set.add(&name, &text)
                .map_err(|source| TemplateFileError::Parse { path: path.clone(), source })?;
        }
    }
    Ok(set)
}
