//! `GET /api/v1/history/{id}`: one notification, and what happened to its alerts before it.

use std::collections::HashSet;

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::error::{off, refuse, unreadable};
use crate::api::http::etag::tagged_json;
use crate::api::http::query::matching;
use crate::api::http::response::Answer;
use crate::daemon::Handle;
use crate::history::Story;
use crate::model::{Timestamp, hash_labels};

pub(crate) async fn get(daemon: &Handle, path: &str, headers: &HeaderMap) -> Answer {
    let history = daemon.history().cloned();
    let id = path.rsplit('/').next().unwrap_or_default().to_owned();
    let made = matching(move || {
        let unknown = || {
            refuse(
                StatusCode::NOT_FOUND,
                &format!("The history has nothing under the number {id}."),
            )
        };
        let number = id.parse().map_err(|_error| unknown())?;
        let story = history.ok_or_else(off)?.story(number).map_err(|error| unreadable(&error))?;
        Ok(show(&story.ok_or_else(unknown)?).to_string())
    });
    match made.await {
        Ok(body) => tagged_json(headers, body),
        Err(refusal) => *refusal,
    }
}

fn show(story: &Story) -> Value {
    let alerts = story.firings.iter().map(|(labels, times)| {
        let to = times.resolved_at.map(|at| at.to_rfc3339_millis());
        let [starts_at, from] =
            [times.starts_at, times.accepted_at].map(Timestamp::to_rfc3339_millis);
        json!({ "labels": labels, "startsAt": starts_at, "from": from, "to": to })
    });
    let notifications = story.notifications.iter().map(|notification| {
        // A notification refers to its alerts by their indexes in the `alerts` array.
        let alerts: HashSet<_> = notification.alerts.iter().collect();
        let places = |fires: bool| -> Vec<usize> {
            let is_in = |place: &usize| {
                let (labels, times) = &story.firings[*place];
                times.accepted_at <= notification.at
                    && alerts.contains(&(hash_labels(labels), fires))
            };
            (0..story.firings.len()).filter(is_in).collect()
        };
        json!({
            "at": notification.at.to_rfc3339_millis(),
            "receiver": notification.receiver,
            "integration": notification.integration,
            "why": notification.why,
            "reason": notification.reason,
            "firing": places(true),
            "resolved": places(false),
        })
    });
    let silences = story.silences.iter().flat_map(|silence| {
        silence.matcher_sets.iter().map(|set| {
            let matchers: Vec<String> = set.iter().map(ToString::to_string).collect();
            json!({
                "matchers": matchers,
                "from": silence.starts_at.to_rfc3339_millis(),
                "to": silence.ends_at.to_rfc3339_millis(),
            })
        })
    });
    json!({
        "alerts": alerts.collect::<Vec<_>>(),
        "notifications": notifications.collect::<Vec<_>>(),
        "silences": silences.collect::<Vec<_>>(),
    })
}
