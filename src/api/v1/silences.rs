//! The alerts that existing silences match (`GET /api/v1/silenced`), and those that a new silence
//! would match (`GET /api/v1/preview/silence`).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use http::HeaderMap;
use serde::Serialize;
use serde_json::{Value, json};

use super::alert_table::{AlertState, AlertTable, AlertTableCache};
use super::error::{respond, shutting_down};
use super::selection::Selection;
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::Response;
use crate::daemon::{Caller, Handle, clock};
use crate::engine::MuteReason;
use crate::model::{
    GettableSilence, LabelSet, MatcherMode, Matchers, Silence, truncate_for_display, ui_url,
};
use crate::views::explain::host;

/// How many alerts a preview lists.
const MAX_PREVIEW_ALERTS: usize = 20;

/// Counts the silenced alerts by silence ID. Silences that match no alert are omitted. If tocsin
/// only forwards, the response also lists the Alertmanagers' silences.
pub(crate) async fn silenced(
    daemon: &Handle,
    tables: &Arc<AlertTableCache>,
    headers: &HeaderMap,
) -> Response {
    let Some(table) = tables.loader(daemon).await else { return *shutting_down() };
    let mut body = json!(daemon.silence_origins().await);
    let entries = daemon.one_alertmanager_per_entry().await;
    body["alertmanagers"] = entries.iter().map(|(url, _)| ui_url(url)).collect();

    let result = run_query(move || {
        let table = table();
        table.cached(&format!("silenced {body}"), || {
            let Counts { alerts, outlasted, acknowledged } = count(&table);
            body["alerts"] = json!(alerts);
            body["outlasted"] = json!(outlasted);
            body["acknowledged"] = json!(acknowledged);
            if let Some(upstream) = &table.upstream {
                body["upstream"] = upstream.silences.iter().map(upstream_silence).collect();
                body["unreadable"] = json!(unreadable(&table));
            }
            Ok(body.to_string().into())
        })
    });
    respond(headers, result.await)
}

/// Numbers of alerts, by silence ID.
#[derive(Default)]
struct Counts<'a> {
    alerts: BTreeMap<&'a str, usize>,
    /// Those of `alerts` that another silence mutes for longer.
    outlasted: BTreeMap<&'a str, usize>,
    acknowledged: BTreeMap<&'a str, usize>,
}

fn count(table: &AlertTable) -> Counts<'_> {
    let mut counts = Counts::default();
    for (_, alert, entry) in table.alerts() {
        if entry.acknowledgement.is_some() {
            for acknowledgement in table.live.acknowledgements(alert) {
                *counts.acknowledged.entry(&acknowledgement.id).or_default() += 1;
            }
        }
        if entry.state != AlertState::Silenced
            && !matches!(entry.held, Some(MuteReason::Silenced(_)))
        {
            continue;
        }

        let mut silences = table.live.silences(alert);
        silences.extend(table.upstream.iter().flat_map(|upstream| upstream.muting(&alert.alert)));
        // A handed-over copy has its original's end, to the millisecond.
        let end = |silence: &Silence| silence.ends_at.unix_millis();
        silences.sort_by_key(|silence| Reverse(end(silence)));

        // A local silence does not outlast one that keeps Alertmanager from paging.
        let own = table.live.delivery.as_ref().map(|delivery| delivery.silences());
        let suffice = |count| {
            own.is_none_or(|it| it.mute_alertmanagers(&silences[..count], &alert.alert.labels))
        };
        let muted_until = (1..=silences.len())
            .find(|count| suffice(*count))
            .map(|count| end(silences[count - 1]));
        for silence in &silences {
            let is_complete = own.is_none_or(|own| own.owners().is_complete(silence));
            let last_end = if is_complete { muted_until } else { Some(end(silences[0])) };
            *counts.alerts.entry(&silence.id).or_default() += 1;
            if Some(end(silence)) < last_end {
                *counts.outlasted.entry(&silence.id).or_default() += 1;
            }
        }
    }
    counts
}

/// A silence as in API v2, with the URL of its Alertmanager's UI.
fn upstream_silence((url, silence): &(Arc<str>, Arc<Silence>)) -> Value {
    let mut json = json!(GettableSilence::new(silence, clock::now()));
    json["url"] = json!(ui_url(url));
    json
}

/// An Alertmanager whose silences cannot be read.
#[derive(Serialize)]
pub(super) struct Unreadable<'a> {
    alertmanager: &'a str,
    error: &'a str,
}

pub(super) fn unreadable(table: &AlertTable) -> Vec<Unreadable<'_>> {
    let errors = table.upstream.iter().flat_map(|upstream| &upstream.errors);
    errors.map(|(url, error)| Unreadable { alertmanager: host(url), error }).collect()
}

/// Lists the alerts that a silence with the matchers in `filter` would mute. An empty filter
/// matches nothing.
pub(crate) async fn preview(
    daemon: &Handle,
    tables: &Arc<AlertTableCache>,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
    caller: Caller,
) -> Response {
    let Some(table) = tables.loader(daemon).await else { return *shutting_down() };
    let entries = daemon.one_alertmanager_per_entry().await;
    let handover = daemon.handover_notice(caller).await;
    let (query, relabeling) = (Query::new(query), daemon.relabeling());
    let result = run_query(move || {
        let table = table();
        let selection = Selection::read(&query, mode)?;
        let found =
            if selection.matchers.is_empty() { Vec::new() } else { selection.find(&table)? };

        let sample = found.iter().take(MAX_PREVIEW_ALERTS).map(|index| {
            let alert = &table.live.alerts[*index].alert;
            json!({
                "fingerprint": alert.fingerprint(),
                "summary": truncate_for_display(alert.summary()),
                "severity": table.entries[*index].severity.as_str(),
                "labels": alert.labels,
            })
        });

        // A tocsin that only forwards has no silences of its own.
        let is_upstream = table.live.delivery.is_none();
        let elsewhere = table.live.alertmanagers.iter();
        let elsewhere = elsewhere.filter(|url| is_upstream && !table.departed.contains(url));
        let elsewhere: Vec<&str> = elsewhere.map(|url| ui_url(url)).collect();
        let sample = sample.collect::<Vec<_>>();
        let mut body = json!({ "alerts": found.len(), "sample": sample, "elsewhere": elsewhere });
        let labels = found.iter().map(|index| &table.live.alerts[*index].alert.labels);
        body["relabeled"] = json!(relabeled(&selection.matchers, labels.flat_map(relabeling)));
        if let Some(handover) = handover {
            body["handover"] = json!(handover);
        } else if table.live.has_both_paths() {
            body["unmuted"] = entries.iter().map(|(url, _)| ui_url(url)).collect();
            let logins = entries.iter().filter_map(|(url, it)| Some((ui_url(url), it.as_deref()?)));
            body["httpConfigs"] = logins.collect();
        }
        Ok(body.to_string())
    });
    respond(headers, result.await)
}

/// The names of the labels whose matchers fail on the labels that an Alertmanager has `received`.
fn relabeled(matchers: &Matchers, received: impl Iterator<Item = LabelSet>) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for labels in received {
        let failing = matchers.iter().filter(|matcher| !matcher.passes_filter(&labels));
        names.extend(failing.map(|matcher| matcher.name()));
    }
    names
}
