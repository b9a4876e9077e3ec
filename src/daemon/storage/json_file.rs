//! The small JSON files in the data directory. tocsin runs without them if the disk fails or hangs.

use std::fs;
use std::io::{self, BufReader, ErrorKind, Read as _, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::state_files::replace_file;

/// The longest that startup, shutdown or a request waits for a file.
pub(crate) const DISK_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_FILE_BYTES: u64 = 64 << 20;
const RETRY_DELAY: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
pub(crate) struct JsonFile {
    path: PathBuf,
    /// The `component` field in logs.
    component: &'static str,
    /// Completes "Cannot read" and "Cannot write" in logs.
    content: &'static str,
}

impl JsonFile {
    pub(crate) fn new(path: PathBuf, component: &'static str, content: &'static str) -> Self {
        Self { path, component, content }
    }

    /// Returns `None` if the file is missing or unreadable. The latter is logged with
    /// `consequence`.
    pub(crate) async fn load<T: DeserializeOwned + Send + 'static>(
        &self,
        consequence: &str,
    ) -> Option<T> {
        self.read(consequence, serde_json::from_reader).await
    }

    /// Like [`Self::load`] for a list, with the values that were appended to it. A crash may have
    /// torn the last of those, which is then left out.
    pub(crate) async fn load_list<T: DeserializeOwned + Send + 'static>(
        &self,
        consequence: &str,
    ) -> Option<Vec<T>> {
        let parse = |file| {
            let mut values = serde_json::Deserializer::from_reader(file);
            let mut list = Vec::<T>::deserialize(&mut values)?;
            list.extend(values.into_iter::<T>().map_while(Result::ok));
            Ok(list)
        };
        self.read(consequence, parse).await
    }

    async fn read<T: Send + 'static>(
        &self,
        consequence: &str,
        parse: impl FnOnce(BufReader<io::Take<fs::File>>) -> serde_json::Result<T> + Send + 'static,
    ) -> Option<T> {
        let read = async {
            let path = self.path.clone();
            let read = spawn_blocking(move || {
                let file = BufReader::new(fs::File::open(path)?.take(MAX_FILE_BYTES));
                io::Result::Ok(parse(file)?)
            });
            tokio::time::timeout(DISK_TIMEOUT, read).await??
        };
        let read = read.await.inspect_err(|err| {
            if err.kind() != ErrorKind::NotFound {
                self.log("read", err, consequence);
            }
        });
        read.ok()
    }

    /// Replaces the file. This takes as long as the disk hangs, and continues if it is cancelled.
    pub(crate) fn save<T: Serialize + ?Sized>(
        &self,
        value: &T,
    ) -> impl Future<Output = io::Result<()>> + use<T> {
        let path = self.path.clone();
        let bytes = serde_json::to_vec(value);
        async { spawn_blocking(move || replace_file(&path, &bytes?)).await? }
    }

    /// Adds a line for each value to a file that exists. Otherwise like [`Self::save`].
    pub(crate) fn append<T: Serialize>(
        &self,
        values: &[T],
    ) -> impl Future<Output = io::Result<()>> + use<T> {
        let path = self.path.clone();
        let lines: Result<Vec<_>, _> = values.iter().map(serde_json::to_string).collect();
        let append = move || {
            let mut file = fs::File::options().append(true).open(path)?;
            file.write_all(format!("\n{}", lines?.join("\n")).as_bytes())?;
            file.sync_data()
        };
        async { spawn_blocking(append).await? }
    }

    /// Saves each change, until the sender is dropped.
    pub(crate) async fn save_changes<T: Serialize>(self, mut values: watch::Receiver<T>) {
        let mut is_failing = false;
        loop {
            tokio::select! {
                changed = values.changed() => if changed.is_err() { return },
                // The value may never change again.
                () = tokio::time::sleep(RETRY_DELAY), if is_failing => {}
            }
            let save = self.save(&*values.borrow_and_update());
            let saved = save.await;
            if !is_failing && let Err(err) = &saved {
                self.log_unsaved(err);
            }
            is_failing = saved.is_err();
        }
    }

    pub(crate) fn log_unsaved(&self, err: &io::Error) {
        self.log("write", err, "a restart would lose it");
    }

    fn log(&self, verb: &str, err: &io::Error, consequence: &str) {
        let Self { path, component, content } = self;
        tracing::error!(
            component,
            file = %path.display(),
            %err,
            "Cannot {verb} {content}; {consequence}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failed_write_is_retried_without_another_change() {
        let storage = tempfile::tempdir().unwrap();
        let directory = storage.path().join("missing");
        let file = JsonFile::new(directory.join("number"), "test", "a number");
        let (sender, values) = watch::channel(0);
        tokio::spawn(file.clone().save_changes(values));
        sender.send_replace(7);
        tokio::time::sleep(RETRY_DELAY / 2).await;
        assert_eq!(file.load::<u8>("").await, None);
        fs::create_dir(directory).unwrap();
        tokio::time::sleep(RETRY_DELAY).await;
        assert_eq!(file.load("").await, Some(7));
    }
}
