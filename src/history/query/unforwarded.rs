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
        let Some(activity) = self.activity(&(since..=until), Duration::MAX, &Scope::default())?
        else {
            return Ok(None);
        };

        let mut by_arrival = BTreeMap::<_, Vec<u64>>::new();
        for (alert, at) in activity.not_forwarded {
            if was_forwarding(at) && alerts.is_none_or(|wanted| wanted.contains_key(&alert)) {
                by_arrival.entry(at).or_default().push(alert);
            }
        }

        let entries = by_arrival.into_iter().map(|(at, firings)| SearchEntry {
            at,
            answered_at: at,
            outcome: NotificationOutcome::NotForwarded,
            alert: firings.first().copied().unwrap_or_default(),
            count: firings.len() as u64,
            reason: "No Alertmanager accepted it from tocsin.".to_owned(),
            firings,
            ..SearchEntry::default()
        });
        Ok(Some(entries.collect()))
    }
}
