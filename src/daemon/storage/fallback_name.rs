//! The name that makes the incidents of a backup or of local routes their own.

use std::fs;
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::state_files::replace_file;
use crate::daemon::clock;
use crate::flags::Options;
use crate::flags::parsers::{MAX_NAME_BYTES, parse_fallback_name};
use crate::journal::{create_directory, with_disk_timeout};
use crate::model::Timestamp;
use crate::net::host_name;

/// The files in `--storage.path` that keep the default name, alone and in a cluster.
const FILE: &str = "fallback-name";
const CLUSTER_FILE: &str = "cluster-name";
const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the name from the flags, or else the one stored in the data directory.
///
/// This blocks on the disk. It runs only once a configuration needs the name, so other setups leave
/// no file behind.
pub(crate) fn resolve(options: &Options) -> Arc<str> {
    if let Some(name) = &options.backup.fallback_name {
        return Arc::clone(name);
    }

    let random: String = std::iter::repeat_with(|| fastrand::digit(36)).take(4).collect();
    let (file, new) = if options.cluster.is_enabled() {
        // The oldest name sorts first, and the peers agree on that one.
        let millis = clock::now().since(Timestamp::UNIX_EPOCH).as_millis();
        (CLUSTER_FILE, format!("cluster-{millis:011x}-{random}"))
    } else {
        let host = host_name().unwrap_or_else(|| "tocsin".to_owned());
        (FILE, format!("{host:.64}-{random}"))
    };
    store(&options.storage.path.join(file), new.into(), read)
}

/// Stores the name on which the peers have agreed. This blocks on the disk.
pub(crate) fn store_cluster_name(storage: &Path, name: Arc<str>) {
    store(&storage.join(CLUSTER_FILE), name, |_replaced| None);
}

/// Writes `new` unless `kept` finds a name in the file. Returns the name that applies.
fn store(path: &Path, new: Arc<str>, kept: fn(&Path) -> Option<Arc<str>>) -> Arc<str> {
    let (file, candidate) = (path.to_owned(), Arc::clone(&new));
    let stored = with_disk_timeout(DISK_TIMEOUT, move || {
        kept(&file).map_or_else(|| write(&file, candidate), Ok)
    });
    let stored =
        stored.and_then(|stored| stored.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())));

    stored.unwrap_or_else(|err| {
        tracing::warn!(
            component = "delivery",
            file = %path.display(),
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
    parse_fallback_name(text.trim()).ok()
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

    fn storing_in(directory: &Path) -> Options {
        let mut options = Options::default();
        options.storage.path = directory.to_owned();
        options
    }

    #[test]
    fn the_default_name_is_chosen_once_per_data_directory() {
        let name_in = |directory: &Path| resolve(&storing_in(directory));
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
        resolve(&storing_in(&data));
        assert_eq!(fs::metadata(data).unwrap().mode() & 0o777, 0o700);
    }

    #[test]
    fn a_peer_keeps_the_agreed_name_and_the_flag_overrides_it() {
        let directory = tempfile::tempdir().unwrap();
        let mut options = storing_in(directory.path());
        options.cluster = options.cluster.with_default_listen_address();
        assert!(resolve(&options).starts_with("cluster-"));
        store_cluster_name(directory.path(), "cluster-0".into());
        assert_eq!(&*resolve(&options), "cluster-0");
        options.backup.fallback_name = Some(parse_fallback_name("site-a").unwrap());
        assert_eq!(&*resolve(&options), "site-a");
        assert!(parse_fallback_name("").is_err() && parse_fallback_name("a\nb").is_err());
    }
}
