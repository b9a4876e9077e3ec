//! Both kinds of file: an Alertmanager notifies, and we do while none does. The receiver is the same.

use std::sync::atomic::{AtomicBool, Ordering};

use reqwest::Method;
use serde_json::{Value, json};

use super::{Reply, Server, a_while, alertmanager_yml, fires, from_now, heard, push, resolved, sent};
use crate::harness::{Alertmanager, Api, Tocsin, TocsinBuilder, eventually, free_addr};

/// A tocsin that steps in when the Alertmanager at this address has acknowledged nothing for a second.
async fn stepping_in(alertmanager: &str, alertmanager_yml: String) -> Tocsin {
    stepping_in_after("1s", alertmanager, alertmanager_yml).await
}

async fn stepping_in_after(time: &str, alertmanager: &str, alertmanager_yml: String) -> Tocsin {
    let forwarding = format!(
        "alerting:\n  alertmanagers:\n    - timeout: 1s\n      static_configs:\n        - targets: ['{alertmanager}']\n"
    );
    TocsinBuilder::new(&forwarding)
        .file("alertmanager.yml", alertmanager_yml)
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.local=fallback")
        .flag(format!("--delivery.fallback-after={time}"))
        .start()
        .await
}

/// An Alertmanager takes this, and notifies nobody as yet: its groups wait for an hour between their turns.
async fn acknowledged(alertmanager: &Server, tocsin: &Tocsin, name: &str) {
    push(tocsin, &[fires("shop", name, 3600.0)]).await;
    eventually("the alert at the Alertmanager", || async {
        sent(alertmanager).contains(&format!("{name} firing")).then_some(())
    })
    .await;
}

fn patient(hook: &Server) -> String {
    alertmanager_yml(hook).replace("group_interval: 1s", "group_interval: 1h")
}

