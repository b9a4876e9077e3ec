//! Selects alerts by the `filter`, `text` and `receiver` parameters.

use http::StatusCode;
use tokio::time::Instant;

use super::alert_table::{Board, Entry};
use super::error::refuse;
use super::params::filter;
use crate::api::http::query::{PATIENCE, Query};
use crate::api::http::response::Answer;
use crate::model::{Alert, MatcherMode, Matchers};

/// How many alerts are matched between two checks of the timeout.
const AT_ONCE: usize = 256;

pub(super) struct Selection {
    pub(super) matchers: Matchers,
    /// Lowercase.
    text: String,
    receiver: Option<String>,
}

impl Selection {
    pub(super) fn read(query: &Query, mode: MatcherMode) -> Result<Self, Box<Answer>> {
        Ok(Self {
            matchers: filter(query, mode)?,
            text: query.last("text").unwrap_or_default().trim().to_lowercase(),
            receiver: query.last("receiver").filter(|name| !name.is_empty()).map(str::to_owned),
        })
    }

    /// Returns the indexes of the selected alerts.
    pub(super) fn find(&self, board: &Board) -> Result<Vec<usize>, Box<Answer>> {
        let began = Instant::now();
        let mut found = Vec::new();
        for (place, alert, entry) in board.alerts() {
            if place % AT_ONCE == 0 && began.elapsed() > PATIENCE {
                let why = "the filters take too long: write simpler expressions";
                return Err(refuse(StatusCode::BAD_REQUEST, why));
            }
            if self.matchers.passes_filter(&alert.alert.labels)
                && (self.text.is_empty() || has_text(&alert.alert, &self.text))
                && self.has_receiver(board, entry)
            {
                found.push(place);
            }
        }
        Ok(found)
    }

    fn has_receiver(&self, board: &Board, entry: &Entry) -> bool {
        let Some(receiver) = &self.receiver else { return true };
        board.groups(entry).any(|(group, ..)| *group.options.receiver == **receiver)
    }
}

/// Returns true if a label value or the summary contains `text`, which must be lowercase.
fn has_text(alert: &Alert, text: &str) -> bool {
    let values = alert.labels.iter().map(|(_, value)| value);
    values.chain([alert.summary()]).any(|value| value.to_lowercase().contains(text))
}
