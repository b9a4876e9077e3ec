//! Opens the files that a configuration names, so that a problem shows before an alert needs them.

use std::path::Path;

use crate::config::{FileReference, FileRole, SecretUrl, Warning, WarningCode, glob, text_file};
use crate::discovery::check_targets_file;
use crate::model::name_invisible;

/// Returns a warning for each file that is missing or unusable. A wildcard of templates may match
/// nothing.
pub(crate) fn check(reference: &FileReference) -> Vec<Warning> {
    let is_pattern = matches!(reference.role, FileRole::Templates | FileRole::Targets);
    let paths = if is_pattern && glob::has_meta(&reference.path.to_string_lossy()) {
        glob::files(&reference.path)
    } else {
        vec![reference.path.clone()]
    };
    if paths.is_empty() && reference.role == FileRole::Targets {
        let (key, pattern) = (&reference.key, reference.path.display());
        let message =
            format!("{key}: {pattern} matches no file; create one or correct the pattern");
        return vec![Warning::at(WarningCode::MissingFile, &reference.position, message)];
    }

    let warnings = paths.iter().filter_map(|path| {
        let (code, problem) = match std::fs::metadata(path) {
            Err(error) if reference.in_working_directory => {
                let fix = "this path is relative to the working directory, so make it absolute";
                (WarningCode::MissingFile, format!("{error}; {fix}"))
            }
            Err(error) => {
                (WarningCode::MissingFile, format!("{error}; create the file or correct the path"))
            }
            // Reading a pipe or a device could block, or use up its content.
            Ok(metadata) if !metadata.is_file() && !metadata.is_dir() => return None,
            Ok(_) => (WarningCode::InvalidFile, check_content(path, reference.role).err()?),
        };
        let message = format!("{}: {}: {problem}", reference.key, path.display());
        Some(Warning::at(code, &reference.position, message))
    });
    warnings.collect()
}

fn check_content(path: &Path, role: FileRole) -> Result<(), String> {
    let read = || text_file::read(path).map_err(|error| error.to_string());
    match role {
        FileRole::Targets => check_targets_file(path),
        FileRole::Templates => read().map(drop),
        FileRole::Credentials => {
            text_file::read_pem(path).map(drop).map_err(|error| error.to_string())
        }
        FileRole::Secret | FileRole::Url => check_secret(read()?.trim(), role),
    }
}

fn check_secret(secret: &str, role: FileRole) -> Result<(), String> {
    if secret.is_empty() {
        return Err("the file is empty; write the value into it".to_owned());
    }
    if let Some(found) = secret.chars().find_map(name_invisible) {
        return Err(format!("the value contains {found}; remove it"));
    }

    if role == FileRole::Url {
        // A webhook's URL may be a template, of which only the start is known before it is sent.
        let is_template =
            secret.starts_with("{{") || (secret.starts_with("http") && secret.contains("{{"));
        if !is_template {
            SecretUrl::from_file_content(secret)?;
        }
    } else if secret.contains(['\n', '\r']) {
        return Err("the file has several lines; leave only the value".to_owned());
    }
    Ok(())
}
