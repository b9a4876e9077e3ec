//! Another sender updates the Alertmanager while tocsin is down. After its restart, tocsin must not
//! overwrite that with stale state.

use std::time::Duration;

use tokio::time::sleep;

use super::{alertmanager_yml, fires, mock_alertmanager, push, resolved, sent};
use crate::harness::{Alertmanager, Api, Release, Sink, Tocsin, TocsinBuilder, eventually};

/// Pushes a marker alert and waits until the Alertmanager has it. Everything that was pending
/// before has then been sent.
async fn mark(tocsin: &Tocsin, alertmanager: &Sink, name: &str) {
    push(tocsin, &[fires("mark", name, 60.0)]).await;
    eventually("the mark at the Alertmanager", || async {
        sent(alertmanager).contains(&format!("{name} firing")).then_some(())
    })
    .await;
}

/// Nothing that the Alertmanager has accepted is resent after a restart, whatever its state.
async fn assert_a_restart_resends_nothing(is_clean: bool) {
    let alertmanager = mock_alertmanager().await;
    let mut tocsin =
        TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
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
    tocsin.wait_for_refill().await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    // The journal is written in order, so this push also syncs the earlier outcomes.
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
    // The marker that was in flight may arrive twice.
    since.retain(|alert| alert != "Before firing");
    assert_eq!(since, ["After firing", "Later firing"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_clean_restart_resends_no_delivered_alerts() {
    assert_a_restart_resends_nothing(true).await;
}

#[tokio::test]
async fn a_restart_after_a_kill_resends_no_delivered_alerts() {
    assert_a_restart_resends_nothing(false).await;
}

/// The names of the alerts at a real Alertmanager, without the markers.
async fn active(alertmanager: &Alertmanager) -> Vec<String> {
    let alerts = alertmanager.alerts().await;
    let names = alerts.iter().filter_map(|alert| alert["labels"]["alertname"].as_str());
    let mut names: Vec<String> =
        names.filter(|name| !name.starts_with("Mark")).map(str::to_owned).collect();
    names.sort();
    names
}

/// Two hosts send the same alerts to one Alertmanager. tocsin's host is down for longer than its
/// alerts are valid. Meanwhile one alert keeps firing, one resolves, and a resolved one fires
/// again.
#[tokio::test]
#[ignore = "needs real peers"]
async fn a_restarted_sidecar_does_not_overwrite_the_other_hosts_alerts() {
    let hook = Sink::start().await;
    let alertmanager = Alertmanager::start(Release::Newest, &alertmanager_yml(&hook)).await;
    let other = Api::new(alertmanager.port());
    for is_clean in [true, false] {
        let mut tocsin =
            TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
        let wait_for_active = async |names: &'static [&'static str]| {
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
        wait_for_active(&["FiresAgain", "FiresOn", "IsResolved", "Other"]).await;
        push(&tocsin, &[resolved("c", "FiresAgain")]).await;
        push(&other, &[resolved("c", "FiresAgain")]).await;
        wait_for_active(&["FiresOn", "IsResolved", "Other"]).await;
        tocsin.wait_for_refill().await;
        tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
        // This push also syncs the earlier outcomes to disk.
        push(&tocsin, &[fires("mark", "MarkBefore", 60.0)]).await;

        if is_clean {
            assert_eq!(tocsin.stop().await, Some(0));
        } else {
            tocsin.kill().await;
        }
        push(&other, &[fires("a", "FiresOn", 60.0), resolved("b", "IsResolved")]).await;
        push(&other, &[fires("c", "FiresAgain", 60.0)]).await;
        wait_for_active(&["FiresAgain", "FiresOn", "Other"]).await;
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
        wait_for_active(&[]).await;
    }
}
