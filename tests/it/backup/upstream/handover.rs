//! Silences that are created, edited or expired in tocsin during a backup reach real
//! Alertmanagers once.

use reqwest::Method;
use serde_json::{Value, json};

use super::{active_silences, alertmanager_yml, backup, only_silence, push, silence};
use crate::harness::{
    Alertmanager, Api, Release, Sink, Tocsin, ago, eventually, free_addr, send_signal,
};

const HANDED_OVER: &str = "Handed a silence over";

/// Creates or edits a silence, as soon as the server allows it.
async fn set_silence(at: &Api, silence: &Value) {
    eventually("the silence is accepted", || async {
        let response =
            at.request(Method::POST, "/api/v2/silences").json(silence).send().await.ok()?;
        response.status().is_success().then_some(())
    })
    .await;
}

async fn expire_silence(at: &Api, silence: &Value) {
    let path = format!("/api/v2/silence/{}", silence["id"].as_str().expect("an ID"));
    assert_eq!(at.request(Method::DELETE, &path).send().await.expect("a response").status(), 200);
}

fn signal(alertmanagers: &[Alertmanager], name: &str) {
    for alertmanager in alertmanagers {
        send_signal(alertmanager.id(), name);
    }
}

async fn wait_for_backup(hook: &Sink) {
    hook.wait_for_body(|body| body["fallback"] == true).await;
}

/// Two clustered Alertmanagers and two clustered sidecars.
struct Deployment {
    hook: Sink,
    alertmanagers: Vec<Alertmanager>,
    tocsins: Vec<Tocsin>,
}

impl Deployment {
    /// With `is_one_cluster`, the sidecars join the Alertmanagers' cluster.
    async fn start(is_one_cluster: bool) -> Self {
        let (hook, addresses) = (Sink::start().await, [(); 4].map(|()| free_addr()));
        let cluster_flags = |index: usize| {
            let first = if is_one_cluster { 0 } else { index / 2 * 2 };
            let peers = addresses[first..index].iter().map(|peer| format!("--cluster.peer={peer}"));
            let own = format!("--cluster.listen-address={}", addresses[index]);
            // Gossip can miss one of four peers, and only a push/pull repairs that.
            let timers = ["settle-timeout=1s", "peer-timeout=1s", "pushpull-interval=5s"]
                .map(|flag| format!("--cluster.{flag}"));
            peers.chain([own]).chain(timers).collect::<Vec<_>>()
        };
        let (mut alertmanagers, mut tocsins) = (Vec::new(), Vec::new());
        for index in 0..2 {
            alertmanagers.push(
                Alertmanager::start_with(
                    Release::Newest,
                    &alertmanager_yml(&hook),
                    &cluster_flags(index),
                )
                .await,
            );
        }
        let targets: Vec<String> = alertmanagers.iter().map(Alertmanager::address).collect();
        for index in 2..4 {
            let builder = cluster_flags(index)
                .into_iter()
                .fold(backup(&targets, "1s", &hook), |it, flag| it.flag(flag));
            tocsins.push(builder.start().await);
        }
        Self { hook, alertmanagers, tocsins }
    }

    /// Suspends the Alertmanagers, fires an alert, and silences it in the second sidecar.
    async fn silence_during_outage(&self) {
        signal(&self.alertmanagers, "STOP");
        for tocsin in &self.tocsins {
            push(tocsin, "Down", 3600).await;
        }
        wait_for_backup(&self.hook).await;
        set_silence(&self.tocsins[1], &silence(3600)).await;
        only_silence(&[&self.tocsins[0], &self.tocsins[1]]).await;
    }

