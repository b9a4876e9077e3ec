//! What survives `kill -9`.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::harness::{Sink, TocsinBuilder, ago, eventually, free_port, scaled};

fn alert(number: usize) -> Value {
    json!([{
        "labels": { "alertname": "Survivor", "n": number.to_string() },
        "endsAt": "2100-01-01T00:00:00Z",
    }])
}

#[tokio::test]
async fn no_accepted_alert_is_lost_by_kill_9() {
    let rounds = if crate::seeds::is_sample() { 3 } else { scaled(100) };
    let address = format!("127.0.0.1:{}", free_port());
    let mut tocsin = TocsinBuilder::forwarding_to(std::slice::from_ref(&address)).start().await;
    for round in 0..rounds {
        assert_eq!(tocsin.push(&alert(round)).await, Ok(200));
        tocsin.kill().await;
        tocsin.start().await;
    }
    let sink = Sink::start_at(address.parse().unwrap()).await;
    sink.wait_for(rounds).await;
    let survivors: BTreeSet<_> = sink.accepted_labels("n").into_iter().collect();
    let expected: BTreeSet<_> = (0..rounds).map(|round| round.to_string()).collect();
    assert_eq!(survivors, expected);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn undelivered_resolves_are_sent_after_a_restart() {
    let address = format!("127.0.0.1:{}", free_port());
    let mut tocsin = TocsinBuilder::forwarding_to(std::slice::from_ref(&address)).start().await;
    let sink = Sink::start_at(address.parse().unwrap()).await;
    assert_eq!(tocsin.push(&alert(1)).await, Ok(200));
    sink.wait_for(1).await;
    drop(sink);
    let ended = ago(1);
    let end = json!([{
        "labels": { "alertname": "Survivor", "n": "1" },
        "startsAt": "2026-01-01T00:00:00Z",
        "endsAt": ended,
    }]);
    assert_eq!(tocsin.push(&end).await, Ok(200));
    assert_eq!(tocsin.stop().await, Some(0));

    let sink = Sink::start_at(address.parse().unwrap()).await;
    tocsin.start().await;
    let accepted = sink.wait_for(1).await;
    assert!(accepted[0]["endsAt"].as_str().is_some_and(|end| *end < *ended), "{accepted:?}");
    tocsin.assert_balance().await;
}

/// A newer version's files are kept for that version, and do not block startup.
#[tokio::test]
async fn a_journal_that_cannot_be_read_is_set_aside() {
    let sink = Sink::start().await;
    let mut tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;
    assert_eq!(tocsin.push(&alert(1)).await, Ok(200));
    sink.wait_for(1).await;
    assert_eq!(tocsin.stop().await, Some(0));
    let journal = tocsin.directory().join("data/journal");
    let files = || std::fs::read_dir(&journal).unwrap().map(|entry| entry.unwrap().path());
    let snapshot =
        files().find(|file| file.extension().is_some_and(|end| end == "snapshot")).unwrap();
    let mut bytes = std::fs::read(&snapshot).unwrap();
    bytes[8] = 200;
    let checksum = xxhash_rust::xxh64::xxh64(&bytes[..24], 0);
    bytes[24..32].copy_from_slice(&checksum.to_le_bytes());
    std::fs::write(&snapshot, &bytes).unwrap();

    tocsin.start().await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(
        ready.contains("could not be read") && ready.contains("journal/set-aside-1"),
        "{ready}"
    );
    tocsin.wait_for_log(&["journal/set-aside-1", "format 200"]).await;
    assert_eq!(
        std::fs::read(journal.join("set-aside-1").join(snapshot.file_name().unwrap())).unwrap(),
        bytes
    );
    assert_eq!(tocsin.push(&alert(2)).await, Ok(200));
    sink.wait_for(2).await;
    tocsin.wait_for_metric("tocsin_journal_durable", 1.0).await;
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.start().await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(ready.contains("journal: durable\n"), "{ready}");
}

/// Writes to deleted files succeed, but the alerts in them would be lost at the next restart.
#[tokio::test]
async fn a_deleted_storage_directory_is_detected_and_recreated() {
    let mut tocsin =
        TocsinBuilder::forwarding_to(&[format!("127.0.0.1:{}", free_port())]).start().await;
    assert_eq!(tocsin.push(&alert(1)).await, Ok(200));
    let storage = tocsin.directory().join("data");
    // The deletion fails if the history creates a file at the same time.
    eventually("the directory is deleted", || async { std::fs::remove_dir_all(&storage).ok() })
        .await;
    assert_eq!(tocsin.push(&alert(2)).await, Ok(200));
    tocsin.wait_for_log(&["kept in memory only", "the file was deleted"]).await;
    tocsin.wait_for_metric("tocsin_journal_durable", 1.0).await;
    eventually("the history is recreated", || async {
        storage.join("history.db").exists().then_some(())
    })
    .await;
    tocsin.kill().await;
    tocsin.start().await;
    assert_eq!(tocsin.firing("n").await, ["1", "2"]);
}
