//! The data directory of every release loads without data loss. `tests/fixtures/releases/write.py`
//! has the scenarios that wrote them.

mod events;
mod history;
mod jobs;
mod main_mode;
mod restarted;
mod two_roots;
mod unreadable;
mod virtual_time;

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::harness::{
    MockServer, Sink, Tocsin, TocsinBuilder, ago, eventually, in_own_network, ok,
};
use crate::seeds;

const RELEASES: [&str; 16] = [
    "e485d82", "dd421ce", "fa136ed", "06d56cfd", "f5d07dc7", "e8846880", "f1255104", "0b48b744",
    "ca7bdf7d", "2fd80dd0", "535ae414", "983478d4", "470ef777", "34cf5e7e", "95c8a392", "4d8aa4a5",
];

/// Where the receiver listened, since 0.4.0.
const RECEIVER: &str = "127.0.0.1:9099";
/// Where the Alertmanager listened, in the scenarios that depend on it.
const ALERTMANAGER: &str = "127.0.0.1:9093";

/// The alerts that fire at the end of the `always` scenario.
const FIRING: [&str; 7] =
    ["Acknowledged", "Moved", "Notified", "Silenced", "SilencedLater", "Unforwarded", "Unnotified"];

/// The alerts of the `escalation` scenario that are not acknowledged. Their clocks are running.
const UNACKNOWLEDGED: [&str; 6] =
    ["Escalated", "EscalatedLater", "Refired", "Unacknowledged", "Undelivered", "Waiting"];
/// Its other alerts.
const ACKNOWLEDGED: [&str; 2] = ["Acknowledged", "EscalatedAcknowledged"];

#[derive(Debug, Clone, Copy)]
struct Fixture {
    release: &'static str,
    scenario: &'static str,
    ending: &'static str,
}

impl Fixture {
    fn all(scenario: &'static str) -> impl Iterator<Item = Self> {
        // A kill leaves both a snapshot and records, so it is the better sample.
        let endings = move |release| {
            let endings = seeds::unless_sample(["clean"]).chain(["killed"]);
            endings.map(move |ending| Self { release, scenario, ending })
        };
        let releases: &[&str] = match scenario {
            "escalation" => &RELEASES[2..],
            "confirm" => &RELEASES[3..],
            "main" | "silent" => &RELEASES[4..],
            "pagers" => &RELEASES[5..],
            "failing" | "counters" => &RELEASES[6..],
            "held" => &RELEASES[7..8],
            "once" => &RELEASES[7..],
            "events" | "backup" => &RELEASES[8..],
            "missed" => &RELEASES[9..],
            "restarted" => &RELEASES[10..],
            "jobs" => &RELEASES[15..],
            _ => &RELEASES,
        };
        releases.iter().copied().flat_map(endings)
    }

    /// For a costly test. A sample has only the first and the last release with this scenario.
    fn sampled(scenario: &'static str) -> impl Iterator<Item = Self> {
        let mut fixtures = Vec::from_iter(Self::all(scenario));
        if seeds::is_sample() && fixtures.len() > 2 {
            fixtures.drain(1..fixtures.len() - 1);
        }
        fixtures.into_iter()
    }

    /// These have no escalation rules and no silence to hand over, and their backup used the
    /// Alertmanagers' group keys.
    fn is_before_0_2(self) -> bool {
        RELEASES[..2].contains(&self.release)
    }

    /// Unpacks into `directory/data`, and returns that path.
    fn unpack(self, directory: &Path) -> PathBuf {
        // A failed test's output then ends with its fixture.
        println!("{self:?}");
        let Self { release, scenario, ending } = self;
        let archive = format!(
            "{}/tests/fixtures/releases/{release}/{scenario}-{ending}.tar.gz",
            env!("CARGO_MANIFEST_DIR")
        );
        let status = Command::new("tar").args(["-xzmf", &archive]).current_dir(directory).status();
        assert!(status.expect("tar").success());
        directory.join("data")
    }

