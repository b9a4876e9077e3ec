//! Chains of tocsins: a sidecar forwards to a regional instance, which forwards to one that
//! notifies.

use std::path::Path;
use std::time::Duration;

use super::{
    alertmanager_yml, fires, mock_alertmanager, notifying, push, resolved, sent,
    wait_for_notifications,
};
use crate::harness::{Sink, Tocsin, TocsinBuilder, eventually, free_addr};

/// Asserts that firing, resent and resolved alerts pushed to `first` are notified at the end of the
/// chain.
async fn assert_everything_arrives(first: &Tocsin, hook: &Sink) {
    push(first, &[fires("a", "Down", 3600.0)]).await;
    assert_eq!(wait_for_notifications(hook, 1).await, ["Down firing"]);
    push(first, &[fires("a", "Down", 3600.0)]).await;
    push(first, &[fires("b", "Slow", 3600.0)]).await;
    assert_eq!(wait_for_notifications(hook, 2).await[1..], ["Slow firing"]);
    push(first, &[resolved("a", "Down")]).await;
    assert_eq!(wait_for_notifications(hook, 3).await[2..], ["Down resolved"]);
    push(first, &[resolved("b", "Slow")]).await;
    assert_eq!(wait_for_notifications(hook, 4).await[3..], ["Slow resolved"]);
}

#[tokio::test]
async fn three_in_a_row_deliver_everything() {
    let hook = Sink::start().await;
    let last = notifying(&alertmanager_yml(&hook)).start().await;
    let regional = TocsinBuilder::forwarding_to(&[last.address()]).start().await;
    let sidecar = TocsinBuilder::forwarding_to(&[regional.address()]).start().await;
    assert_everything_arrives(&sidecar, &hook).await;
    for tocsin in [&last, &regional, &sidecar] {
        tocsin.assert_balance().await;
    }
}

#[tokio::test]
async fn three_in_a_row_deliver_everything_to_an_alertmanager() {
    let alertmanager = mock_alertmanager().await;
    let last = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    let regional = TocsinBuilder::forwarding_to(&[last.address()]).start().await;
    let sidecar = TocsinBuilder::forwarding_to(&[regional.address()]).start().await;
    for round in 1..4 {
        push(&sidecar, &[fires("a", "Down", 3600.0), fires("b", &format!("New{round}"), 3600.0)])
            .await;
        eventually("the alerts and resends at the Alertmanager", || async {
            let sent = sent(&alertmanager);
            let repeats = sent.iter().filter(|alert| *alert == "Down firing").count();
            (repeats >= round && sent.contains(&format!("New{round} firing"))).then_some(())
        })
        .await;
    }
    push(&sidecar, &[resolved("a", "Down")]).await;
    eventually("the resolve at the Alertmanager", || async {
        sent(&alertmanager).contains(&"Down resolved".to_owned()).then_some(())
    })
    .await;
}

/// A tocsin with a backup.
async fn with_backup(alertmanagers: &[String], hook: &Sink) -> Tocsin {
    TocsinBuilder::forwarding_to(alertmanagers)
        .file("alertmanager.yml", alertmanager_yml(hook))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.fallback-after=5s")
        .start()
        .await
}

/// Resends an alert as a rule engine does, until the receiver gets a notification.
async fn resend_until_notified(tocsins: &[&Tocsin], name: &str, hook: &Sink) {
    eventually("a page", || async {
        for tocsin in tocsins {
            push(tocsin, &[fires("a", name, 3600.0)]).await;
        }
        (!hook.messages("/team").is_empty()).then_some(())
    })
    .await;
}

