//! A search's entries for the firings that no Alertmanager accepted.

use std::collections::BTreeMap;
use std::time::Duration;

use super::activity::Scope;
use super::search::{Search, SearchEntry};
use crate::history::error::HistoryError;
use crate::history::handle::History;
use crate::history::records::NotificationOutcome;
use crate::history::rules::Rules;
use crate::model::{HashedMap, Timestamp};

const WAITING: &str = "No Alertmanager has accepted it yet. tocsin is retrying.";
const LOST: &str = "It resolved, expired or was rejected first, so tocsin has stopped retrying.";

impl History {
    /// Firings share an entry if they arrived together. `None` if the period has too many to read.
    pub(super) fn unforwarded(
        &self,
        search: &Search,
        alerts: Option<&HashedMap<()>>,
    ) -> Result<Option<Vec<SearchEntry>>, HistoryError> {
        let Some(now) = search.unforwarded_at.filter(|_| search.receiver.is_none()) else {
            return Ok(Some(Vec::new()));
        };
        let since = search.since.unwrap_or_default();
        let until = search.until.unwrap_or(now).min(now);

        let configs = self.configs(since, until, &Rules::default())?;
        let was_forwarding = |at: Timestamp| {
            let config = configs.periods.iter().find(|(loaded_at, _)| *loaded_at <= at);
            config.or_else(|| configs.periods.last()).is_none_or(|(_, rules)| rules.forwards())
        };
        let scope = Scope { pending: search.pending.clone(), ..Scope::default() };
        let Some(activity) = self.activity(&(since..=until), Duration::MAX, &scope)? else {
            return Ok(None);
        };

        // Only an alert's last firing can be pending.
        let last_arrivals: HashedMap<Timestamp> =
            activity.firings.iter().map(|(alert, firing)| (*alert, firing.accepted_at)).collect();
        let mut by_arrival = BTreeMap::<_, Vec<u64>>::new();
        for (alert, at) in activity.not_forwarded {
            if was_forwarding(at) && alerts.is_none_or(|wanted| wanted.contains_key(&alert)) {
                let is_waiting =
                    search.pending.contains(&alert) && last_arrivals.get(&alert) == Some(&at);
                by_arrival.entry((at, is_waiting)).or_default().push(alert);
            }
        }

        let entries = by_arrival.into_iter().map(|((at, is_waiting), firings)| SearchEntry {
            at,
            answered_at: at,
            outcome: NotificationOutcome::NotForwarded,
            alert: firings.first().copied().unwrap_or_default(),
            count: firings.len() as u64,
            why: if is_waiting { "waiting" } else { "" }.to_owned(),
            reason: if is_waiting { WAITING } else { LOST }.to_owned(),
            firings,
            ..SearchEntry::default()
        });
        Ok(Some(entries.collect()))
    }
}
