//! Selects alerts by the `filter`, `text` and `receiver` parameters.

use http::StatusCode;
use tokio::time::Instant;

use super::alert_table::{AlertTable, Entry};
use super::error::error_response;
use super::params::filter;
use crate::api::http::query::{MATCH_TIMEOUT, Query};
use crate::api::http::response::Response;
use crate::model::{Alert, MatcherMode, Matchers};

/// How many alerts are matched between two checks of the timeout.
const TIMEOUT_CHECK_EVERY: usize = 256;

pub(super) struct Selection {
    pub(super) matchers: Matchers,
    /// Lowercase.
    text: String,
    receiver: Option<String>,
}

impl Selection {
    pub(super) fn read(query: &Query, mode: MatcherMode) -> Result<Self, Box<Response>> {
        Ok(Self {
            matchers: filter(query, mode)?,
            text: query.last("text").unwrap_or_default().trim().to_lowercase(),
            receiver: query.last("receiver").filter(|name| !name.is_empty()).map(str::to_owned),
        })
    }

    /// Returns the indexes of the selected alerts.
    pub(super) fn find(&self, table: &AlertTable) -> Result<Vec<usize>, Box<Response>> {
        let started = Instant::now();
        let mut found = Vec::new();
        for (index, alert, entry) in table.alerts() {
            if index % TIMEOUT_CHECK_EVERY == 0 && started.elapsed() > MATCH_TIMEOUT {
                let why = "the filters timed out; use simpler regular expressions";
                return Err(error_response(StatusCode::BAD_REQUEST, why));
            }
            if self.matchers.passes_filter(&alert.alert.labels)
                && (self.text.is_empty() || has_text(&alert.alert, &self.text))
                && self.has_receiver(table, entry)
            {
                found.push(index);
            }
        }
        Ok(found)
    }

    fn has_receiver(&self, table: &AlertTable, entry: &Entry) -> bool {
        let Some(receiver) = &self.receiver else { return true };
        table.groups(entry).any(|(group, ..)| *group.options.receiver == **receiver)
    }
}

/// Returns true if a label value or the summary contains `text`, which must be lowercase.
fn has_text(alert: &Alert, text: &str) -> bool {
    let values = alert.labels.iter().map(|(_, value)| value);
    values.chain([alert.summary()]).any(|value| value.to_lowercase().contains(text))
}
