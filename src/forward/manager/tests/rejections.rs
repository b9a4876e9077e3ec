//! When an Alertmanager rejects some alerts, the others arrive and the culprits are identified.

use super::*;

async fn all_but_one_arrive(behavior: Behavior, reason: &str) {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", behavior.clone());
    rig.push(rig.firing(numbered(0..601)));
    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut names = rig.network.names("am");
    names.sort();
    let others: Vec<String> =
        numbered(0..601).into_iter().filter(|name| name != "alert0100").collect();
    assert_eq!(names, others, "{behavior:?}");
    let rejected = rig.rejected();
    assert_eq!(rejected.len(), 1, "{behavior:?}");
    assert_eq!(rejected[0].0, "alert0100");
    assert!(rejected[0].1.contains(reason), "{rejected:?}");
    assert_eq!(rig.metric("prometheus_notifications_dropped_total", "am"), Some(1.0));

    // Resends of the rejected alert do not delay the others, and it is delivered once accepted.
    let attempts = rig.network.attempts("am");
    rig.push(rig.firing(numbered(0..601)));
    rig.settle().await;
    assert_eq!(rig.network.names("am").len(), 1200, "{behavior:?}");
    tokio::time::sleep(Duration::from_secs(50)).await;
    assert!(rig.network.attempts("am") < attempts + 8, "{behavior:?}");
    rig.network.set("am", Behavior::Up);
    rig.push(rig.firing(["alert0100".to_owned()]));
    rig.settle().await;
    assert_eq!(rig.network.names("am").last().map(String::as_str), Some("alert0100"));
    let (_, balance) = rig.stop().await;
    assert_eq!(
        (
            balance.pending,
            balance.count(ChangeOutcome::Rejected),
            balance.count(ChangeOutcome::Delivered)
        ),
        (0, 1, 600),
        "{behavior:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_rejected_alert_does_not_affect_the_others() {
    all_but_one_arrive(Behavior::Rejects("alert0100"), "bad alert0100").await;
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_causes_errors_does_not_affect_the_others() {
    for code in [403, 405, 431, 500, 501, 503] {
        all_but_one_arrive(Behavior::FailsOn("alert0100", code), &code.to_string()).await;
    }
    all_but_one_arrive(Behavior::FailsOn("alert0100", 0), "connection lost").await;
}

/// A proxy rejects any request with one of 30 bad alerts. All alerts are resent every 10s.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn many_rejected_alerts_do_not_delay_the_others() {
    for code in [403, 500, 502, 503, 0] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Behavior::FailsOn("bad", code));
        let bad = |number: usize| format!("bad{number:02}");
        let mut names: Vec<String> = (0..600)
            .map(|n| if n % 20 == 7 { bad(n / 20) } else { format!("good{n:03}") })
            .collect();
        for round in 0..12 {
            // New alerts arrive both with the resends and a few seconds after them.
            names.push(format!("new{round:02}"));
            rig.push(rig.firing(names.clone()));
            tokio::time::sleep(Duration::from_secs(4)).await;
            let later = format!("later{round:02}");
            rig.push(rig.firing([later.clone()]));
            names.push(later);
            tokio::time::sleep(Duration::from_secs(1)).await;
            let accepted: BTreeSet<String> = rig.network.names("am").into_iter().collect();
            let late: Vec<&String> = names
                .iter()
                .filter(|name| !name.starts_with("bad") && !accepted.contains(*name))
                .collect();
            assert!(late.is_empty(), "{code}, round {round}: {late:?}");
            assert!(rig.manager.queues().await[0].length <= 30, "{code}: each is counted once");
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        assert_eq!(rig.rejected().len(), 30, "{code}");
        let (_, balance) = rig.stop().await;
        assert_eq!(
            (
                balance.pending,
                balance.count(ChangeOutcome::Rejected),
                balance.count(ChangeOutcome::Delivered)
            ),
            (0, 30, 594),
            "{code}"
        );
    }
}

