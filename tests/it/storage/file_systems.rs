//! File systems on which a sync or `flock` is missing or fails, imitated by a preloaded library.

use serde_json::json;

use crate::harness::{Tocsin, TocsinBuilder, ago, compile_library, firing, numbers};

const LIBRARY: &str = "
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int file) {
    struct stat status;
    if (fstat(file, &status) || !S_ISDIR(status.st_mode)) return syscall(SYS_fsync, file);
    errno = SYNC_ERROR;
    return -1;
}

int flock(int file, int operation) {
    errno = LOCK_ERROR;
    return -1;
}
";

/// Fails the syncs of regular files or of directories, while a file of that name exists.
const FAILING_SYNCS: &str = r#"
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

int fsync(int file) {
    struct stat status;
    fstat(file, &status);
    if (access(S_ISDIR(status.st_mode) ? "directories" : "files", F_OK)) return 0;
    errno = EIO;
    return -1;
}

int fdatasync(int file) { return fsync(file); }
"#;

async fn start_with(source: &str) -> Tocsin {
    let builder = TocsinBuilder::new("route: {receiver: team}\nreceivers: [{name: team}]\n");
    let library = compile_library(builder.directory(), source).await;
    builder.environment("LD_PRELOAD", library).start().await
}

/// Starts a tocsin whose directory syncs and locks fail with these error numbers.
async fn start(sync_error: &str, lock_error: &str) -> Tocsin {
    start_with(&LIBRARY.replace("SYNC_ERROR", sync_error).replace("LOCK_ERROR", lock_error)).await
}

#[tokio::test]
async fn missing_directory_sync_and_locks_cost_one_warning_each() {
    for (sync_error, lock_error) in [("EINVAL", "ENOLCK"), ("EOPNOTSUPP", "ENOSYS")] {
        let mut tocsin = start(sync_error, lock_error).await;
        assert_eq!(tocsin.push(&firing(0..3)).await, Ok(200));
        let silence = json!({
            "matchers": [{ "name": "job", "value": "db", "isRegex": false }],
            "startsAt": ago(0), "endsAt": ago(-3600), "createdBy": "ops", "comment": "upgrade",
        });
        let set = tocsin.request(reqwest::Method::POST, "/api/v2/silences").json(&silence).send();
        assert_eq!(set.await.expect("a response").status(), 200);
        tocsin.kill().await;

        tocsin.start().await;
        assert_eq!(tocsin.firing("n").await, numbers(0..3));
        assert_eq!(tocsin.json("/api/v2/silences").await[0]["comment"], "upgrade");
        assert_eq!(tocsin.stop().await, Some(0));
        let log = tocsin.log();
        for warning in ["cannot sync directories", "cannot lock files"] {
            assert_eq!(log.matches(warning).count(), 2, "once per startup: {log}");
        }
        assert!(!log.to_lowercase().contains("level=error"), "{log}");
    }
}

#[tokio::test]
async fn a_directory_sync_that_fails_is_still_an_error() {
    let tocsin = start("EIO", "ENOLCK").await;
    assert_eq!(tocsin.push(&firing(0..3)).await, Ok(200));
    tocsin.wait_for_log(&["kept in memory only", "Input/output error"]).await;
}

/// `kill -9` keeps unsynced writes, so only a sync that fails shows that tocsin calls it.
#[tokio::test]
async fn a_push_is_durable_only_if_its_file_and_its_directory_were_synced() {
    for failing in ["files", "directories"] {
        let mut tocsin = start_with(FAILING_SYNCS).await;
        tocsin.set_file(failing, "");
        // Each run begins a new segment, whose name needs a sync of the directory.
        tocsin.crash_and_restart().await;
        assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
        assert_eq!(tocsin.metric("tocsin_journal_durable", &[]).await, Some(0.0), "{failing}");
    }
}