    /// Resumes the Alertmanagers. They end up with one silence, and expiring it ends the silence
    /// everywhere.
    async fn assert_one_copy(&self) {
        signal(&self.alertmanagers, "CONT");
        let [first, second] = [0, 1].map(|index| Api::new(self.alertmanagers[index].port()));
        let all: [&Api; 4] = [&first, &second, &self.tocsins[0], &self.tocsins[1]];
        expire_silence(&first, &only_silence(&all).await).await;
        for api in all {
            eventually("no silence is active", || async {
                active_silences(api).await.is_empty().then_some(())
            })
            .await;
        }
        assert!(!self.tocsins[0].log().contains(HANDED_OVER), "the silence is the other sidecar's");
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn suspended_alertmanagers_end_up_with_one_copy_from_a_pair_of_sidecars() {
    let deployment = Deployment::start(false).await;
    deployment.silence_during_outage().await;
    deployment.assert_one_copy().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn only_the_sidecar_that_created_a_silence_hands_it_over_after_both_restart() {
    let mut deployment = Deployment::start(false).await;
    deployment.silence_during_outage().await;
    for tocsin in &mut deployment.tocsins {
        tocsin.kill().await;
        tocsin.start().await;
    }
    deployment.assert_one_copy().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn alertmanagers_that_gossip_with_tocsin_end_up_with_one_copy() {
    let deployment = Deployment::start(true).await;
    deployment.silence_during_outage().await;
    deployment.assert_one_copy().await;
}

/// An Alertmanager with a ten-minute silence, and a tocsin that has copied it.
async fn with_a_copied_silence(hook: &Sink) -> (Alertmanager, Api, Tocsin, Value) {
    let alertmanager = Alertmanager::start(Release::Newest, &alertmanager_yml(hook)).await;
    let upstream = Api::new(alertmanager.port());
    set_silence(&upstream, &silence(600)).await;
    let tocsin = backup(&[alertmanager.address()], "1s", hook).start().await;
    let copy = only_silence(&[&tocsin, &upstream]).await;
    (alertmanager, upstream, tocsin, copy)
}

/// Starts a backup with an alert that no silence mutes.
async fn stop_and_fall_back(alertmanager: &mut Alertmanager, tocsin: &Tocsin, hook: &Sink) {
    alertmanager.stop().await;
    assert_eq!(tocsin.push(&json!([{ "labels": { "alertname": "Other" } }])).await, Ok(200));
    wait_for_backup(hook).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn editing_a_stale_copy_does_not_shorten_a_silence_that_was_extended_upstream() {
    let hook = Sink::start().await;
    let (mut alertmanager, upstream, mut tocsin, stale) = with_a_copied_silence(&hook).await;
    let [mut extended, mut edited] = [stale.clone(), stale.clone()];
    (extended["endsAt"], edited["endsAt"]) = (json!(ago(-7200)), json!(ago(-900)));
    tocsin.stop().await;
    set_silence(&upstream, &extended).await;
    alertmanager.stop().await;
    tocsin.start().await;
    stop_and_fall_back(&mut alertmanager, &tocsin, &hook).await;
    set_silence(&tocsin, &edited).await;
    assert_eq!(only_silence(&[&tocsin]).await["endsAt"], edited["endsAt"]);

    alertmanager.start_again().await;
    let kept = only_silence(&[&tocsin, &upstream]).await;
    assert_eq!((&kept["id"], &kept["endsAt"]), (&stale["id"], &extended["endsAt"]));
}

/// The second time tocsin restarts without `handover.json`, as after an upgrade.
#[tokio::test]
#[ignore = "needs real peers"]
async fn edits_survive_a_restart_and_arrive_before_the_alerts() {
    for has_file in [true, false] {
        let hook = Sink::start().await;
        let (mut alertmanager, upstream, mut tocsin, old) = with_a_copied_silence(&hook).await;
        stop_and_fall_back(&mut alertmanager, &tocsin, &hook).await;
        expire_silence(&tocsin, &old).await;
        let mut new = silence(3600);
        new["matchers"][0] = json!({ "name": "alertname", "value": "Down", "isRegex": false });
        set_silence(&tocsin, &new).await;
        push(&tocsin, "Down", 3600).await;
        tocsin.kill().await;
        if !has_file {
            std::fs::remove_file(tocsin.directory().join("data/handover.json")).expect("the file");
        }
        alertmanager.start_again().await;
        tocsin.start().await;

        let down = eventually("the Alertmanager has the alert", || async {
            alertmanager
                .alerts()
                .await
                .into_iter()
                .find(|alert| alert["labels"]["alertname"] == "Down")
        })
        .await;
        let copy = only_silence(&[&upstream]).await;
        assert_eq!(copy["endsAt"], new["endsAt"]);
        assert_eq!(down["status"]["silencedBy"], json!([copy["id"]]));
    }
}