/// It has taken two alerts, of which it can at most have paged the first when it is gone.
#[tokio::test]
async fn what_a_dead_alertmanager_took_and_did_not_page_is_paged_from_here() {
    let (hook, alertmanager) = (Server::start().await, Server::start().await);
    let tocsin = stepping_in(&alertmanager.address(), patient(&hook)).await;
    acknowledged(&alertmanager, &tocsin, "Down").await;
    acknowledged(&alertmanager, &tocsin, "Joined").await;
    assert_eq!(hook.messages("/team"), Vec::<String>::new(), "it is the Alertmanager's business");
    drop(alertmanager);
    push(&tocsin, &[fires("shop", "Down", 3600.0), fires("shop", "Joined", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing, Joined firing"]);
    tocsin.assert_balance().await;
}

/// It hangs, with connections open.
#[tokio::test]
async fn what_a_hanging_alertmanager_does_not_answer_is_paged_from_here() {
    let (hook, alertmanager) = (Server::start().await, Server::start().await);
    let tocsin = stepping_in(&alertmanager.address(), patient(&hook)).await;
    alertmanager.answer(|_| Reply::Hold);
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing"]);
    tocsin.assert_balance().await;
}

/// It answers, and refuses one alert for good.
#[tokio::test]
async fn what_the_alertmanager_rejects_is_paged_from_here() {
    let (hook, alertmanager) = (Server::start().await, Server::start().await);
    alertmanager.answer(|request| {
        let is_refused = request.alerts().iter().any(|alert| alert["labels"]["alertname"] == "Refused");
        if is_refused { Reply::Status(400, 0) } else { Reply::Ok }
    });
    let tocsin = stepping_in_after("1h", &alertmanager.address(), alertmanager_yml(&hook)).await;
    push(&tocsin, &[fires("shop", "Refused", 3600.0), fires("bank", "Other", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Refused firing"]);
    push(&tocsin, &[resolved("shop", "Refused")]).await;
    assert_eq!(heard(&hook, 2).await, ["Refused firing", "Refused resolved"]);
    tocsin.assert_balance().await;
}

/// The page was the Alertmanager's, and it is away when the alert is resolved.
#[tokio::test]
#[ignore = "needs real peers"]
async fn a_resolve_is_notified_from_here_when_the_alertmanager_that_paged_is_away() {
    let hook = Server::start().await;
    let yaml = alertmanager_yml(&hook);
    let mut alertmanager = Alertmanager::start("0.33", &yaml).await;
    let tocsin = stepping_in(&alertmanager.address(), yaml).await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing"]);
    for _ in 0..2 {
        a_while(&tocsin, &hook).await;
    }
    alertmanager.stop().await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(heard(&hook, 2).await, ["Down firing", "Down resolved"]);
    // Its log says that the incident is open, so it may close it too.
    alertmanager.start_again().await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    a_while(&tocsin, &hook).await;
    let mut messages = hook.messages("/team");
    messages.dedup();
    assert_eq!(messages, ["Down firing", "Down resolved"]);
    tocsin.assert_balance().await;
}

/// While it is away we page; when it is back it does, and repeats and the resolve come from one side only.
#[tokio::test]
#[ignore = "needs real peers"]
async fn when_the_alertmanager_is_back_only_it_repeats() {
    let hook = Server::start().await;
    let yaml = alertmanager_yml(&hook).replace("repeat_interval: 1h", "repeat_interval: 1s");
    let mut alertmanager = Alertmanager::start("0.33", &yaml).await;
    let port = format!(":{}", alertmanager.address().rsplit(':').next().expect("a port"));
    let tocsin = stepping_in(&alertmanager.address(), yaml).await;
    // Of each message of the team what it says, and whether it is the Alertmanager's.
    let senders = || -> Vec<(String, bool)> {
        let requests = hook.taken().into_iter().filter(|request| request.path == "/team");
        let theirs = requests
            .map(|request| request.body["externalURL"].as_str().is_some_and(|url| url.ends_with(&port)));
        hook.messages("/team").into_iter().zip(theirs).collect()
    };
    alertmanager.stop().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing"]);
    alertmanager.start_again().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    eventually("the Alertmanager repeats", || async {
        senders().iter().any(|(_, theirs)| *theirs).then_some(())
    })
    .await;
    a_while(&tocsin, &hook).await;
    let before = senders().len();
    heard(&hook, before + 3).await;
    let since = senders().split_off(before);
    assert!(since.iter().all(|(_, theirs)| *theirs), "{since:?}");
    push(&tocsin, &[resolved("shop", "Down")]).await;
    for _ in 0..2 {
        a_while(&tocsin, &hook).await;
    }
    let resolves = senders().into_iter().filter(|(said, _)| said == "Down resolved").count();
    assert_eq!(resolves, 1, "{:?}", senders());
    tocsin.assert_balance().await;
}

/// Somebody is on it.
async fn silence_down(tocsin: &Api) {
    let silence = json!({
        "startsAt": from_now(0.0), "endsAt": from_now(3600.0), "createdBy": "alice", "comment": "I am on it",
        "matchers": [
            { "name": "job", "value": "shop|bank", "isRegex": true, "isEqual": true },
            { "name": "alertname", "value": "Down", "isRegex": false, "isEqual": true },
        ],
    });
    let made = tocsin.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert_eq!(made.expect("an answer").status(), 200);
}

/// Somebody silences here what we page while the Alertmanager is away. It knows that when it is back, and from then on
/// whoever ends the silence there ends it.
#[tokio::test]
#[ignore = "needs real peers"]
async fn a_silence_made_here_meanwhile_holds_at_the_alertmanager() {
    let hook = Server::start().await;
    let yaml = alertmanager_yml(&hook);
    let mut alertmanager = Alertmanager::start("0.33", &yaml).await;
    let tocsin = stepping_in(&alertmanager.address(), yaml).await;
    alertmanager.stop().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing"]);
    silence_down(&tocsin).await;

    alertmanager.start_again().await;
    eventually("the Alertmanager has the alert, silenced", || async {
        let alerts = alertmanager.alerts().await;
        let down = alerts.iter().find(|alert| alert["labels"]["alertname"] == "Down")?;
        (down["status"]["state"] == "suppressed").then_some(())
    })
    .await;
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"]);

    let theirs = Api::new(alertmanager.port());
    let listed = theirs.json("/api/v2/silences").await;
    assert_eq!(listed.as_array().map(Vec::len), Some(1), "{listed}");
    let id = listed[0]["id"].as_str().expect("an id");
    eventually("only the Alertmanager's silence holds here", || async {
        let silences = tocsin.json("/api/v2/silences").await;
        let active = |silence: &&Value| silence["status"]["state"] == "active";
        let active: Vec<&Value> = silences.as_array()?.iter().filter(active).collect();
        (active.len() == 1 && active[0]["id"] == id).then_some(())
    })
    .await;
    let ended = theirs.request(Method::DELETE, &format!("/api/v2/silence/{id}")).send().await;
    assert_eq!(ended.expect("an answer").status(), 200);
    assert_eq!(heard(&hook, 2).await, ["Down firing", "Down firing"]);
    tocsin.assert_balance().await;
}

/// Waits until there is one silence, in this state. Its id.
async fn only_silence(at: &Api, state: &str) -> String {
    eventually(&format!("a silence that is {state}"), || async {
        match at.json("/api/v2/silences").await.as_array()?.as_slice() {
            [silence] if silence["status"]["state"] == state => silence["id"].as_str().map(str::to_owned),
            _ => None,
        }
    })
    .await
}

/// A real Alertmanager with a silence, its fallback with the copy, and the silence's id.
async fn with_a_copy(hook: &Server) -> (Alertmanager, Tocsin, String) {
    let yaml = alertmanager_yml(hook);
    let alertmanager = Alertmanager::start("0.33", &yaml).await;
    silence_down(&Api::new(alertmanager.port())).await;
    let tocsin = stepping_in(&alertmanager.address(), yaml).await;
    let id = only_silence(&tocsin, "active").await;
    (alertmanager, tocsin, id)
}

/// Somebody ends it here while the Alertmanager is away, or that one forgets it.
#[tokio::test]
#[ignore = "needs real peers"]
async fn a_silence_that_is_over_on_one_side_ends_on_the_other() {
    let story = async |forgets: bool| {
        let hook = Server::start().await;
        let (mut alertmanager, tocsin, id) = with_a_copy(&hook).await;
        let theirs = Api::new(alertmanager.port());
        if forgets {
            alertmanager.kill().await;
        } else {
            alertmanager.stop().await;
            push(&tocsin, &[fires("shop", "Other", 3600.0)]).await;
            heard(&hook, 1).await;
            let ended = tocsin.request(Method::DELETE, &format!("/api/v2/silence/{id}")).send().await;
            assert_eq!(ended.expect("an answer").status(), 200);
        }
        alertmanager.start_again().await;
        if forgets {
            let none = || async { (tocsin.json("/api/v2/silences").await == json!([])).then_some(()) };
            eventually("the copy is gone", none).await;
        } else {
            only_silence(&theirs, "expired").await;
        }
    };
    tokio::join!(story(true), story(false));
}

/// The Alertmanager's own is over when it comes back.
#[tokio::test]
#[ignore = "needs real peers"]
async fn a_silence_that_is_prolonged_here_meanwhile_holds_at_the_alertmanager() {
    let hook = Server::start().await;
    let (mut alertmanager, tocsin, _) = with_a_copy(&hook).await;
    let theirs = Api::new(alertmanager.port());
    alertmanager.kill().await;
    push(&tocsin, &[fires("shop", "Other", 3600.0)]).await;
    heard(&hook, 1).await;
    let mut silence = tocsin.json("/api/v2/silences").await[0].take();
    silence["endsAt"] = json!(from_now(7200.0));
    let changed = tocsin.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert_eq!(changed.expect("an answer").status(), 200);
    alertmanager.start_again().await;
    only_silence(&theirs, "active").await;
}

/// Nobody pushes anything meanwhile. Its answers to questions must not be taken for those of the process that had the alert.
#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alertmanager_that_has_started_anew_unseen_hears_what_fires() {
    let hook = Server::start().await;
    let yaml = patient(&hook).replace("group_wait: 0s", "group_wait: 1h");
    let mut alertmanager = Alertmanager::start("0.33", &yaml).await;
    let tocsin = stepping_in_after("1h", &alertmanager.address(), yaml).await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    tocsin.wait_for_metric("prometheus_notifications_sent_total", 1.0).await;
    tokio::time::sleep(super::A_WHILE).await;
    alertmanager.kill().await;
    alertmanager.start_again().await;
    eventually("it has the alert again", || async { alertmanager.alerts().await.pop() }).await;
}

/// The Alertmanager is behind a proxy, which keeps its connections while there is nobody behind it.
#[tokio::test]
async fn a_silence_made_here_meanwhile_comes_before_the_alerts() {
    let (hook, proxy) = (Server::start().await, Server::start().await);
    proxy.answer(|_| Reply::Status(503, 0));
    let tocsin = stepping_in(&proxy.address(), alertmanager_yml(&hook)).await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing"]);
    silence_down(&tocsin).await;
    // It comes back between two requests for alerts.
    let is_back = AtomicBool::new(false);
    proxy.answer(move |request| {
        let back = is_back.fetch_or(request.path == "/api/v2/silences", Ordering::Relaxed);
        if back || request.path == "/api/v2/silences" { Reply::Ok } else { Reply::Status(503, 0) }
    });
    let taken = eventually("the alert at the Alertmanager", || async {
        let taken = proxy.taken();
        taken.iter().any(|request| request.path == "/api/v2/alerts").then_some(taken)
    })
    .await;
    assert_eq!(taken[0].path, "/api/v2/silences");
    assert_eq!(taken[0].body["comment"], "I am on it");
}

/// An alert fires and is resolved while no Alertmanager answers, and it is back after that: one page, one resolve.
#[tokio::test]
async fn an_incident_within_an_outage_is_notified_from_here_once() {
    let (hook, address) = (Server::start().await, free_addr().to_string());
    let tocsin = stepping_in_after("5s", &address, alertmanager_yml(&hook)).await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing"]);
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(heard(&hook, 2).await, ["Down firing", "Down resolved"]);
    let alertmanager = Server::start_at(&address, 0.0).await;
    // Until it has acknowledged something nobody knows that it is back.
    for (job, name) in [("clock", "Mark"), ("shop", "New")] {
        push(&tocsin, &[fires(job, name, 3600.0)]).await;
        eventually("the new alert at the Alertmanager", || async {
            sent(&alertmanager).contains(&format!("{name} firing")).then_some(())
        })
        .await;
        tocsin.wait_for_log(&["An Alertmanager answers again"]).await;
    }
    tokio::time::sleep(super::A_WHILE).await;
    assert_eq!(hook.messages("/team"), ["Down firing", "Down resolved"]);
    tocsin.assert_balance().await;
}
