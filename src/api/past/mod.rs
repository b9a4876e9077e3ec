//! What people ask about the past, for the command line and the web page: `GET /api/v1/history` and
//! `GET /api/v1/explain`.

mod besides;
mod copy;
mod episode;
mod explain;
mod history;
mod notification;
mod standing;
#[cfg(test)]
mod tests;
mod there;
mod timeline;
mod unsure;
mod verdict;
mod way;
mod which;

pub(super) use copy::copy;
pub(super) use explain::explain;
pub(super) use history::list as history;
pub(super) use notification::notification;

use http::StatusCode;
use serde_json::{Value, json};

use super::answer::Answer;
use super::page::refuse;
use super::query::Query;
use crate::daemon::Handle;
use crate::engine::Live;
use crate::history::{HistoryError, Rule};
use crate::model::Timestamp;

pub(super) fn unreadable(error: &HistoryError) -> Box<Answer> {
    let status = match error {
        HistoryError::TooLong => StatusCode::BAD_REQUEST,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    refuse(status, &error.to_string())
}

/// Whoever misspells a receiver hears which there are.
fn no_such_receiver(live: &Live, receiver: &str) -> Result<(), Box<Answer>> {
    let plan = live.delivery.as_ref().map(|delivery| delivery.plan().definition());
    let names =
        plan.into_iter().flat_map(|plan| plan.receivers.iter().map(|receiver| &*receiver.name));
    let names: Vec<&str> = names.collect();
    let there_are = match names[..] {
        _ if names.contains(&receiver) => return Ok(()),
        [] => "tocsin has no receivers, it forwards to Alertmanagers".to_owned(),
        _ => format!("there are {}", names.join(", ")),
    };
    Err(refuse(
        StatusCode::BAD_REQUEST,
        &format!("There is no receiver {receiver:?}: {there_are}."),
    ))
}

/// Whether other members of a cluster may notify in our place.
fn has_peers(daemon: &Handle) -> bool {
    daemon.cluster().is_some_and(|cluster| cluster.members.len() > 1)
}

/// The text as a sentence.
fn sentence(text: &impl ToString) -> String {
    let text = text.to_string();
    // Our name is written small everywhere.
    if text.starts_with("tocsin") { format!("{text}.") } else { format!("{}.", capitalised(&text)) }
}

fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

/// A time in the query.
fn time(query: &Query, name: &str) -> Result<Option<Timestamp>, Box<Answer>> {
    let text = query.last(name).filter(|text| !text.is_empty());
    text.map(Timestamp::parse)
        .transpose()
        .map_err(|error| refuse(StatusCode::BAD_REQUEST, &format!("{name} is no time: {error}")))
}

/// Adds the rule that decided, with its place, as far as that is known.
fn add_rule(event: &mut Value, rule: &Rule) {
    if !rule.text.is_empty() {
        event["rule"] = json!(rule.text);
    }
    if rule.line > 0 {
        event["file"] = json!(rule.file);
        event["line"] = json!(rule.line);
    }
}
