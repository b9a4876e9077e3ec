//! The script language: a config, a sequence of commands, and the expected notifications.
//!
//! Lines of `---` separate the parts of a script:
//!
//! 1. a description, as `#` lines, and settings: `flag FLAG`, `members N` (a cluster),
//!    `prefix /PATH`;
//! 2. the `alertmanager.yml`, with `$SINK` for the address of the webhook sink;
//! 3. commands, one per line;
//! 4. the expected notifications and API responses, in the form of
//!    [`Transcript::summary`](super::transcript::Transcript);
//! 5. after a line `--- upstream`, Alertmanager's summary where tocsin deliberately differs. The
//!    first part gives the reason. Without this part, every JSON field must be the same.
//!
//! Commands wait for notifications instead of fixed times, so that a slow machine runs the same
//! sequence.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::Sink;

/// One step of a script.
#[derive(Debug, Clone)]
pub(super) enum Command {
    /// `alert NAME label=value … [start=TIME] [end=TIME] [note=TEXT] [link=URL]; NAME …`: one
    /// request. A time is `now`, or relative to the start of the script (`-5s`).
    Alert(Vec<AlertLine>),
    /// `silence NAME MATCHER … [after=DURATION] [for=DURATION]`: created, or updated if the name is
    /// known.
    Silence { name: String, matchers: Vec<String>, after: Duration, lasts: Duration },
    /// `expire NAME`
    Expire(String),
    /// `await N`: waits until the sink has accepted N notifications.
    Await(usize),
    /// `pass DURATION`: waits at least that long.
    Pass(Duration),
    /// `reply PATH ok|never|STATUS`: sets how the sink responds.
    Reply(String, String),
    /// `reload OLD => NEW` and `reload-fails OLD => NEW`: replaces text in the config and reloads.
    Reload { old: String, new: String, fails: bool },
    /// `restart`: a clean shutdown and a startup.
    Restart,
    /// `get PATH`, `request METHOD PATH BODY`: the response becomes part of the transcript.
    Request { method: String, path: String, body: Option<String> },
}

/// One alert of an `alert` command.
#[derive(Debug, Clone)]
pub(super) struct AlertLine {
    labels: Vec<(String, String)>,
    annotations: Vec<(String, String)>,
    start: Option<String>,
    end: Option<String>,
    link: Option<String>,
}

#[derive(Debug, Clone)]
pub(super) struct Script {
    pub(super) name: String,
    /// A hash of the settings, configuration and commands. A recording is valid for one hash only.
    pub(super) input_hash: String,
    pub(super) flags: Vec<String>,
    pub(super) members: usize,
    pub(super) prefix: Option<String>,
    config: String,
    pub(super) commands: Vec<Command>,
    pub(super) expected: String,
    /// Alertmanager's summary, if it differs from tocsin's.
    pub(super) upstream: Option<String>,
}

impl Script {
    /// Panics with the script's name if the script is invalid.
    pub(super) fn parse(name: &str, text: &str) -> Self {
        let mut parts = vec![String::new()];
        let mut upstream = None;
        for line in text.lines() {
            if line.starts_with("---") {
                if line == "--- upstream" {
                    upstream = Some(parts.len());
                }
                parts.push(String::new());
            } else if let Some(part) = parts.last_mut() {
                part.push_str(line);
                part.push('\n');
            }
        }
        let part = |index: usize| {
            parts.get(index).cloned().unwrap_or_else(|| panic!("{name}: too few parts"))
        };
        let header = part(0);
        let settings: Vec<&str> =
            header.lines().filter(|line| !line.starts_with('#') && !line.is_empty()).collect();
        let input = [settings.join("\n"), part(1), part(2)].join("---\n");
        let mut script = Self {
            name: name.to_owned(),
            input_hash: format!("{:x}", md5::compute(input)),
            flags: Vec::new(),
            members: 1,
            prefix: None,
            config: part(1),
            commands: part(2).lines().filter(|line| !line.trim().is_empty()).map(command).collect(),
            expected: part(3),
            upstream: upstream.map(part),
        };
        for line in settings {
            match line.split_once(' ') {
                Some(("flag", flag)) => script.flags.push(flag.to_owned()),
                Some(("members", count)) => script.members = count.parse().expect("a number"),
                Some(("prefix", prefix)) => script.prefix = Some(prefix.to_owned()),
                _ => panic!("{name}: {line}"),
            }
        }
        script
    }

    /// The configuration, with its webhooks pointing at `sink`.
    pub(super) fn config_for(&self, sink: &Sink) -> String {
        self.config.replace("$SINK", &sink.address().to_string())
    }

    /// Maps the RFC 3339 form of each relative time in the script to the script's own notation.
    pub(super) fn given_times(&self, began: jiff::Timestamp) -> BTreeMap<String, String> {
        let alerts = self.commands.iter().flat_map(|command| match command {
            Command::Alert(alerts) => alerts.as_slice(),
            _ => &[],
        });
        let times = alerts.flat_map(|alert| [&alert.start, &alert.end]).flatten();
        times
            .filter(|time| *time != "now")
            .map(|time| (resolve_time(time, began, began), time.clone()))
            .collect()
    }
}

