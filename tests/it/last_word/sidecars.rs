//! We are away, and somebody else sends the Alertmanager what is so: coming back we do not overrule it.

use std::time::Duration;

use tokio::time::sleep;

use super::{Server, alertmanager_yml, fires, push, resolved, sent};
use crate::harness::{Alertmanager, Api, Tocsin, TocsinBuilder, eventually};

/// Pushes an alert of this name and waits until the Alertmanager has it: all that was owed before it has gone.
async fn mark(tocsin: &Tocsin, alertmanager: &Server, name: &str) {
    push(tocsin, &[fires("mark", name, 60.0)]).await;
    eventually("the mark at the Alertmanager", || async {
        sent(alertmanager).contains(&format!("{name} firing")).then_some(())
    })
    .await;
}

/// What the Alertmanager has acknowledged, in whatever state, is nothing to send it after our start.
async fn a_restart_sends_nothing_that_was_acknowledged(is_clean: bool) {
    let alertmanager = Server::start().await;
    let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    push(
        &tocsin,
        &[fires("a", "TimesOut", 2.0), fires("a", "Fires", 60.0), fires("a", "Over", 60.0)],
    )
    .await;
    push(&tocsin, &[resolved("a", "Over")]).await;
    eventually("the resolve at the Alertmanager", || async {
        sent(&alertmanager).contains(&"Over resolved".to_owned()).then_some(())
    })
    .await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    // What is journaled goes to the disk in order, the acknowledgements of the others before this one.
    mark(&tocsin, &alertmanager, "Before").await;
    let before = sent(&alertmanager).len();
    if is_clean {
        assert_eq!(tocsin.stop().await, Some(0));
    } else {
        tocsin.kill().await;
    }
    sleep(Duration::from_millis(2100)).await;
    tocsin.start().await;
    mark(&tocsin, &alertmanager, "After").await;
    mark(&tocsin, &alertmanager, "Later").await;
    let mut since = sent(&alertmanager).split_off(before);
    // The one that was on its way may come twice.
    since.retain(|alert| alert != "Before firing");
    assert_eq!(since, ["After firing", "Later firing"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_clean_restart_sends_nothing_that_was_acknowledged() {
    a_restart_sends_nothing_that_was_acknowledged(true).await;
}

#[tokio::test]
async fn after_a_kill_nothing_is_sent_that_was_acknowledged() {
    a_restart_sends_nothing_that_was_acknowledged(false).await;
}

/// The names of what is active at a real Alertmanager.
async fn active(alertmanager: &Alertmanager) -> Vec<String> {
    let alerts = alertmanager.alerts().await;
    let names = alerts.iter().filter_map(|alert| alert["labels"]["alertname"].as_str());
    let mut names: Vec<String> =
        names.filter(|name| !name.starts_with("Mark")).map(str::to_owned).collect();
    names.sort();
    names
}

/// Two hosts send one Alertmanager the same. Ours is away for longer than its alerts are valid, while one alert fires
/// on, one is resolved, and one that was resolved fires again.
#[tokio::test]
#[ignore = "needs real peers"]
async fn the_other_hosts_word_holds_when_ours_comes_back() {
    let hook = Server::start().await;
    let alertmanager = Alertmanager::start("0.33", &alertmanager_yml(&hook)).await;
    let port = alertmanager
        .address()
        .rsplit(':')
        .next()
        .and_then(|port| port.parse().ok())
        .expect("a port");
    let other = Api::new(port);
    for is_clean in [true, false] {
        let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
        let known = async |names: &'static [&'static str]| {
            eventually(&format!("{names:?} at the Alertmanager"), || async {
                (active(&alertmanager).await == names).then_some(())
            })
            .await;
        };
        let both = [
            [fires("a", "FiresOn", 3.0), fires("b", "IsResolved", 60.0)],
            [fires("c", "FiresAgain", 60.0), fires("d", "Other", 60.0)],
        ]
        .concat();
        push(&tocsin, &both).await;
        push(&other, &both).await;
        known(&["FiresAgain", "FiresOn", "IsResolved", "Other"]).await;
        push(&tocsin, &[resolved("c", "FiresAgain")]).await;
        push(&other, &[resolved("c", "FiresAgain")]).await;
        known(&["FiresOn", "IsResolved", "Other"]).await;
        tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
        // With this push on disk the acknowledgements before it are there too.
        push(&tocsin, &[fires("mark", "MarkBefore", 60.0)]).await;

        if is_clean {
            assert_eq!(tocsin.stop().await, Some(0));
        } else {
            tocsin.kill().await;
        }
        push(&other, &[fires("a", "FiresOn", 60.0), resolved("b", "IsResolved")]).await;
        push(&other, &[fires("c", "FiresAgain", 60.0)]).await;
        known(&["FiresAgain", "FiresOn", "Other"]).await;
        sleep(Duration::from_secs(3)).await;
        tocsin.start().await;
        for mark in ["Mark1", "Mark2"] {
            push(&tocsin, &[fires("mark", &format!("{mark}{is_clean}"), 60.0)]).await;
            eventually("the mark at the Alertmanager", || async {
                let alerts = alertmanager.alerts().await;
                alerts
                    .iter()
                    .any(|alert| alert["labels"]["alertname"] == format!("{mark}{is_clean}"))
                    .then_some(())
            })
            .await;
            assert_eq!(
                active(&alertmanager).await,
                ["FiresAgain", "FiresOn", "Other"],
                "clean: {is_clean}"
            );
        }
        let all = ["a", "c", "d"].into_iter().zip(["FiresOn", "FiresAgain", "Other"]);
        push(&other, &all.map(|(job, name)| resolved(job, name)).collect::<Vec<_>>()).await;
        known(&[]).await;
    }
}
