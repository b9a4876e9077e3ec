//! Libraries that make system calls fail or hang.

use std::path::Path;

use tokio::process::Command;

/// Compiles a library for `LD_PRELOAD`, and returns its path.
pub(crate) async fn compile_library(directory: &Path, source: &str) -> String {
    std::fs::write(directory.join("preload.c"), source).expect("a file");
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-fno-builtin", "-o", "preload.so", "preload.c"]);
    let compiled = cc.current_dir(directory).output().await.expect("a C compiler");
    assert!(compiled.status.success(), "{compiled:?}");
    directory.join("preload.so").display().to_string()
}
