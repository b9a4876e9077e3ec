//! Watches the storage directory for files that tocsin keeps because it cannot read them.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{io, thread};

use tokio::sync::watch;

use super::state_files;
use crate::{history, journal};

const SCAN_INTERVAL: Duration = Duration::from_secs(5);
/// How many files `/-/ready?verbose` names.
const MAX_LISTED_FILES: usize = 10;

/// The unreadable files of each store.
#[derive(Debug, Default)]
pub(crate) struct UnreadableFiles {
    pub(crate) journal: Vec<PathBuf>,
    pub(crate) history: Vec<PathBuf>,
    /// Alertmanager's `silences` and `nflog`.
    pub(crate) state: Vec<PathBuf>,
}

impl UnreadableFiles {
    /// Lists the files periodically, until the receiver is dropped. It has a thread of its own
    /// because a disk can hang.
    pub(crate) fn watch(storage: &Path) -> io::Result<watch::Receiver<Self>> {
        let (sender, receiver) = watch::channel(Self::default());
        let storage = storage.to_owned();
        let list = move || Self {
            journal: journal::unreadable_files(&storage),
            history: history::unreadable_files(&storage),
            state: state_files::unreadable_files(&storage),
        };
        thread::Builder::new().name("unreadable".to_owned()).spawn(move || {
            while sender.send(list()).is_ok() {
                thread::sleep(SCAN_INTERVAL);
            }
        })?;
        Ok(receiver)
    }

    /// The line for `/-/ready?verbose`; `None` if every file is readable.
    pub(crate) fn describe(&self) -> Option<String> {
        let files = self.journal.iter().chain(&self.history).chain(&self.state);
        let count = files.clone().count();
        let named = files.take(MAX_LISTED_FILES);
        let named: Vec<String> = named.map(|path| path.display().to_string()).collect();
        (count > 0).then(|| format!("{count}, kept until you delete them: {}", named.join(", ")))
    }
}