fn command(line: &str) -> Command {
    let (word, rest) = line.trim().split_once(' ').unwrap_or_else(|| (line.trim(), ""));
    match word {
        "alert" => Command::Alert(rest.split(';').map(alert).collect()),
        "silence" => silence(rest),
        "expire" => Command::Expire(rest.to_owned()),
        "await" => Command::Await(rest.parse().expect("a number")),
        "pass" => Command::Pass(duration(rest)),
        "reply" => {
            let (path, reply) = rest.split_once(' ').expect("a path and a reply");
            Command::Reply(path.to_owned(), reply.to_owned())
        }
        "reload" | "reload-fails" => {
            let (old, new) = rest.split_once(" => ").expect("old => new");
            Command::Reload {
                old: old.to_owned(),
                new: new.to_owned(),
                fails: word == "reload-fails",
            }
        }
        "restart" => Command::Restart,
        "get" => Command::Request { method: "GET".to_owned(), path: rest.to_owned(), body: None },
        "request" => {
            let mut words = rest.splitn(3, ' ').map(str::to_owned);
            let method = words.next().expect("a method");
            Command::Request { method, path: words.next().expect("a path"), body: words.next() }
        }
        _ => panic!("unknown command: {line}"),
    }
}

fn alert(text: &str) -> AlertLine {
    let mut alert = AlertLine {
        labels: Vec::new(),
        annotations: Vec::new(),
        start: None,
        end: None,
        link: None,
    };
    for word in text.split_whitespace() {
        match word.split_once('=') {
            None => alert.labels.push(("alertname".to_owned(), word.to_owned())),
            Some(("start", time)) => alert.start = Some(time.to_owned()),
            Some(("end", time)) => alert.end = Some(time.to_owned()),
            Some(("link", url)) => alert.link = Some(url.to_owned()),
            Some(("note", text)) => alert.annotations.push(("summary".to_owned(), text.to_owned())),
            Some((name, value)) => alert.labels.push((name.to_owned(), value.to_owned())),
        }
    }
    alert
}

fn silence(text: &str) -> Command {
    let mut words = text.split_whitespace();
    let name = words.next().expect("a name").to_owned();
    let (mut after, mut lasts) = (Duration::ZERO, Duration::from_hours(1));
    let mut matchers = Vec::new();
    for word in words {
        match word.split_once('=') {
            Some(("after", time)) => after = duration(time),
            Some(("for", time)) => lasts = duration(time),
            _ => matchers.push(word.to_owned()),
        }
    }
    Command::Silence { name, matchers, after, lasts }
}

fn duration(text: &str) -> Duration {
    tocsin::model::parse_duration(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// A matcher in the API's JSON form.
pub(super) fn matcher(text: &str) -> Value {
    let index = text.find(['=', '!']).unwrap_or_else(|| panic!("invalid matcher: {text}"));
    let (name, rest) = text.split_at(index);
    let (operator, value) = ["=~", "!~", "!=", "="]
        .into_iter()
        .find_map(|operator| Some((operator, rest.strip_prefix(operator)?)))
        .unwrap_or_else(|| panic!("invalid matcher: {text}"));
    json!({
        "name": name, "value": value,
        "isRegex": operator.ends_with('~'), "isEqual": operator.starts_with('='),
    })
}

/// RFC 3339 with milliseconds, as in the API.
pub(super) fn rfc3339(time: jiff::Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string()
}

impl AlertLine {
    /// The JSON to push, for a script that started at `began`.
    pub(super) fn json(&self, began: jiff::Timestamp, now: jiff::Timestamp) -> Value {
        let object = |pairs: &[(String, String)]| -> Value {
            pairs.iter().map(|(name, value)| (name.clone(), json!(value))).collect()
        };
        let mut alert = json!({ "labels": object(&self.labels) });
        if !self.annotations.is_empty() {
            alert["annotations"] = object(&self.annotations);
        }
        for (field, time) in [("startsAt", &self.start), ("endsAt", &self.end)] {
            if let Some(time) = time {
                alert[field] = json!(resolve_time(time, began, now));
            }
        }
        if let Some(link) = &self.link {
            alert["generatorURL"] = json!(link);
        }
        alert
    }
}

fn resolve_time(text: &str, began: jiff::Timestamp, now: jiff::Timestamp) -> String {
    let signed =
        |text: &str| jiff::SignedDuration::try_from(duration(text)).expect("a short duration");
    let time = match text.split_at(1) {
        ("-", rest) => began - signed(rest),
        ("+", rest) => began + signed(rest),
        _ if text == "now" => now,
        _ => panic!("invalid time: {text}"),
    };
    rfc3339(time)
}
