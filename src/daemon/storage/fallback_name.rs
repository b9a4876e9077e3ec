//! The name in the group label `tocsin="fallback:NAME"`.

use std::fs;
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::state_files::replace_file;
use crate::daemon::Options;
use crate::journal::{create_directory, with_disk_timeout};
use crate::net::host_name;

/// The file in `--storage.path` that keeps the default name.
const FILE: &str = "fallback-name";
/// The name is part of every group key, which some services limit.
const MAX_NAME_BYTES: usize = 128;
const DISK_TIMEOUT: Duration = Duration::from_secs(10);
/// The name of every cluster without `--cluster.label`.
const CLUSTER_DEFAULT: &str = "cluster";

/// Validates `--delivery.fallback-name`.
pub(crate) fn parse(text: &str) -> Result<Arc<str>, String> {
    if text.is_empty() || text.len() > MAX_NAME_BYTES || text.chars().any(char::is_control) {
        return Err(format!(
            "expected a name of 1 to {MAX_NAME_BYTES} bytes without control characters"
        ));
    }
    Ok(Arc::from(text))
}

/// The warning about a name that unrelated clusters share.
pub(crate) fn warning(name: &str) -> Option<&'static str> {
    (name == CLUSTER_DEFAULT).then_some(
        "The fallback has the default name \"cluster\", so another cluster with the same receiver \
         can close its incidents. Set --cluster.label or --delivery.fallback-name on every peer",
    )
}

/// Returns the name from the flags, or else the one stored in the data directory.
///
/// This blocks on the disk. It runs only once a configuration makes tocsin a backup, so other
/// modes leave no file behind.
pub(crate) fn resolve(options: &Options) -> Arc<str> {
    let name = choose(options);
    if let Some(warning) = warning(&name) {
        tracing::warn!(component = "delivery", "{warning}");
    }
    name
}

fn choose(options: &Options) -> Arc<str> {
    if let Some(name) = &options.fallback_name {
        return Arc::clone(name);
    }
    // The peers of a cluster must agree on the name, or each would open its own incidents.
    if options.cluster.is_enabled() {
        return parse(&options.cluster.label).unwrap_or_else(|_empty| Arc::from(CLUSTER_DEFAULT));
    }

    let host: String =
        host_name().unwrap_or_else(|| "tocsin".to_owned()).chars().take(64).collect();
    let random: String = std::iter::repeat_with(|| fastrand::digit(36)).take(4).collect();
    let new: Arc<str> = Arc::from(format!("{host}-{random}"));

    let path = options.storage_path.join(FILE);
    let candidate = Arc::clone(&new);
    let stored = with_disk_timeout(DISK_TIMEOUT, move || {
        read(&path).map_or_else(|| write(&path, candidate), Ok)
    });
    let stored =
        stored.and_then(|stored| stored.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())));

    stored.unwrap_or_else(|err| {
        tracing::warn!(
            component = "delivery",
            file = %options.storage_path.join(FILE).display(),
            %err,
            "Cannot store the fallback's name, so a restart opens new incidents. Set \
             --delivery.fallback-name"
        );
        new
    })
}

fn read(path: &Path) -> Option<Arc<str>> {
    let mut text = String::new();
    fs::File::open(path).ok()?.take(2 * MAX_NAME_BYTES as u64).read_to_string(&mut text).ok()?;
    parse(text.trim()).ok()
}

fn write(path: &Path, name: Arc<str>) -> io::Result<Arc<str>> {
    path.parent().map(create_directory).transpose()?;
    replace_file(path, format!("{name}\n").as_bytes())?;
    Ok(name)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn the_default_name_is_chosen_once_per_data_directory() {
        let name_in = |directory: &Path| {
            resolve(&Options { storage_path: directory.into(), ..Options::default() })
        };
        let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let names = directories.each_ref().map(|directory| name_in(directory.path()));
        assert!(names[0].starts_with(&host_name().unwrap()), "{names:?}");
        assert!(names[0] != names[1] || names[0] != names[2], "{names:?}");
        assert_eq!(name_in(directories[0].path()), names[0]);
    }

    #[test]
    fn a_new_data_directory_is_private() {
        let parent = tempfile::tempdir().unwrap();
        let data = parent.path().join("data");
        resolve(&Options { storage_path: data.clone(), ..Options::default() });
        assert_eq!(fs::metadata(data).unwrap().mode() & 0o777, 0o700);
    }

    #[test]
    fn peers_share_a_name_and_the_flag_overrides_it() {
        let mut options = Options::default();
        options.cluster = options.cluster.with_default_listen_address();
        assert_eq!(&*resolve(&options), "cluster");
        options.cluster.label = "eu".to_owned();
        assert_eq!(&*resolve(&options), "eu");
        options.fallback_name = Some(parse("site-a").unwrap());
        assert_eq!(&*resolve(&options), "site-a");
        assert!(parse("").is_err() && parse("a\nb").is_err());
    }
}
