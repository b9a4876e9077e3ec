//! Whatever Alertmanager accepts, tocsin accepts and lists with the same content. A request that
//! Alertmanager rejects is not sent to tocsin, which may be more lenient.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde_json::{Value, json};

use super::generator::{Generator, SILENCE_ID};
use crate::harness::{Alertmanager, Api, Release, TocsinBuilder, scaled};

const SEED: u64 = 1;
const CONFIG: &str = "route: {receiver: team, group_wait: 1h}\nreceivers: [{name: team}]\n";

struct Server {
    api: Api,
    /// The IDs that the accepted silences got, in order. An update may repeat one.
    silences: Vec<String>,
}

impl Server {
    /// Returns the response body, or an error unless the status is 200.
    async fn post(&self, path: &str, body: Vec<u8>) -> Result<String, String> {
        let request =
            self.api.request(Method::POST, path).header("content-type", "application/json");
        let response = request.body(body).send().await.map_err(|error| error.to_string())?;
        let (status, text) = (response.status(), response.text().await.expect("a body"));
        if status == 200 { Ok(text) } else { Err(format!("{status} {text}")) }
    }

    async fn push(&self, body: &[u8]) -> Result<String, String> {
        self.post("/api/v2/alerts", body.to_vec()).await
    }

    /// Sets a silence, and returns it as the server lists it. An update applies to the last one.
    async fn set_silence(&mut self, body: &[u8]) -> Result<Value, String> {
        let last = self.silences.last().map_or("", String::as_str);
        let placeholder = regex::bytes::Regex::new(SILENCE_ID).expect("a regex");
        let body = placeholder.replace_all(body, last.as_bytes()).into_owned();
        let response = self.post("/api/v2/silences", body).await?;
        let response: Value = serde_json::from_str(&response).expect("JSON");
        let id = response["silenceID"].as_str().expect("an ID");
        self.silences.push(id.to_owned());
        let path = format!("/api/v2/silence/{}", id.replace('-', "%2D"));
        Ok(self.comparable(self.api.json(&path).await))
    }

    /// Lists alerts by fingerprint, or silences by number.
    async fn list(&self, request: &str) -> Result<BTreeMap<String, Value>, String> {
        let response = self.api.raw_request(request).await;
        let (head, body) = response.split_once("\r\n\r\n").expect("a head");
        if head.split(' ').nth(1) != Some("200") {
            return Err(response);
        }
        let items: Vec<Value> = serde_json::from_str(body).expect("a list");
        let items = items.into_iter().map(|item| self.comparable(item));
        Ok(items.map(|item| (format!("{}{}", item["fingerprint"], item["id"]), item)).collect())
    }

    /// Replaces silence IDs with numbers, and times with instants. Masks the server's own times.
    fn comparable(&self, mut item: Value) -> Value {
        let number = |id: &Value| self.silences.iter().position(|known| id == known);
        if let Some(id) = item.get_mut("id") {
            *id = json!(number(id));
        }
        if let Some(ids) = item.pointer_mut("/status/silencedBy") {
            let mut numbers: Vec<_> = ids.as_array().into_iter().flatten().map(number).collect();
            numbers.sort_unstable();
            *ids = json!(numbers);
        }
        for field in ["startsAt", "endsAt", "updatedAt"] {
            if let Some(time) = item[field].as_str().and_then(|time| time.parse::<Timestamp>().ok())
            {
                let is_now =
                    time.duration_since(Timestamp::now()).abs() < SignedDuration::from_hours(24);
                item[field] = if is_now { json!("now") } else { json!(time.to_string()) };
            }
        }
        item
    }
}

/// Counts the requests of one kind that Alertmanager accepted, and collects tocsin's differences.
#[derive(Default)]
struct Comparison {
    accepted: usize,
    differences: Vec<String>,
}

impl Comparison {
    fn add(&mut self, request: &[u8], expected: &Value, found: Result<Value, String>) {
        self.accepted += 1;
        if found.as_ref() != Ok(expected) {
            let found = found.map_or_else(|error| error, |found| found.to_string());
            let request = String::from_utf8_lossy(request);
            self.differences
                .push(format!("{request}\nAlertmanager: {expected}\ntocsin: {found}\n"));
        }
    }

    fn assert_same(self, sent: usize) {
        let Self { accepted, differences } = self;
        let first = differences[..differences.len().min(10)].join("\n");
        assert!(differences.is_empty(), "{} of {accepted} differ:\n{first}", differences.len());
        assert!(accepted > sent / 4, "Alertmanager accepted only {accepted} of {sent}");
    }
}

async fn compare_pushes(generator: &mut Generator, theirs: &Server, ours: &Server) {
    let (mut comparison, count) = (Comparison::default(), scaled(3000));
    let empty_time = regex::bytes::Regex::new(r#"(?i)("(?:starts|ends|\\u0065nds)At"\s*:\s*)"""#)
        .expect("a regex");
    for number in 0..count {
        let body = generator.push(number);
        // In tocsin, an empty time means what the zero time means in Alertmanager: not given.
        let equivalent = empty_time.replace_all(&body, br#"${1}"0001-01-01T00:00:00Z""#.as_slice());
        if theirs.push(&equivalent).await.is_ok() {
            let request = format!("GET /api/v2/alerts?filter=n%3D{number} HTTP/1.0\r\n\r\n");
            let expected = json!(theirs.list(&request).await.expect("a list"));
            let found = ours.push(&body).await.and(ours.list(&request).await);
            comparison.add(&body, &expected, found.map(|list| json!(list)));
        }
    }
    comparison.assert_same(count);
}

async fn compare_silences(generator: &mut Generator, theirs: &mut Server, ours: &mut Server) {
    let (mut comparison, count) = (Comparison::default(), scaled(2000));
    for _ in 0..count {
        let body = generator.silence();
        if let Ok(expected) = theirs.set_silence(&body).await {
            let found = ours.set_silence(&body).await;
            // Keep the numbers in step after a rejection.
            ours.silences.resize(theirs.silences.len(), String::new());
            comparison.add(&body, &expected, found);
        }
    }
    comparison.assert_same(count);
}

/// The lists also show which silences match which alerts.
async fn compare_queries(generator: &mut Generator, theirs: &Server, ours: &Server) {
    let (mut comparison, count) = (Comparison::default(), 40);
    for _ in 0..count {
        let request = generator.query();
        let Ok(expected) = theirs.list(&request).await else { continue };
        // Only the first item that differs, because a list is too long to read.
        let (expected, found) = match ours.list(&request).await {
            Ok(found) => {
                let mut keys = expected.keys().chain(found.keys());
                let key = keys.find(|key| expected.get(*key) != found.get(*key));
                let [expected, found] =
                    [&expected, &found].map(|list| json!(key.and_then(|key| list.get(key))));
                (expected, Ok(found))
            }
            Err(response) => (json!("200"), Err(response)),
        };
        comparison.add(request.as_bytes(), &expected, found);
    }
    comparison.assert_same(count);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn generated_requests_mean_the_same_as_in_alertmanager() {
    let alertmanager = Alertmanager::start(Release::Newest, CONFIG).await;
    let tocsin = TocsinBuilder::new(CONFIG).start().await;
    let [mut theirs, mut ours] = [alertmanager.port(), tocsin.port()]
        .map(|port| Server { api: Api::new(port), silences: Vec::new() });
    let mut generator = Generator::new(SEED);
    compare_pushes(&mut generator, &theirs, &ours).await;
    compare_silences(&mut generator, &mut theirs, &mut ours).await;
    compare_queries(&mut generator, &theirs, &ours).await;
}
