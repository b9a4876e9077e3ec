//! `GET /api/v2/receivers`.

use std::sync::Arc;

use http::StatusCode;
use serde_json::json;

use super::alert_filter::bad_request;
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::{self, Response};
use crate::config::AlertmanagerFile;
use crate::daemon::Handle;
use crate::model::{LabelSet, MatcherMode, RegexBudget};

/// Lists the receivers whose labels pass `receiver_matchers`, in configuration order. Receivers
/// that no route uses are included.
pub(crate) async fn list(daemon: &Handle, query: Option<&str>, mode: MatcherMode) -> Response {
    let Some(file) = daemon.alertmanager_config() else {
        return response::no_alertmanager_config();
    };
    list_from(file, query, mode).await
}

/// Builds the same response from a given configuration.
pub async fn list_from(
    file: Arc<AlertmanagerFile>,
    query: Option<&str>,
    mode: MatcherMode,
) -> Response {
    let query = Query::new(query);
    let list = run_query(move || {
        let matchers =
            query.matchers("receiver_matchers", mode, &mut RegexBudget::default()).map_err(
                |error| bad_request(&format!("failed to parse receiver_matchers param: {error}")),
            )?;
        let wanted = file.receivers.iter().filter(|receiver| {
            matchers.passes_filter(&receiver.labels.iter().collect::<LabelSet>())
        });
        Ok(wanted
            .map(|receiver| json!({ "labels": receiver.labels, "name": receiver.name }))
            .collect::<Vec<_>>())
    });
    match list.await {
        Ok(list) => response::json(StatusCode::OK, format!("{}\n", serde_json::Value::from(list))),
        Err(rejection) => *rejection,
    }
}