/// No earlier success shows that the Alertmanager is up.
#[tokio::test(start_paused = true)]
async fn one_good_alert_among_many_bad_ones_is_delivered() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::FailsOn("bad", 502));
    let mut names: Vec<String> = (0..40).map(|number| format!("bad{number:02}")).collect();
    names.push("good".to_owned());
    rig.push(rig.firing(names));
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(rig.network.names("am"), ["good"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn more_than_a_batch_of_failing_alerts_does_not_block_the_next_alert() {
    for code in [403, 500, 503] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Behavior::FailsOn("alert", code));
        rig.push(rig.firing(numbered(0..430)));
        tokio::time::sleep(Duration::from_secs(5)).await;
        rig.push(rig.firing(["ordinary".to_owned()]));
        rig.settle().await;
        assert_eq!(rig.network.names("am"), ["ordinary"], "{code}");
    }
}

/// In the second case the Alertmanager accepts the empty list that diagnoses a failure.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn an_alertmanager_that_returns_503_for_every_alert_is_not_flooded_and_loses_nothing() {
    for (behavior, max_requests) in
        [(Behavior::Status(503), 30), (Behavior::FailsOn("alert", 503), 1400)]
    {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", behavior.clone());
        rig.push(rig.firing(numbered(0..2000)));
        tokio::time::sleep(Duration::from_secs(60)).await;
        let requests = rig.network.attempts("am");
        assert!(requests < max_requests, "{behavior:?}: {requests}");
        assert_eq!(
            rig.store.engine.lock().expect("lock is not poisoned").ledger().balance().pending,
            2000,
            "{behavior:?}"
        );
        rig.network.set("am", Behavior::Up);
        tokio::time::sleep(Duration::from_secs(30)).await;
        let (_, balance) = rig.stop().await;
        assert_eq!(
            (balance.pending, balance.count(ChangeOutcome::Delivered)),
            (0, 2000),
            "{behavior:?}"
        );
    }
}

/// Without other traffic there is no evidence that the alert is to blame.
#[tokio::test(start_paused = true)]
async fn a_failing_alert_stays_pending_while_nothing_else_is_accepted() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::FailsOn("alert0000", 500));
    rig.push(rig.firing(numbered(0..1)));
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert!(rig.rejected().is_empty());
    rig.network.set("am", Behavior::Up);
    tokio::time::sleep(Duration::from_secs(31)).await;
    assert_eq!(rig.network.names("am"), numbered(0..1));
}

#[tokio::test(start_paused = true)]
async fn an_alertmanager_that_accepts_only_empty_pushes_is_failing() {
    for (code, reason) in [(403, FailureReason::AuthError), (502, FailureReason::ServerError)] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Behavior::FailsOn("alert", code));
        rig.push(rig.firing(numbered(0..3)));
        for (seconds, failing) in [(2, 0.0), (20, 1.0), (100, 1.0)] {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            assert_eq!(rig.metric("tocsin_alertmanager_failing", "am"), Some(failing), "{code}");
        }
        let queue = rig.manager.queues().await.remove(0);
        let last = queue.last_response.unwrap();
        assert!(queue.failing && last.error.contains(&code.to_string()));
        assert_eq!(last.reason, Some(reason));
        rig.network.set("am", Behavior::Up);
        tokio::time::sleep(Duration::from_secs(31)).await;
        assert_eq!(rig.metric("tocsin_alertmanager_failing", "am"), Some(0.0), "{code}");
    }
}

/// If this counted as delivered, neither the Alertmanager nor the backup would notify.
#[tokio::test(start_paused = true)]
async fn a_login_page_is_not_a_delivery() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::LoginPage);
    rig.push(rig.firing(numbered(0..3)));
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(rig.manager.alertmanagers().failing(), 1);
    let last = rig.manager.queues().await.remove(0).last_response.unwrap();
    assert!(last.error.contains("web page"));
    assert_eq!(last.reason, Some(FailureReason::Unrecognized));
    rig.network.set("am", Behavior::Up);
    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut names = rig.network.names("am");
    names.sort();
    assert_eq!(names, numbered(0..3));
}

#[tokio::test(start_paused = true)]
async fn a_new_alert_does_not_wait_until_a_hanging_batch_is_bisected() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::HangsOn("alert"));
    rig.push(rig.firing(numbered(0..16)));
    tokio::time::sleep(Duration::from_secs(15)).await;
    rig.push(rig.firing(["ordinary".to_owned()]));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(rig.network.names("am"), ["ordinary"]);
}

