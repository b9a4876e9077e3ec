//! Alertmanagers that do not take some alerts: the others arrive, and the one at fault is named.

use super::*;

async fn all_but_one_arrive(mood: Mood, reason: &str) {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", mood.clone());
    rig.push(rig.firing(numbered(0..601)));
    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut names = rig.network.names("am");
    names.sort();
    let others: Vec<String> =
        numbered(0..601).into_iter().filter(|name| name != "alert0100").collect();
    assert_eq!(names, others, "{mood:?}");
    let rejected = rig.rejected();
    assert_eq!(rejected.len(), 1, "{mood:?}");
    assert_eq!(rejected[0].0, "alert0100");
    assert!(rejected[0].1.contains(reason), "{rejected:?}");
    assert_eq!(rig.metric("prometheus_notifications_dropped_total", "am"), Some(1.0));

    // Its repeats cost the others nothing, and once it is taken it is there.
    let attempts = rig.network.attempts("am");
    rig.push(rig.firing(numbered(0..601)));
    rig.settle().await;
    assert_eq!(rig.network.names("am").len(), 1200, "{mood:?}");
    tokio::time::sleep(Duration::from_secs(50)).await;
    assert!(rig.network.attempts("am") < attempts + 8, "{mood:?}");
    rig.network.set("am", Mood::Up);
    rig.push(rig.firing(["alert0100".to_owned()]));
    rig.settle().await;
    assert_eq!(rig.network.names("am").last().map(String::as_str), Some("alert0100"));
    let (_, balance) = rig.stop().await;
    assert_eq!(
        (balance.pending, balance.count(Outcome::Rejected), balance.count(Outcome::Delivered)),
        (0, 1, 600),
        "{mood:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn one_alert_that_is_refused_costs_itself() {
    all_but_one_arrive(Mood::Refuses("alert0100"), "bad alert0100").await;
}

#[tokio::test(start_paused = true)]
async fn so_does_one_on_which_an_alertmanager_or_a_proxy_breaks() {
    for code in [403, 405, 431, 500, 501, 503] {
        all_but_one_arrive(Mood::BreaksOn("alert0100", code), &code.to_string()).await;
    }
    all_but_one_arrive(Mood::BreaksOn("alert0100", 0), "connection lost").await;
}

/// A proxy refuses thirty of them, one by one or beside others, and all are repeated every ten seconds.
#[tokio::test(start_paused = true)]
async fn many_that_are_refused_do_not_hold_up_the_others() {
    for code in [403, 500, 502, 503, 0] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Mood::BreaksOn("bad", code));
        let bad = |number: usize| format!("bad{number:02}");
        let mut names: Vec<String> = (0..600)
            .map(|n| if n % 20 == 7 { bad(n / 20) } else { format!("good{n:03}") })
            .collect();
        for round in 0..12 {
            // New ones come with those that are repeated, and some seconds later.
            names.push(format!("new{round:02}"));
            rig.push(rig.firing(names.clone()));
            tokio::time::sleep(Duration::from_secs(4)).await;
            let later = format!("later{round:02}");
            rig.push(rig.firing([later.clone()]));
            names.push(later);
            tokio::time::sleep(Duration::from_secs(1)).await;
            let taken: BTreeSet<String> = rig.network.names("am").into_iter().collect();
            let late: Vec<&String> = names
                .iter()
                .filter(|name| !name.starts_with("bad") && !taken.contains(*name))
                .collect();
            assert!(late.is_empty(), "{code}, round {round}: {late:?}");
            assert!(rig.manager.queues().await[0].length <= 30, "{code}: each is counted once");
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        assert_eq!(rig.rejected().len(), 30, "{code}");
        let (_, balance) = rig.stop().await;
        assert_eq!(
            (balance.pending, balance.count(Outcome::Rejected), balance.count(Outcome::Delivered)),
            (0, 30, 594),
            "{code}"
        );
    }
}

/// Nothing was acknowledged yet that could say that the Alertmanager works.
#[tokio::test(start_paused = true)]
async fn one_good_alert_among_many_that_are_refused_is_found() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Mood::BreaksOn("bad", 502));
    let mut names: Vec<String> = (0..40).map(|number| format!("bad{number:02}")).collect();
    names.push("good".to_owned());
    rig.push(rig.firing(names));
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(rig.network.names("am"), ["good"]);
}

#[tokio::test(start_paused = true)]
async fn more_than_a_batch_of_failing_alerts_does_not_block_the_next_alert() {
    for code in [403, 500, 503] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Mood::BreaksOn("alert", code));
        rig.push(rig.firing(numbered(0..430)));
        tokio::time::sleep(Duration::from_secs(5)).await;
        rig.push(rig.firing(["ordinary".to_owned()]));
        rig.settle().await;
        assert_eq!(rig.network.names("am"), ["ordinary"], "{code}");
    }
}

/// The second Alertmanager accepts the empty list with which tocsin checks whose fault a failure is.
#[tokio::test(start_paused = true)]
async fn an_alertmanager_that_returns_503_for_every_alert_is_not_flooded_and_loses_nothing() {
    for (mood, max_requests) in [(Mood::Status(503), 30), (Mood::BreaksOn("alert", 503), 1400)] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", mood.clone());
        rig.push(rig.firing(numbered(0..2000)));
        tokio::time::sleep(Duration::from_secs(60)).await;
        let requests = rig.network.attempts("am");
        assert!(requests < max_requests, "{mood:?}: {requests}");
        assert_eq!(
            rig.store.engine.lock().expect("no panic").ledger().balance().pending,
            2000,
            "{mood:?}"
        );
        rig.network.set("am", Mood::Up);
        tokio::time::sleep(Duration::from_secs(30)).await;
        let (_, balance) = rig.stop().await;
        assert_eq!((balance.pending, balance.count(Outcome::Delivered)), (0, 2000), "{mood:?}");
    }
}

/// A quiet Alertmanager: nothing else is there to be acknowledged.
#[tokio::test(start_paused = true)]
async fn what_fails_while_nothing_else_is_acknowledged_stays_pending() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Mood::BreaksOn("alert0000", 500));
    rig.push(rig.firing(numbered(0..1)));
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert!(rig.rejected().is_empty());
    rig.network.set("am", Mood::Up);
    tokio::time::sleep(Duration::from_secs(31)).await;
    assert_eq!(rig.network.names("am"), numbered(0..1));
}

/// Nobody would be notified, neither from there nor by the fallback.
#[tokio::test(start_paused = true)]
async fn a_page_that_asks_for_a_login_is_no_acknowledgement() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Mood::LoginPage);
    rig.push(rig.firing(numbered(0..3)));
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(rig.manager.alertmanagers().failing(), 1);
    assert!(rig.manager.queues().await[0].last_answer.as_ref().unwrap().error.contains("web page"));
    rig.network.set("am", Mood::Up);
    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut names = rig.network.names("am");
    names.sort();
    assert_eq!(names, numbered(0..3));
}
