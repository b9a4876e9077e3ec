//! The demo's configuration files.

use std::fs::DirBuilder;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::STAND_INS;

/// Relative paths and contents. Each file is valid as it is, and refers to [`STAND_INS`].
const FILES: [(&str, &str); 4] = [
    ("prometheus.yml", include_str!("../../../prometheus.yml.example")),
    ("examples/alertmanagers.yml", include_str!("../../../examples/alertmanagers.yml")),
    ("alertmanager.yml", include_str!("alertmanager.yml")),
    ("tocsin.yml", include_str!("tocsin.yml")),
];

/// Writes the files into `directory`. Fails instead of overwriting one.
pub(super) fn write(directory: &Path, stand_ins: SocketAddr) -> anyhow::Result<()> {
    for (name, text) in FILES {
        let path = directory.join(name);
        let parent = path.parent().unwrap_or(directory);
        std::fs::create_dir_all(parent).with_context(|| parent.display().to_string())?;
        let mut file =
            std::fs::File::create_new(&path).with_context(|| path.display().to_string())?;
        let text = text.replace(&STAND_INS.to_string(), &stand_ins.to_string());
        std::io::Write::write_all(&mut file, text.as_bytes())
            .with_context(|| path.display().to_string())?;
    }
    Ok(())
}

/// Turns the written files into a sidecar's: it forwards to `alertmanager`, and has local routes and a backup.
pub(super) fn write_sidecar(
    directory: &Path,
    alertmanager: SocketAddr,
    stand_ins: SocketAddr,
) -> std::io::Result<()> {
    let targets = format!("- targets: ['{alertmanager}']\n");
    std::fs::write(directory.join("examples/alertmanagers.yml"), targets)?;
    let routes = format!(
        "route: {{receiver: discard, group_by: [alertname], group_wait: 1s, group_interval: 2s, \
         routes: [{{matchers: [severity=critical], receiver: status}}]}}\n\
         receivers: [{{name: discard}}, \
         {{name: status, webhook_configs: [{{url: 'http://{stand_ins}/status'}}]}}]\n"
    );
    std::fs::write(directory.join("routes.yml"), routes)?;

    // Unlike a plain webhook, the preset sends the page as a person would read it.
    let backup = format!(
        "route: {{receiver: backup, group_by: [alertname], group_wait: 1s, group_interval: 2s}}\n\
         receivers: [{{name: backup, \
         webhook_configs: [{{preset: gotify, url: 'http://{stand_ins}/backup?token=demo'}}]}}]\n"
    );
    std::fs::write(directory.join("fallback.yml"), backup)
}

/// A directory that is deleted on drop.
pub(super) struct TemporaryDirectory(PathBuf);

impl TemporaryDirectory {
    pub(super) fn new() -> anyhow::Result<Self> {
        let path = std::env::temp_dir().join(format!("tocsin-demo-{:08x}", fastrand::u32(..)));
        DirBuilder::new().mode(0o700).create(&path).with_context(|| path.display().to_string())?;
        Ok(Self(path))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        // A state file's last write may still be adding its file. Writes create no directory.
        let remove = || std::fs::remove_dir_all(&self.0);
        if let Err(error) = remove().or_else(|_| remove()) {
            eprintln!("tocsin: cannot delete {}: {error}", self.0.display());
        }
    }
}
