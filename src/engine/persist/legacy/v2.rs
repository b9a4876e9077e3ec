//! The reader of journal version 2, as far as it differs from the current version.
//!
//! tocsin's *backup* pages when Alertmanager does not. Version 2 had a *gate* in its place, which
//! has nothing to do with forwarding's gate. It estimated what the Alertmanagers had notified, and
//! used their group keys. Its decisions cannot be repeated, so no group flushes under a *plan*, or
//! compiled configuration, of the gate. The next plan finds the gate's open incidents in the groups
//! and the notification log, and resolves them under their old keys like any others that a reload
//! leaves behind.

use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;
use smol_str::SmolStr;

use crate::engine::cluster;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::input::DeliveryInput;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::engine::routing::definition::Options;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::plan::Plan;
use crate::model::{DeliveryId, DeliveryOutcome, LogEntry, LogKey, Silence, Timestamp};

pub(in crate::engine) const VERSION: u8 = 2;

fn is_gate(options: &Options) -> bool {
    options.fallback_after.is_some() && options.fallback_name.is_none()
}

/// Suspends a plan that was read from the journal, if it is one of the gate.
pub(in crate::engine::persist) fn suspend_gate(delivery: &mut LocalDelivery) {
    delivery.is_suspended = delivery.plan.as_ref().is_some_and(|plan| is_gate(plan.options()));
}

/// Ends the flushes that a snapshot of the gate contains.
pub(in crate::engine) fn end_gate_flushes(delivery: &mut LocalDelivery) {
    if !delivery.is_suspended {
        return;
    }
    delivery.outbox.forget_all();
    for slot in delivery.dispatcher.slots() {
        let flush = delivery.dispatcher.take_flush(slot);
        if let Some((flush, group)) = flush.zip(delivery.dispatcher.group_mut(slot)) {
            group.absorb_flush(&flush, &mut delivery.balance);
        }
    }
}

/// A group member's integration masks: pending, notified, notified by tocsin itself, and
/// unconfirmed.
#[derive(Deserialize)]
pub(in crate::engine) struct Masks(IntegrationSet, IntegrationSet, IntegrationSet, IntegrationSet);

impl Masks {
    /// Returns pending, notified and unconfirmed, without the gate's estimates.
    pub(in crate::engine) fn upgrade(
        self,
        plan: &Plan,
    ) -> (IntegrationSet, IntegrationSet, IntegrationSet) {
        let Self(pending, notified, ours, unconfirmed) = self;
        (pending, if is_gate(plan.options()) { ours } else { notified }, unconfirmed)
    }
}

/// The position, whether an Alertmanager came first, and whether the cluster had settled.
#[derive(Deserialize)]
pub(in crate::engine) struct Cluster(u32, IgnoredAny, bool);

impl From<Cluster> for cluster::Cluster {
    fn from(Cluster(position, _, settled): Cluster) -> Self {
        Self { position, settled }
    }
}

/// The content of a delivery record.
#[derive(Deserialize)]
pub(in crate::engine) enum StoredRecord {
    Plan(Vec<u8>),
    Silences(Vec<(Silence, Timestamp)>),
    Delivered(DeliveryId, bool, LogKey, LogEntry),
    #[serde(rename = "Event")]
    Input(Input),
    Polled,
    Waits(u64, Timestamp),
}

#[derive(Deserialize)]
pub(in crate::engine) enum Input {
    Finished { delivery: DeliveryId, outcome: DeliveryOutcome },
    PeerSilence { silence: Box<Silence>, expires_at: Timestamp },
    PeerEntry { key: LogKey, entry: LogEntry },
    ClusterChanged(Cluster),
    AlertmanagerAnswers,
    ClockSetBack(Duration),
    Gap(Duration),
    Started { cluster: Cluster, stopped_at: Timestamp },
    AlertmanagerRestarted(IgnoredAny),
    AlertmanagerReceivers(IgnoredAny),
    Stopping,
    SilenceGone(SmolStr),
}

impl From<StoredRecord> for DeliveryRecord {
    fn from(record: StoredRecord) -> Self {
        match record {
            StoredRecord::Plan(definition) => Self::Plan(definition),
            StoredRecord::Silences(versions) => Self::Silences(versions),
            StoredRecord::Delivered(delivery, changed, key, entry) => {
                Self::Delivered(delivery, changed, key, entry)
            }
            StoredRecord::Input(input) => input.upgrade().map_or(Self::Polled, Self::Input),
            StoredRecord::Polled => Self::Polled,
            StoredRecord::Waits(serial, until) => Self::Waits(serial, until),
        }
    }
}

impl Input {
    /// Returns `None` for an input that only the gate used.
    fn upgrade(self) -> Option<DeliveryInput> {
        Some(match self {
            Self::Finished { delivery, outcome } => DeliveryInput::Finished { delivery, outcome },
            Self::PeerSilence { silence, expires_at } => {
                DeliveryInput::PeerSilence { silence, expires_at }
            }
            Self::PeerEntry { key, entry } => DeliveryInput::PeerEntry { key, entry },
            Self::ClusterChanged(cluster) => DeliveryInput::ClusterChanged(cluster.into()),
            Self::ClockSetBack(by) => DeliveryInput::ClockSetBack(by),
            Self::Gap(length) => DeliveryInput::Gap(length),
            Self::Started { cluster, stopped_at } => {
                DeliveryInput::Started { cluster: cluster.into(), stopped_at }
            }
            Self::Stopping => DeliveryInput::Stopping,
            Self::SilenceGone(id) => DeliveryInput::SilenceGone(id),
            Self::AlertmanagerAnswers
            | Self::AlertmanagerRestarted(_)
            | Self::AlertmanagerReceivers(_) => {
                return None;
            }
        })
    }
}
