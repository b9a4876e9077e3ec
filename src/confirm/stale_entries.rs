//! Keeps an old entry of the notification log from confirming a new firing.
//!
//! A log entry from before a firing usually confirms it, because Alertmanager does not notify an
//! alert that the entry still lists (see `log_evidence`). That would hide a lost page in two cases,
//! which neither the log nor tocsin's alert store shows:
//!
//! - An alert is paged at 10:00, resolves under a silence at 10:10, and fires again at 12:00.
//!   Alertmanager stays silent. So tocsin remembers the *pause* from 10:10 to 12:00, as it does the
//!   last pause that was longer than an alert's deadline.
//! - An alert is paged at 10:00, and its resolve is sent at 10:05. Alertmanager crashes, and
//!   returns with the log entry from 10:00. When the alert fires again at 10:08, Alertmanager stays
//!   silent, although the incident is closed. So tocsin remembers the time of each group's newest
//!   log entry.
//!
//! The engine stores both, so they outlast a restart of tocsin.

use std::collections::HashSet;
use std::time::Duration;

use xxhash_rust::xxh64::Xxh64;

use super::clock::RoundClock;
use super::deadline;
use super::firing::ForwardedFiring;
use super::round::Round;
use crate::engine::Paging;
use crate::engine::backup::forwarded::ForwardedAlert;
use crate::engine::backup::need::overdue::EntryHash;
use crate::engine::backup::need::stored_evidence::{Pauses, StaleEntryGuard};
use crate::model::{LogKey, Timestamp};

/// Alertmanager's default `--data.retention`, after which it has removed any log entry.
const LOG_RETENTION: Duration = Duration::from_hours(120);

impl StaleEntryGuard {
    /// Notes when the alert stopped and resumed firing, and tells `firing` about its last long
    /// pause.
    pub(super) fn track_pauses(&mut self, firing: &mut ForwardedFiring, round: &Round<'_>) {
        if let Some(pauses) = self.pauses.get_mut(&firing.hash) {
            end_pause(pauses, firing, round);
            if let Some((from, until)) = pauses.earlier {
                firing.pause = Some(Box::new(from..until));
            }
        }

        if firing.forwarded.has_ended {
            // A client may backdate a resolve.
            let ended_at = firing.forwarded.alert.ends_at.max(firing.seen_firing_at);
            let pauses = self.pauses.entry(firing.hash).or_default();
            pauses.ended_at = pauses.ended_at.max(Some(ended_at));
        }
    }

    /// Notes a log entry. Returns the time of its group's newest entry, if that is a later one.
    pub(super) fn replaced_at(
        &mut self,
        set: EntryHash,
        key: &LogKey,
        at: Timestamp,
    ) -> Option<Timestamp> {
        let mut hash = Xxh64::new(0);
        hash.update(&set);
        hash.update(key.group_key.as_bytes());
        hash.update(key.integration.to_string().as_bytes());

        let newest = self.newest.entry(hash.digest()).or_insert(at);
        *newest = at.max(*newest);
        if *newest > at { Some(*newest) } else { None }
    }

    /// Forgets what is too old to matter, because no log entry of that age confirms anything.
    pub(super) fn expire(&mut self, paging: &Paging, clock: RoundClock) {
        // A log entry confirms an alert until its repeat is overdue, on the slowest route.
        let routes = paging.plans().flat_map(|plan| plan.routes.iter());
        let ages = routes.map(|route| {
            let options = &route.options;
            let flush_within = options.group_wait.max(options.group_interval).saturating_mul(2);
            options.repeat_interval.saturating_add(flush_within)
        });
        let max_age = ages.max().unwrap_or(LOG_RETENTION).min(LOG_RETENTION);
        let oldest = clock.began_at - max_age.saturating_add(clock.margins.retries);

        self.newest.retain(|_, at| *at >= oldest);
        self.pauses.retain(|_, pauses| {
            let last = pauses.ended_at.or_else(|| pauses.earlier.map(|(_, until)| until));
            last.is_some_and(|at| at >= oldest)
        });
    }

    /// Keeps only the pauses of these alerts.
    pub(super) fn retain_pauses(&mut self, hashes: &HashSet<u64>) {
        self.pauses.retain(|hash, _| hashes.contains(hash));
    }
}

/// Ends the alert's running pause, if it has fired again.
fn end_pause(pauses: &mut Pauses, firing: &ForwardedFiring, round: &Round<'_>) {
    let Some(ended_at) = pauses.ended_at else { return };

    // Only `startsAt` shows a firing that began and ended between two rounds.
    let ForwardedAlert { alert, has_ended, .. } = &firing.forwarded;
    let fired_at = if firing.is_firing() { firing.fired_at } else { alert.starts_at };
    if *has_ended && fired_at <= ended_at {
        return;
    }
    pauses.ended_at = None;

    // Only one pause is kept. A short one outdates no log entry, so it must not replace a long one.
    let deadlines =
        firing.deliveries.iter().map(|delivery| deadline::length(&delivery.expected, round));
    if fired_at.since(ended_at) > deadlines.min().unwrap_or(round.margins.retries) {
        pauses.earlier = Some((ended_at, fired_at));
    }
}
