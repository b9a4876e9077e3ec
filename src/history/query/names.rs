//! Names a notification by its group labels and by the names of its alerts. A row describes only
//! one alert, so the others are looked up in the index.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rusqlite::Connection;

use super::alerts::labels_of;
use super::search::SearchEntry;
use crate::history::format::schema::millis;
use crate::history::format::{blocks, details, notified};
use crate::history::write::receiver_tests::RECEIVER_TEST;
use crate::model::{Fingerprint, HashedMap, LabelSet, NotificationReason, truncate_for_display};

/// How many names an entry lists.
const MAX_NAMES: usize = 100;

/// The alerts of a notification that share an `alertname`.
#[derive(Debug, Clone, Default)]
pub struct AlertName {
    pub name: String,
    pub count: u64,
    /// How many were new to the integration. `None` if that was not recorded.
    pub new: Option<u64>,
    pub resolved: u64,
    /// The fingerprint of the most relevant one, which `labels` also describes.
    pub fingerprint: String,
    pub labels: Option<LabelSet>,
}

/// Whether an alert matches the search, is new, and is resolved. The greatest comes first.
type Relevance = (bool, Option<bool>, bool);

/// Sets the `names`, `group_labels` and `labels` of each entry. `wanted` has the alerts that match
/// the search, if it selects any.
pub(super) fn add_names(
    connection: &Connection,
    entries: &mut [SearchEntry],
    wanted: Option<&HashedMap<()>>,
) -> rusqlite::Result<()> {
    let Some(since) = entries.iter().map(|entry| millis(entry.at)).min() else { return Ok(()) };

    // The alert of a receiver test is not recorded, and a search for it would read every change.
    let recorded = entries.iter().filter(|entry| entry.why != RECEIVER_TEST);
    let mut alerts: HashedMap<Vec<(u64, bool)>> =
        recorded.map(|entry| (entry.id.cast_unsigned(), Vec::new())).collect();
    notified::visit(connection, since, |item, listed| {
        if let Some(alerts) = alerts.get_mut(&u64::from(item.id)) {
            alerts.extend(listed.iter());
        }
    })?;

    let firings = entries.iter().flat_map(|entry| &entry.firings);
    let all = alerts.values().flatten().map(|(alert, _)| alert).chain(firings);
    let located = entries.iter().flat_map(|entry| entry.firings.iter().zip(&entry.contents));
    let labels = labels_of(connection, all.copied(), located)?;
    let find_labels = |alert: u64| labels.get(&alert).and_then(Option::as_ref);

    name_timeouts(connection, entries, &alerts)?;

    // The entry of a dropped alert has its name already.
    for entry in entries.iter_mut().filter(|entry| entry.names.is_empty()) {
        let mut listed = alerts.remove(&entry.id.cast_unsigned()).unwrap_or_default();
        listed.extend(entry.firings.iter().map(|alert| (*alert, true)));
        // Of equally relevant alerts the first leads, and the entry has only this one's summary.
        listed.sort_by_key(|(alert, _)| *alert != entry.alert);
        let listed = listed.into_iter().filter_map(|(alert, is_firing)| {
            let matches = wanted.is_some_and(|wanted| wanted.contains_key(&alert));
            let is_new = entry.new_alerts.contains(alert, is_firing);
            Some((find_labels(alert)?, (matches, is_new, !is_firing)))
        });
        entry.names = names(listed);
        if entry.names.is_empty() {
            entry.names.push(AlertName {
                name: entry.alertname.clone(),
                count: 1,
                fingerprint: entry.fingerprint.clone(),
                ..AlertName::default()
            });
        }

        entry.labels = find_labels(entry.alert).cloned();
        if let Some(labels) = entry.labels.as_ref().filter(|_| !entry.firings.is_empty()) {
            let name = labels.get("alertname").unwrap_or_default();
            entry.alertname = truncate_for_display(name).into_owned();
            entry.fingerprint = Fingerprint::of(labels).to_string();
        }
        entry.group_labels = (entry.stored_group_labels.as_deref())
            .and_then(|stored| details::decode_group_labels(stored, entry.labels.as_ref()));
    }
    Ok(())
}

/// A receiver gets a resolve for an alert that has timed out, although its problem may remain.
/// `alerts` has those of each entry, by its ID.
fn name_timeouts(
    connection: &Connection,
    entries: &mut [SearchEntry],
    alerts: &HashedMap<Vec<(u64, bool)>>,
) -> rusqlite::Result<()> {
    // For each alert, the entries whose resolve has not been found yet.
    let mut open: HashedMap<Vec<usize>> = HashedMap::default();
    let mut left = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let is_resolve = entry.why == NotificationReason::AllAlertsResolved.as_str();
        let listed = alerts.get(&entry.id.cast_unsigned()).filter(|_| is_resolve);
        listed
            .into_iter()
            .flatten()
            .for_each(|(alert, _)| open.entry(*alert).or_default().push(index));
        left.push(listed.map_or(0, Vec::len));
    }

    // `Err(None)` ends the scan early.
    let scan = blocks::visit_back(connection, |change| -> Result<(), Option<rusqlite::Error>> {
        if let Some(waiting) = open.get_mut(&change.alert).filter(|_| change.texts.is_none()) {
            let ended =
                Vec::from_iter(waiting.extract_if(.., |it| change.at <= millis(entries[*it].at)));
            if waiting.is_empty() {
                open.remove(&change.alert);
            }
            for index in ended.into_iter().filter(|_| change.is_timeout) {
                left[index] -= 1;
                let which = if left[index] == 0 { "timed out" } else { "resolved or timed out" };
                entries[index].why = format!("all alerts {which}");
            }
        }
        if open.is_empty() { Err(None) } else { Ok(()) }
    });
    scan.err().flatten().map_or(Ok(()), Err)
}

/// Counts alerts by name. The names are sorted by their most relevant alert, then largest first.
fn names<'a>(alerts: impl Iterator<Item = (&'a LabelSet, Relevance)>) -> Vec<AlertName> {
    let mut by_name = BTreeMap::new();
    for (labels, relevance @ (_, is_new, is_resolved)) in alerts {
        let name = labels.get("alertname").unwrap_or_default();
        let (best, leading, counts) =
            by_name.entry(name).or_insert_with(|| (relevance, labels, AlertName::default()));
        if relevance > *best {
            (*best, *leading) = (relevance, labels);
        }
        counts.count += 1;
        counts.new = is_new.map(|is_new| counts.new.unwrap_or_default() + u64::from(is_new));
        counts.resolved += u64::from(is_resolved);
    }
    let mut names = Vec::from_iter(by_name);
    names.sort_by_key(|(_, (best, _, counts))| Reverse((*best, counts.count)));
    let names = names.into_iter().take(MAX_NAMES).map(|(name, (_, leading, counts))| AlertName {
        name: truncate_for_display(name).into_owned(),
        fingerprint: Fingerprint::of(leading).to_string(),
        labels: Some(leading.clone()),
        ..counts
    });
    names.collect()
}
