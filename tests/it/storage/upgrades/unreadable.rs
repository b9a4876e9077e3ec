//! Data that cannot be read is kept and reported, and is recovered once it can be read.

use std::fs;
use std::path::{Path, PathBuf};

use tocsin::journal::{Disk, Journal, Options};

use super::{FIRING, Fixture, sorted};
use crate::harness::{Sink, Tocsin, eventually};

const KILLED: Fixture = Fixture { release: "e485d82", scenario: "always", ending: "killed" };

fn files_ending(directory: &Path, ending: &str) -> Vec<PathBuf> {
    let paths =
        fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    sorted(paths.filter(|path| path.to_string_lossy().ends_with(ending)))
}

/// Does what dd421ce did with a journal of e485d82.
pub(super) fn set_aside(storage: &Path) {
    let (journal, aside) = (storage.join("journal"), storage.join("journal/set-aside-1"));
    fs::create_dir(&aside).expect("a directory");
    for path in [files_ending(&journal, ".log"), files_ending(&journal, ".snapshot")].concat() {
        fs::rename(&path, aside.join(path.file_name().expect("a name"))).expect("a rename");
    }
}

/// Flips a bit in the first record of the newest segment. Returns the segment's path and content.
fn damage(directory: &Path) -> (PathBuf, Vec<u8>) {
    let path = files_ending(directory, ".log").pop().expect("a segment");
    let mut bytes = fs::read(&path).expect("a segment");
    bytes[58] ^= 1;
    fs::write(&path, &bytes).expect("a segment");
    (path, bytes)
}

async fn wait_for_gauge(tocsin: &Tocsin, store: &str, files: usize) {
    let label = format!("store=\"{store}\"");
    eventually(&format!("{files} unreadable files with {label}"), || async {
        tocsin
            .metric("tocsin_storage_unreadable_files", &[&label])
            .await
            .filter(|count| *count == files as f64)
    })
    .await;
}

#[tokio::test]
async fn damaged_files_outlive_retention_and_are_reported_until_deleted() {
    let sink = Sink::start().await;
    let mut tocsin = KILLED.tocsin(&sink, &sink);
    let storage = tocsin.directory().join("data");
    let (segment, bytes) = damage(&storage.join("journal"));
    let (earlier, kept) =
        (segment.with_extension("log.damaged"), segment.with_extension("log.2.damaged"));
    fs::write(&earlier, "kept by an earlier start").unwrap();
    fs::write(storage.join("history.db"), [b'x'; 4096]).unwrap();
    tocsin.set_flags(&["--journal.retention.size=1"]);
    tocsin.start().await;
    wait_for_gauge(&tocsin, "journal", 2).await;
    wait_for_gauge(&tocsin, "history", 1).await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(ready.contains("unreadable files: 3") && ready.contains("log.2.damaged"), "{ready}");
    assert_eq!(tocsin.stop().await, Some(0));
    assert_eq!(fs::read(&earlier).unwrap(), b"kept by an earlier start");
    // Only the zeros that the kill left after the last commit are cut.
    let content = fs::read(&kept).unwrap();
    assert!(
        bytes.strip_prefix(&content[..]).is_some_and(|rest| rest.iter().all(|byte| *byte == 0))
    );

    tocsin.start().await;
    wait_for_gauge(&tocsin, "journal", 2).await;
    [earlier, kept].into_iter().for_each(|path| fs::remove_file(path).unwrap());
    wait_for_gauge(&tocsin, "journal", 0).await;
}

#[tokio::test]
async fn records_from_a_newer_release_are_kept_and_reported() {
    // A newer version sets the whole journal aside. An unknown kind costs only its record.
    for (record, kept_as) in [(vec![200, 1], "set-aside-1/"), (vec![1, 200, 0, 0], ".log.damaged")]
    {
        let sink = Sink::start().await;
        let mut tocsin = KILLED.tocsin(&sink, &sink);
        let files = Disk::in_storage(&tocsin.directory().join("data"));
        let (journal, _) = Journal::recover(files, Options::default()).unwrap().finish().unwrap();
        journal.append(record);
        journal.close(Box::new(|_| Err(std::io::Error::other("no snapshot")))).await;
        tocsin.start().await;
        eventually("the file is reported", || async {
            let ready = tocsin.get("/-/ready?verbose").await?;
            ready
                .lines()
                .any(|line| line.starts_with("unreadable files") && line.contains(kept_as))
                .then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_readable_set_aside_journal_is_recovered_once() {
    let (alertmanager, receiver) = (Sink::start().await, Sink::start().await);
    let mut tocsin = KILLED.tocsin(&alertmanager, &receiver);
    let storage = tocsin.directory().join("data");
    set_aside(&storage);
    tocsin.start().await;
    assert_eq!(tocsin.firing("alertname").await, FIRING);
    let marker = storage.join("journal/set-aside-1/recovered");
    eventually("it is marked as recovered", || async { marker.exists().then_some(()) }).await;
    tocsin.kill().await;
    tocsin.start().await;
    assert_eq!(tocsin.firing("alertname").await, FIRING);
    assert_eq!(tocsin.log().matches("Recovered a set-aside journal").count(), 1);
    assert_eq!(tocsin::journal::unreadable_files(&storage), [] as [&Path; 0]);
}

#[tokio::test]
async fn a_damaged_set_aside_journal_is_left_alone() {
    let sink = Sink::start().await;
    let mut tocsin = KILLED.tocsin(&sink, &sink);
    let storage = tocsin.directory().join("data");
    set_aside(&storage);
    let aside = storage.join("journal/set-aside-1");
    let (segment, bytes) = damage(&aside);
    let files = files_ending(&aside, "");
    tocsin.start().await;
    wait_for_gauge(&tocsin, "journal", files.len()).await;
    assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    assert_eq!(tocsin.stop().await, Some(0));
    assert!(files_ending(&aside, "") == files && fs::read(segment).unwrap() == bytes);
}