    /// The comments of its silences. e485d82 has no acknowledgements.
    fn silences(self) -> &'static [&'static str] {
        &["Acknowledged", "Silenced", "SilencedLater"][usize::from(self.release == "e485d82")..]
    }

    /// A tocsin on this data, not started. Nothing in the data expires under its flags.
    fn tocsin(self, alertmanager: &Sink, receiver: &Sink) -> Tocsin {
        self.builder(alertmanager.address().to_string(), receiver).build()
    }

    fn builder(self, alertmanager: String, receiver: &Sink) -> TocsinBuilder {
        let config = include_str!("../../fixtures/releases/alertmanager.yml");
        let mode =
            if matches!(self.scenario, "fallback" | "confirm") { "fallback" } else { "always" };
        let builder = TocsinBuilder::forwarding_to(&[alertmanager])
            .file("alertmanager.yml", config.replace("RECEIVER", &receiver.address().to_string()))
            .flag("--config.file=alertmanager.yml")
            .flag(format!("--delivery.local={mode}"))
            .flag("--delivery.fallback-after=1h")
            .flag("--data.retention=36500d")
            .flag("--history.retention.time=36500d")
            .flag("--alertmanager.resolved-retention=36500d");
        self.unpack(builder.directory());
        builder
    }
}

fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort();
    items
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn notifications(receiver: &Sink) -> Vec<String> {
    let line = |body: &Value| {
        [&body["receiver"], &body["status"], &body["groupLabels"]["alertname"]].map(text).join(" ")
    };
    sorted(receiver.bodies().iter().map(line).filter(|line| !line.ends_with(" Marker")))
}

async fn silences(tocsin: &Tocsin) -> Vec<String> {
    let silences = tocsin.json("/api/v2/silences").await;
    sorted(
        silences
            .as_array()
            .expect("a list")
            .iter()
            .map(|silence| text(&silence["comment"]).to_owned()),
    )
}

/// Does what Prometheus does after a restart of tocsin.
async fn resend(tocsin: &Tocsin, names: &[&str]) {
    let alerts = tocsin.json("/api/v2/alerts").await;
    let alerts = alerts.as_array().expect("a list").iter();
    let alerts = alerts.filter(|alert| names.contains(&text(&alert["labels"]["alertname"])));
    let posted = |alert: &Value| json!({"labels": alert["labels"], "startsAt": alert["startsAt"], "endsAt": alert["endsAt"]});
    assert_eq!(tocsin.push(&alerts.map(posted).collect()).await, Ok(200));
}

/// Waits until a new alert has been notified and resolved. Every older group has flushed by then.
async fn let_groups_flush(tocsin: &Tocsin, receiver: &Sink) {
    for (status, ends_at) in [("firing", "2100-01-01T00:00:00Z"), ("resolved", &ago(0))] {
        let marker = json!([{ "labels": { "alertname": "Marker" }, "endsAt": ends_at,
            "startsAt": "2000-01-01T00:00:00Z" }]);
        assert_eq!(tocsin.push(&marker).await, Ok(200));
        let is_marker = |body: &Value| body["groupLabels"]["alertname"] == "Marker";
        receiver.wait_for_body(|body| is_marker(body) && body["status"] == status).await;
    }
}

