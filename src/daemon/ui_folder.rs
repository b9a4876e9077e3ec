//! Reads the web UI from disk (`--web.page-folder`), for development.

use std::path::Path;

use bytes::Bytes;

/// Returns each file's name and content. Logs an error and returns none if the folder is
/// unreadable.
#[must_use]
pub fn read_ui_folder(folder: &Path) -> Vec<(String, Bytes)> {
    let read = || -> std::io::Result<Vec<(String, Bytes)>> {
        let mut files = Vec::new();
        for entry in std::fs::read_dir(folder)? {
            let entry = entry?;
            if let Some(name) = entry.file_name().to_str().filter(|name| !name.starts_with('.')) {
                files.push((name.to_owned(), std::fs::read(entry.path())?.into()));
            }
        }
        files.sort();
        Ok(files)
    };
    read().unwrap_or_else(|error| {
        tracing::error!(
            component = "web",
            folder = %folder.display(),
            err = %error,
            "Cannot read the web UI from --web.page-folder"
        );
        Vec::new()
    })
}
