//! Why there is no explanation.

use crate::daemon::clock;
use crate::engine::StatusView;
use crate::history::{History, HistoryError};
use crate::model::Timestamp;

/// Why an alert cannot be explained. Each string is a complete message for the user.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExplainError {
    /// No matching alert is known.
    #[error("{0}")]
    NotFound(String),
    /// A relabelling rule or a limit dropped the alert at intake.
    #[error("{0}")]
    Dropped(String),
    #[error("{0}")]
    UnknownReceiver(String),
    #[error(transparent)]
    History(#[from] HistoryError),
}

/// Whoever misspells a receiver hears which there are.
pub(crate) fn check_receiver(live: &StatusView, receiver: &str) -> Result<(), ExplainError> {
    let plan = live.delivery.as_ref().map(|delivery| delivery.plan().definition());
    let names =
        plan.into_iter().flat_map(|plan| plan.receivers.iter().map(|receiver| &*receiver.name));
    let names: Vec<&str> = names.collect();
    let there_are = match names[..] {
        _ if names.contains(&receiver) => return Ok(()),
        [] => "tocsin has no receivers, it forwards to Alertmanagers".to_owned(),
        _ => format!("there are {}", names.join(", ")),
    };
    Err(ExplainError::UnknownReceiver(format!("There is no receiver {receiver:?}: {there_are}.")))
}

pub(super) fn unknown(
    alert: &str,
    history: Option<&History>,
    at: Option<Timestamp>,
) -> ExplainError {
    let Some(history) = history else {
        let why =
            format!("No alert {alert} fires, and no history is kept (--history.enabled=false).");
        return ExplainError::NotFound(why);
    };
    let (gaps, then) = (history.gaps().unwrap_or_default(), at.unwrap_or_else(clock::now));
    let arrived = if at.is_some() { "had arrived by then" } else { "has arrived" };
    let why = match gaps.iter().find(|gap| gap.touches(then, then)) {
        None => format!("No alert {alert} {arrived}, or its history has expired."),
        Some(gap) => format!("It is not known whether an alert {alert} {arrived}: {gap}."),
    };
    ExplainError::NotFound(why)
}