#[tokio::test]
async fn the_binary_opens_each_release_and_delivers_what_was_pending() {
    for fixture in Fixture::sampled("always") {
        let (alertmanager, receiver) = (Sink::start().await, Sink::start().await);
        let mut tocsin = fixture.tocsin(&alertmanager, &receiver);
        tocsin.start().await;
        assert_eq!(tocsin.firing("alertname").await, FIRING);
        let forwarded = || sorted(alertmanager.accepted_labels("alertname"));
        eventually("the pending firing alerts are forwarded", || async {
            ["Unforwarded", "Unnotified"]
                .iter()
                .all(|name| forwarded().contains(&(*name).to_owned()))
                .then_some(())
        })
        .await;
        // A restarted Alertmanager is sent resolves only after the firing alerts have been resent.
        resend(&tocsin, &FIRING).await;
        eventually("the pending resolve is forwarded", || async {
            forwarded().contains(&"Resolving".to_owned()).then_some(())
        })
        .await;
        let expected = ["team firing Unnotified", "team resolved Resolving"];
        eventually("the pending notifications", || async {
            (notifications(&receiver).len() >= expected.len()).then_some(())
        })
        .await;
        // The restarted Alertmanager may be owed its resolve.
        let mut closed =
            alertmanager.accepted().into_iter().filter(|it| it["labels"]["alertname"] == "Closed");
        assert!(closed.all(|it| it["endsAt"].as_str() < Some(&*ago(0))));
        let silences = silences(&tocsin).await;
        assert!(
            silences.ends_with(&["Silenced".to_owned(), "SilencedLater".to_owned()]),
            "{silences:?}"
        );
        if fixture.release == "e485d82" {
            eventually("a snapshot in the current format is written", || async {
                let snapshots =
                    tocsin.metric("tocsin_journal_total", &["event=\"snapshot\""]).await;
                snapshots.filter(|count| *count > 0.0)
            })
            .await;
        }
        let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
        assert!(ready.contains("journal: durable\n"), "{ready}");
        assert_eq!(tocsin.stop().await, Some(0));
        assert_eq!(notifications(&receiver), expected);
        let storage = tocsin.directory().join("data");
        assert_eq!(tocsin::journal::unreadable_files(&storage), [] as [&Path; 0]);
        assert_eq!(tocsin::history::unreadable_files(&storage), [] as [&Path; 0]);

        tocsin.start().await;
        assert_eq!(tocsin.firing("alertname").await, FIRING);
        let history = tocsin.printed(&["history", "--since=36500d"]).await;
        assert_eq!(history.contains("Closed"), fixture.release != "e485d82", "{history}");
    }
}

#[tokio::test]
async fn a_local_incident_closes_under_its_old_key_and_a_local_silence_still_mutes() {
    for ending in ["clean", "killed"] {
        let fixture = Fixture { release: "34cf5e7e", scenario: "always", ending };
        let (alertmanager, receiver) = (Sink::start().await, Sink::start().await);
        let mut tocsin = fixture.tocsin(&alertmanager, &receiver);
        tocsin.start().await;
        resend(&tocsin, &FIRING).await;
        receiver.wait_for_body(|body| body["groupLabels"]["alertname"] == "Unnotified").await;
        let_groups_flush(&tocsin, &receiver).await;
        assert_eq!(notifications(&receiver), ["team firing Unnotified", "team resolved Resolving"]);

        tocsin.crash_and_restart().await;
        let resolve = json!([{ "labels": { "alertname": "Notified" }, "endsAt": ago(0) }]);
        assert_eq!(tocsin.push(&resolve).await, Ok(200));
        let keys = std::fs::read(tocsin.directory().join("group-keys.json")).expect("the keys");
        let keys: Value = serde_json::from_slice(&keys).expect("JSON");
        let closes =
            |body: &Value| body["status"] == "resolved" && body["groupKey"] == keys["Notified"];
        receiver.wait_for_body(closes).await;
        let pages = notifications(&receiver).into_iter().filter(|line| line.contains(" firing "));
        assert_eq!(Vec::from_iter(pages), ["team firing Unnotified"]);
        assert_eq!(silences(&tocsin).await, fixture.silences());
    }
}

#[tokio::test]
async fn the_binary_keeps_acknowledgements_and_escalation_clocks() {
    for fixture in Fixture::sampled("escalation") {
        let (alertmanager, receiver) = (Sink::start().await, Sink::start().await);
        let rules = include_str!("../../fixtures/releases/tocsin.yml")
            .replace("RECEIVER", &receiver.address().to_string());
        let tocsin = fixture
            .builder(alertmanager.address().to_string(), &receiver)
            .file("tocsin.yml", rules.replace("after: 1h", "after: 36500d"))
            .flag("--config.file=tocsin.yml")
            .start()
            .await;
        resend(&tocsin, &[&UNACKNOWLEDGED[..], &ACKNOWLEDGED].concat()).await;
        receiver.wait_for_body(|body| body["groupLabels"]["alertname"] == "Undelivered").await;
        let_groups_flush(&tocsin, &receiver).await;
        assert_eq!(notifications(&receiver), ["team firing Undelivered"]);
        assert_eq!(tocsin.json("/api/v1/groups").await["counts"]["acknowledged"], 2);

        tocsin.set_file("tocsin.yml", &rules.replace("after: 1h", "after: 1s"));
        assert_eq!(tocsin.reload().await.0, 200);
        let mut expected = UNACKNOWLEDGED.map(|name| format!("manager firing {name}")).to_vec();
        expected.push("team firing Undelivered".to_owned());
        let sent = eventually("the running clocks escalate", || async {
            Some(notifications(&receiver)).filter(|sent| sent.len() >= expected.len())
        });
        assert_eq!(sent.await, expected);
    }
}