/// The regional tocsin accepts all alerts, whether or not its Alertmanager is up.
#[tokio::test]
async fn the_backup_detects_a_dead_alertmanager_behind_another_tocsin() {
    let (hook, alertmanager) = (Sink::start().await, mock_alertmanager().await);
    let regional =
        TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    let sidecar = with_backup(&[regional.address()], &hook).await;
    for _ in 0..20 {
        push(&sidecar, &[fires("a", "Down", 3600.0)]).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(hook.messages("/team"), Vec::<String>::new(), "the Alertmanager notifies");
    drop(alertmanager);
    resend_until_notified(&[&sidecar], "Slow", &hook).await;
    assert!(wait_for_notifications(&hook, 1).await[0].contains("Slow firing"));
    sidecar.assert_balance().await;
}

/// No instance may count the others as working Alertmanagers.
#[tokio::test]
#[ignore = "slow"]
async fn three_that_list_each_other_fall_back_when_the_alertmanager_is_dead() {
    let hook = Sink::start().await;
    let dead = free_addr().to_string();
    let (one, two, three) =
        tokio::join!(with_backup(&[], &hook), with_backup(&[], &hook), with_backup(&[], &hook));
    let all = [&one, &two, &three];
    for tocsin in all {
        let others = all.iter().filter(|other| other.address() != tocsin.address());
        let targets: Vec<String> =
            others.map(|other| other.address()).chain([dead.clone()]).collect();
        tocsin.set_targets(&targets);
    }
    for tocsin in all {
        tocsin.wait_for_metric("prometheus_notifications_alertmanagers_discovered", 3.0).await;
    }
    resend_until_notified(&all, "Down", &hook).await;
    push(&one, &[resolved("a", "Down")]).await;
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    for entry in std::fs::read_dir(from).expect("a directory to copy") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        if entry.file_type().expect("a type").is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("a copy");
        }
    }
}

/// As when both hosts were cloned from one image that includes the data directory.
#[tokio::test]
async fn two_with_a_copied_data_directory_deliver_everything() {
    let hook = Sink::start().await;
    let mut last = notifying(&alertmanager_yml(&hook)).start().await;
    assert_eq!(last.stop().await, Some(0));
    let sidecar = TocsinBuilder::forwarding_to(&[last.address()]);
    copy(&last.directory().join("data"), &sidecar.directory().join("data"));
    last.start().await;
    let sidecar = sidecar.start().await;
    assert_everything_arrives(&sidecar, &hook).await;
    sidecar.assert_balance().await;
}

/// Two tocsins list each other. The loop is cut, and the Alertmanager gets no duplicates.
#[tokio::test]
async fn a_loop_ends() {
    let alertmanager = mock_alertmanager().await;
    let one = TocsinBuilder::forwarding_to(&[]).start().await;
    let two = TocsinBuilder::forwarding_to(&[one.address(), alertmanager.address().to_string()])
        .start()
        .await;
    one.set_targets(&[two.address()]);
    one.wait_for_metric("prometheus_notifications_alertmanagers_discovered", 1.0).await;
    push(&one, &[fires("a", "Down", 3600.0)]).await;
    eventually("the alert at the Alertmanager", || async {
        (!sent(&alertmanager).is_empty()).then_some(())
    })
    .await;
    push(&one, &[resolved("a", "Down")]).await;
    eventually("the resolve at the Alertmanager", || async {
        sent(&alertmanager).contains(&"Down resolved".to_owned()).then_some(())
    })
    .await;
    for tocsin in [&one, &two] {
        tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
        tocsin.assert_balance().await;
    }
    assert_eq!(sent(&alertmanager), ["Down firing", "Down resolved"]);
}

/// Prometheus and tocsin share a config file, whose only Alertmanager is tocsin itself. Accepted
/// alerts go nowhere, so they must stay visible as pending.
#[tokio::test]
async fn discovering_only_itself_is_an_error() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    tocsin.set_targets(&[tocsin.address()]);
    tocsin.wait_for_log(&["level=ERROR", "file of its own"]).await;
    push(&tocsin, &[fires("a", "Down", 3600.0)]).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 1.0).await;
    tocsin.assert_balance().await;
}
