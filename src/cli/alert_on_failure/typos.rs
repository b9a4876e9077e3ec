//! Tells a mistyped label from the start of the command.
//!
//! In `Export Failed severity=critical -- job`, running `Failed` would skip the job. But a line
//! need not have a separator, and in `Prune kubectl exec db -- rm -r /data`, the `--` is kubectl's.
//! If cron's PATH lacks kubectl, that line must fail, and must not run `rm` on this host.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use rustix::fs::{Access, access};

use super::job::is_label;

/// Where the C library looks for a program if PATH is not set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// Returns true if the first of `words`, which is no label, stands before `--` and is no command
/// either. `labels` are those in front of it.
pub(super) fn starts_with_typo(
    words: &[OsString],
    labels: &[(String, &OsStr)],
    follows_typo: bool,
) -> bool {
    let Some(separator) = words.iter().position(|word| word == "--") else { return false };
    let [word, arguments @ ..] = &words[..separator] else { return false };

    // Without a separator, this label would set the job's PATH if that is unset.
    let label = labels.iter().find(|(name, _)| name == "PATH").map(|(_, value)| *value);
    let inherited = std::env::var_os("PATH");
    let search_path = inherited.as_deref().or(label).unwrap_or_else(|| OsStr::new(DEFAULT_PATH));

    !is_installed(word, search_path) && (follows_typo || !looks_like_command(word, arguments))
}

fn is_installed(program: &OsStr, search_path: &OsStr) -> bool {
    let is_executable = |path: &Path| path.is_file() && access(path, Access::EXEC_OK).is_ok();
    if program.as_bytes().contains(&b'/') {
        return is_executable(Path::new(program));
    }
    std::env::split_paths(search_path).any(|directory| is_executable(&directory.join(program)))
}

/// A path, or a lowercase name with arguments that are not the rest of the labels.
fn looks_like_command(word: &OsStr, arguments: &[OsString]) -> bool {
    let word = word.to_string_lossy();
    if word.starts_with('-') || word.contains(':') {
        return false;
    }
    if word.contains('/') {
        return true;
    }

    let (Some(first), Some(last)) = (arguments.first(), arguments.last()) else { return false };
    word.starts_with(|it: char| it.is_ascii_lowercase())
        && !first.as_bytes().starts_with(b"=")
        && !is_label(last)
}
