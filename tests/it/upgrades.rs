//! The data directory of every release loads without data loss. `tests/fixtures/releases/write.py`
//! has the scenarios that wrote them.

mod unreadable;
mod virtual_time;

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::harness::{Sink, Tocsin, TocsinBuilder, eventually};

const RELEASES: [&str; 2] = ["e485d82", "dd421ce"];

/// The alerts that fire at the end of the `always` scenario.
const FIRING: [&str; 7] =
    ["Acknowledged", "Moved", "Notified", "Silenced", "SilencedLater", "Unforwarded", "Unnotified"];

#[derive(Debug, Clone, Copy)]
struct Fixture {
    release: &'static str,
    mode: &'static str,
    ending: &'static str,
}

impl Fixture {
    fn all(mode: &'static str) -> impl Iterator<Item = Self> {
        let endings =
            move |release| ["clean", "killed"].map(|ending| Self { release, mode, ending });
        RELEASES.into_iter().flat_map(endings).inspect(|fixture| println!("{fixture:?}"))
    }

    /// Unpacks into `directory/data`, and returns that path.
    fn unpack(self, directory: &Path) -> PathBuf {
        let Self { release, mode, ending } = self;
        let archive = format!(
            "{}/tests/fixtures/releases/{release}/{mode}-{ending}.tar.gz",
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
        let config = include_str!("../fixtures/releases/alertmanager.yml");
        let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
            .file("alertmanager.yml", config.replace("RECEIVER", &receiver.address().to_string()))
            .flag("--config.file=alertmanager.yml")
            .flag(format!("--delivery.local={}", self.mode))
            .flag("--data.retention=36500d")
            .flag("--history.retention.time=36500d")
            .flag("--alertmanager.resolved-retention=36500d");
        self.unpack(builder.directory());
        builder.build()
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
    sorted(receiver.bodies().iter().map(line))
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

#[tokio::test]
async fn the_binary_opens_each_release_and_delivers_what_was_pending() {
    for fixture in Fixture::all("always") {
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
        receiver.wait_for_body(|body| body["groupLabels"]["alertname"] == "Unnotified").await;
        assert!(!forwarded().contains(&"Closed".to_owned()));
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
        assert_eq!(notifications(&receiver), ["team firing Unnotified"]);
        let storage = tocsin.directory().join("data");
        assert_eq!(tocsin::journal::unreadable_files(&storage), [] as [&Path; 0]);
        assert_eq!(tocsin::history::unreadable_files(&storage), [] as [&Path; 0]);

        tocsin.start().await;
        assert_eq!(tocsin.firing("alertname").await, FIRING);
        let history = tocsin.printed(&["history", "--since=36500d"]).await;
        assert_eq!(history.contains("Closed"), fixture.release != "e485d82", "{history}");
    }
}
