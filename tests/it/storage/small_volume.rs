//! `--storage.path` on a volume that is much smaller than the default retention.

use std::io::Write as _;
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::harness::{
    DEADLINE, Sink, Tocsin, TocsinBuilder, ago, eventually_within, in_own_network, shell,
};

const MEGABYTE: usize = 1_000_000;
/// Each push replaces the annotations of this many alerts.
const ALERTS: usize = 20;
const ANNOTATION_BYTES: usize = 4_000;

/// A tocsin with default flags and a tmpfs as its `--storage.path`.
struct Instance {
    tocsin: Tocsin,
    sink: Sink,
    random: fastrand::Rng,
}

impl Instance {
    async fn start(volume_bytes: usize) -> Self {
        let sink = Sink::start().await;
        let builder = TocsinBuilder::new(&format!(
            "route: {{receiver: nobody, routes: [{{matchers: [alertname=Page], receiver: team, group_wait: 0s}}]}}\n\
             receivers: [{{name: nobody}}, {{name: team, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
            sink.address()
        ));
        let data = builder.directory().join("data");
        let data = data.display();
        shell(&format!("mkdir {data}; mount -t tmpfs -o size={volume_bytes} none {data}")).await;
        Self { tocsin: builder.start().await, sink, random: fastrand::Rng::with_seed(1) }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.tocsin.directory().join("data").join(name)
    }

    /// Fires and resolves the same alerts with new, incompressible annotations, so that the journal
    /// and the history each receive `bytes` while the state stays small.
    async fn load(&mut self, bytes: usize) {
        for _ in 0..bytes / (ALERTS * ANNOTATION_BYTES) {
            let starts_at = jiff::Timestamp::now().to_string();
            let mut alerts: Vec<Value> = (0..ALERTS)
                .map(|number| {
                    let text: String =
                        (0..ANNOTATION_BYTES).map(|_| self.random.alphanumeric()).collect();
                    json!({
                        "labels": { "alertname": "Flapping", "n": number.to_string() },
                        "annotations": { "description": text },
                        "startsAt": starts_at,
                    })
                })
                .collect();
            assert_eq!(self.tocsin.push(&json!(alerts)).await, Ok(200));
            let ends_at = jiff::Timestamp::now().to_string();
            for alert in &mut alerts {
                alert["endsAt"] = json!(ends_at);
                alert["annotations"] = json!({});
            }
            assert_eq!(self.tocsin.push(&json!(alerts)).await, Ok(200));
        }
    }

    async fn silence(&self, comment: &str) {
        let silence = json!({
            "matchers": [{ "name": "job", "value": "db", "isRegex": false }],
            "startsAt": ago(0), "endsAt": ago(-3600), "createdBy": "ops", "comment": comment,
        });
        let request = self.tocsin.request(reqwest::Method::POST, "/api/v2/silences").json(&silence);
        assert_eq!(request.send().await.expect("a response").status(), 200);
    }

    async fn assert_silences_survive_a_kill(&mut self, count: usize) {
        self.tocsin.kill().await;
        self.tocsin.start().await;
        let silences = self.tocsin.json("/api/v2/silences").await;
        assert_eq!(silences.as_array().expect("a list").len(), count, "{}", self.tocsin.log());
    }

    /// Waits until the history has a new notification.
    async fn assert_recording(&self) {
        assert_eq!(
            self.tocsin.push(&json!([{ "labels": { "alertname": "Page" } }])).await,
            Ok(200)
        );
        self.sink.wait_for_body(|body| body["receiver"] == "team").await;
        // A backlog comes first, and costs a debug build about 10s of CPU time.
        eventually_within(5 * DEADLINE, "the notification is in the history", || async {
            let history = self.tocsin.printed(&["history", "alertname=Page"]).await;
            history.contains("team").then_some(())
        })
        .await;
    }

    /// Takes all free space, as another program would.
    fn fill(&self) {
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.file("other"))
            .expect("a file");
        while file.write_all(&[0; 4096]).is_ok() {}
    }

    /// Takes all free space but `bytes`, in one step.
    async fn leave_free(&self, bytes: usize) {
        let data = self.file("");
        let free = "$(stat -f -c '%a * %S' .)";
        shell(&format!("cd {}; fallocate -l $(({free} - {bytes})) other", data.display())).await;
    }

    async fn unmount(mut self) {
        self.tocsin.kill().await;
        println!("{}", self.tocsin.log());
        shell(&format!("umount {}", self.file("").display())).await;
    }
}