#[tokio::test]
async fn the_binary_ends_a_backup_and_hands_over_its_silence_before_the_alerts() {
    for fixture in Fixture::sampled("fallback") {
        let receiver = Sink::start().await;
        let alertmanager = MockServer::start(|request| match request.uri.path() {
            "/api/v2/status" => ok(r#"{"uptime":"2026-01-01T00:00:00.000Z"}"#),
            "/api/v2/silences" if request.method == "POST" => ok(r#"{"silenceID":"copy"}"#),
            _ => ok("[]"),
        })
        .await;
        let mut tocsin = fixture.builder(alertmanager.address(), &receiver).start().await;
        assert_eq!(tocsin.firing("alertname").await, ["Forwarded", "Incident"]);
        resend(&tocsin, &["Forwarded", "Incident"]).await;
        alertmanager.wait_for(2).await;
        assert_eq!(tocsin.stop().await, Some(0));

        let first: Value = serde_json::from_slice(&alertmanager.pushes()[0].body).unwrap();
        assert_eq!(first["comment"] == "HandedOver", !fixture.is_before_0_2(), "{first}");
        // Without its list, tocsin would find the same silence in the journal.
        assert!(!tocsin.log().contains("Cannot read the list"), "{}", tocsin.log());
        assert_eq!(notifications(&receiver), [""; 0]);
    }
}

async fn check_confirm_scenario(fixture: Fixture, receiver: Sink) {
    let alertmanager = Sink::start().await;
    let mut tocsin = fixture
        .builder(alertmanager.address().to_string(), &receiver)
        .file("tocsin.yml", include_str!("../../fixtures/releases/receiver-tests.yml"))
        .flag("--config.file=tocsin.yml")
        .flag("--delivery.confirm")
        .start()
        .await;
    assert_eq!(tocsin.firing("alertname").await, ["Confirmed", "Overdue"]);
    resend(&tocsin, &["Confirmed", "Overdue"]).await;
    let resolve = |name| json!({ "labels": { "alertname": name }, "endsAt": ago(0) });
    assert_eq!(tocsin.push(&json!([resolve("Confirmed"), resolve("Overdue")])).await, Ok(200));
    receiver.wait_for_body(|body| body["status"] == "resolved").await;
    assert_eq!(tocsin.stop().await, Some(0));
    assert_eq!(notifications(&receiver), ["team resolved Overdue"]);
}

#[tokio::test]
async fn the_binary_keeps_an_overdue_alert_and_the_schedule_of_receiver_tests() {
    for fixture in Fixture::all("confirm").filter(|fixture| fixture.release == "06d56cfd") {
        check_confirm_scenario(fixture, Sink::start().await).await;
    }
}

/// Since 0.4.0 the schedule holds only for the same settings, which include the receiver's address.
#[tokio::test]
#[ignore = "needs root"]
async fn an_overdue_alert_and_the_schedule_are_kept_at_the_same_address() {
    let name = "an_overdue_alert_and_the_schedule_are_kept_at_the_same_address";
    in_own_network(module_path!(), name, async {
        for fixture in Fixture::all("confirm").filter(|fixture| fixture.release != "06d56cfd") {
            let receiver = Sink::start_at(RECEIVER.parse().expect("an address")).await;
            check_confirm_scenario(fixture, receiver).await;
        }
    })
    .await;
}
