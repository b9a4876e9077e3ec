//! The reader of journal version 1. The *journal* is the engine's state on disk: a snapshot, and a
//! record of each input since. A startup normally replays those inputs, and so repeats their
//! decisions.
//!
//! Version 1 records depend on the timers of the engine that wrote them, so this engine cannot
//! repeat their decisions. The migration applies only the facts (alerts, outcomes, silences,
//! notifications) and fires no timer. What is still pending at the end is decided at startup.
//!
//! A *plan* is the compiled configuration.

mod forwarding;
mod groups;
mod record;
mod snapshot;
mod values;

use std::io::BufRead;
use std::sync::Arc;

use self::groups::Notified;
use self::record::Record;
use crate::engine::engine::Engine;
use crate::engine::input::DeliveryInput;
use crate::engine::persist::codec::DecodeError;
use crate::engine::persist::replay::Replayed;
use crate::engine::routing::plan::Plan;
use crate::engine::store::limits::StoreLimits;
use crate::model::{Balance, LogEntry, LogKey, Timestamp};

pub(crate) const VERSION: u8 = 1;

/// Applies version 1 data to an engine.
#[derive(Debug, Default)]
pub(crate) struct Migration {
    notified: Notified,
}

impl Migration {
    pub(crate) fn restore(
        limits: StoreLimits,
        input: impl BufRead,
    ) -> Result<(Engine, Self), DecodeError> {
        let mut state = snapshot::decode(input)?;
        let mut store = Vec::new();
        let encoded = forwarding::take_store(&mut state).encode(&mut store);
        encoded.map_err(|error| DecodeError::Unreadable(error.to_string()))?;
        let mut engine = Engine::restore(limits, &store[..])?;
        // The groups add their pending changes again.
        let Balance { accepted, pending, outcomes } = state.delivery_balance;
        engine.delivery.balance = Balance { accepted: accepted - pending, pending: 0, outcomes };
        for (silence, expires_at) in state.silences {
            engine.delivery.silences.merge(silence, expires_at, Timestamp::ZERO);
        }
        let mut migration = Self::default();
        for (key, entry) in state.log {
            migration.log(&mut engine, key, entry);
        }
        if let Some(plan) = plan(&state.plan) {
            groups::restore(&mut engine, &plan, state.groups)?;
        }
        Ok((engine, migration))
    }

    pub(crate) fn replay(
        &mut self,
        engine: &mut Engine,
        record: &[u8],
    ) -> Result<Replayed, DecodeError> {
        let (now, record) = record::decode(record)?;
        engine.sweep(now);
        engine.polled_at = now;

        let mut replayed = Replayed { applied: 1, skipped: 0 };
        match record {
            Record::Alerts { path, entries } => {
                let count = entries.len();
                let applied =
                    entries.into_iter().map(|entry| engine.replay_entry(entry, path.clone(), now));
                replayed.applied = applied.map(usize::from).sum();
                replayed.skipped = count - replayed.applied;
            }
            Record::Destinations(active) => forwarding::set_destinations(engine, now, active),
            Record::Outcomes(destination, recorded) => {
                recorded
                    .into_iter()
                    .for_each(|one| forwarding::record_outcome(engine, &destination, one));
            }
            Record::Plan(json) => {
                // A reload keeps an alert in its old group only if that group has notified it.
                self.notified.apply(engine);
                match plan(json) {
                    Some(plan) => engine.apply_stored_plan(now, plan),
                    None => _ = engine.delivery.remove_plan(),
                }
            }
            Record::Silences(versions) => {
                for (silence, expires_at) in versions {
                    engine.delivery.silences.merge(silence, expires_at, now);
                }
            }
            Record::Notified(key, entry) => self.log(engine, key, entry),
            Record::ClockSetBack(by) => {
                engine.apply_to_store(now, &DeliveryInput::ClockSetBack(by));
                engine.delivery.handle(now, DeliveryInput::ClockSetBack(by));
            }
            Record::Transient => {}
        }

        engine.delivery.drop_actions();
        Ok(replayed)
    }

    pub(crate) fn finish(self, engine: &mut Engine) {
        self.notified.apply(engine);
        engine.delivery.drop_actions();
    }

    fn log(&mut self, engine: &mut Engine, key: LogKey, entry: LogEntry) {
        if engine.delivery.nflog.merge(key.clone(), entry.clone(), Timestamp::ZERO) {
            self.notified.add(&key, &entry);
        }
    }
}

/// Without a readable plan, the plan applied at startup rebuilds the groups and the log prevents
/// duplicates.
fn plan(json: &[u8]) -> Option<Arc<Plan>> {
    Plan::new(Plan::decode(json).ok()?).ok().map(Arc::new)
}
