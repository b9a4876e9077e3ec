//! Remembers the times and the text of a firing after its resolve has replaced it in the alert store.
//!
//! Suppose that a job fails and recovers while Alertmanager is down. The store then has only the resolve,
//! which may lack the annotations. tocsin needs those to deliver the firing late. It also needs the firing's
//! `endsAt`, to tell its own old firing from another sender's new one in Alertmanager's list of alerts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::store::alerts::StoredAlert;
use crate::model::{Alert, AlertId, Change, LabelSet, Timestamp};

/// Snapshots store it, so its fields are part of the journal format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndedFiring {
    pub(in crate::engine::forwarding) starts_at: Timestamp,
    pub(in crate::engine::forwarding) ended_at: Timestamp,
    /// The latest `endsAt` that an Alertmanager may have been sent.
    pub(in crate::engine::forwarding) valid_until: Timestamp,
    /// Packed. These two are set while the firing may be delivered late, and its resolve has other
    /// ones. A script's resolve often has only the labels.
    annotations: Option<Box<str>>,
    generator_url: Option<Arc<str>>,
}

impl EndedFiring {
    /// `next` resolves the `firing`, or gives it an earlier end.
    pub(super) fn new(firing: &Alert, fired_at: Timestamp, next: &Alert) -> Self {
        // A script may resolve with any past date.
        let is_plausible = next.ends_at > fired_at;
        Self {
            starts_at: firing.starts_at,
            ended_at: if is_plausible { next.ends_at } else { next.updated_at },
            valid_until: firing.ends_at,
            annotations: None,
            generator_url: None,
        }
    }

    pub(super) fn with_text(self, firing: &Alert, resolve: &Alert) -> Self {
        let Alert { annotations, generator_url: url, .. } = firing;
        Self {
            annotations: (*annotations != resolve.annotations)
                .then(|| annotations.as_packed().into()),
            generator_url: (*url != resolve.generator_url).then(|| Arc::clone(url)),
            ..self
        }
    }

    /// The alert with the start and the text that it had while it fired.
    pub(super) fn restore(&self, resolve: &Alert) -> Alert {
        let annotations = self.annotations.as_deref().and_then(LabelSet::from_packed);
        Alert {
            starts_at: self.starts_at,
            annotations: annotations.unwrap_or_else(|| resolve.annotations.clone()),
            generator_url: Arc::clone(
                self.generator_url.as_ref().unwrap_or(&resolve.generator_url),
            ),
            ..resolve.clone()
        }
    }

    fn text_bytes(&self) -> usize {
        [self.annotations.as_deref(), self.generator_url.as_deref()]
            .iter()
            .flatten()
            .map(|text| text.len())
            .sum()
    }
}

/// The ended firings. Their text counts toward `--alerts.max-bytes`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ended {
    all: BTreeMap<AlertId, EndedFiring>,
    bytes: usize,
}

impl Ended {
    pub(crate) fn all(&self) -> &BTreeMap<AlertId, EndedFiring> {
        &self.all
    }

    pub(crate) fn get(&self, id: AlertId) -> Option<&EndedFiring> {
        self.all.get(&id)
    }

    /// For an alert that has ended: returns true if its sender has resolved it, or moved an event's end forward.
    pub(in crate::engine::forwarding) fn is_by_sender(&self, stored: &StoredAlert) -> bool {
        stored.phase == Change::Resolved || (stored.is_event() && self.all.contains_key(&stored.id))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn insert(&mut self, id: AlertId, mut ended: EndedFiring) {
        if let Some(earlier) = self.remove(id) {
            ended.valid_until = ended.valid_until.max(earlier.valid_until);
        }
        self.bytes += ended.text_bytes();
        self.all.insert(id, ended);
    }

    pub(crate) fn remove(&mut self, id: AlertId) -> Option<EndedFiring> {
        self.all.remove(&id).inspect(|ended| self.bytes -= ended.text_bytes())
    }

    pub(super) fn drop_text(&mut self, id: AlertId) {
        let Some(ended) = self.all.get_mut(&id) else { return };
        self.bytes -= ended.text_bytes();
        (ended.annotations, ended.generator_url) = (None, None);
    }

    pub(crate) fn set_clock_back(&mut self, by: Duration) {
        for ended in self.all.values_mut() {
            (ended.starts_at, ended.ended_at) = (ended.starts_at - by, ended.ended_at - by);
        }
    }
}
