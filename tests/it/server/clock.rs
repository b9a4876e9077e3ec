//! Wrong clocks and long runs. libfaketime shifts tocsin's wall clock, and no other program's.

use serde_json::json;

use crate::harness::{
    BACKUP_TIMERS, Sink, Tocsin, TocsinBuilder, backup, eventually, firing, silence,
    wait_for_check, wait_for_pages,
};

const DAY: i64 = 86_400;

async fn start(builder: TocsinBuilder) -> Tocsin {
    let builder = builder
        .file("offset", "+0")
        .environment("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1")
        .environment("FAKETIME_TIMESTAMP_FILE", "offset")
        .environment("FAKETIME_NO_CACHE", "1")
        .environment("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    let tocsin = builder.start().await;
    assert!(!tocsin.log().contains("LD_PRELOAD"), "install libfaketime");
    tocsin
}

fn set_offset(tocsin: &Tocsin, days: i64) {
    tocsin.set_file("offset", &format!("{:+}", days * DAY));
}

async fn boot_with_offset(tocsin: &mut Tocsin, days: i64) {
    tocsin.stop().await;
    set_offset(tocsin, days);
    tocsin.start().await;
}

async fn start_sidecar(alertmanager: String, sink: &Sink) -> Tocsin {
    let builder = TocsinBuilder::forwarding_to(&[alertmanager])
        .file("fallback.yml", backup(sink, BACKUP_TIMERS))
        .flag("--config.file=fallback.yml")
        .flag("--prometheus.poll-interval=200ms");
    start(builder).await
}

/// tocsin responds 503 just after a clock gap.
async fn fire(tocsin: &Tocsin, name: &str) {
    let alerts = json!([{ "labels": { "alertname": name } }]);
    eventually("a 200", || async { (tocsin.push(&alerts).await == Ok(200)).then_some(()) }).await;
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn the_check_warns_of_a_backup_that_has_been_idle_for_30_days() {
    let sink = Sink::start().await;
    let tocsin = start_sidecar(sink.address().to_string(), &sink).await;
    tocsin.command(&["check", "--drill"]).await;
    set_offset(&tocsin, 29);
    wait_for_check(&tocsin, 1, &["✓ Backup         backup (webhook) delivered 29d ago"]).await;

    set_offset(&tocsin, 30);
    let warning = "! Backup         backup (webhook) last delivered 30d ago";
    wait_for_check(&tocsin, 1, &[warning, "receiver_tests"]).await;
    tocsin.command(&["check", "--drill"]).await;
    wait_for_check(&tocsin, 1, &["✓ Backup"]).await;
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn a_day_brings_a_snapshot_and_ends_the_warning_of_a_rejected_push() {
    let sink = Sink::start().await;
    let mut tocsin = start(TocsinBuilder::forwarding_to(&[sink.address().to_string()])).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    assert_eq!(tocsin.push(&json!({})).await, Ok(400));
    wait_for_check(&tocsin, 0, &["! Pushes"]).await;

    let snapshots = async || {
        tocsin.metric("tocsin_journal_total", &["event=\"snapshot\""]).await.unwrap_or(0.0)
    };
    let before = snapshots().await;
    for day in 1..=2_i32 {
        set_offset(&tocsin, day.into());
        let wanted = before + f64::from(day);
        eventually("a snapshot", || async { (snapshots().await == wanted).then_some(()) }).await;
    }
    assert!(!tocsin.printed(&["check"]).await.contains("Pushes"));

    tocsin.crash_and_restart().await;
    assert_eq!(tocsin.firing("n").await, ["0"]);
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn silences_are_copied_again_after_a_boot_with_the_clock_a_year_ahead() {
    let sink = Sink::start().await;
    let alertmanager = TocsinBuilder::new(&backup(&sink, BACKUP_TIMERS)).start().await;
    let id = silence(&alertmanager, "DiskFull", false).await;
    let wait_for_copy = async |tocsin: &Tocsin| {
        let path = format!("/api/v2/silence/{id}");
        eventually("an active copy", || async {
            tocsin.get(&path).await?.contains("\"active\"").then_some(())
        })
        .await;
    };
    let mut tocsin = start_sidecar(alertmanager.address(), &sink).await;
    wait_for_copy(&tocsin).await;

    boot_with_offset(&mut tocsin, 365).await;
    let polls = async || alertmanager.metric("tocsin_http_requests_total", &["/silences"]).await;
    let before = polls().await;
    eventually("a poll", || async { (polls().await > before).then_some(()) }).await;
    set_offset(&tocsin, 0);
    wait_for_copy(&tocsin).await;
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn the_history_is_whole_after_a_boot_with_a_wrong_clock() {
    for days in [730, -730] {
        let sink = Sink::start().await;
        let mut tocsin = start(TocsinBuilder::new(&backup(&sink, BACKUP_TIMERS))).await;
        fire(&tocsin, "Before").await;
        wait_for_pages(&sink, "/fallback", &["+Before"]).await;

        boot_with_offset(&mut tocsin, days).await;
        set_offset(&tocsin, 0);
        tocsin.wait_for_log(&["component=clock"]).await;
        fire(&tocsin, "After").await;

        let wrong_time = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(days * DAY);
        let wrong_year = wrong_time.strftime("%Y-").to_string();
        eventually("both pages, and no downtime of years", || async {
            let report = tocsin.json("/api/v1/report").await;
            let has_pages =
                ["Before", "After"].iter().all(|it| report["alerts"].to_string().contains(it));
            (has_pages && !report["notes"].to_string().contains(&wrong_year)).then_some(())
        })
        .await;
    }
}