#[tokio::test(start_paused = true)]
async fn an_alertmanager_stops_failing_when_its_only_blocked_alert_times_out() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::FailsOn("alert", 403));
    rig.push(rig.firing(numbered(0..1)));
    for failing in [1.0, 0.0] {
        tokio::time::sleep(Duration::from_secs(150)).await;
        assert_eq!(rig.metric("tocsin_alertmanager_failing", "am"), Some(failing));
    }
}

#[tokio::test(start_paused = true)]
async fn a_proxy_that_rejects_everything_is_one_outage_and_costs_no_alert() {
    for code in [400, 413, 422] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Behavior::Status(code));
        rig.push([rig.firing(numbered(0..3)), rig.resolved(numbered(3..5))].concat());
        tokio::time::sleep(Duration::from_secs(60)).await;
        rig.network.set("am", Behavior::Up);
        tokio::time::sleep(Duration::from_secs(30)).await;

        let mut names = rig.network.names("am");
        names.sort();
        assert_eq!(names, numbered(0..5), "{code}");
        let outages = rig.store.outages.lock().unwrap();
        assert_eq!(outages.iter().filter(|(has_started, _)| *has_started).count(), 1, "{code}");
    }
}

/// Returns how many of `count` alerts are delivered, and how many are dropped.
async fn after_responses(codes: &[u16], count: usize) -> (usize, usize) {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::Statuses(codes.to_vec()));
    rig.push(rig.firing(numbered(0..count)));
    tokio::time::sleep(Duration::from_secs(30)).await;

    let counts = (rig.network.names("am").len(), rig.rejected().len());
    rig.stop().await;
    counts
}

/// Every sequence of four responses. The 200s that follow make those include the shorter ones.
#[tokio::test(start_paused = true)]
async fn only_one_rejection_before_an_accepted_empty_list_and_two_after_it_drop_an_alert() {
    for number in 0..256 {
        let codes = [1, 4, 16, 64].map(|place| [200, 400, 502, 0][number / place % 4]);
        let expected = if codes == [400, 200, 400, 400] { (0, 1) } else { (1, 0) };
        assert_eq!(after_responses(&codes, 1).await, expected, "{codes:?}");
        assert_eq!(after_responses(&codes, 2).await, (2, 0), "{codes:?}, two alerts");
    }
}

/// The second request is the empty list.
#[tokio::test(start_paused = true)]
async fn an_accepted_empty_list_does_not_prove_that_an_alert_causes_errors() {
    assert_eq!(after_responses(&[500, 200, 500, 500, 500], 1).await, (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_valid_alert_is_delivered_before_the_rejections_of_its_batch_are_verified() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.manager.set_probe_interval(Some(Duration::from_secs(10)));
    rig.network.set("am", Behavior::RejectsSlowly("alert"));
    rig.store.attempted.lock().unwrap().clear();
    rig.push(rig.firing([numbered(0..7), vec!["valid".to_owned()]].concat()));

    while rig.network.names("am").is_empty() {
        assert_eq!(rig.rejected(), []);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(rig.network.attempts("am"), 15 + 1, "each part, and the first verification");
    // Otherwise the backup would take the Alertmanager for unreachable.
    let attempted = rig.store.attempted.lock().unwrap().clone();
    assert!(attempted.windows(4).all(|it| it.contains(&true)), "{attempted:?}");

    tokio::time::sleep(Duration::from_secs(200)).await;
    assert!(!rig.rejected().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_invalid_alert_is_dropped_even_if_it_is_the_only_one() {
    for behavior in [
        Behavior::Rejects("alert"),
        Behavior::RejectsSlowly("alert"),
        Behavior::FailsOn("alert", 413),
        Behavior::FailsOn("alert", 422),
    ] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", behavior.clone());
        rig.push(rig.firing(numbered(0..1)));
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!((rig.rejected().len(), rig.network.attempts("am")), (1, 3), "{behavior:?}");
        assert_eq!(rig.metric("tocsin_alertmanager_failing", "am"), Some(0.0), "{behavior:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_invalid_alert_blocks_no_other_at_a_target_that_rejects_empty_lists() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::RejectsProbes);
    for round in 0..3 {
        rig.push(rig.firing(["invalid".to_owned()]));
        rig.push(rig.firing(numbered(round * 50..(round + 1) * 50)));
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(rig.network.names("am").len(), (round + 1) * 50);
    }
}
