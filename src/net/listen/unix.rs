use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use super::groups::group_id;
use crate::net::NetError;

/// How long to probe an existing socket file. On timeout it counts as in use, because a full
/// backlog means a busy process.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Permissions of a Unix socket file. Connecting requires write permission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SocketOptions {
    /// The file's permission bits.
    pub mode: u32,
    /// The owning group, by name or number. Defaults to the process's group.
    pub group: Option<String>,
}

impl Default for SocketOptions {
    /// Owner and group: mode 0660.
    fn default() -> Self {
        Self { mode: 0o660, group: None }
    }
}

/// Removes the socket file on drop, unless another file has replaced it.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    device: u64,
    inode: u64,
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        let ours = fs::symlink_metadata(&self.path)
            .is_ok_and(|file| file.dev() == self.device && file.ino() == self.inode);
        if ours && let Err(error) = fs::remove_file(&self.path) {
            tracing::warn!(file = %self.path.display(), err = %error, "Failed to remove the socket file");
        }
    }
}

/// Binds `path`, replacing a stale socket file.
pub(super) async fn bind(
    path: &Path,
    options: &SocketOptions,
) -> Result<(UnixListener, SocketFile), NetError> {
    let failed = |source| NetError::Listen { address: format!("unix:{}", path.display()), source };
    let group = options.group.as_deref().map(group_id).transpose()?;
    remove_stale(path).await?;
    let listener = UnixListener::bind(path).map_err(failed)?;
    let metadata = fs::symlink_metadata(path).map_err(failed)?;
    let file = SocketFile { path: path.to_owned(), device: metadata.dev(), inode: metadata.ino() };
    // Set the group before the mode, so that the wrong group never gains access.
    if group.is_some() {
        chown(path, None, group).map_err(failed)?;
    }
    fs::set_permissions(path, fs::Permissions::from_mode(options.mode)).map_err(failed)?;
    Ok((listener, file))
}

/// Removes a stale socket file. A live socket or another kind of file is an error.
async fn remove_stale(path: &Path) -> Result<(), NetError> {
    let failed = |source| NetError::Listen { address: format!("unix:{}", path.display()), source };
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
        Ok(file) if !file.file_type().is_socket() => {
            return Err(NetError::NotASocket { path: path.to_owned() });
        }
        Ok(_) => {}
    }
    match timeout(PROBE_TIMEOUT, UnixStream::connect(path)).await {
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            tracing::info!(file = %path.display(), "Replacing a stale socket file");
            fs::remove_file(path).map_err(failed)
        }
        // The file was removed after the metadata check.
        Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Ok(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => Err(failed(error)),
        Ok(_) | Err(_) => Err(NetError::SocketInUse { path: path.to_owned() }),
    }
}
