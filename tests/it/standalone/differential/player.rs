//! Runs the commands of a script against a system under test.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::script::{Command, Script, matcher, rfc3339};
use super::transcript::{Entry, Transcript};
use crate::harness::{Reply, Sink};

pub(super) const EXTERNAL_URL: &str = "http://am.example";
/// Turns off the default in which tocsin differs on purpose.
pub(super) const LIKE_ALERTMANAGER: &str = "--notify.resolve-when-muted=false";
/// How long `await` waits for a notification before the script continues without it.
const AWAIT_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// One instance or a cluster, with the sink that it notifies.
pub(super) trait System {
    fn sink(&self) -> &Sink;

    fn now(&self) -> Timestamp;

    /// Lets time pass.
    async fn pass(&mut self, duration: Duration);

    /// Sends a request to one peer, below the route prefix. Returns the status and the body.
    async fn request(
        &mut self,
        peer: usize,
        method: Method,
        path: &str,
        body: String,
    ) -> (u16, String);

    /// Makes every peer load `config`.
    async fn reload(&mut self, config: &str) -> Result<(), String>;

    /// Stops every peer cleanly and starts it again.
    async fn restart(&mut self);

    fn set_reply(&mut self, path: &str, reply: Reply) {
        self.sink().set_reply_at(path, reply);
    }
}

struct Player<'a, S> {
    system: &'a mut S,
    peers: usize,
    began: Timestamp,
    config: String,
    /// Silence ids by their name in the script.
    silences: BTreeMap<String, String>,
    responses: Vec<Entry>,
}

pub(super) async fn play(system: &mut impl System, script: &Script) -> Transcript {
    // Slightly in the past, so that no generated timestamp equals one from the script.
    let began = system.now() - Duration::from_millis(7);
    let config = script.config_for(system.sink());
    let mut player = Player {
        system,
        peers: script.members,
        began,
        config,
        silences: BTreeMap::new(),
        responses: Vec::new(),
    };
    for command in &script.commands {
        player.run(command).await;
    }
    Transcript::new(player.system.sink(), player.responses, &script.given_times(began))
}

impl<S: System> Player<'_, S> {
    async fn run(&mut self, command: &Command) {
        match command {
            Command::Alert(alerts) => {
                let now = self.system.now();
                let alerts: Value =
                    alerts.iter().map(|alert| alert.json(self.began, now)).collect();
                for peer in 0..self.peers {
                    self.expect_ok(peer, Method::POST, "/api/v2/alerts", alerts.to_string()).await;
                }
            }
            Command::Silence { name, matchers, after, lasts } => {
                self.silence(name, matchers, *after, *lasts).await;
            }
            Command::Expire(name) => {
                let path = format!("/api/v2/silence/{}", self.silences[name]);
                self.expect_ok(0, Method::DELETE, &path, String::new()).await;
            }
            Command::Await(count) => self.wait_for(*count).await,
            Command::Pass(duration) => self.system.pass(*duration).await,
            Command::Reply(path, reply) => self.system.set_reply(
                path,
                match reply.as_str() {
                    "ok" => Reply::Ok,
                    "never" => Reply::Never,
                    status => Reply::Status(status.parse().expect("a status")),
                },
            ),
            Command::Reload { old, new, fails } => {
                assert!(self.config.contains(old), "the configuration has no {old}");
                let config = self.config.replace(old, new);
                let result = self.system.reload(&config).await;
                assert_eq!(result.is_err(), *fails, "reload {old} => {new}: {result:?}");
                if !fails {
                    self.config = config;
                }
            }
            Command::Restart => self.system.restart().await,
            Command::Request { method, path, body } => {
                let verb = method.parse().expect("a method");
                let (status, text) =
                    self.system.request(0, verb, path, body.clone().unwrap_or_default()).await;
                let body = serde_json::from_str(&text).unwrap_or_else(|_| text.trim_end().into());
                self.responses.push(Entry::Response {
                    request: format!("{method} {path}"),
                    status,
                    body,
                });
            }
        }
    }

    async fn expect_ok(&mut self, peer: usize, method: Method, path: &str, body: String) -> String {
        let (status, text) = self.system.request(peer, method, path, body).await;
        assert_eq!(status, 200, "{path}: {text}");
        text
    }

    async fn silence(&mut self, name: &str, matchers: &[String], after: Duration, lasts: Duration) {
        let starts_at = self.system.now() + after;
        let mut silence = json!({
            "matchers": matchers.iter().map(|text| matcher(text)).collect::<Vec<_>>(),
            "startsAt": rfc3339(starts_at), "endsAt": rfc3339(starts_at + lasts),
            "createdBy": "alice", "comment": name,
        });
        if let Some(id) = self.silences.get(name) {
            silence["id"] = json!(id);
        }
        let text = self.expect_ok(0, Method::POST, "/api/v2/silences", silence.to_string()).await;
        let response: Value =
            serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
        let id = response["silenceID"].as_str().unwrap_or_else(|| panic!("no silence: {text}"));
        self.silences.insert(name.to_owned(), id.to_owned());
    }

    async fn wait_for(&mut self, count: usize) {
        let deadline = self.system.now() + AWAIT_TIMEOUT;
        while self.system.sink().received().iter().filter(|request| request.accepted).count()
            < count
        {
            if self.system.now() > deadline {
                let request = format!("await {count}");
                self.responses.push(Entry::Response {
                    request,
                    status: 0,
                    body: "not reached".into(),
                });
                return;
            }
            self.system.pass(POLL_INTERVAL).await;
        }
    }
}
