//! Each generated event that tocsin accepts reaches a real Alertmanager, or the check names it.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Value, json};

use super::{FORM, PATHS, ROUTING, post};
use crate::harness::{Alertmanager, Api, Release, TocsinBuilder, ago, eventually, scaled};

const LINK_STARTS: &[&str] = &["http://", "http://", "ssh://git@", "http://ci/", "/", "C:", ""];
const LINK_PARTS: &[&str] = &[
    "ci",
    "ci",
    "10.0.0.1",
    "[::1]",
    "[fe80::1%25",
    "[",
    "]",
    ":",
    ":80",
    "/",
    "/",
    "?",
    "#",
    "@",
    "%",
    "%20",
    "%c3",
    "${HOST}",
    "é",
    " ",
    "\\",
    "\n",
    "<",
    "*",
];
const VALUES: &[&str] = &["db", "", " ", "é🙂", "a\nb", "\0", "\"<&>\\", "\u{1b}[31m"];
/// Alertmanager 0.25 rejects all of these.
const ODD_NAMES: &[&str] = &["runbook-url", "host.name", "5xx", "größe", ""];
const ZONES: &[&str] = &["Z", "", "+0000", ".123456789+00:00"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Rejected,
    Arrived,
    Named,
}

fn pick(random: &mut Rng, choices: &[&'static str]) -> &'static str {
    choices[random.usize(..choices.len())]
}

fn hours_ago(random: &mut Rng, hours: i64) -> Value {
    let time = ago(hours * 3600);
    json!([&time[.."2006-01-02T15:04:05".len()], pick(random, ZONES)].concat())
}

/// An event that must arrive, whatever its link and text.
fn event(random: &mut Rng, name: &str) -> Value {
    let mut link = pick(random, LINK_STARTS).to_owned();
    for _ in 0..random.u8(..5) {
        link += pick(random, LINK_PARTS);
    }

    let repeats = if random.u8(..20) == 0 { 40_000 } else { 1 };
    let mut event = json!({
        "labels": { "alertname": name, "team": pick(random, VALUES) },
        "annotations": { "log": pick(random, VALUES).repeat(repeats) },
        "generatorURL": link,
    });
    for (field, hours) in [("startsAt", 1), ("endsAt", -1)] {
        match random.u8(..4) {
            0 => {}
            1 => event[field] = json!(""),
            _ => event[field] = hours_ago(random, hours),
        }
    }
    event
}

/// Adds a mistake that can cost the page.
fn add_mistake(random: &mut Rng, event: &mut Value) {
    let field = pick(random, &["labels", "annotations"]);
    match random.u8(..5) {
        0 => event[field]["exit_code"] = json!(2),
        // Local times that are written as UTC, east and west of Greenwich.
        1 => event["startsAt"] = hours_ago(random, -2),
        2 => {
            event["startsAt"] = hours_ago(random, 5);
            event["endsAt"] = hours_ago(random, 4);
        }
        _ => event[field][pick(random, ODD_NAMES)] = json!("x"),
    }
}

async fn find(name: &str, tocsin: &Api, alertmanager: &Api) -> Option<Outcome> {
    if alertmanager.json(&format!("/api/v2/alerts?filter=alertname={name}")).await != json!([]) {
        return Some(Outcome::Arrived);
    }

    let check = tocsin.json("/api/v1/check").await;
    let pushes = check["links"].as_array()?.iter().find(|link| link["id"] == "pushes")?;
    pushes.to_string().contains(name).then_some(Outcome::Named)
}

async fn push_events(release: Release) {
    let alertmanager = Alertmanager::start(release, ROUTING).await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    let real = alertmanager.api();

    let mut counts = BTreeMap::<Outcome, usize>::new();
    for seed in 0..scaled(1000) {
        let random = &mut Rng::with_seed(seed as u64);
        let name = format!("Seed{seed:04}");
        let mut event = event(random, &name);
        let has_mistake = random.u8(..4) == 0;
        if has_mistake {
            add_mistake(random, &mut event);
        }

        let body = if random.bool() { event.to_string() } else { format!("[{event}]") };
        let what = format!("{name} at {release:?}: {body:.500}");
        let outcome = match post(&tocsin, pick(random, &PATHS), &[FORM], &body).await {
            (200, _) => eventually(&what, || find(&name, &tocsin, &real)).await,
            (400, _) => Outcome::Rejected,
            response => panic!("{response:?} for {what}"),
        };
        assert!(has_mistake || outcome == Outcome::Arrived, "{outcome:?}: {what}");
        *counts.entry(outcome).or_default() += 1;
    }

    println!("{release:?}: {counts:?}");
    assert_eq!(counts.len(), 3, "every outcome occurs");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_accepted_event_arrives_or_the_check_names_it() {
    tokio::join!(push_events(Release::Oldest), push_events(Release::Newest));
}