async fn stays_durable(volume_bytes: usize, times_filled: usize) {
    let mut instance = Instance::start(volume_bytes).await;
    for round in 0..times_filled {
        instance.load(volume_bytes).await;
        instance.silence(&format!("round {round}")).await;
    }
    let tocsin = &instance.tocsin;
    let failures = tocsin.metric("tocsin_journal_total", &["event=\"failure\""]).await;
    assert_eq!(failures, Some(0.0), "{}", tocsin.log());
    instance.assert_recording().await;
    let log = tocsin.log();
    assert_eq!(log.matches("removing the oldest history").count(), 1, "{log}");
    let history_bytes = instance.file("history.db").metadata().expect("the history").len();
    assert!(history_bytes > volume_bytes as u64 / 8, "{history_bytes} bytes of history: {log}");
    instance.assert_silences_survive_a_kill(times_filled).await;
    instance.unmount().await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_journal_stays_durable() {
    let body = stays_durable(5 * MEGABYTE, 2);
    in_own_network(module_path!(), "the_journal_stays_durable", body).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_the_journal_stays_durable_on_24_megabytes() {
    let body = stays_durable(24 * MEGABYTE, 10);
    in_own_network(module_path!(), "long_the_journal_stays_durable_on_24_megabytes", body).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_backlog_larger_than_the_volume_is_written_in_parts() {
    in_own_network(module_path!(), "a_backlog_larger_than_the_volume_is_written_in_parts", async {
        let mut instance = Instance::start(6 * MEGABYTE).await;
        instance.tocsin.printed(&["history"]).await;
        let lock = rusqlite::Connection::open(instance.file("history.db")).expect("the history");
        lock.execute_batch("BEGIN IMMEDIATE").expect("a lock");
        instance.load(6 * MEGABYTE).await;
        // The history stores a comment three times, so this event alone does not fit.
        instance.silence(&"long".repeat(MEGABYTE / 5)).await;
        drop(lock);
        instance.assert_recording().await;
        instance.tocsin.wait_for_metric("tocsin_history_dropped_total", 1.0).await;
        assert!(!instance.tocsin.log().contains("memory only"), "{}", instance.tocsin.log());
        instance.unmount().await;
    })
    .await;
}

/// Fills the volume once the history has something to give up, with tocsin running or stopped.
async fn recovers_from_a_full_volume(is_running: bool) {
    let mut instance = Instance::start(24 * MEGABYTE).await;
    instance.silence("before").await;
    instance.load(3 * MEGABYTE).await;
    instance.tocsin.printed(&["history"]).await;
    if is_running {
        instance.fill();
    } else {
        assert_eq!(instance.tocsin.stop().await, Some(0));
        // Without old journal files, only the history can make room.
        let journal = instance.file("journal");
        shell(&format!("rm {}/*.log", journal.display())).await;
        instance.fill();
        instance.tocsin.start().await;
    }
    instance.load(MEGABYTE).await;
    instance.silence("full").await;
    instance.tocsin.wait_for_metric("tocsin_journal_durable", 1.0).await;
    instance.silence("recovered").await;
    instance.assert_silences_survive_a_kill(3).await;

    std::fs::remove_file(instance.file("other")).expect("a removal");
    instance.assert_recording().await;
    if !is_running {
        instance.tocsin.wait_for_log(&["deleted the history"]).await;
        let history = rusqlite::Connection::open(instance.file("history.db")).expect("the history");
        let gaps = "SELECT count(*) > 0 FROM gaps WHERE cause = 'removed'";
        assert_eq!(history.query_row(gaps, [], |row| row.get(0)), Ok(true));
    }
    instance.unmount().await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_history_makes_room_on_a_full_volume() {
    in_own_network(module_path!(), "the_history_makes_room_on_a_full_volume", async {
        tokio::join!(recovers_from_a_full_volume(true), recovers_from_a_full_volume(false));
    })
    .await;
}

/// The other program takes at once whatever tocsin frees.
#[tokio::test]
#[ignore = "needs root"]
async fn a_few_pushes_survive_a_kill_on_a_volume_that_stays_full() {
    let name = "a_few_pushes_survive_a_kill_on_a_volume_that_stays_full";
    in_own_network(module_path!(), name, async {
        let mut instance = Instance::start(24 * MEGABYTE).await;
        instance.silence("before").await;

        // The pauses let tocsin measure the free space again, and free what it can.
        for number in 0..20 {
            instance.fill();
            instance.silence(&number.to_string()).await;
            tokio::time::sleep(std::time::Duration::from_millis(150)).await;
        }
        let failures = instance.tocsin.metric("tocsin_journal_total", &["event=\"failure\""]).await;
        assert_eq!(failures, Some(0.0), "{}", instance.tocsin.log());

        instance.tocsin.kill().await;
        std::fs::remove_file(instance.file("other")).expect("a removal");
        instance.tocsin.start().await;
        instance.assert_silences_survive_a_kill(21).await;
        instance.unmount().await;
    })
    .await;
}

/// The journal's reserve is over 6 MB, but it needs far less.
#[tokio::test]
#[ignore = "needs root"]
async fn a_nearly_full_volume_only_pauses_the_history() {
    in_own_network(module_path!(), "a_nearly_full_volume_only_pauses_the_history", async {
        let mut instance = Instance::start(48 * MEGABYTE).await;
        instance.assert_recording().await;
        instance.load(MEGABYTE).await;

        instance.leave_free(3 * MEGABYTE).await;
        instance.silence("full").await;
        instance.tocsin.wait_for_log(&["reserved for the journal"]).await;
        std::fs::remove_file(instance.file("other")).expect("a removal");
        instance.tocsin.wait_for_log(&["Writing the history has resumed"]).await;

        let history = instance.tocsin.printed(&["history", "alertname=Page"]).await;
        let log = instance.tocsin.log();
        assert!(history.contains("team") && !log.contains("removing"), "{history}{log}");
        instance.assert_silences_survive_a_kill(1).await;
        instance.unmount().await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_history_makes_room_for_a_snapshot() {
    in_own_network(module_path!(), "the_history_makes_room_for_a_snapshot", async {
        let mut instance = Instance::start(48 * MEGABYTE).await;
        instance.load(3 * MEGABYTE).await;
        instance.assert_recording().await;
        assert_eq!(instance.tocsin.stop().await, Some(0));

        // Without old journal files, only the history can make room.
        shell(&format!("rm {}/*.log", instance.file("journal").display())).await;
        instance.leave_free(MEGABYTE * 3 / 4).await;
        instance.tocsin.start().await;
        instance.tocsin.wait_for_log(&["removing the oldest history"]).await;

        let history = instance.tocsin.printed(&["history", "alertname=Page"]).await;
        assert!(history.contains("team"), "{history}{}", instance.tocsin.log());
        instance.unmount().await;
    })
    .await;
}
