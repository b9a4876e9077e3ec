//! One tocsin forwards to another: a sidecar, a regional one, and the one that notifies.

use std::path::Path;
use std::time::Duration;

use super::{Server, alertmanager_yml, fires, heard, notifying, push, resolved, sent};
use crate::harness::{Tocsin, TocsinBuilder, eventually, free_addr};

/// Firing, a repeat, another alert and the resolves pushed at one end are heard at the other.
async fn everything_arrives(first: &Tocsin, hook: &Server) {
    push(first, &[fires("a", "Down", 3600.0)]).await;
    assert_eq!(heard(hook, 1).await, ["Down firing"]);
    push(first, &[fires("a", "Down", 3600.0)]).await;
    push(first, &[fires("b", "Slow", 3600.0)]).await;
    assert_eq!(heard(hook, 2).await[1..], ["Slow firing"]);
    push(first, &[resolved("a", "Down")]).await;
    assert_eq!(heard(hook, 3).await[2..], ["Down resolved"]);
    push(first, &[resolved("b", "Slow")]).await;
    assert_eq!(heard(hook, 4).await[3..], ["Slow resolved"]);
}

#[tokio::test]
async fn three_in_a_row_deliver_everything() {
    let hook = Server::start().await;
    let last = notifying(&alertmanager_yml(&hook)).start().await;
    let regional = TocsinBuilder::forwarding_to(&[last.address()]).start().await;
    let sidecar = TocsinBuilder::forwarding_to(&[regional.address()]).start().await;
    everything_arrives(&sidecar, &hook).await;
    for tocsin in [&last, &regional, &sidecar] {
        tocsin.assert_balance().await;
    }
}

#[tokio::test]
async fn three_in_a_row_deliver_everything_to_an_alertmanager() {
    let alertmanager = Server::start().await;
    let last = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    let regional = TocsinBuilder::forwarding_to(&[last.address()]).start().await;
    let sidecar = TocsinBuilder::forwarding_to(&[regional.address()]).start().await;
    for round in 1..4 {
        push(&sidecar, &[fires("a", "Down", 3600.0), fires("b", &format!("New{round}"), 3600.0)])
            .await;
        eventually("firing and repeats at the Alertmanager", || async {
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

/// A tocsin that notifies people while no Alertmanager does.
async fn stepping_in(alertmanagers: &[String], hook: &Server) -> Tocsin {
    TocsinBuilder::forwarding_to(alertmanagers)
        .file("alertmanager.yml", alertmanager_yml(hook))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.fallback-after=5s")
        .start()
        .await
}

/// Pushes an alert as a rule engine repeats it, until the receiver has heard something.
async fn repeated_until_heard(tocsins: &[&Tocsin], name: &str, hook: &Server) {
    eventually("a page", || async {
        for tocsin in tocsins {
            push(tocsin, &[fires("a", name, 3600.0)]).await;
        }
        (!hook.messages("/team").is_empty()).then_some(())
    })
    .await;
}

/// The one in the middle takes all alerts, whoever is alive behind it.
#[tokio::test]
async fn who_notifies_in_place_of_a_dead_alertmanager_sees_it_behind_another() {
    let (hook, alertmanager) = (Server::start().await, Server::start().await);
    let regional = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    let sidecar = stepping_in(&[regional.address()], &hook).await;
    for _ in 0..20 {
        push(&sidecar, &[fires("a", "Down", 3600.0)]).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(hook.messages("/team"), Vec::<String>::new(), "the Alertmanager notifies");
    drop(alertmanager);
    repeated_until_heard(&[&sidecar], "Slow", &hook).await;
    assert!(heard(&hook, 1).await[0].contains("Slow firing"));
    sidecar.assert_balance().await;
}

/// None of them waits for the others.
#[tokio::test]
async fn three_that_list_each_other_notify_when_nobody_else_does() {
    let hook = Server::start().await;
    let dead = free_addr().to_string();
    let (one, two, three) =
        tokio::join!(stepping_in(&[], &hook), stepping_in(&[], &hook), stepping_in(&[], &hook));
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
    repeated_until_heard(&all, "Down", &hook).await;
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

/// Both were made from one image, with its data.
#[tokio::test]
async fn two_with_a_copied_data_directory_deliver_everything() {
    let hook = Server::start().await;
    let mut last = notifying(&alertmanager_yml(&hook)).start().await;
    assert_eq!(last.stop().await, Some(0));
    let sidecar = TocsinBuilder::forwarding_to(&[last.address()]);
    copy(&last.directory().join("data"), &sidecar.directory().join("data"));
    last.start().await;
    let sidecar = sidecar.start().await;
    everything_arrives(&sidecar, &hook).await;
    sidecar.assert_balance().await;
}

/// Two that list each other: what goes round is stopped, counted, and costs the Alertmanager beside them nothing.
#[tokio::test]
async fn a_loop_ends() {
    let alertmanager = Server::start().await;
    let one = TocsinBuilder::forwarding_to(&[]).start().await;
    let two = TocsinBuilder::forwarding_to(&[one.address(), alertmanager.address()]).start().await;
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

/// One file for Prometheus and for tocsin: the only Alertmanager that it names is ourselves. What is accepted reaches
/// nobody, and is not hidden.
#[tokio::test]
async fn a_file_that_names_only_ourselves_is_an_error() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    tocsin.set_targets(&[tocsin.address()]);
    tocsin.wait_for_log(&["level=ERROR", "file of its own"]).await;
    push(&tocsin, &[fires("a", "Down", 3600.0)]).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 1.0).await;
    tocsin.assert_balance().await;
}
