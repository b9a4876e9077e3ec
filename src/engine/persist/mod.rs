//! The journal's record and snapshot formats, and recovery from them.
//!
//! Alertmanager loses its alerts in a restart, and tocsin must not. So the *journal* has a
//! *snapshot* of the engine's whole state, and a *record* of each input since, which a startup
//! replays. See `docs/dev/storage.md` before changing a format.

pub(super) mod alerts_record;
mod backup_snapshot;
pub(super) mod codec;
pub(super) mod delivery_record;
pub(super) mod delivery_snapshot;
pub(super) mod group_snapshot;
mod ledger_snapshot;
pub(super) mod legacy;
pub(super) mod loader;
pub(super) mod merge;
pub(super) mod record;
pub(super) mod record_kind;
pub(super) mod replay;
pub(super) mod snapshot;
